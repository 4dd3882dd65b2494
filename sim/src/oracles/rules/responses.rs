//! The `responses` oracle: every request gets exactly one final response, in time and after the view.
//!
//! - A request fails when its timeout expires, and a timer wakes the member for that. It times out
//!   earlier only if the member has applied an entry of a later term, which its own cannot follow.
//!   Among Quorate members it proposes the request again instead, unless it has installed a snapshot.
//! - A write whose client has given up may fail at once, and is not proposed in a later term.
//! - A timeout blames a lost connection if, and only if, the member knows no leader.
//! - A member that stops responds to all waiting requests.
//! - Each wake publishes the applied state and the leader, before any response that reflects them.

use std::collections::BTreeMap;

use quorate_core::Node;
use quorate_core::base::id::ClientId;
use quorate_core::base::time::{Duration, Instant};
use quorate_core::interface::v3::{NodeRequest, NodeResponse};
use quorate_core::interface::{
    Exit, IndexStamp, Input, Output, Request, RequestFailure, Response, View,
};
use quorate_core::state::v2::store::Verb;

use super::Violation;
use super::observer::Observer;

const NAME: &str = "responses";

/// The timeout of a request is this plus two election timeouts, as in etcd.
const BASE_TIMEOUT: Duration = Duration::from_secs(5);

/// The timeout of a joining member's request for a confirmed member list. It grows with an
/// election timeout above one second.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub(super) struct Responses {
    pending: BTreeMap<ClientId, Pending>,
    /// The requests that need no further response, but may get one.
    optional: BTreeMap<ClientId, Pending>,
    /// No request is near its timeout before this time.
    next_check: Instant,
}

#[derive(Clone, Copy, Debug)]
struct Pending {
    kind: Kind,
    arrived: Instant,
    /// The member's term at that time.
    term: u64,
    /// Whether the member can tell if the request is lost.
    is_traceable: bool,
    is_write: bool,
    /// The member's term when the client gave up.
    abandoned_in: Option<u64>,
    /// When the timeout began. `None` while the request waits for the boot, or for v3 to be enabled.
    since: Option<Instant>,
    timeout: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// A watch or a step of a transfer, which has no timeout.
    Stream,
    V3Write,
    /// A request about a lease. It may pass through several queues, and time out at a later wake.
    Lease,
    MoveLeader,
    Other,
}

impl Responses {
    pub(super) fn on_input(&mut self, process: &Observer, input: &Input) {
        match input {
            Input::Client { id, request } => {
                let kind = match request {
                    Request::Watch(_) | Request::Transfer(_) => Kind::Stream,
                    Request::V3(request) => match **request {
                        NodeRequest::Write(_) => Kind::V3Write,
                        NodeRequest::MoveLeader(_) => Kind::MoveLeader,
                        NodeRequest::Latest => Kind::Other,
                        _ => Kind::Lease,
                    },
                    _ => Kind::Other,
                };
                let elections = process.settings.election_timeout * 2;
                // A migrating cluster confirms its members by an ordinary read.
                let is_migrating = process.view.as_ref().is_some_and(|it| it.migration().is_some());
                let timeout = match request {
                    Request::Confirm if !is_migrating => {
                        CONFIRM_TIMEOUT
                            + process
                                .settings
                                .election_timeout
                                .saturating_sub(Duration::from_secs(1))
                    }
                    _ if kind == Kind::MoveLeader => elections,
                    _ => BASE_TIMEOUT + elections,
                };
                let arrived = process.now;
                // A promotion moves to the queue of changes at the next wake.
                let is_queued =
                    is_admitted(process, kind) && !matches!(request, Request::Members(_));
                let since = is_queued.then_some(arrived);
                let term = process.state.map_or(0, |state| state.term);
                let is_traceable = process.view.as_ref().is_some_and(|it| it.said.nonce.is_some());
                let is_write = kind == Kind::V3Write
                    || matches!(request, Request::Keys(command) if command.verb != Verb::Get);
                let pending = Pending {
                    kind,
                    arrived,
                    term,
                    is_traceable,
                    is_write,
                    abandoned_in: None,
                    since,
                    timeout,
                };
                self.pending.insert(*id, pending);
                let check_at = since.map_or(arrived, |since| since + timeout / 2);
                self.next_check = self.next_check.min(check_at);
            }
            Input::Abandoned { id } => {
                if let Some(request) = self.pending.get_mut(id) {
                    request.abandoned_in = Some(process.state.map_or(0, |state| state.term));
                }
            }
            Input::Gone { id } => self.optional.extend(self.pending.remove_entry(id)),
            _ => {}
        }
    }

    /// Whether the member still works on a request. It completes reads and renewals even if their
    /// clients have gone.
    pub(super) fn is_any_due(&self) -> bool {
        self.pending.values().any(|it| it.kind != Kind::Stream)
            || self.optional.values().any(|it| it.kind != Kind::Stream && !it.is_write)
    }

    pub(super) fn check(
        &mut self,
        process: &Observer,
        node: &Node,
        outputs: &[Output],
    ) -> Result<(), Violation> {
        if process.state.is_some_and(|state| state.is_installing) {
            let requests = self.pending.values_mut().chain(self.optional.values_mut());
            requests.for_each(|request| request.is_traceable = false);
        }
        let mut has_responded = false;
        for output in outputs {
            match output {
                Output::Reply { id, response, last } => {
                    has_responded = process.state.is_some();
                    self.check_response(process, node, *id, response, *last)?;
                }
                Output::Publish(view) => {
                    ensure!(process, !has_responded, "responds before it publishes its view");
                    check_view(process, node, view)?;
                }
                Output::Halt(exit) => {
                    let waiting = self.pending.values().next();
                    let is_orderly = matches!(exit, Exit::Stopped(_));
                    ensure!(process, !is_orderly || waiting.is_none(), "stops with {waiting:?}");
                    // The driver may still wake the member at the end of this batch.
                    self.pending.clear();
                    return Ok(());
                }
                _ => {}
            }
        }
        let Some(member) = node.inspect().filter(|_| process.is_wake()) else { return Ok(()) };
        if let Some(view) = &process.view {
            let published = (view.applied, view.leader);
            let actual = (member.raft.applied_index(), member.raft.leader());
            ensure!(
                process,
                published == actual && (member.ready || !view.ready),
                "has published the applied index and leader {published:?} instead of {actual:?}"
            );
        }
        if process.now >= self.next_check { self.check_timeouts(process, node) } else { Ok(()) }
    }

    fn check_response(
        &mut self,
        process: &Observer,
        node: &Node,
        id: ClientId,
        response: &Response,
        last: bool,
    ) -> Result<(), Violation> {
        let requests =
            if self.pending.contains_key(&id) { &mut self.pending } else { &mut self.optional };
        let request = if last { requests.remove(&id) } else { requests.get(&id).copied() };
        ensure!(
            process,
            request.is_some_and(|request| last || request.kind == Kind::Stream),
            "sends {response:?} (last: {last}) for {request:?}"
        );
        let (Some(request), Some(member)) = (request, node.inspect()) else { return Ok(()) };
        if matches!(response, Response::Event(_)) {
            // As in etcd, a stream that begins with an event from the history is not registered.
            self.optional.extend(self.pending.remove_entry(&id));
        }
        let is_published = match (response, &process.view) {
            (Response::Keys { stamp, .. }, Some(view)) => {
                stamp.store_index <= view.stamp.store_index
                    && stamp.raft_term <= view.stamp.raft_term
                    && (process.state.map_or(0, |it| it.applied)..=member.raft.commit())
                        .contains(&stamp.raft_index)
            }
            (Response::V3(NodeResponse::Written { revision, .. }), Some(view)) => {
                *revision <= view.keys.revision()
            }
            _ => true,
        };
        ensure!(process, is_published, "sends {response:?}, which its view does not reflect");
        if let Some(term) = request.abandoned_in {
            // The write's entry follows those that were applied before this step.
            let previous_term = process.state.and_then(|it| member.raft.log().term_at(it.applied));
            let is_applied = matches!(
                response,
                Response::Keys { .. } | Response::V3(NodeResponse::Written { .. })
            );
            ensure!(
                process,
                !(is_applied && request.is_write && request.is_traceable)
                    || previous_term <= Some(term),
                "has proposed {request:?} after its client gave up"
            );
            if matches!(response, Response::Failed(RequestFailure::TimedOut)) {
                return Ok(());
            }
        }
        if let Response::Failed(
            failure @ (RequestFailure::TimedOut
            | RequestFailure::TimedOutLeaderFailure
            | RequestFailure::TimedOutConnectionLost),
        ) = response
        {
            let waited = process.now.since(request.arrived);
            let is_lost =
                member.raft.log().term_at(member.raft.applied_index()) > Some(request.term);
            ensure!(
                process,
                waited >= request.timeout || is_lost && !request.is_traceable,
                "times out {request:?} after {waited:?}"
            );
            let blames_connection = *failure == RequestFailure::TimedOutConnectionLost;
            let leader = member.raft.leader();
            let is_settled = request.since.is_some() && request.kind != Kind::MoveLeader;
            ensure!(
                process,
                !is_settled || process.may_be_ineligible || blames_connection == leader.is_none(),
                "reports {failure:?} with the leader {leader:?}"
            );
        }
        Ok(())
    }

    fn check_timeouts(&mut self, process: &Observer, node: &Node) -> Result<(), Violation> {
        let now = process.now;
        let wake_at = node.deadline().map(|(at, _)| at);
        self.next_check = now + BASE_TIMEOUT;
        for request in self.pending.values_mut().filter(|it| it.kind != Kind::Stream) {
            if request.since.is_none() && is_admitted(process, request.kind) {
                request.since = Some(now);
            }
            let Some(since) = request.since else {
                self.next_check = now;
                continue;
            };
            let due = since + request.timeout;
            ensure!(process, now < due, "has not responded to {request:?} at {now:?}");
            ensure!(
                process,
                request.kind == Kind::Lease
                    || process.view.is_none()
                    || wake_at.is_some_and(|at| at <= due),
                "sleeps until {wake_at:?}, beyond the timeout of {request:?}"
            );
            // One more look at the timer, shortly before it is due.
            let near = since + request.timeout * 9 / 10;
            self.next_check = self.next_check.min(if now < near { near } else { due });
        }
        Ok(())
    }
}

/// Checks the indexes and terms in a new view.
fn check_view(process: &Observer, node: &Node, view: &View) -> Result<(), Violation> {
    let Some(member) = node.inspect().filter(|_| process.state.is_some()) else { return Ok(()) };
    let raft = member.raft;
    let stamp = IndexStamp {
        store_index: member.store.index(),
        raft_index: raft.commit(),
        raft_term: raft.log().term_at(raft.applied_index()).unwrap_or(0),
    };
    let (actual, expected) = ((view.term, view.stamp), (raft.term(), stamp));
    ensure!(process, actual == expected, "publishes {actual:?} instead of {expected:?}");
    Ok(())
}

/// Whether the timeout of a request runs. It starts again after the boot, and once v3 is enabled.
fn is_admitted(process: &Observer, kind: Kind) -> bool {
    process.state.is_some()
        && (kind != Kind::V3Write || process.view.as_ref().is_some_and(|view| view.has_v3))
}
