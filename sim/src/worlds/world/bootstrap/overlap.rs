//! Two operators change the cluster at once, while one member is killed, frozen or cut off.
//!
//! They do not check whether a change is safe, because the members must. So whichever requests
//! succeed, the cluster must accept a write before the fault ends. After the fault, the operators
//! repeat their removals, which gives each run one final membership.

use std::time::Duration;

use serde_json::json;

use super::super::MS;
use super::{Operator, Verdict};
use crate::oracles::guide::Outcome;
use crate::scenario::deployment::{Flags, Spare};
use crate::scenario::plan::{Crash, Fault};
use crate::worlds::hosts::Hosts as _;
use crate::worlds::hosts::liveness::{FOREVER_US, Liveness as _};

/// How long an operator waits for a change that may be unsafe. It covers most elections.
const PATIENCE: Duration = Duration::from_millis(1500);

/// The default of `-raft-read-timeout`. A write that a member forwards on a stream is lost if the stream
/// times out before TCP has sent it again.
const PEER_READ_TIMEOUT: u64 = 5000 * MS;

/// The members by their parts.
#[derive(Clone, Copy)]
struct Roles {
    /// Has the fault.
    victim: usize,
    /// Keeps running and stays a member, so operators and proxies can always reach the cluster.
    anchor: usize,
    /// Is removed or restarted.
    target: usize,
    /// Is removed too. In a cluster of three, this is the victim.
    second_target: usize,
}

impl Operator {
    /// Does the pair of routines that the option `overlap` names, if the cluster can spare a member.
    pub(super) async fn overlap_routines(&mut self) -> Verdict {
        let mut hosts = self.members();
        if self.deployment.options.overlap == 0 || hosts.len() < 3 {
            return Ok(());
        }
        // Until the nonce is logged, a peer may run etcd, and so etcd's weaker rules apply.
        self.wait(|state| {
            let lacks_nonce = |host: &&usize| {
                state.hosts[**host].view().is_none_or(|view| view.said.nonce.is_none())
            };
            hosts.iter().find(lacks_nonce).map(|host| (*host, "has no nonce".to_owned()))
        })
        .await?;
        self.rng.shuffle(&mut hosts);
        let [victim, anchor, target, second_target] =
            [0, 1, 2, 3].map(|at| hosts[at % hosts.len()]);
        let before = self.guide(|guide| Vec::from_iter(guide.members()));

        let flags = self.take_out(victim);
        self.do_pair(Roles { victim, anchor, target, second_target }).await?;
        self.write(anchor).await?;
        self.bring_back(victim, flags);
        self.await_joiner("does not join once the member is back").await?;

        for (host, id) in before {
            if !self.members().contains(&host) {
                self.request(anchor, &removal(id), "", &[410, 204]).await?;
            }
        }
        self.world.lock().stats.guide_overlaps += 1;
        self.check_cluster().await
    }

    /// A joiner's list may name only members. So no removal is undecided while a joiner starts.
    async fn do_pair(&mut self, roles: Roles) -> Verdict {
        let Roles { victim, anchor, target, second_target } = roles;
        let (mut other, newcomer) = (self.fork(), self.newcomer());
        match self.deployment.options.overlap {
            // With `-auto-join`, the newcomer waits for as long as the victim is silent.
            3 | 4 if self.deployment.options.auto_join > 0 => {
                tokio::try_join!(biased; self.start_joiner(newcomer, anchor), other.restart(target))?;
            }
            1 => {
                tokio::join!(biased; self.try_removal(target, anchor), other.try_removal(second_target, target));
            }
            2 => {
                tokio::try_join!(biased; self.announce(newcomer, anchor), other.remove_victim(victim, target))?;
                self.join(newcomer, anchor).await?;
            }
            3 => {
                self.announce(newcomer, anchor).await?;
                self.join(newcomer, anchor).await?;
                // This races with the promotion, without which a cluster of three cannot spare a voter.
                other.try_removal(target, anchor).await;
            }
            4 => {
                let addition = async {
                    self.announce(newcomer, anchor).await?;
                    self.join(newcomer, anchor).await
                };
                tokio::try_join!(biased; addition, other.restart(target))?;
            }
            5 => {
                tokio::try_join!(biased; self.remove_victim(victim, anchor), other.restart(target))?;
            }
            _ => {
                tokio::join!(biased; self.try_removal(target, anchor), other.try_transfer(anchor));
            }
        }
        Ok(())
    }

    /// Begins the fault. Returns the flags of the process, if it is killed.
    pub(super) fn take_out(&mut self, host: usize) -> Option<Flags> {
        self.record(|| format!("take out n{host}"));
        let state = &mut *self.world.lock();
        match self.rng.below(3) {
            0 => state.pause(host, FOREVER_US),
            1 => {
                state.stats.isolations += 1;
                state
                    .network
                    .cut(Fault::Isolate { host, length_us: 0 }.directions(state.member_hosts));
            }
            _ => {
                state.kill_process(host, Crash::Kill);
                return state.release(host);
            }
        }
        None
    }

    pub(super) fn bring_back(&mut self, host: usize, flags: Option<Flags>) {
        self.record(|| format!("bring back n{host}"));
        if flags.is_none() {
            self.stale_until = self.now() + PEER_READ_TIMEOUT;
        }
        let state = &mut *self.world.lock();
        state.network.heal_all();
        match flags {
            Some(flags) => state.supervise(host, flags),
            None => state.resume_host(host),
        }
    }

    async fn announce(&mut self, host: usize, via: usize) -> Verdict {
        self.hesitate().await;
        if self.deployment.options.auto_join == 0 {
            let body = json!({ "peerURLs": self.deployment.machines[host].peer_urls }).to_string();
            self.request(via, "POST /v2/members", &body, &[201, 409]).await?;
        }
        Ok(())
    }

    /// Starts an announced member, and waits only until it knows its ID.
    async fn join(&mut self, host: usize, anchor: usize) -> Verdict {
        self.start_joiner(host, anchor).await?;
        self.await_joiner("does not join while a member is out").await
    }

    async fn start_joiner(&mut self, host: usize, anchor: usize) -> Verdict {
        // A member that has not started must not cost the quorum. After this write, the anchor also
        // lists the current members.
        self.write(anchor).await?;
        let members = [self.members(), vec![host]].concat();
        self.deployment.list_members(&mut self.world.lock().dns, members.clone());
        self.wipe(host);
        self.start(host, self.deployment.joiner_flags(host, &members), Outcome::Added);
        Ok(())
    }

    async fn await_joiner(&mut self, problem: &str) -> Verdict {
        self.wait(|state| {
            let mut outcomes = state.supervisor().guide.outcomes.iter();
            outcomes.position(|it| *it == Outcome::Added).map(|host| (host, problem.to_owned()))
        })
        .await
    }

    /// Removes the member that is out, which is always safe.
    async fn remove_victim(&mut self, host: usize, via: usize) -> Verdict {
        let line = self.begin_removal(host).await;
        self.request(via, &line, "", &[204, 410]).await.map(drop)
    }

    async fn try_removal(&mut self, host: usize, via: usize) {
        let line = self.begin_removal(host).await;
        let response = self.send(via, &line, "", PATIENCE).await;
        self.world.lock().stats.guide_held_removals +=
            u64::from(!matches!(response, Some((204, _))));
    }

    /// Allows a member to exit as removed, and returns the request for that.
    async fn begin_removal(&mut self, host: usize) -> String {
        self.hesitate().await;
        let id = self.id(host);
        self.guide(|guide| guide.outcomes[host] = Outcome::Removed);
        removal(id)
    }

    async fn restart(&mut self, host: usize) -> Verdict {
        self.hesitate().await;
        let flags = self.stop(host).await?;
        self.world.lock().supervise(host, flags);
        Ok(())
    }

    async fn try_transfer(&mut self, to: usize) {
        let leader = (0..self.deployment.machines.len()).find(|host| {
            *host != self.deployment.host(Spare::Service) && self.world.lock().is_leader(*host)
        });
        self.hesitate().await;
        let body = json!({ "targetID": self.id(to).to_string() }).to_string();
        self.send(
            leader.unwrap_or(to),
            "POST /v3/maintenance/transfer-leadership",
            &body,
            PATIENCE,
        )
        .await;
    }

    /// Varies the order of the two operators' steps.
    async fn hesitate(&mut self) {
        let longest = self.rng.pick(&[0, 0, 5 * MS, 100 * MS]);
        let pause = self.rng.below(longest);
        self.sleep(pause).await;
    }
}

fn removal(id: u64) -> String {
    format!("DELETE /v2/members/{id:x}")
}
