//! A scaling group replaces and moves machines with `-auto-join`, and nobody types a command.
//!
//! A new machine gets a list that is rendered for it, or an SRV record. Its address may be one that an
//! earlier member has had. Meanwhile a client writes, clocks jump, and members are briefly cut off.

mod moves;
mod successors;

use super::super::MS;
use super::{Operator, Verdict};
use crate::oracles::guide::{NAME, Outcome, Places};
use crate::report::Violation;
use crate::scenario::deployment::{Flags, Source, Spare};
use crate::scenario::plan::{Crash, Fault};
use crate::worlds::hosts::Hosts as _;
use crate::worlds::world::WorldState;

/// The time between two writes while the group waits.
const WRITE_INTERVAL: u64 = 100 * MS;

impl Operator {
    /// Changes one machine, and checks the cluster afterwards.
    pub(super) async fn change_machine(&mut self) -> Verdict {
        let members = self.members();
        // `-auto-join` admits nobody until all members are known to run Quorate.
        self.wait(|state| {
            let lacks_nonce =
                |host: &&usize| state.hosts[**host].view().is_none_or(|it| it.said.nonce.is_none());
            members.iter().find(lacks_nonce).map(|host| (*host, "has no nonce".to_owned()))
        })
        .await?;
        self.has_founders = false;
        self.guide(|guide| {
            guide.places = Some(Places::new(guide.members().map(|it| it.1).collect()));
        });
        let victim = self.rng.pick(&members);
        let jump = (self.rng.pick(&members), self.rng.pick(&[0, 3_600_000, -3_600_000]));
        self.world.lock().jump_clock(jump.0, jump.1);
        match self.rng.below(10) {
            0..5 => self.replace_machine(victim).await?,
            // During faults, the machine may get no response before the member returns.
            5 if !self.has_faults() && self.rng.coin() => self.return_during_wait(victim).await?,
            5 => self.return_before_successor(victim).await?,
            6 => self.start_beside_listed_voter(victim).await?,
            7 | 8 => self.move_disk(victim).await?,
            _ => self.outdate_flag(victim).await?,
        }
        self.world.lock().jump_clock(jump.0, -jump.1);
        self.check_cluster().await?;
        self.guide(|guide| guide.places = None);
        Ok(())
    }

    fn places(&self, change: impl FnOnce(&mut Places)) {
        self.guide(|guide| change(guide.places.as_mut().expect("a change is in progress")));
    }

    /// Prepares a machine without a process: a new one, or one whose member is gone.
    fn new_machine(&mut self, name_of: Option<usize>) -> usize {
        let deployment = &self.deployment;
        let newcomer = deployment.host(Spare::Newcomer);
        let hosts =
            deployment.founders().chain([deployment.host(Spare::Surplus), newcomer, newcomer + 1]);
        let members = self.members();
        let running = self.world.lock().supervised();
        let is_listed = |host: &usize| self.is_listed(*host);
        let free =
            hosts.filter(|it| !running.contains(it) && !members.contains(it) && !is_listed(it));
        let host = self.rng.pick(&Vec::from_iter(free));
        self.wipe(host);
        let fresh = format!("i-{:x}", self.rng.below(1 << 32));
        self.guide(|guide| {
            guide.names[host] = name_of.map_or(fresh, |old| guide.names[old].clone());
        });
        host
    }

    /// Whether any running member lists the address of a host.
    fn is_listed(&self, host: usize) -> bool {
        let (members, urls) = (self.members(), &self.deployment.machines[host].peer_urls);
        let state = self.world.lock();
        let mut views = members.iter().filter_map(|member| state.hosts[*member].view());
        views.any(|view| {
            let mut listed = view.cluster.iter().flat_map(|member| &member.peer_urls);
            listed.any(|url| urls.iter().any(|it| it == url.as_str()))
        })
    }

    /// The flags that the group renders for a machine. They name it, and the `others`.
    fn render_flags(&self, host: usize, others: &[usize]) -> Flags {
        let (listed, names) = ([others, &[host]].concat(), self.guide(|guide| guide.names.clone()));
        let flags = self.deployment.joiner_flags(host, &listed).with("name", &names[host]);
        if self.deployment.source == Source::Srv {
            self.set_records(&listed);
            return flags;
        }
        let pairs = listed.iter().flat_map(|host| {
            let urls = &self.deployment.machines[*host].peer_urls;
            urls.iter().map(|url| format!("{}={url}", names[*host]))
        });
        flags.with("initial-cluster", Vec::from_iter(pairs).join(","))
    }

    fn set_records(&self, hosts: &[usize]) {
        self.deployment.list_members(&mut self.world.lock().dns, hosts.to_vec());
    }

    fn others(&self, host: usize) -> Vec<usize> {
        self.members().into_iter().filter(|other| *other != host).collect()
    }

    /// Closes or opens a firewall in front of the peer ports of a host. It can still dial out.
    fn set_firewall(&self, host: usize, is_closed: bool) {
        self.record(|| format!("firewall before n{host}: {is_closed}"));
        let closed = &mut self.world.lock().network.closed_ports;
        closed.retain(|(other, _)| *other != host);
        let ports = self.deployment.machines[host].peer_ports;
        closed.extend(ports.into_iter().filter(|_| is_closed).map(|port| (host, port)));
    }

    /// Destroys a machine, whatever runs on it.
    fn terminate(&self, host: usize) {
        self.record(|| format!("terminate n{host}"));
        let state = &mut *self.world.lock();
        state.kill_process(host, Crash::Power);
        state.release(host);
        state.supervisor().guide.outcomes[host] = Outcome::Waiting;
    }

    /// In a run with faults, may cut one of these members off for a moment.
    async fn disturb(&mut self, hosts: &[usize]) {
        if !self.has_faults() || self.rng.coin() {
            return;
        }
        let fault = Fault::Isolate { host: self.rng.pick(hosts), length_us: 0 };
        let [delay, length] = [6000, 1500].map(|most| self.rng.below(most * MS));
        self.write_until(self.now() + delay).await;
        self.record(|| format!("{fault:?}"));
        let cut = {
            let state = &mut *self.world.lock();
            state.network.cut(fault.directions(state.member_hosts))
        };
        self.write_until(self.now() + length).await;
        self.world.lock().network.heal(cut);
    }

    /// Writes until `find` has found something. Otherwise the `host` fails with this `detail`.
    async fn write_until_found<T>(
        &mut self,
        (host, detail): (usize, &str),
        find: impl Fn(&mut WorldState) -> Option<T>,
    ) -> Verdict<T> {
        let deadline = self.deadline() + 20_000 * MS;
        loop {
            if let Some(found) = find(&mut self.world.lock()) {
                return Ok(found);
            }
            if self.now() > deadline {
                return Err(Violation {
                    node: Some(host),
                    ..Violation::liveness(NAME, detail.to_owned())
                });
            }
            self.write_until(self.now() + WRITE_INTERVAL).await;
        }
    }
}
