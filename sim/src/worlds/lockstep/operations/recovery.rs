//! What members must have on disk after a quiet time, and the recovery of one of them after all
//! others are lost.

use quorate_core::interface::{MembersRequest, Request, RequestFailure, Response};
use quorate_core::state::cluster::boots::{Boot, PeerHistory};
use quorate_core::state::v2::store::Verb;
use quorate_core::storage::disk_state::PEERS;
use quorate_core::storage::peers;

use super::{Failure, Operator, expect};
use crate::environment::disk::FileSystem;
use crate::environment::members::{initial_id, peer_url_at};
use crate::report::branches::Branch;
use crate::scenario::plan::{Crash, Fault};
use crate::workloads::request;
use crate::worlds::hosts::{Hosts as _, splits};
use crate::worlds::lockstep::{Event, MS, Process, World};

/// Longer than a member may delay a write of its peer records.
const QUIET_TIME: u64 = 7000 * MS;

impl Operator<'_> {
    /// Checks that members write what they know about their peers, even if nothing else happens.
    pub(super) fn check_lazy_writes(&mut self) -> Result<(), Failure> {
        let views: Result<Vec<_>, _> = self.hosts.iter().map(|host| self.view(*host)).collect();
        self.sleep(QUIET_TIME)?;
        for (host, view) in self.hosts.clone().into_iter().zip(views?) {
            let file = self.world.hosts[host].disk.files().peek(PEERS);
            // The simulator may have corrupted the file.
            let Some(Ok(stored)) = file.as_deref().map(peers::decode) else { continue };
            let latest = self.view(host)?;
            let members = view.peers.iter().filter(|it| latest.cluster.members.contains_key(it.0));
            for (peer, known) in members {
                let later = latest.peers.get(peer).map(|it| it.past.boot);
                let is_written =
                    stored.get(peer).is_some_and(|it| covers(it.past, known.past, later));
                expect(("is written", host, known, stored.get(peer)), &is_written, &true)?;
            }
        }
        Ok(())
    }

    /// Lets the wiped founder of a grown cluster form a second one behind a partition. If the others
    /// are a majority, it must exit once the partition heals, and again at its next start, which no
    /// peer reaches. Otherwise it must keep serving. Returns whether the cluster still has a quorum.
    pub(super) fn duplicate_cluster(&mut self) -> Result<bool, Failure> {
        let founder = initial_id(&self.world.options, 0);
        let peers: Vec<usize> = self.hosts.iter().copied().filter(|host| *host != 0).collect();
        let cluster = self.view(self.hosts[0])?.cluster.clone();
        let voters = cluster.iter().filter(|member| !member.learner).count();
        let peer_voters = peers.iter().filter(|host| !self.is_learner(**host)).count();
        let is_static = self.world.options.members == 1;
        if !is_static || peer_voters == 0 || !cluster.members.contains_key(&founder) {
            return Ok(true);
        }
        (self.hosts, self.epochs) = Default::default();
        self.world.kill_process(0, Crash::Kill);
        self.world.files(0).replace(FileSystem::default());
        self.world.host_states.allow_second_cluster(0);
        self.world.healthy = Some(peers.clone());
        self.start_isolated(0);
        self.wait_until("the second cluster", |world| {
            world.hosts[0].view().is_some_and(|view| view.ready)
        })?;
        self.world.network.heal_all();
        let refusals = |world: &World| world.stats.branches.get(Branch::RefuseSecondCluster);
        if peer_voters <= voters / 2 {
            self.sleep(QUIET_TIME)?;
            // A peer that lags may be a voter already. A leader among the peers shows that.
            let has_majority = (1..self.world.hosts.len()).any(|host| self.world.is_leader(host));
            expect("an exit for a minority", &(refusals(self.world) > 0 && !has_majority), &false)?;
            return Ok(false);
        }
        self.wait_until("the second cluster to stop", |world| refusals(world) == 1)?;
        self.start_isolated(0);
        self.wait_until("its restart to be refused", |world| refusals(world) == 2)?;
        // The refused starts have asked the peers to confirm their quorum, perhaps during an election.
        self.await_lost_requests()?;
        // The recovery that follows starts from a leader among the peers.
        self.wait_until("a leader", |world| peers.iter().any(|host| world.is_leader(*host)))?;
        self.epochs = self.world.epochs(&peers);
        self.hosts = peers;
        Ok(true)
    }

    fn start_isolated(&mut self, host: usize) {
        let isolation = Fault::Isolate { host, length_us: 0 };
        self.world.network.cut(isolation.directions(self.world.hosts.len()));
        let process = Process { host, boot: self.world.hosts[host].boot };
        self.world.queue.push(self.world.time, Event::Start(process));
    }

    /// Destroys all members but one, which restarts with `-force-new-cluster`, and then without it.
    /// Each time, it must serve alone, with all acknowledged writes.
    pub(super) fn force_new_cluster(&mut self) -> Result<(), Failure> {
        // A member that finds damaged files may refuse to start.
        if self.world.stats.rotten > 0 {
            return Ok(());
        }
        let host = self.pick(&self.hosts.clone());
        let mut keys = vec!["/1/ops/before"];
        self.send_key(host, Verb::Put, keys[0])?;
        let before = self.view(host)?;
        self.leave_uncommitted_entries(host)?;
        for other in 0..self.world.hosts.len() {
            self.world.kill_process(other, Crash::Power);
            // This cancels a start that is scheduled.
            self.world.hosts[other].boot += 1;
        }
        (self.hosts, self.epochs) = Default::default();
        self.world.host_states[host].has_force_flag = false;
        // As the warning says, a flag that was left in place needs one start without it.
        if splits::is_flag_left(self.world.files(host)) {
            self.world.schedule_start(host, 0);
            self.sleep(QUIET_TIME)?;
        }
        for (is_forced, key) in [(true, "/1/ops/forced"), (false, "/1/ops/restarted")] {
            self.world.hosts[host].forces_new_cluster = is_forced;
            self.world.kill_process(host, Crash::Power);
            self.world.schedule_start(host, 0);
            self.wait_until("the last member to serve", |world| {
                world.hosts[host].view().is_some_and(|view| view.ready && view.leader.is_some())
            })?;
            self.send_key(host, Verb::Put, key)?;
            keys.push(key);
            keys.iter().try_for_each(|key| self.send_key(host, Verb::Get, key))?;
            let view = self.view(host)?;
            let members: Vec<_> = view.cluster.members.keys().copied().collect();
            expect("the members", &members, &Vec::from_iter(before.member))?;
            expect("the v2 users", &view.auth, &before.auth)?;
            let revision = view.keys.revision();
            expect("the revision", &revision, &revision.max(before.keys.revision()))?;
        }
        Ok(())
    }

    /// Cuts off a member, and sends it requests that it appends to its log if it leads.
    fn leave_uncommitted_entries(&mut self, host: usize) -> Result<(), Failure> {
        let isolation = Fault::Isolate { host, length_us: 0 };
        self.world.network.cut(isolation.directions(self.world.hosts.len()));
        let peer_urls = vec![peer_url_at(&self.world.options, "vacant")];
        self.submit(host, Request::Members(MembersRequest::Add { peer_urls }));
        self.submit(host, Request::Keys(request(Verb::Put, "/1/ops/unknown", "x")));
        let delay = self.rng.below(20 * MS);
        self.sleep(delay)
    }

    pub(super) fn send_key(&mut self, host: usize, verb: Verb, key: &str) -> Result<(), Failure> {
        let command = Request::Keys(request(verb, key, ""));
        let mut response = self.request(host, command.clone())?;
        // A follower's report of a full disk outlasts the faults by two election timeouts.
        let reports_until = self.world.liveness_since + 3 * self.world.options.election_ms * MS;
        if matches!(response, Response::Failed(RequestFailure::NoSpace))
            && self.world.time < reports_until
        {
            self.sleep(reports_until - self.world.time)?;
            response = self.request(host, command)?;
        }
        let is_ok = matches!(response, Response::Keys { result: Ok(_), .. });
        expect((verb, key, response), &is_ok, &true)
    }
}

/// Whether a peer's `stored` history is at least as recent as the one that a view `published`.
/// `later` is the boot in a later view.
///
/// A member publishes a view when a peer connects, not when a message shows the peer's new boot. So
/// the file can have a boot that no view has.
fn covers(stored: PeerHistory, published: PeerHistory, later: Option<Boot>) -> bool {
    let has_boot = stored.boot == published.boot
        || Some(stored.boot) == later
        || stored.boot.number > published.boot.number;
    has_boot && stored.acked >= published.acked
}

#[cfg(test)]
mod tests {
    use quorate_core::state::cluster::boots::AckPosition;

    use super::*;

    fn history(number: u64, id: u64, index: u64) -> PeerHistory {
        PeerHistory { boot: Boot { number, id }, acked: AckPosition { term: 3, index } }
    }

    #[test]
    fn peers_file_may_be_ahead_of_the_views_but_not_behind() {
        let published = history(4, 40, 36);
        let accepts = |stored| covers(stored, published, Some(published.boot));
        assert!(accepts(published));
        assert!(accepts(history(5, 50, 36)), "a boot that only a message has shown");
        assert!(!accepts(history(3, 30, 36)), "an earlier boot");
        assert!(!accepts(history(4, 41, 36)), "the boot of a copy");
        assert!(!accepts(history(5, 50, 35)), "an earlier acknowledgement");
    }
}
