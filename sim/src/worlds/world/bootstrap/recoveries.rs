//! How the operator recovers from lost data. In untidy recoveries, each of these is drawn by itself:
//! which disks are lost, what the start script passes, and which other process stops or starts meanwhile.

use serde_json::json;

use super::super::MS;
use super::{Operator, Verdict};
use crate::oracles::guide::Outcome;
use crate::scenario::plan::Crash;
use crate::worlds::hosts::{Injector as _, PendingCrash};

/// The time in which a proxy asks for the members several times.
const PROXY_POLLS: u64 = 2000 * MS;

impl Operator {
    /// Replaces a member that has lost its data. A cluster of five may have lost two.
    pub(super) async fn replace(&mut self, host: usize) -> Verdict {
        let mut hosts = vec![host];
        if self.members().len() >= 5 && self.is_untidy(2) {
            hosts.extend(self.other_member(&hosts));
        }
        let mut lost = Vec::new();
        for &host in &hosts {
            self.record(|| format!("wipe and replace n{host}"));
            let (id, flags) = (self.id(host), self.stop(host).await?);
            // An empty directory refuses the flag of an earlier recovery, and the error says to omit it.
            lost.push((host, id, flags.without("force-new-cluster")));
            self.wipe(host);
        }
        if self.is_untidy(3) {
            self.restart_another(&hosts).await?;
        }
        if self.deployment.options.auto_join > 0 {
            lost.into_iter().for_each(|(host, _, flags)| self.start(host, flags, Outcome::Added));
            return Ok(());
        }
        for &(host, id, _) in &lost {
            if self.has_founders {
                let outcome = self.guide(|guide| guide.wiped_outcome(id));
                self.start(host, self.deployment.founder_flags(host), outcome);
                self.await_refusal(host).await?;
            }
            self.guide(|guide| guide.outcomes[host] = Outcome::Waiting);
        }
        for &(_, id, _) in &lost {
            self.delete_member(id).await?;
        }
        self.add_in_turn(&hosts).await
    }

    /// Stops all members, and starts one with `-force-new-cluster`. It keeps its IDs and its keys.
    pub(super) async fn force(&mut self, mut survivor: usize) -> Verdict {
        self.has_founders = false;
        // A forced member keeps only the writes that it has.
        self.write(survivor).await?;
        let options = &self.deployment.options;
        if options.auto_join + options.auth == 0 && self.is_untidy(4) {
            survivor = self.add_learner(survivor).await?;
        }
        self.record(|| format!("continue with n{survivor} alone"));
        let mut flags = self.stop(survivor).await?;
        // The flag of an earlier recovery counts again only after a start without it.
        if flags.has("force-new-cluster") {
            self.world.lock().supervise(survivor, flags.without("force-new-cluster"));
            self.await_outcomes().await?;
            flags = self.stop(survivor).await?;
        }
        let (mut wiped, mut intact) = (Vec::new(), Vec::new());
        for host in self.members().into_iter().filter(|host| *host != survivor) {
            let flags = self.stop(host).await?;
            self.guide(|guide| guide.outcomes[host] = Outcome::Waiting);
            if self.is_untidy(2) {
                self.wipe(host);
                wiped.push(host);
            } else {
                intact.push((host, flags));
            }
        }
        self.deployment.list_members(&mut self.world.lock().dns, [survivor]);
        if self.is_untidy(2) {
            flags = self.later_flags(flags);
        }
        self.world.lock().supervise(survivor, flags.with("force-new-cluster", "true"));
        if self.is_untidy(3) {
            let delay = self.rng.exp_delay(100 * MS);
            self.sleep(delay).await;
            self.world.lock().crash(survivor, PendingCrash { by: Crash::Kill, down_us: 0 });
        }
        self.await_outcomes().await?;
        // A member of the old cluster that returns alone learns of its removal. A pod would join again.
        if let Some((host, flags)) = intact.pop()
            && self.deployment.options.auto_join == 0
            && self.is_untidy(2)
        {
            self.start(host, flags, Outcome::Removed);
            self.await_outcomes().await?;
        }
        self.add_in_turn(&wiped).await
    }

    /// Adds a member that stays a learner, and waits until it has all that `via` has applied. Returns its host.
    async fn add_learner(&self, via: usize) -> Verdict<usize> {
        let (host, deployment) = (self.newcomer(), &self.deployment);
        self.record(|| format!("add n{host} as a learner"));
        let members = [self.members(), vec![host]].concat();
        self.wipe(host);
        deployment.list_members(&mut self.world.lock().dns, members.clone());
        let body = json!({ "peerURLs": deployment.machines[host].peer_urls, "isLearner": true });
        self.request(via, "POST /v3/cluster/member/add", &body.to_string(), &[200, 412]).await?;
        // A learner gets its name in the log when it starts, and is ready once it has applied that.
        self.start(host, deployment.joiner_flags(host, &members), Outcome::Added);
        self.wait(|state| {
            (!state.has_reached_outcome(host)).then(|| (host, "does not catch up".to_owned()))
        })
        .await?;
        // The proxies must hear of it before their other members are gone.
        self.sleep(PROXY_POLLS).await;
        self.world.lock().stats.guide_forced_learners += 1;
        Ok(host)
    }

    async fn add_in_turn(&mut self, hosts: &[usize]) -> Verdict {
        for &host in hosts {
            self.add(host).await?;
            self.await_outcomes().await?;
        }
        Ok(())
    }

    /// Restarts a member that is not among the `lost` ones, and waits until the others have a leader.
    async fn restart_another(&mut self, lost: &[usize]) -> Verdict {
        let Some(host) = self.other_member(lost) else { return Ok(()) };
        let flags = self.stop(host).await?;
        let flags = self.later_flags(flags);
        self.world.lock().supervise(host, flags);
        self.wait(|state| {
            (!state.has_reached_outcome(host)).then(|| (host, "does not serve again".to_owned()))
        })
        .await
    }

    fn other_member(&mut self, except: &[usize]) -> Option<usize> {
        let mut others = self.members();
        others.retain(|host| !except.contains(host));
        (!others.is_empty()).then(|| self.rng.pick(&others))
    }

    /// Returns true once in `times`, if the run has untidy recoveries.
    pub(super) fn is_untidy(&mut self, times: u64) -> bool {
        self.deployment.options.untidy_recoveries > 0 && self.rng.below(times) == 0
    }
}
