//! The `responses` oracle: every request gets exactly one final response, within the request timeout.
//!
//! - A member that stops responds to all waiting requests.
//! - Among Quorate members, a write is not applied in a later term than its client has waited for.
//!
//! Times are those of the member's own monotonic clock, so pauses and drift need no tolerance.

use std::collections::BTreeMap;

use quorate_core::base::id::ClientId;
use quorate_core::base::time::{Duration, Instant};
use quorate_core::interface::v3::{NodeRequest, NodeResponse};
use quorate_core::interface::{Exit, Input, Output, Request, Response};
use quorate_core::state::v2::store::Verb;

use super::Violation;
use crate::environment::machine::Machine;

const NAME: &str = "responses";

/// The timeout of a request is this plus two election timeouts, as in etcd.
const BASE_TIMEOUT: Duration = Duration::from_secs(5);

/// The requests of one process.
#[derive(Debug)]
pub(super) struct Responses {
    timeout: Duration,
    pending: BTreeMap<ClientId, Pending>,
    /// The requests that need no further response, but may get one.
    optional: BTreeMap<ClientId, Pending>,
    /// The time of the current input, if that is a wake.
    woken_at: Option<Instant>,
    /// What the last view has shown.
    is_pure: bool,
    has_v3: bool,
    applied_term: u64,
}

#[derive(Clone, Copy, Debug)]
struct Pending {
    /// Whether it is a watch or a step of a transfer, which has no timeout.
    is_stream: bool,
    needs_v3: bool,
    /// Whether it is a write that only the leader of one term can append.
    is_bound_write: bool,
    /// The member's term when the client gave up.
    abandoned_in: Option<u64>,
    /// The first wake at which the member could work on the request.
    since: Option<Instant>,
}

impl Responses {
    pub(super) fn new(election_timeout: Duration) -> Self {
        Self {
            timeout: BASE_TIMEOUT + election_timeout * 2,
            pending: BTreeMap::new(),
            optional: BTreeMap::new(),
            woken_at: None,
            is_pure: false,
            has_v3: false,
            applied_term: 0,
        }
    }

    pub(super) fn on_input(&mut self, machine: &impl Machine, now: Instant, input: &Input) {
        self.woken_at = matches!(input, Input::Wake).then_some(now);
        match input {
            Input::Client { id, request } => {
                let needs_v3 =
                    matches!(request, Request::V3(it) if matches!(**it, NodeRequest::Write(_)));
                let is_write =
                    needs_v3 || matches!(request, Request::Keys(it) if it.verb != Verb::Get);
                let pending = Pending {
                    is_stream: matches!(request, Request::Watch(_) | Request::Transfer(_)),
                    needs_v3,
                    is_bound_write: is_write && self.is_pure,
                    abandoned_in: None,
                    since: None,
                };
                self.pending.insert(*id, pending);
            }
            Input::Abandoned { id } => {
                if let Some(request) = self.pending.get_mut(id) {
                    request.abandoned_in = machine.raft_status().map(|raft| raft.term);
                }
            }
            Input::Gone { id } => self.optional.extend(self.pending.remove_entry(id)),
            _ => {}
        }
    }

    pub(super) fn on_outputs(
        &mut self,
        node: usize,
        machine: &impl Machine,
        outputs: &[Output],
    ) -> Result<(), Violation> {
        self.check(machine, outputs).map_err(|detail| Violation::safety(NAME, node, detail))
    }

    fn check(&mut self, machine: &impl Machine, outputs: &[Output]) -> Result<(), String> {
        // The entry of a write that succeeds now has at least this term.
        let min_term = self.applied_term;
        for output in outputs {
            match output {
                Output::Reply { id, response, last } => {
                    self.check_response(*id, response, *last, min_term)?;
                }
                Output::Publish(view) => {
                    (self.is_pure, self.has_v3) = (view.said.nonce.is_some(), view.has_v3);
                    self.applied_term = view.stamp.raft_term;
                }
                Output::Halt(exit) => {
                    let waiting = std::mem::take(&mut self.pending).into_values().next();
                    if let (Exit::Stopped(_), Some(request)) = (exit, waiting) {
                        return Err(format!("stops with {request:?}"));
                    }
                }
                _ => {}
            }
        }
        let Some(now) = self.woken_at.filter(|_| machine.has_log()) else { return Ok(()) };
        for request in self.pending.values_mut() {
            if !request.is_stream
                && (self.has_v3 || !request.needs_v3)
                && now >= *request.since.get_or_insert(now) + self.timeout
            {
                return Err(format!("has not responded to {request:?} at {now:?}"));
            }
        }
        Ok(())
    }

    fn check_response(
        &mut self,
        id: ClientId,
        response: &Response,
        last: bool,
        min_term: u64,
    ) -> Result<(), String> {
        let requests =
            if self.pending.contains_key(&id) { &mut self.pending } else { &mut self.optional };
        let request = if last { requests.remove(&id) } else { requests.get(&id).copied() };
        let Some(request) = request.filter(|request| last || request.is_stream) else {
            return Err(format!("sends {response:?} (last: {last}) for {request:?}"));
        };
        if matches!(response, Response::Event(_)) {
            // As in etcd, a stream that begins with an event from the history is not registered.
            self.optional.extend(self.pending.remove_entry(&id));
        }
        let is_applied =
            matches!(response, Response::Keys { .. } | Response::V3(NodeResponse::Written { .. }));
        if is_applied
            && request.is_bound_write
            && request.abandoned_in.is_some_and(|term| term < min_term)
        {
            return Err(format!("has proposed {request:?} after its client gave up"));
        }
        Ok(())
    }
}
