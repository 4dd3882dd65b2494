//! The `auto_join` oracle: a pod gets a place, or that of another member, only as the manual says.
//!
//! It reads the calls and responses of the process that asks, and the requests that reach the
//! leader. It compares them with what the members have sent, and with the committed log. An
//! admission also gives the host its new member.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::base::http::{Call, CallResponse, Method};
use quorate_core::base::id::{CallId, MemberId};
use quorate_core::base::member::Member;
use quorate_core::base::note::Note;
use quorate_core::interface::{Input, MembersRequest, Output, PeerMessage, Request, View};
use quorate_core::peer::join::JOIN_PATH;
use quorate_core::peer::members::{CONFIRM_QUERY, CONFIRMED_BY_QUORUM, CONFIRMED_HEADER};
use quorate_core::raft::{Body, Message};
use quorate_core::state::cluster::identity::Nonce;
use quorate_core::state::cluster::json;

use super::interface::{FaultEvent, Hosts, WorldParts};
use super::membership::listed_at;
use super::{DataLoss, HostState};
use crate::environment::members::{WrongFlag, host_number, peer_url};
use crate::report::Violation;

/// The status with which a process responds to its own request.
const STATUS_OWN_REQUEST: u16 = 508;

/// What the oracle knows of the whole run.
#[derive(Debug, Default)]
pub(super) struct Admissions {
    nonce: Option<Nonce>,
    /// When each member last sent a message.
    last_sent: BTreeMap<MemberId, u64>,
    /// When a process at its URL first applied for the place of each member.
    applications: BTreeMap<MemberId, u64>,
    /// The IDs that processes were told to use.
    granted: BTreeSet<MemberId>,
}

/// What the current node of a host has asked and heard.
#[derive(Debug, Default)]
pub(super) struct SearchWatch {
    calls: BTreeMap<CallId, Inquiry>,
    /// Whether a call to its own peer URL has met no other process.
    has_own_url: bool,
    /// Set once a quorum has agreed: whether its last such response listed that URL.
    consent: Option<bool>,
    is_admitted: bool,
    /// Whether its last report of why it waits names `-force-new-cluster`.
    names_force: bool,
    /// Since when the node has published that auth is on.
    auth_since: Option<u64>,
    /// The term and the time of its last election.
    elected: (u64, u64),
    /// For each follower in that term: the first and the last of its latest responses, among which
    /// no gap is long enough to miss it.
    heard: BTreeMap<MemberId, (u64, u64)>,
}

/// A call that asks for a place.
#[derive(Debug)]
struct Inquiry {
    to: Option<usize>,
    sent: u64,
    /// Whether the call applies for the place, and is no mere question.
    applies: bool,
    /// The member that the committed log had at the caller's URL.
    listed: Option<MemberId>,
    /// Whether the called member knew the name of that one. It may learn that before it responds.
    knew_name: bool,
}

impl SearchWatch {
    /// Why the node must not give up its files, or take the place of a member.
    pub(super) const fn objection(&self, needs_entry: bool, probes: bool) -> Option<&'static str> {
        match self.consent {
            None => Some("no quorum has confirmed that it has a place"),
            Some(false) if needs_entry => Some("its peer URL was not added again"),
            _ if probes && !self.has_own_url => Some("another process may respond at its URL"),
            Some(_) => None,
        }
    }

    /// Whether the node, as the leader, has had no reason to miss `member` since the time `since`.
    fn has_heard(&self, member: MemberId, since: u64, now: u64, max_gap: u64) -> bool {
        self.heard.get(&member).is_some_and(|(first, last)| *first < since && now - last < max_gap)
    }
}

impl HostState {
    /// Whether the process has reported that it waits for `-force-new-cluster`.
    pub(crate) const fn waits_for_force(&self) -> bool {
        self.search.names_force
    }
}

pub(super) fn fail(world: &mut impl Hosts, host: usize, detail: String) {
    world.check(Err(Violation::safety("auto_join", host, detail)));
}

/// The election timeout in nanoseconds, less a margin for the drift of clocks.
fn max_gap(parts: &WorldParts<'_>) -> u64 {
    parts.options.election_ms * 900_000
}

/// The host whose peer URL the process on `host` advertises.
fn home(parts: &WorldParts<'_>, host: usize) -> usize {
    parts.host_states[host].impersonates.unwrap_or(host)
}

pub(super) fn on_output(world: &mut impl Hosts, host: usize, output: &Output) {
    let WorldParts { host_states, oracles, .. } = world.parts();
    let (now, has_pods) = (oracles.time(), host_states.orchestrator.is_some());
    let state = &mut host_states[host];
    match output {
        Output::Http { call, request } if request.url.contains(JOIN_PATH) => {
            on_call(world, host, *call, request);
        }
        // Without `-auto-join`, a successor asks for the member list.
        Output::Http { call, request }
            if state.nodes.is_waiting() && request.url.ends_with(CONFIRM_QUERY) =>
        {
            on_call(world, host, *call, request);
        }
        _ if !has_pods => {}
        Output::Send(PeerMessage::Raft(message)) => {
            _ = host_states.admissions.last_sent.insert(message.from, now);
        }
        Output::Publish(view) => on_publish(world, host, view),
        Output::Note(Note::BecameLeader { term, .. }) => {
            (state.search.elected, state.search.heard) = ((*term, now), BTreeMap::new());
        }
        Output::Note(Note::WaitingToJoin { missing }) => {
            state.search.names_force = missing.iter().any(|it| it.1.contains("-force-new-cluster"));
        }
        Output::Note(Note::Joined) if !state.search.is_admitted => {
            fail(world, host, "joins under an ID that no admission has given it".to_owned());
        }
        Output::Note(Note::Formed)
            if state.formed && state.permanent_loss == Some(DataLoss::Wiped) =>
        {
            fail(world, host, "starts as a founder again, after it has taken part".to_owned());
        }
        _ => {}
    }
}

fn on_publish(world: &mut impl Hosts, host: usize, view: &View) {
    let WorldParts { host_states, oracles, .. } = world.parts();
    let auth_since = &mut host_states[host].search.auth_since;
    let has_auth = view.auth.enabled || view.users.enabled();
    *auth_since = has_auth.then(|| auth_since.unwrap_or_else(|| oracles.time()));
    let Some(nonce) = view.cluster.nonce else { return };
    let first = *host_states.admissions.nonce.get_or_insert(nonce);
    if nonce != first {
        fail(
            world,
            host,
            format!("runs in a second cluster: its nonce is {nonce:?}, not {first:?}"),
        );
    }
}

fn on_call(world: &mut impl Hosts, host: usize, call: CallId, request: &Call) {
    // Damage may have zeroed the only write of a log, which then holds nothing to lose.
    let has_log = world.files(host).has_log() && !world.files(host).has_no_writes();
    let parts = world.parts();
    let home = home(&parts, host);
    let WorldParts { host_states, oracles, .. } = parts;
    let name = request.url.split(['/', ':']).nth(3).unwrap_or_default();
    let (sent, applies) = (oracles.time(), request.method == Method::Post);
    let listed = listed_at(home, oracles.committed_log().configurations());
    let to = host_number(name, host_states.count());
    let knew_name = to.and_then(|to| world.view(to)).is_some_and(|view| {
        view.cluster.iter().any(|it| Some(it.id) == listed && !it.client_urls.is_empty())
    });
    let WorldParts { host_states, .. } = world.parts();
    host_states[host].search.calls.insert(call, Inquiry { to, sent, applies, listed, knew_name });
    if !applies {
        return;
    }
    let replaces = request.url.split(['?', '&']).find_map(|pair| pair.strip_prefix("replaces="));
    if let Some(old) = replaces.and_then(MemberId::parse_hex).filter(|old| Some(*old) == listed) {
        host_states.admissions.applications.entry(old).or_insert(sent);
    }
    // An impostor may cause the removal of a member that has its data.
    host_states[home].removal_requested |= home != host;
    let objection = host_states[host].search.objection(false, true);
    // A first start that was interrupted may have left a log without records.
    let has_data = has_log && host_states[host].formed;
    if let Some(objection) = objection.or_else(|| has_data.then_some("its directory has a log")) {
        fail(world, host, format!("applies for a place, although {objection}"));
    }
}

pub(super) fn on_input(world: &mut impl Hosts, host: usize, input: &Input) {
    match input {
        Input::Http { call, result } => {
            if let Some(inquiry) = world.parts().host_states[host].search.calls.remove(call) {
                on_response(world, host, &inquiry, result.as_ref().ok());
            }
        }
        Input::Peer {
            message: Message { from, term, body: Body::HeartbeatResponse { .. }, .. },
            ..
        } => {
            // A leader ignores a member until its record of that member is durable.
            let is_recorded = world.view(host).is_some_and(|view| view.peers.contains_key(from));
            let parts = world.parts();
            let (now, max_gap) = (parts.oracles.time(), max_gap(&parts));
            let search = &mut parts.host_states[host].search;
            if is_recorded && search.elected.0 == *term {
                let (first, last) = search.heard.entry(*from).or_insert((now, now));
                *first = if now - *last < max_gap { *first } else { now };
                *last = now;
            }
        }
        Input::Client { request: Request::Members(MembersRequest::Remove { id }), .. } => {
            if let Err(detail) = check_removal(world, host, *id) {
                fail(world, host, format!("replaces {id}, although {detail}"));
            }
        }
        _ => {}
    }
}

fn on_response(
    world: &mut impl Hosts,
    host: usize,
    inquiry: &Inquiry,
    response: Option<&CallResponse>,
) {
    let parts = world.parts();
    let home = home(&parts, host);
    let WorldParts { host_states, stats, .. } = parts;
    let count = host_states.count();
    let state = &mut host_states[host];
    if inquiry.to == Some(home) {
        let is_own = response.is_none_or(|it| it.status == STATUS_OWN_REQUEST);
        state.search.has_own_url |= is_own;
        stats.rivals_met += u64::from(!is_own);
        return;
    }
    let Some(response) = response else { return };
    stats.joins_forbidden += u64::from(response.status == 403);
    if response.header(CONFIRMED_HEADER) != Some(CONFIRMED_BY_QUORUM) {
        return;
    }
    let members = json::decode_members(&response.body).unwrap_or_default();
    let is_own = |member: &&Member| {
        member.peer_urls.iter().any(|url| host_number(url.host(), count) == Some(home))
    };
    let own = members.iter().find(is_own);
    state.search.consent = Some(own.is_some());
    if host_states.orchestrator.is_none() {
        return;
    }
    if let Some(objection) = objection_to_consent(&world.parts(), host, inquiry, &members, own) {
        fail(world, host, format!("is offered a place, although {objection}"));
    } else if inquiry.applies
        && let Err(detail) = admit(world, host, inquiry, own)
    {
        fail(world, host, detail);
    }
}

/// Why the leader should not have agreed. It has listed `members`, with `own` at the caller's URL.
fn objection_to_consent(
    parts: &WorldParts<'_>,
    host: usize,
    inquiry: &Inquiry,
    members: &[Member],
    own: Option<&Member>,
) -> Option<&'static str> {
    let WorldParts { options, host_states, .. } = parts;
    let state = &host_states[host];
    let has_started = |member: &Member| !member.client_urls.is_empty();
    let voters = || members.iter().filter(|member| !member.learner);
    let senders = host_states.admissions.last_sent.values().filter(|at| **at >= inquiry.sent);
    let auth_since = inquiry.to.and_then(|leader| host_states[leader].search.auth_since);
    // A fault can give an impostor the certificate of its member.
    let has_other_certificate = state.impersonates.is_some() && options.certificate_mean_ms == 0;
    let is_new = own.is_none() && inquiry.listed.is_none() && state.assigned.is_none();
    let objections = [
        (state.pod.wrong == Some(WrongFlag::Token), "it has another token"),
        (
            state.pod.wrong == Some(WrongFlag::Name)
                && inquiry.knew_name
                && own.is_some_and(has_started),
            "the member at its URL has another name",
        ),
        (options.tls > 0 && has_other_certificate, "its certificate is not valid for its URL"),
        (
            options.tls == 0 && auth_since.is_some_and(|since| since < inquiry.sent),
            "auth is on, and it has no certificate",
        ),
        // Half are enough, because a voter may have been promoted after the confirmation.
        (senders.count().max(1) * 2 < voters().count(), "no quorum has run since it asked"),
        (is_new && !voters().all(has_started), "a founder has never started"),
    ];
    objections.into_iter().find_map(|(holds, objection)| holds.then_some(objection))
}

/// Checks an admission, and gives the host its new member `own`.
fn admit(
    world: &mut impl Hosts,
    host: usize,
    inquiry: &Inquiry,
    own: Option<&Member>,
) -> Result<(), String> {
    let WorldParts { options, host_states, oracles, stats, .. } = world.parts();
    let &Member { id, learner, .. } = own.ok_or("is admitted, but not listed")?;
    let is_new = inquiry.listed != Some(id) && host_states.admissions.granted.insert(id);
    stats.admitted += 1;
    stats.members_replaced += u64::from(inquiry.listed.is_some());
    oracles.on_admission(host, id);
    host_states[host].search.is_admitted = true;
    if host_states[host].impersonates.is_some() {
        // Its peers cannot reach it at its URL, so the orchestrator deletes it.
        world.schedule_fault(0, FaultEvent::StopImpostor(host));
    } else {
        let removal_requested = host_states.was_removal_requested(id);
        let HostState { member, boot, pod, nodes, search, .. } =
            std::mem::take(&mut host_states[host]);
        let new = HostState::of_member(id, Some(peer_url(options, host)));
        host_states[host] =
            HostState { member, boot, pod, nodes, search, removal_requested, ..new };
    }
    match (is_new, learner) {
        (false, _) => Err(format!("is admitted as {id}, which is no new ID")),
        (_, false) => Err(format!("is admitted as the voter {id}")),
        _ => Ok(()),
    }
}

/// Checks a request to remove `old` that reaches the node on `host`, unless an operator has sent it.
fn check_removal(world: &mut impl Hosts, host: usize, old: MemberId) -> Result<(), String> {
    let is_leader = world.is_leader(host);
    let parts = world.parts();
    let (now, max_gap) = (parts.oracles.time(), max_gap(&parts));
    let WorldParts { host_states, oracles, in_liveness, .. } = parts;
    let configs = oracles.committed_log().configurations();
    if host_states.orchestrator.is_none()
        || host_states.was_removal_requested(old)
        || !configs.contains(old)
    {
        return Ok(());
    }
    let Some(&applied) = host_states.admissions.applications.get(&old) else {
        // After the faults, the operators of the last phases send requests too.
        return if in_liveness { Ok(()) } else { Err("no process has asked for that".to_owned()) };
    };
    let search = &host_states[host].search;
    if is_leader && search.has_heard(old, applied, now, max_gap) {
        return Err("that member has kept responding".to_owned());
    }
    if is_leader && now < search.elected.1 + max_gap {
        return Err("that member has had no time to respond since the election".to_owned());
    }
    Ok(())
}
