//! Operators that change the membership: they send requests to `/v2/members` as any client does,
//! and start the members that they add.

use std::collections::BTreeSet;

use quorate_core::base::id::MemberId;
use quorate_core::base::url::Url;
use quorate_core::interface::MembersRequest;

use super::faults::{Hosts, Later, Parts};
use super::{HostState, HostStates, Join};
use crate::disk::FileSystem;
use crate::members::{FirstStart, host_address, peer_url, peer_url_at};
use crate::options::Options;
use crate::oracle::Violation;
use crate::oracle::configurations::Configurations;
use crate::plan::{At, Change, Crash};

/// How often a change is requested while its outcome is unknown.
const TRIES: u32 = 3;

/// How often an operator asks to promote a learner.
const PROMOTION_TRIES: u32 = 10;

/// The pause before another member receives the request.
const AGAIN_US: u64 = 1_000_000;

/// The longest time until an added member starts.
const START_US: u64 = 3_000_000;

/// A change that an operator has requested.
#[derive(Debug)]
pub(super) struct Operation {
    change: Change,
    request: MembersRequest,
    tries: u32,
    /// How many of the tries were refused.
    refused: u32,
}

/// The outcome of a requested change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Told {
    /// The change was made. If it added a member, this is its ID.
    Done(Option<MemberId>),
    /// The change is not made.
    Refused,
    /// The outcome is unknown.
    Unknown,
}

impl HostState {
    /// How a process without data starts here.
    fn first_start(
        &self,
        host: usize,
        host_states: &HostStates,
        known: &Configurations,
    ) -> FirstStart {
        let Some(join) = &self.joins else {
            return self.wrong_list.map_or(FirstStart::Forms, FirstStart::Misled);
        };
        let mut own = join.home.clone();
        let mut list = Vec::new();
        for (number, (id, urls)) in known.members().enumerate() {
            let Some(url) = urls.first() else { continue };
            if self.belongs == Some(id) && join.at == At::Home {
                own = url.clone();
                continue;
            }
            let named =
                host_states.all.iter().position(|host_state| host_state.belongs == Some(id));
            let name = named.filter(|other| *other != host);
            list.push(match name {
                Some(other) => format!("m{other}={url}"),
                None => format!("x{number}={url}"),
            });
        }
        list.push(format!("m{host}={own}"));
        FirstStart::Joins { list: list.join(","), auto: join.auto }
    }
}

impl HostStates {
    /// How a process without data starts on a host.
    pub(super) fn first_start(&mut self, host: usize, known: &Configurations) -> FirstStart {
        self.learn(known);
        self[host].first_start(host, self, known)
    }

    /// Learns the IDs of added members, which it finds in the log by their URLs.
    pub(super) fn learn(&mut self, known: &Configurations) {
        // A member that was there before is not the added one, even if the same URL was requested.
        let others: BTreeSet<MemberId> = self.all.iter().filter_map(|p| p.belongs).collect();
        let unknown = |host_state: &&mut HostState| {
            host_state.joins.is_some() && host_state.belongs.is_none()
        };
        for host_state in self.all.iter_mut().filter(unknown) {
            let Some(join) = &host_state.joins else { continue };
            let mut members = known.members().filter(|(id, _)| !others.contains(id));
            let added = members.find(|(_, urls)| urls.contains(&join.url));
            host_state.belongs = added.map(|(id, _)| id);
        }
    }
}

/// Requests several changes at once.
pub(super) fn change(world: &mut impl Hosts, changes: &[Change]) {
    for change in changes {
        if let Some(request) = prepare(world, *change) {
            let Parts { host_states, stats, .. } = world.parts();
            host_states.operations.push(Operation {
                change: *change,
                request,
                tries: 0,
                refused: 0,
            });
            stats.changes += 1;
            let number = host_states.operations.len() - 1;
            ask(world, number);
        }
    }
}

/// Requests a change from some running member.
pub(super) fn ask(world: &mut impl Hosts, number: usize) {
    check_learners(world);
    let Parts { host_states, is_calm, .. } = world.parts();
    if is_calm {
        return;
    }
    let (count, operation) = (host_states.count(), &mut host_states.operations[number]);
    operation.tries += 1;
    let request = operation.request.clone();
    let first = world.choose(count);
    let mut hosts = (0..count).map(|host| (host + first) % count);
    let asked = hosts.find(|host| world.runs(*host) && world.parts().host_states[*host].formed);
    match asked {
        Some(host) => world.ask(host, number, request),
        None => told(world, number, Told::Unknown),
    }
}

/// Records the outcome of a requested change.
pub(super) fn told(world: &mut impl Hosts, number: usize, told: Told) {
    let Parts { host_states, oracles, .. } = world.parts();
    let Operation { change, tries, .. } = host_states.operations[number];
    let known = oracles.ledger().configurations();
    host_states.learn(known);
    let request = host_states.operations[number].request.clone();
    let promotes = matches!(request, MembersRequest::Promote { .. });
    match (change, told) {
        (_, Told::Done(added)) => {
            let verdict = acknowledged(&request, added, known);
            world.check(verdict);
            world.parts().stats.promotions += u64::from(promotes);
            if let (MembersRequest::AddLearner { .. }, Some(id)) = (request, added) {
                plan_promotion(world, change, id);
            }
        }
        _ if promotes => {
            let refused = told == Told::Refused;
            host_states.operations[number].refused += u32::from(refused);
            world.parts().stats.promotions_refused += u64::from(refused);
            if tries < PROMOTION_TRIES {
                world.plan_later(AGAIN_US, Later::Ask(number));
            }
        }
        // A late repetition could undo a newer update.
        (Change::Move { .. }, _) => {}
        (_, Told::Unknown) if tries < TRIES => world.plan_later(AGAIN_US, Later::Ask(number)),
        (Change::Add { host, .. }, Told::Refused) if host_states[host].belongs.is_none() => {
            vacate(world, host);
        }
        _ => {}
    }
}

/// Has an operator ask to promote a learner, perhaps before it has started.
fn plan_promotion(world: &mut impl Hosts, change: Change, id: MemberId) {
    let operations = &mut world.parts().host_states.operations;
    let (number, request) = (operations.len(), MembersRequest::Promote { id });
    operations.push(Operation { change, request, tries: 0, refused: 0 });
    let after_us = world.choose(2 * START_US as usize) as u64;
    world.plan_later(after_us, Later::Ask(number));
}

/// Checks that no member that was added as a learner has a vote, unless a request to promote it was
/// not refused.
pub(super) fn check_learners(world: &mut impl Hosts) {
    let Parts { host_states, oracles, .. } = world.parts();
    if !host_states.manual_learners {
        return;
    }
    let known = oracles.ledger().configurations();
    let was_asked = |id| {
        let mut open = host_states.operations.iter().filter(|asked| asked.tries > asked.refused);
        open.any(|asked| asked.request == MembersRequest::Promote { id })
    };
    let added = host_states.all.iter().filter(|host_state| host_state.joins.is_some());
    let mut added = added.filter_map(|host_state| host_state.belongs);
    if let Some(id) = added.find(|id| known.is_voter(*id) && !was_asked(*id)) {
        let detail =
            format!("{id} was added as a learner, and has a vote that no client asked for");
        world.check(Err(Violation::anywhere("membership", detail)));
    }
}

/// Checks that the log has an acknowledged change.
fn acknowledged(
    request: &MembersRequest,
    added: Option<MemberId>,
    known: &Configurations,
) -> Result<(), Violation> {
    let there = match (request, added) {
        _ if known.latest().is_none() => true,
        (MembersRequest::Add { .. } | MembersRequest::AddLearner { .. }, added) => {
            added.is_some_and(|id| known.contains(id) || known.was_removed(id))
        }
        (MembersRequest::Promote { id }, _) => known.is_voter(*id) || known.was_removed(*id),
        (MembersRequest::Remove { id }, _) => known.was_removed(*id),
        (MembersRequest::Update { .. }, _) => true,
    };
    if there {
        return Ok(());
    }
    let detail = format!("{request:?} was acknowledged, but is not in the log");
    Err(Violation::anywhere("membership", detail))
}

/// The request for a change. `None` if the change makes no sense for its host, or if the cluster
/// cannot spare the host.
fn prepare(world: &mut impl Hosts, change: Change) -> Option<MembersRequest> {
    let Parts { options, host_states, oracles, plan, .. } = world.parts();
    let known = oracles.ledger().configurations();
    host_states.learn(known);
    match change {
        Change::Remove { host } | Change::Move { host, .. } | Change::Add { host, .. }
            if host >= host_states.count() =>
        {
            None
        }
        Change::Remove { host } => {
            let id = host_states[host].belongs?;
            if host_states[host].was_removed(known) || !host_states.can_spare(host, plan, known) {
                return None;
            }
            host_states[host].asked_to_leave = true;
            let leads = world.leads(host);
            let Parts { network, stats, .. } = world.parts();
            stats.leaders_removed += u64::from(leads);
            stats.removed_apart += u64::from(network.is_apart(host));
            Some(MembersRequest::Remove { id })
        }
        Change::Move { host, by_name } => {
            let id = host_states[host].belongs?;
            let url = if by_name { peer_url(options, host) } else { by_address(options, host) };
            Some(MembersRequest::Update { id, peer_urls: vec![url] })
        }
        Change::Add { host, at, auto } => {
            let free = host_states[host].is_vacant() || host_states[host].was_removed(known);
            let free = free && !host_states.is_swapped(host) && !host_states.is_claimed(host, at);
            known.latest().filter(|_| free)?;
            vacate(world, host);
            let Parts { options, host_states, oracles, .. } = world.parts();
            let home = peer_url(options, host);
            let url = match at {
                At::Home => home.clone(),
                At::Elsewhere => by_address(options, host_states.next(host)),
                At::Nowhere => peer_url_at(options, &format!("nowhere{host}")),
            };
            let join = Join { url: url.clone(), home, at, auto };
            host_states[host].joins = Some(join);
            if !host_states.stands_a_voter(oracles) {
                host_states[host].joins = None;
                return None;
            }
            let down_us = world.choose(START_US as usize) as u64;
            world.plan_start(host, down_us);
            let peer_urls = vec![url];
            Some(if world.parts().host_states.manual_learners {
                MembersRequest::AddLearner { peer_urls }
            } else {
                MembersRequest::Add { peer_urls }
            })
        }
    }
}

impl HostStates {
    /// The host whose URL an operator gives by mistake when it adds a member on this one.
    fn next(&self, host: usize) -> usize {
        (host + 1) % self.count()
    }

    /// Whether the log would have two new members at one URL. A process there would run as the
    /// first one that it hears of.
    fn is_claimed(&self, host: usize, at: At) -> bool {
        let elsewhere = |host_state: &HostState| {
            host_state.joins.as_ref().is_some_and(|j| j.at == At::Elsewhere)
        };
        match at {
            At::Home => (0..self.count()).any(|h| self.next(h) == host && elsewhere(&self[h])),
            At::Elsewhere => !self[self.next(host)].formed,
            At::Nowhere => false,
        }
    }
}

fn by_address(options: &Options, host: usize) -> Url {
    peer_url_at(options, &host_address(host).to_string())
}

/// Starts a duplicate of another host's member on a host without a member.
pub(super) fn twin(world: &mut impl Hosts, host: usize, of: usize, length_us: u64) {
    let Parts { host_states, oracles, .. } = world.parts();
    // In a cluster of one, no other member knows which of the two is right.
    let alone = host_states.all.iter().filter(|host_state| host_state.is_first()).count() < 2;
    if of < host_states.count()
        && !alone
        && host_states[host].is_vacant()
        && host_states[of].is_first()
    {
        host_states[host].twin_of = Some(of);
        oracles.twin(host);
        world.plan_start(host, 0);
        world.plan_later(length_us, Later::TwinEnds(host));
    }
}

/// Ends a duplicate and deletes its data.
pub(super) fn twin_ends(world: &mut impl Hosts, host: usize) {
    if world.parts().host_states[host].twin_of.is_some() {
        vacate(world, host);
    }
}

/// Ends the process of a host, deletes its data, and leaves the host without a member.
fn vacate(world: &mut impl Hosts, host: usize) {
    if world.runs(host) {
        world.end_process(host, Crash::Kill);
    }
    world.files(host).replace(FileSystem::default());
    let Parts { host_states, oracles, .. } = world.parts();
    host_states[host] = HostState::vacant();
    oracles.vacated(host);
}
