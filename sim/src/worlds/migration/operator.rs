//! The operator of the `migration` world, who replaces one member after the other.
//!
//! The operator sees the committed log, and repeats each request until it has taken effect there.

use std::collections::VecDeque;

use quorate_core::api::v3::RpcRequest;
use quorate_core::base::id::MemberId;
use quorate_core::base::member::Member;
use quorate_core::base::url::Url;
use quorate_core::proto::cluster::{MemberAddRequest, MemberPromoteRequest, MemberRemoveRequest};
use quorate_core::proto::maintenance::MoveLeaderRequest;
use quorate_core::raft::Raft;
use quorate_core::state::cluster::Cluster;

use super::Migration;
use super::clients::OPERATOR;
use crate::environment::etcd::Implementation::{self, Etcd, Quorate};
use crate::environment::members::CLIENT_PORT;
use crate::options::Options;
use crate::report::record::{Actor, Traced, brief};
use crate::rng::{RngStream, SimRng};
use crate::scenario::plan::Crash;
use crate::worlds::hosts::Hosts;
use crate::worlds::lockstep::TakeoverAttempt::{
    BesideEtcd, Correct, Unchecked, WithoutFlag, WrongMount,
};
use crate::worlds::lockstep::{Installation, MS};

/// One step of the operator's route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Waits until all members have published their URLs, and the cluster has a version.
    AwaitCluster,
    Add {
        implementation: Implementation,
        learner: bool,
    },
    /// Runs `quorate join`, and waits until the member has promoted itself.
    Join,
    /// Starts Quorate on the directory of a random member of etcd.
    TakeOver,
    /// Waits until that member serves clients.
    AwaitReady,
    /// Promotes the last new member if it is a learner, and waits until it has started.
    Promote,
    /// Removes a random member of this implementation.
    Remove(Implementation),
    /// Restarts the member on this host, so that it reads its damaged data.
    Restart(usize),
    /// Removes the member on this host.
    Evict(usize),
    /// Shuts down the host of the removed member.
    Uninstall,
    /// Transfers leadership to a member of this implementation, if there is one.
    Lead(Implementation),
    /// Lets the clients work, for this many milliseconds.
    Wait(u64),
    /// Asks once to finish the migration, although a member still runs etcd.
    FinishTooEarly,
    Finish,
}

pub(super) struct Operator {
    pub(super) route: VecDeque<Step>,
    /// When the current step began.
    pub(super) since: u64,
    /// A random number that selects the members for the current step.
    choice: usize,
    /// The member that was last added or removed.
    subject: Option<MemberId>,
    /// The serial number of the next member.
    serial: usize,
    next_request_at: u64,
    /// Whether the current step has sent its request.
    has_asked: bool,
    /// The last member whose data was damaged.
    damaged: Option<MemberId>,
    rng: SimRng,
}

impl Operator {
    pub(super) fn new(options: &Options, seed: u64) -> Self {
        let mut rng = SimRng::new(seed, RngStream::Operator);
        let route = plan_route(options, &mut rng).into();
        let serial = options.members as usize;
        Self {
            route,
            since: 0,
            choice: 0,
            subject: None,
            serial,
            next_request_at: 0,
            has_asked: false,
            damaged: None,
            rng,
        }
    }
}

fn plan_route(options: &Options, rng: &mut SimRng) -> Vec<Step> {
    let moved_in = options.moved_in.min(options.members);
    let moved_back = options.moved_back.min(moved_in);
    let rest = if options.finishes > 0 { options.members - moved_in + moved_back } else { 0 };
    let mut route = vec![Step::AwaitCluster, Step::Wait(rng.below(3000))];
    for (implementation, count) in [(Quorate, moved_in), (Etcd, moved_back), (Quorate, rest)] {
        for _ in 0..count {
            let add = match rng.below(4) {
                0 if implementation == Quorate => [Step::Join, Step::Promote],
                kind => [Step::Add { implementation, learner: kind != 1 }, Step::Promote],
            };
            let remove = [Step::Remove(implementation.other()), Step::Uninstall];
            // A smaller cluster would not survive the loss of a member.
            let removes_first = options.members > 2 && rng.below(4) == 0 || options.spares == 0;
            if implementation == Quorate && rng.below(3) < options.takeovers {
                route.extend([Step::TakeOver, Step::AwaitReady]);
            } else {
                route.extend(if removes_first { [remove, add] } else { [add, remove] }.concat());
            }
            route.push(Step::Lead([Quorate, Quorate, Etcd][rng.index(3)]));
            route.push(Step::Wait(rng.between(500, 3000)));
        }
    }
    if options.finishes > 0 {
        let last_removal =
            route.iter().rposition(|step| matches!(step, Step::Remove(Etcd) | Step::TakeOver));
        if let Some(at) = last_removal {
            route.insert(at, Step::FinishTooEarly);
        }
        route.extend([Step::Finish, Step::Wait(3000)]);
    }
    route
}

/// The member with this serial number. No two members of a run have the same peer URL.
fn new_member(host: usize, serial: usize) -> Member {
    let url = Url::parse(&format!("http://n{host}:{}", 3000 + serial)).expect("a valid URL");
    let client_urls = vec![format!("http://n{host}:{CLIENT_PORT}")];
    Member { client_urls, ..Member::listed(&format!("m{serial}"), &[url], "simulated") }
}

impl Migration<'_> {
    /// Installs the first members, which all run etcd.
    pub(super) fn found_cluster(&mut self) {
        let unpublished = |host| Member { client_urls: Vec::new(), ..new_member(host, host) };
        let listed: Vec<_> = (0..self.world.options.members as usize).map(unpublished).collect();
        for host in 0..listed.len() {
            self.world.install_founder(host, new_member(host, host), &listed);
        }
    }

    /// Continues the current step, and begins the next one if it is complete.
    pub(super) fn operate(&mut self) {
        self.plan_replacement();
        if self.operator.route.front() == Some(&Step::AwaitReady)
            && std::mem::take(&mut self.mixed().is_takeover_refused)
        {
            self.operator.route.push_front(Step::TakeOver);
            self.operator.route.push_front(Step::Wait(1000));
            self.operator.since = self.world.time;
            // The liveness check limits each step, which an endless series of refusals would pass.
            assert!(self.world.stats.takeovers_refused < 100, "every takeover is refused");
        }
        if let Some(&step) = self.operator.route.front()
            && self.advance_step(step)
        {
            let time = self.world.time;
            self.world
                .recorder
                .record(time, Actor::Client(OPERATOR), || Traced::Output(brief(&step)));
            let operator = &mut self.operator;
            operator.route.pop_front();
            operator.since = time;
            operator.choice = operator.rng.index(1 << 16);
            (operator.next_request_at, operator.has_asked) = (0, false);
        }
        self.mixed().expendable = self.expendable_hosts();
    }

    /// The hosts whose loss leaves a quorum, which can then replace their member. That needs
    /// three voters, no change of the members in progress, and no peer with an older member list.
    fn expendable_hosts(&self) -> Vec<usize> {
        let (world, cluster) = (&*self.world, self.oracles().cluster());
        let is_idle = matches!(
            self.operator.route.front(),
            None | Some(Step::AwaitReady | Step::Lead(_) | Step::Wait(_))
        );
        // The oracles follow the members only until the migration is finished.
        if !is_idle || self.oracles().is_finished() || cluster.members.len() < 3 {
            return Vec::new();
        }
        let voters = |it: &Cluster| it.iter().map(|it| (it.id, it.learner)).collect::<Vec<_>>();
        let agrees = |host: usize| {
            world.hosts[host].cluster().map(voters) == Some(voters(cluster))
                && !world.host_states[host].has_permanent_loss()
        };
        let all = [Etcd, Quorate].map(|it| world.hosts_with(it)).concat();
        let mut hosts = world.hosts_with(Quorate);
        hosts.retain(|host| all.iter().all(|other| other == host || agrees(*other)));
        hosts
    }

    /// Interrupts the route to replace a member whose data is damaged.
    fn plan_replacement(&mut self) {
        let is_damaged = |host: &usize| self.world.host_states[*host].has_permanent_loss();
        let Some(host) = (0..self.world.hosts.len()).find(is_damaged) else { return };
        let (operator, member) = (&mut self.operator, self.world.hosts[host].member_id());
        if std::mem::replace(&mut operator.damaged, member) != member {
            let add = Step::Add { implementation: Quorate, learner: operator.rng.coin() };
            let steps =
                [Step::Restart(host), Step::Evict(host), Step::Uninstall, add, Step::Promote];
            steps.into_iter().rev().for_each(|step| operator.route.push_front(step));
            operator.since = self.world.time;
        }
    }

    /// Returns whether the step is complete.
    fn advance_step(&mut self, step: Step) -> bool {
        let cluster = self.oracles().cluster();
        match step {
            Step::AwaitCluster => {
                cluster.version.is_some() && cluster.iter().all(|it| !it.client_urls.is_empty())
            }
            Step::Add { implementation, learner } => self.add_member(implementation, learner),
            Step::Join => self.join_member(),
            Step::TakeOver => self.take_over_member(),
            Step::AwaitReady => {
                let host = self.operator.subject.and_then(|id| self.world.host_of(id));
                host.is_none_or(|host| self.world.hosts[host].view().is_some_and(|view| view.ready))
            }
            Step::Promote => {
                let member = self.operator.subject.and_then(|id| cluster.members.get(&id));
                let Some(Member { id, learner, client_urls, .. }) = member else { return true };
                let is_done = !learner && !client_urls.is_empty();
                if *learner {
                    self.request(RpcRequest::MemberPromote(MemberPromoteRequest { id: id.0 }));
                }
                is_done
            }
            Step::Remove(implementation) => self.remove_member(implementation),
            Step::Restart(host) => {
                if !std::mem::replace(&mut self.operator.has_asked, true) {
                    Hosts::kill_process(self.world, host, Crash::Kill);
                    self.world.schedule_start(host, 0);
                }
                self.has_waited(1000)
            }
            Step::Evict(host) => {
                let is_removed = self.remove(self.world.hosts[host].member_id());
                self.world.stats.damaged_replaced += u64::from(is_removed);
                is_removed
            }
            Step::Uninstall => {
                let is_due = self.has_waited(self.operator.choice as u64 % 1000);
                let host = self.operator.subject.and_then(|id| self.world.host_of(id));
                host.filter(|_| is_due).into_iter().for_each(|host| self.world.uninstall(host));
                is_due
            }
            Step::Lead(implementation) => self.move_leader(implementation),
            Step::Wait(millis) => self.has_waited(millis),
            Step::FinishTooEarly => {
                // If the last etcd member left before the response, the request could succeed.
                if !std::mem::replace(&mut self.operator.has_asked, true) {
                    self.request_finish();
                }
                !self.world.has_finish_request()
            }
            Step::Finish => {
                let is_finished = self.oracles().is_finished();
                if !is_finished && self.may_request() {
                    self.mixed().oracles.on_finish_request();
                    self.request_finish();
                }
                is_finished
            }
        }
    }

    const fn has_waited(&self, millis: u64) -> bool {
        self.world.time >= self.operator.since + millis * MS
    }

    fn add_member(&mut self, implementation: Implementation, is_learner: bool) -> bool {
        let vacant = self.world.hosts.iter().position(|host| host.installation.is_none());
        let Some(host) = vacant else { return false };
        let new = new_member(host, self.operator.serial);
        let members = self.oracles().cluster().iter().cloned();
        let (added, peers): (Vec<_>, _) = members.partition(|it| it.peer_urls == new.peer_urls);
        let Some(&Member { id, .. }) = added.first() else {
            let peer_ur_ls = vec![new.peer_urls[0].to_string()];
            self.request(RpcRequest::MemberAdd(MemberAddRequest { peer_ur_ls, is_learner }));
            return false;
        };
        match implementation {
            Quorate => self.world.stats.quorate_joined += 1,
            Etcd if self.world.hosts_with(Etcd).is_empty() => {
                self.world.stats.etcd_returned_to_none += 1;
            }
            Etcd => self.world.stats.etcd_returned += 1,
        }
        self.operator.serial += 1;
        self.operator.subject = Some(id);
        self.install_member(host, implementation, Member { id, ..new }, peers);
        true
    }

    fn install_member(
        &mut self,
        host: usize,
        implementation: Implementation,
        member: Member,
        peers: Vec<Member>,
    ) {
        let mut installed = self.world.hosts.iter().filter_map(|it| it.installation.as_ref());
        let cluster = installed.next().expect("the cluster has members").cluster;
        let adds_itself = self.operator.route.front() == Some(&Step::Join);
        self.world.install(
            host,
            Installation { implementation, member, cluster, peers, takeover: None, adds_itself },
        );
    }

    fn join_member(&mut self) -> bool {
        let mut members: Vec<_> = self.oracles().cluster().iter().cloned().collect();
        let Some(host) = self
            .operator
            .subject
            .filter(|_| self.operator.has_asked)
            .and_then(|id| self.world.host_of(id))
        else {
            if let Some(host) = self.world.hosts.iter().position(|it| it.installation.is_none()) {
                let new = new_member(host, self.operator.serial);
                (self.operator.subject, self.operator.has_asked) = (Some(new.id), true);
                self.operator.serial += 1;
                self.operator.rng.shuffle(&mut members);
                self.install_member(host, Quorate, new, members);
            }
            return false;
        };
        let urls = new_member(host, self.operator.serial - 1).peer_urls;
        let Some(added) = members.iter().find(|it| it.peer_urls == urls) else { return false };
        self.operator.subject = Some(added.id);
        self.world.set_joined_id(host, added.id);
        self.world.stats.joined_by_command += u64::from(!added.learner);
        self.world.stats.quorate_joined += u64::from(!added.learner);
        !added.learner
    }

    fn take_over_member(&mut self) -> bool {
        let Some(host) = self.choose(&self.world.hosts_with(Etcd)) else { return true };
        // Half of the members lose power while their disk stalls, which tears a write.
        let stop = if self.operator.choice >> 15 == 0 { Crash::Kill } else { Crash::Power };
        if stop == Crash::Power && !std::mem::replace(&mut self.operator.has_asked, true) {
            self.world.stall(host, 200_000);
            return false;
        }
        // Quorate refuses the directory of a member that has never been healthy.
        let etcd = self.world.hosts[host].etcd();
        let is_healthy = etcd.is_some_and(|it| it.database().cluster().version.is_some());
        if is_healthy {
            let attempt = match self.world.options.careless_takeovers {
                0 => Correct,
                _ => [Correct, Correct, Unchecked, WithoutFlag, WrongMount, BesideEtcd]
                    [self.operator.rng.index(6)],
            };
            self.world.take_over(host, attempt, stop);
            self.operator.subject = self.world.hosts[host].member_id();
            self.world.stats.takeovers += 1;
            self.world.stats.all_moved += u64::from(self.world.hosts_with(Etcd).is_empty());
        }
        is_healthy
    }

    fn remove_member(&mut self, implementation: Implementation) -> bool {
        let hosts =
            self.world.hosts.iter().filter(|it| it.implementation() == Some(implementation));
        let candidates: Vec<MemberId> = hosts.filter_map(|host| host.member_id()).collect();
        let is_removed = self.remove(self.choose(&candidates));
        self.world.stats.all_moved +=
            u64::from(is_removed && self.world.hosts_with(Etcd).is_empty());
        is_removed
    }

    fn remove(&mut self, member: Option<MemberId>) -> bool {
        self.operator.subject = member;
        let Some(id) = member else { return true };
        let is_removed = self.oracles().cluster().removed.contains(&id);
        if !is_removed {
            self.request(RpcRequest::MemberRemove(MemberRemoveRequest { id: id.0 }));
        }
        is_removed
    }

    fn move_leader(&mut self, implementation: Implementation) -> bool {
        let Some(target) = self.choose(&self.world.hosts_with(implementation)) else { return true };
        let leads = |host: &usize| self.world.hosts[*host].raft().is_some_and(Raft::leads);
        if leads(&target) || self.has_faults() && self.has_waited(3000) {
            return true;
        }
        if let Some(leader) = (0..self.world.hosts.len()).find(leads)
            && let Some(MemberId(target_id)) = self.world.hosts[target].member_id()
            && self.may_request()
        {
            self.send_request(
                OPERATOR,
                leader,
                RpcRequest::MoveLeader(MoveLeaderRequest { target_id }),
            );
        }
        false
    }

    fn request_finish(&mut self) {
        if let Some(host) = self.endpoint(&self.world.hosts_with(Quorate)) {
            self.world.request_finish(host);
        }
    }

    /// Sends a request to a voter other than the member that it concerns.
    fn request(&mut self, request: RpcRequest) {
        let members = self.oracles().cluster().iter();
        let others = members.filter(|it| !it.learner && Some(it.id) != self.operator.subject);
        let hosts: Vec<usize> = others.filter_map(|member| self.world.host_of(member.id)).collect();
        if self.may_request()
            && let Some(host) = self.endpoint(&hosts)
        {
            self.send_request(OPERATOR, host, request);
        }
    }

    /// Every member must be able to serve every request. So the operator changes the endpoint only
    /// if faults may be the reason for a failure.
    fn endpoint(&mut self, hosts: &[usize]) -> Option<usize> {
        if self.has_faults() && self.has_waited(8000) {
            return hosts.get(self.operator.rng.index(hosts.len())).copied();
        }
        self.choose(hosts)
    }

    fn choose<T: Copy>(&self, candidates: &[T]) -> Option<T> {
        Some(candidates[self.operator.choice.checked_rem(candidates.len())?])
    }

    fn may_request(&mut self) -> bool {
        let may = !self.clients[OPERATOR].is_waiting()
            && self.world.time >= self.operator.next_request_at;
        if may {
            self.operator.next_request_at = self.world.time + 200 * MS;
        }
        may
    }
}
