//! The `read_index` oracle: a linearizable read reflects all that was committed before it arrived.
//!
//! - A read index is at least the cluster's commit index at the arrival of the request, and is a
//!   committed entry of the leader's term.
//! - The leader releases it only after a majority has responded to heartbeats that were sent after
//!   that arrival. A response proves no more than the first heartbeat with its context.
//! - The leader sends those heartbeats at its next wake.
//! - A member serves a read only once it has applied and published that much. A renewal may
//!   overtake entries that neither grant nor revoke its lease.
//! - A member never repeats the context of a request. An etcd leader would count late responses.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_core::base::id::{ClientId, MemberId};
use quorate_core::interface::v3::{NodeRequest, NodeResponse};
use quorate_core::interface::{Input, Output, PeerMessage, Request, Response};
use quorate_core::proto::log::{Proposal, RaftRequest};
use quorate_core::raft::{Body, Message};
use quorate_core::state::entry::request::EntryRequest;
use quorate_core::state::v2::store::Verb;

use super::Violation;
use super::facts::is_majority;
use super::observer::Observer;
use super::step::Step;

const NAME: &str = "read_index";

/// A leader has room for at least this many rounds that wait for a majority.
const MIN_PENDING_ROUNDS: usize = 16;

#[derive(Debug, Default)]
pub(super) struct ReadIndex {
    /// The first unanswered request of a peer with each context.
    requests: BTreeMap<Bytes, Arrival>,
    /// The contexts of the requests that this member has sent.
    sent: BTreeSet<Bytes>,
    /// The waiting reads of clients.
    reads: BTreeMap<ClientId, Arrival>,
    /// The step of the first heartbeat with each context in this term.
    rounds: BTreeMap<Bytes, u64>,
    /// The step of the newest round that each follower has responded to.
    confirmed: BTreeMap<MemberId, u64>,
    /// The steps in `rounds`, in order.
    round_steps: BTreeSet<u64>,
    /// The number of rounds since the last response to one.
    unconfirmed: usize,
    /// The last step in which the member's leadership or configuration changed.
    changed_step: u64,
    is_round_due: bool,
}

#[derive(Clone, Copy, Debug)]
struct Arrival {
    step: u64,
    /// The commit index of the cluster.
    committed: u64,
    /// Whether the request takes the read index. Otherwise it may go through the log.
    needs_round: bool,
    /// The lease that the request renews.
    renews: Option<i64>,
}

impl ReadIndex {
    pub(super) fn on_input(&mut self, process: &Observer, input: &Input, committed: u64) {
        let arrival = Arrival { step: process.number, committed, needs_round: true, renews: None };
        match input {
            Input::Peer { message, .. } => {
                if let Body::ReadIndex { context } = &message.body {
                    self.requests.entry(context.clone()).or_insert(arrival);
                }
            }
            Input::Client { id, request: Request::Keys(command) } if command.verb == Verb::Get => {
                let needs_round = process.view.as_ref().is_some_and(|it| it.said.nonce.is_some());
                self.reads.insert(*id, Arrival { needs_round, ..arrival });
            }
            Input::Client { id, request: Request::V3(request) }
                if !matches!(**request, NodeRequest::Write(_) | NodeRequest::MoveLeader(_)) =>
            {
                self.reads.insert(*id, Arrival { renews: renewed_lease(request), ..arrival });
            }
            _ => {}
        }
    }

    pub(super) fn check(&mut self, step: &Step<'_>) -> Result<(), Violation> {
        if step.before.led_term() != step.after.led_term() {
            self.rounds.clear();
            self.round_steps.clear();
            self.confirmed.clear();
            (self.changed_step, self.unconfirmed, self.is_round_due) = (step.number, 0, false);
        } else if step.changes_conf {
            self.changed_step = step.number;
        }
        if step.after.led_term().is_some() {
            self.check_leader(step)?;
        }
        for output in step.outputs {
            if let Output::Send(PeerMessage::Raft(Message {
                body: Body::ReadIndex { context },
                ..
            })) = output
            {
                ensure!(step, self.sent.insert(context.clone()), "repeats the context {context:?}");
            }
            if let Output::Reply { id, response, .. } = output
                && let Some(arrival) = self.reads.remove(id)
            {
                self.check_read(step, arrival, response)?;
            }
        }
        Ok(())
    }

    fn check_leader(&mut self, step: &Step<'_>) -> Result<(), Violation> {
        let after = &step.after;
        let is_of_term =
            |index| index < after.base || step.log().term_at(index) == Some(after.term);
        match step.received().map(|message| (message, &message.body)) {
            Some((message, Body::HeartbeatResponse { context })) if message.term == after.term => {
                if !context.is_empty()
                    && let Some(&round) = self.rounds.get(context)
                {
                    let confirmed = self.confirmed.entry(message.from).or_default();
                    *confirmed = round.max(*confirmed);
                    let has_responded =
                        |id| id == step.id() || self.confirmed.get(&id) >= Some(&round);
                    if step.handled().is_some() && is_majority(step.voters(), has_responded) {
                        self.unconfirmed = self.round_steps.range(round + 1..).count();
                    }
                }
            }
            Some((message, Body::ReadIndex { context })) => {
                self.is_round_due |= step.handled().is_some()
                    && self.requests.get(context).is_some_and(|it| it.step == step.number)
                    && step.member.raft.conf().contains(message.from)
                    && is_of_term(after.commit)
                    && self.unconfirmed < MIN_PENDING_ROUNDS;
            }
            _ => {}
        }
        for message in &step.decided {
            match &message.body {
                Body::Heartbeat { context, .. } => {
                    self.is_round_due = false;
                    if !context.is_empty() && !self.rounds.contains_key(context) {
                        self.rounds.insert(context.clone(), step.number);
                        self.round_steps.insert(step.number);
                        self.unconfirmed += 1;
                    }
                }
                &Body::ReadIndexResponse { index, ref context } => {
                    self.unconfirmed = 0;
                    let Some(arrival) = self.requests.remove(context) else { continue };
                    ensure!(
                        step,
                        (arrival.committed..=after.commit).contains(&index) && is_of_term(index),
                        "returns the read index {index} with {after:?} for {arrival:?}"
                    );
                    ensure!(
                        step,
                        step.changes_conf || self.is_confirmed(step, arrival),
                        "returns a read index to {} before a majority has responded to a heartbeat \
                         sent after the request",
                        message.to
                    );
                }
                _ => {}
            }
        }
        if step.is_wake() && std::mem::take(&mut self.is_round_due) {
            // A member sends nothing until its start is on record, and only then publishes a view.
            let may_be_silent = step.changes_conf || step.view.is_none();
            ensure!(step, may_be_silent, "sends no heartbeats for a read index request");
        }
        Ok(())
    }

    fn is_confirmed(&self, step: &Step<'_>, arrival: Arrival) -> bool {
        let has_responded = |id| self.confirmed.get(&id).is_some_and(|at| *at >= arrival.step);
        is_majority(step.voters(), |id| id == step.id() || has_responded(id))
    }

    fn check_read(
        &self,
        step: &Step<'_>,
        arrival: Arrival,
        response: &Response,
    ) -> Result<(), Violation> {
        let leads = step.after.led_term().is_some() && self.changed_step < arrival.step;
        let applied = match response {
            Response::Keys { .. } => step.after.applied,
            Response::V3(NodeResponse::Latest) => step.view.as_ref().map_or(0, |view| view.applied),
            // A follower only relays the leader's response.
            Response::V3(NodeResponse::Lease(_)) if leads => step.after.applied,
            _ => return Ok(()),
        };
        let may_overtake = |lease| {
            step.after.commit >= arrival.committed && is_kept(step, lease, arrival.committed)
        };
        ensure!(
            step,
            applied >= arrival.committed || arrival.renews.is_some_and(may_overtake),
            "serves a read at index {applied}, but {} was committed before it arrived",
            arrival.committed
        );
        ensure!(
            step,
            !(leads && arrival.needs_round) || self.is_confirmed(step, arrival),
            "serves a read before a majority has responded to a heartbeat sent after it"
        );
        Ok(())
    }
}

/// Whether a lease exists, and no unapplied entry up to `last` revokes it.
fn is_kept(step: &Step<'_>, lease: i64, last: u64) -> bool {
    let mut requests =
        step.entries(step.after.applied, last).flat_map(|it| EntryRequest::decode(&it.data));
    step.member.keys.lease(lease).is_some()
        && !requests.any(|request| {
            matches!(request, EntryRequest::V3(RaftRequest {
                proposal: Some(Proposal::LeaseRevoke(it)), ..
            }) if it.id == lease)
        })
}

fn renewed_lease(request: &NodeRequest) -> Option<i64> {
    match request {
        NodeRequest::KeepAlive(lease) => Some(*lease),
        NodeRequest::Forwarded(request) => renewed_lease(request),
        _ => None,
    }
}
