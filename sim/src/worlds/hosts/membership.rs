//! Simulated operators that change the membership: they send requests to `/v2/members` like any
//! client, and start the members that they add. They remove any member, and leave it to the product
//! to protect the quorum.

use std::collections::BTreeSet;

use quorate_core::base::id::MemberId;
use quorate_core::base::url::Url;
use quorate_core::interface::MembersRequest;

use super::interface::{FaultEvent, Hosts, WorldParts};
use super::{HostState, HostStates, JoinInfo};
use crate::environment::disk::FileSystem;
use crate::environment::members::{FirstStart, host_address, host_number, peer_url, peer_url_at};
use crate::options::Options;
use crate::oracles::configurations::ConfigHistory;
use crate::report::Violation;
use crate::scenario::plan::{AddUrl, Change, Crash};

/// How often a change is requested while its outcome is unknown.
const MAX_ATTEMPTS: u32 = 3;

/// How often an operator asks to promote a learner.
const MAX_PROMOTE_ATTEMPTS: u32 = 10;

/// The delay before a request is retried at another member.
const RETRY_DELAY_US: u64 = 1_000_000;

/// The maximum delay until an added member starts.
const MAX_START_DELAY_US: u64 = 3_000_000;

/// The minimum of that delay in a planned operation, which starts the member only once it has been added.
const PLANNED_START_DELAY_US: u64 = 500_000;

/// The maximum delay until a new pod starts.
const MAX_POD_DELAY_US: usize = 2_000_000;

/// A change that an operator has requested.
#[derive(Debug)]
pub(super) struct ChangeRequest {
    change: Change,
    request: MembersRequest,
    /// The host that gets the request, if a script has chosen one.
    via: Option<usize>,
    attempts: u32,
    /// How many of the attempts were refused.
    refused: u32,
    /// The hosts on which no process has run since the first attempt.
    pub(super) down: BTreeSet<usize>,
}

/// The outcome of a requested change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChangeResult {
    /// The change was made. If it added a member, this is its ID.
    Done(Option<MemberId>),
    /// The change was refused.
    Refused,
    /// The outcome is unknown.
    Unknown,
}

impl HostStates {
    /// How a process without data starts on a host.
    pub(super) fn first_start(&mut self, host: usize, configs: &ConfigHistory) -> FirstStart {
        self.learn_ids(configs);
        let Some(join) = &self[host].join else {
            return self[host].wrong_list.map_or(FirstStart::Bootstrap, FirstStart::WrongList);
        };
        let mut own_url = join.real_url.clone();
        let mut list = Vec::new();
        for (number, (id, urls)) in configs.members().enumerate() {
            let Some(url) = urls.first() else { continue };
            if self[host].assigned == Some(id) && join.url_kind == AddUrl::Home {
                own_url = url.clone();
                continue;
            }
            let named = self.all.iter().position(|state| state.assigned == Some(id));
            let name = named.filter(|other| *other != host);
            let name = name.map_or_else(|| format!("x{number}"), |other| format!("m{other}"));
            list.extend(urls.iter().map(|url| format!("{name}={url}")));
        }
        list.push(format!("m{host}={own_url}"));
        FirstStart::Join { list: list.join(","), auto: join.detects_cluster }
    }

    /// Finds the IDs of added members in the log, by their URLs.
    pub(super) fn learn_ids(&mut self, configs: &ConfigHistory) {
        // An existing member is not the added one, even if the same URL was requested.
        let others: BTreeSet<MemberId> = self.all.iter().filter_map(|p| p.assigned).collect();
        for host_state in self.all.iter_mut().filter(|state| state.assigned.is_none()) {
            let Some(join) = &host_state.join else { continue };
            let mut members = configs.members().filter(|(id, _)| !others.contains(id));
            let added = members.find(|(_, urls)| urls.contains(&join.url));
            host_state.assigned = added.map(|(id, _)| id);
        }
    }
}

/// Requests several changes at once.
pub(super) fn request_changes(world: &mut impl Hosts, changes: &[Change]) {
    for &change in changes {
        request_change(world, change, None);
    }
}

/// Requests a change from the member on `via`, or from any. Returns false if it cannot apply.
pub(super) fn request_change(world: &mut impl Hosts, change: Change, via: Option<usize>) -> bool {
    let Some(request) = prepare_change(world, change) else { return false };
    let down = (0..world.parts().host_states.count()).filter(|it| !world.is_running(*it)).collect();
    let WorldParts { host_states, stats, .. } = world.parts();
    stats.changes += 1;
    let number = host_states.add_operation(change, request);
    host_states.operations[number].via = via;
    host_states.operations[number].down = down;
    send_change(world, number);
    true
}

/// Sends a change request to a running member: the chosen one if possible, or a random one.
pub(super) fn send_change(world: &mut impl Hosts, number: usize) {
    check_learners(world);
    let WorldParts { host_states, in_liveness, .. } = world.parts();
    if in_liveness {
        return;
    }
    let count = host_states.count();
    let operation = &mut host_states.operations[number];
    operation.attempts += 1;
    let request = operation.request.clone();
    let first = operation.via.unwrap_or_else(|| world.random_index(count));
    let mut hosts = (0..count).map(|host| (host + first) % count);
    let target =
        hosts.find(|host| world.is_running(*host) && world.parts().host_states[*host].formed);
    match target {
        Some(host) => world.request_change(host, number, request),
        None => on_result(world, number, ChangeResult::Unknown),
    }
}

/// Records the outcome of a requested change.
pub(super) fn on_result(world: &mut impl Hosts, number: usize, result: ChangeResult) {
    let WorldParts { host_states, oracles, .. } = world.parts();
    let ChangeRequest { change, attempts, .. } = host_states.operations[number];
    let configs = oracles.committed_log().configurations();
    host_states.learn_ids(configs);
    let request = host_states.operations[number].request.clone();
    let promotes = matches!(request, MembersRequest::Promote { .. });
    match (change, result) {
        (_, ChangeResult::Done(added)) => {
            let verdict = check_committed(&request, added, configs);
            let verdict = verdict.and_then(|()| host_states.check_removal(number, configs));
            world.check(verdict);
            if world.parts().options.careless_changes > 0 {
                follow_up(world, number);
            }
            world.parts().stats.promotions += u64::from(promotes);
            if let (MembersRequest::AddLearner { .. }, Some(id)) = (request, added) {
                schedule_promotion(world, change, id);
            }
        }
        _ if promotes => {
            let refused = result == ChangeResult::Refused;
            host_states.operations[number].refused += u32::from(refused);
            world.parts().stats.promotions_refused += u64::from(refused);
            if attempts < MAX_PROMOTE_ATTEMPTS {
                world.schedule_fault(RETRY_DELAY_US, FaultEvent::RetryChange(number));
            }
        }
        (Change::Remove { host }, ChangeResult::Refused) => {
            host_states.operations[number].refused += 1;
            let mut same = host_states.operations.iter().filter(|it| it.request == request);
            let is_current = host_states[host]
                .assigned
                .is_some_and(|id| request == MembersRequest::Remove { id });
            if is_current && same.all(|it| it.refused == it.attempts) {
                host_states[host].removal_requested = false;
            }
        }
        // A late retry could undo a newer update.
        (Change::Move { .. }, _) => {}
        (_, ChangeResult::Unknown) if attempts < MAX_ATTEMPTS => {
            world.schedule_fault(RETRY_DELAY_US, FaultEvent::RetryChange(number));
        }
        (Change::Add { host, .. }, ChangeResult::Refused)
            if host_states[host].assigned.is_none() && !host_states.is_pod(host) =>
        {
            reset_host(world, host);
        }
        _ => {}
    }
}

/// After a successful change, retires the member's old URL, or repeats the command.
fn follow_up(world: &mut impl Hosts, number: usize) {
    let HostStates { all, operations, .. } = world.parts().host_states;
    let ChangeRequest { change, attempts, .. } = operations[number];
    if let Change::Move { host, by_name } = change {
        let opposite = Change::Move { host, by_name: !by_name };
        // A member without a log has only the URLs in its flags.
        if all.iter().all(|it| it.published || !it.has_member())
            && operations.iter().all(|it| it.change != opposite)
        {
            all[host].only_by_name = Some(by_name);
        }
    } else if attempts == 1 {
        world.schedule_fault(0, FaultEvent::RetryChange(number));
    }
}

/// Schedules an operator's request to promote a learner, possibly before the learner has started.
/// Some learners are left for the operations phase.
fn schedule_promotion(world: &mut impl Hosts, change: Change, id: MemberId) {
    if world.parts().options.operations > 0 && world.random_index(2) == 0 {
        return;
    }
    let number = world.parts().host_states.add_operation(change, MembersRequest::Promote { id });
    let after_us = world.random_index(2 * MAX_START_DELAY_US as usize) as u64;
    world.schedule_fault(after_us, FaultEvent::RetryChange(number));
}

/// Checks that a member added as a learner became a voter only after a promotion request that was
/// not refused, or by its forced start.
pub(super) fn check_learners(world: &mut impl Hosts) {
    let WorldParts { host_states, oracles, .. } = world.parts();
    if !host_states.manual_learners {
        return;
    }
    let configs = oracles.committed_log().configurations();
    let was_requested = |id| {
        let mut maybe_applied =
            host_states.operations.iter().filter(|sent| sent.attempts > sent.refused);
        maybe_applied.any(|sent| sent.request == MembersRequest::Promote { id })
    };
    let hosts = (0..host_states.count()).filter(|host| host_states.forced_host != Some(*host));
    let added = hosts.map(|host| &host_states[host]).filter(|state| state.join.is_some());
    let mut added = added.filter_map(|host_state| host_state.assigned);
    if let Some(id) = added.find(|id| configs.is_voter(*id) && !was_requested(*id)) {
        let detail =
            format!("{id} was added as a learner, and has a vote that no client asked for");
        world.check(Err(Violation::global("membership", detail)));
    }
}

/// Checks that an acknowledged change is in the committed log.
fn check_committed(
    request: &MembersRequest,
    added: Option<MemberId>,
    configs: &ConfigHistory,
) -> Result<(), Violation> {
    let committed = match (request, added) {
        _ if configs.latest().is_none() => true,
        (
            MembersRequest::Add { .. }
            | MembersRequest::AddLearner { .. }
            | MembersRequest::AddSuccessor { .. },
            added,
        ) => added.is_some_and(|id| configs.contains(id) || configs.was_removed(id)),
        (MembersRequest::Promote { id } | MembersRequest::PromoteWithToken { id, .. }, _) => {
            configs.is_voter(*id) || configs.was_removed(*id)
        }
        (MembersRequest::Remove { id }, _) => configs.was_removed(*id),
        (MembersRequest::Update { .. }, _) => true,
    };
    if committed {
        return Ok(());
    }
    let detail = format!("{request:?} was acknowledged, but is not in the log");
    Err(Violation::global("membership", detail))
}

/// Builds the request for a change. Returns `None` if the change does not apply to its host.
fn prepare_change(world: &mut impl Hosts, change: Change) -> Option<MembersRequest> {
    let WorldParts { options, host_states, oracles, .. } = world.parts();
    let configs = oracles.committed_log().configurations();
    host_states.learn_ids(configs);
    match change {
        Change::Remove { host } | Change::Move { host, .. } | Change::Add { host, .. }
            if host >= host_states.count() =>
        {
            None
        }
        // A pod that is listed at another URL than that of its flags can never be replaced.
        Change::Move { .. } if options.auto_joins() => None,
        Change::Add { host, .. } if options.auto_joins() => prepare_pod_addition(world, host),
        Change::Remove { host } => {
            let id = match options.auto_joins() {
                true => listed_at(host, configs)?,
                false => host_states[host].assigned.filter(|id| !configs.was_removed(*id))?,
            };
            host_states[host].removal_requested = true;
            let leads = world.is_leader(host);
            let WorldParts { network, stats, .. } = world.parts();
            stats.leaders_removed += u64::from(leads);
            stats.removed_apart += u64::from(network.is_partitioned(host));
            Some(MembersRequest::Remove { id })
        }
        // A member that was added at the URL of another host may run there, and would be cut off.
        Change::Move { host, .. } if !host_states[host].is_added_at_home() => None,
        Change::Move { host, by_name } => {
            let id = host_states[host].assigned?;
            host_states[host].only_by_name = None;
            let url = if by_name { peer_url(options, host) } else { address_url(options, host) };
            Some(MembersRequest::Update { id, peer_urls: vec![url] })
        }
        Change::Add { host, at, auto } => {
            let free = host_states[host].is_unused() || host_states[host].was_removed(configs);
            let free =
                free && !host_states.is_swapped(host) && !host_states.is_url_claimed(host, at);
            configs.latest().filter(|_| free)?;
            reset_host(world, host);
            let WorldParts { options, host_states, oracles, .. } = world.parts();
            let real_url = peer_url(options, host);
            let url = match at {
                AddUrl::Home => real_url.clone(),
                AddUrl::Elsewhere => address_url(options, host_states.next_host(host)),
                AddUrl::Nowhere => peer_url_at(options, &format!("nowhere{host}")),
            };
            let join = JoinInfo { url: url.clone(), real_url, url_kind: at, detects_cluster: auto };
            host_states[host].join = Some(join);
            // Until the cluster has its nonce, a new member votes at once, as in etcd.
            let adds_voter = !oracles.committed_log().configurations().all_quorate();
            if adds_voter && !host_states.tolerates_absent_voter(oracles) {
                host_states[host].join = None;
                return None;
            }
            let down_us = world.random_index(MAX_START_DELAY_US as usize) as u64;
            let least_us =
                if world.parts().options.routines > 0 { PLANNED_START_DELAY_US } else { 0 };
            world.schedule_start(host, down_us.max(least_us));
            let peer_urls = vec![url];
            Some(if world.parts().host_states.manual_learners {
                MembersRequest::AddLearner { peer_urls }
            } else {
                MembersRequest::Add { peer_urls }
            })
        }
    }
}

/// The member that the committed log lists at the peer URL of a host.
pub(super) fn listed_at(host: usize, configs: &ConfigHistory) -> Option<MemberId> {
    let is_own = |name: &str| host_number(name, host + 1) == Some(host);
    let mut members = configs.members();
    members.find(|(_, urls)| urls.iter().any(|url| is_own(url.host()))).map(|(id, _)| id)
}

/// Starts a pod, also one that the supervisor has given up because its member was removed.
pub(super) fn start_pod(world: &mut impl Hosts, host: usize) {
    world.parts().host_states[host].permanent_exits = 0;
    let down_us = world.random_index(MAX_POD_DELAY_US) as u64;
    world.schedule_start(host, down_us);
}

/// Builds the request that adds the peer URL of a pod. The pod keeps its volume.
fn prepare_pod_addition(world: &mut impl Hosts, host: usize) -> Option<MembersRequest> {
    let WorldParts { options, host_states, oracles, .. } = world.parts();
    // A mixed cluster would add a voter.
    if !host_states.is_pod(host) || !oracles.committed_log().configurations().all_quorate() {
        return None;
    }
    let peer_urls = vec![peer_url(options, host)];
    start_pod(world, host);
    Some(MembersRequest::Add { peer_urls })
}

impl HostStates {
    /// Registers a change request, and returns its number.
    fn add_operation(&mut self, change: Change, request: MembersRequest) -> usize {
        self.operations.push(ChangeRequest {
            change,
            request,
            via: None,
            attempts: 0,
            refused: 0,
            down: BTreeSet::new(),
        });
        self.operations.len() - 1
    }

    /// Whether an operator has ever requested the removal of a member.
    pub(super) fn was_removal_requested(&self, id: MemberId) -> bool {
        self.operations.iter().any(|sent| sent.request == MembersRequest::Remove { id })
    }

    /// Checks that a majority of the voters that remain has run since a removal was requested.
    fn check_removal(&self, number: usize, configs: &ConfigHistory) -> Result<(), Violation> {
        let ChangeRequest { request, down, .. } = &self.operations[number];
        let MembersRequest::Remove { id } = *request else { return Ok(()) };
        let Some(voters) = configs.voters_after_removal(id) else { return Ok(()) };
        let is_voter = |host: &&usize| self[**host].assigned.is_some_and(|id| voters.contains(&id));
        // A member that was added at the URL of another host may run there.
        let is_at_home = |host: &&usize| self[**host].is_added_at_home();
        let down: Vec<_> = down.iter().filter(is_voter).filter(is_at_home).collect();
        if down.len() * 2 < voters.len() {
            return Ok(());
        }
        let detail = format!("removing {id} leaves {} voters, and {down:?} are down", voters.len());
        Err(Violation::global("membership", detail))
    }

    /// The host whose URL an operator gives by mistake when it adds a member on this one.
    fn next_host(&self, host: usize) -> usize {
        (host + 1) % self.count()
    }

    /// Whether an operator has added another host's member at the URL of this one.
    pub(super) fn has_misplaced_member(&self, host: usize) -> bool {
        let is_misplaced = |other| self.next_host(other) == host && !self[other].is_added_at_home();
        (0..self.count()).any(is_misplaced)
    }

    /// Whether the log would have two new members at one URL. A process there would run as
    /// whichever member it learns of first.
    fn is_url_claimed(&self, host: usize, at: AddUrl) -> bool {
        match at {
            AddUrl::Home => self.has_misplaced_member(host),
            AddUrl::Elsewhere => !self[self.next_host(host)].formed,
            AddUrl::Nowhere => false,
        }
    }
}

fn address_url(options: &Options, host: usize) -> Url {
    peer_url_at(options, &host_address(host).to_string())
}

/// Starts an impostor (a duplicate of another host's member) on an unused host.
pub(super) fn start_impostor(world: &mut impl Hosts, host: usize, of: usize, length_us: u64) {
    let WorldParts { host_states, oracles, .. } = world.parts();
    // In a single-member cluster, no peer knows which of the two processes is the real one.
    let alone = host_states.all.iter().filter(|host_state| host_state.is_initial()).count() < 2;
    if of < host_states.count()
        && !alone
        && host_states[host].is_unused()
        && host_states[of].is_initial()
    {
        host_states[host].impersonates = Some(of);
        oracles.on_impostor(host);
        world.schedule_start(host, 0);
        world.schedule_fault(length_us, FaultEvent::StopImpostor(host));
    }
}

/// Stops an impostor and deletes its data.
pub(super) fn stop_impostor(world: &mut impl Hosts, host: usize) {
    if world.parts().host_states[host].impersonates.is_some() {
        reset_host(world, host);
    }
}

/// Kills the process of a host, deletes its data, and leaves the host without a member.
pub(super) fn reset_host(world: &mut impl Hosts, host: usize) {
    if world.is_running(host) {
        world.kill_process(host, Crash::Kill);
    }
    world.files(host).replace(FileSystem::default());
    let WorldParts { host_states, oracles, .. } = world.parts();
    host_states[host] = HostState::default();
    oracles.on_host_reset(host);
}
