//! The operator of the `migration` world, who replaces one member after the other.
//!
//! The operator sees the committed log, and repeats each request until it has taken effect there.

use std::collections::VecDeque;

use quorate_core::api::v3::RpcRequest;
use quorate_core::base::id::MemberId;
use quorate_core::base::member::Member;
use quorate_core::interface::Response;
use quorate_core::interface::migration::{FinishError, finish_request, finish_result};
use quorate_core::proto::cluster::{MemberAddRequest, MemberPromoteRequest, MemberRemoveRequest};
use quorate_core::proto::maintenance::MoveLeaderRequest;
use quorate_core::raft::Raft;

use super::Implementation::{self, Etcd, Quorate};
use super::clients::OPERATOR;
use super::driver::Pending;
use super::host::{Host, Installation, Process, Server, new_member};
use super::world::{MS, World};
use crate::options::Options;
use crate::record::{Actor, Traced, brief};
use crate::rng::{RngStream, SimRng};

/// One step of the operator's route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Waits until all members have published their URLs, and the cluster has a version.
    AwaitCluster,
    Add {
        implementation: Implementation,
        learner: bool,
    },
    /// Starts Quorate on the directory of a random member of etcd.
    TakeOver,
    /// Waits until that member serves clients.
    AwaitReady,
    /// Promotes the last new member if it is a learner, and waits until it has started.
    Promote,
    /// Removes a random member of this implementation.
    Remove(Implementation),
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

/// The state of the last request to finish the migration.
#[derive(Clone, Copy, Debug)]
enum Finishing {
    Unasked,
    Waiting(Process),
    Answered,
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
    finishing: Finishing,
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
            finishing: Finishing::Unasked,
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
            let add = [Step::Add { implementation, learner: rng.below(3) > 0 }, Step::Promote];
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

impl World {
    /// Continues the current step, and begins the next one if it is complete.
    pub(super) fn operate(&mut self) {
        let Some(&step) = self.operator.route.front() else { return };
        if self.advance_step(step) {
            self.recorder
                .record(self.time, Actor::Client(OPERATOR), || Traced::Output(brief(&step)));
            let operator = &mut self.operator;
            operator.route.pop_front();
            operator.since = self.time;
            operator.choice = operator.rng.index(1 << 16);
            operator.next_request_at = 0;
        }
    }

    /// Returns whether the step is complete.
    fn advance_step(&mut self, step: Step) -> bool {
        let cluster = self.oracles.cluster();
        match step {
            Step::AwaitCluster => {
                cluster.version.is_some() && cluster.iter().all(|it| !it.client_urls.is_empty())
            }
            Step::Add { implementation, learner } => self.add_member(implementation, learner),
            Step::TakeOver => self.take_over_member(),
            Step::AwaitReady => {
                let host = self.operator.subject.and_then(|id| self.host_of(id));
                host.is_none_or(|host| self.hosts[host].view().is_some_and(|view| view.ready))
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
            Step::Uninstall => {
                let is_due = self.has_waited(self.operator.choice as u64 % 1000);
                let host = self.operator.subject.and_then(|id| self.host_of(id));
                host.filter(|_| is_due).into_iter().for_each(|host| self.uninstall(host));
                is_due
            }
            Step::Lead(implementation) => self.move_leader(implementation),
            Step::Wait(millis) => self.has_waited(millis),
            Step::FinishTooEarly => {
                // If the last etcd member left before the response, the request could succeed.
                match self.operator.finishing {
                    Finishing::Unasked => !self.request_finish(),
                    Finishing::Waiting(process) => self.live(process).is_none(),
                    Finishing::Answered => true,
                }
            }
            Step::Finish => {
                let is_finished = self.oracles.is_finished();
                if !is_finished && self.may_request() {
                    self.oracles.on_finish_request();
                    self.request_finish();
                }
                is_finished
            }
        }
    }

    const fn has_waited(&self, millis: u64) -> bool {
        self.time >= self.operator.since + millis * MS
    }

    fn add_member(&mut self, implementation: Implementation, is_learner: bool) -> bool {
        let vacant = self.hosts.iter().position(|host| host.installation.is_none());
        let Some(host) = vacant else { return false };
        let new = new_member(host, self.operator.serial);
        let members = self.oracles.cluster().iter().cloned();
        let (added, peers): (Vec<_>, _) = members.partition(|it| it.peer_urls == new.peer_urls);
        let Some(&Member { id, .. }) = added.first() else {
            let peer_ur_ls = vec![new.peer_urls[0].to_string()];
            self.request(RpcRequest::MemberAdd(MemberAddRequest { peer_ur_ls, is_learner }));
            return false;
        };
        match implementation {
            Quorate => self.stats.quorate_joined += 1,
            Etcd if self.hosts_with(Etcd).is_empty() => self.stats.etcd_returned_to_none += 1,
            Etcd => self.stats.etcd_returned += 1,
        }
        self.operator.serial += 1;
        self.operator.subject = Some(id);
        self.install(
            host,
            Installation { implementation, member: Member { id, ..new }, peers, takes_over: false },
        );
        true
    }

    fn take_over_member(&mut self) -> bool {
        let Some(host) = self.choose(&self.hosts_with(Etcd)) else { return true };
        // Quorate refuses the directory of a member that has never been healthy.
        let running = self.hosts[host].running.as_ref();
        let is_healthy = running.is_some_and(|running| match &running.server {
            Server::Etcd(member) => member.database().cluster().version.is_some(),
            Server::Quorate(_) => false,
        });
        if is_healthy {
            self.take_over(host);
            self.operator.subject = self.hosts[host].member_id();
            self.stats.takeovers += 1;
            self.stats.all_moved += u64::from(self.hosts_with(Etcd).is_empty());
        }
        is_healthy
    }

    fn remove_member(&mut self, implementation: Implementation) -> bool {
        let runs_it = |host: &&Host| host.implementation() == Some(implementation);
        let candidates: Vec<MemberId> =
            self.hosts.iter().filter(runs_it).filter_map(Host::member_id).collect();
        self.operator.subject = self.choose(&candidates);
        let Some(id) = self.operator.subject else { return true };
        let is_removed = self.oracles.cluster().removed.contains(&id);
        if is_removed {
            self.stats.all_moved += u64::from(self.hosts_with(Etcd).is_empty());
        } else {
            self.request(RpcRequest::MemberRemove(MemberRemoveRequest { id: id.0 }));
        }
        is_removed
    }

    fn move_leader(&mut self, implementation: Implementation) -> bool {
        let Some(target) = self.choose(&self.hosts_with(implementation)) else { return true };
        let leads = |host: &usize| self.hosts[*host].raft().is_some_and(Raft::leads);
        if leads(&target) || self.has_faults() && self.has_waited(3000) {
            return true;
        }
        if let Some(leader) = (0..self.hosts.len()).find(leads)
            && let Some(MemberId(target_id)) = self.hosts[target].member_id()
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

    /// Returns whether a running Quorate member has got the request.
    fn request_finish(&mut self) -> bool {
        let Some(host) = self.endpoint(&self.hosts_with(Quorate)) else { return false };
        let process = self.process_on(host);
        self.operator.finishing = Finishing::Waiting(process);
        self.ask_node(process, finish_request(), Pending::Finish);
        self.live(process).is_some()
    }

    pub(super) fn handle_finish_response(&mut self, process: Process, response: &Response) {
        self.operator.finishing = Finishing::Answered;
        let Some(view) = self.hosts[process.host].view() else { return };
        let result = finish_result(response, view);
        self.stats.finishes_refused +=
            u64::from(matches!(result, Err(FinishError::MembersRemain(_))));
        let verdict = self.oracles.on_finish_response(process.host, result.is_ok());
        self.check(verdict);
    }

    /// Sends a request to a voter other than the member that it concerns.
    fn request(&mut self, request: RpcRequest) {
        let members = self.oracles.cluster().iter();
        let others = members.filter(|it| !it.learner && Some(it.id) != self.operator.subject);
        let hosts: Vec<usize> = others.filter_map(|member| self.host_of(member.id)).collect();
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
        let may =
            !self.clients[OPERATOR].is_waiting() && self.time >= self.operator.next_request_at;
        if may {
            self.operator.next_request_at = self.time + 200 * MS;
        }
        may
    }
}
