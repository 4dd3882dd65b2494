//! Client requests on their way through the log.
//!
//! A request waits until a leader is known, and gets its response when its entry is applied here.
//! It is proposed again only if its [attempt](Attempt) is provably lost, as after a leader change.
//! Without that proof, a request from an earlier term times out early, so that its client can continue.
//!
//! A request is proposed only while its client waits. A client that has given up may have written a
//! newer value through another member, and the late request would overwrite that.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::base::id::ClientId;
use crate::base::time::{Duration, Instant};
use crate::interface::{Effects, MembershipConfirmation, RequestFailure, Response};
use crate::node::replica::context::Context;
use crate::node::replica::context::attempt::Attempt;
use crate::node::replica::disk::durable_log::DurableLog;
use crate::node::replica::disk::snapshots::Backpressure;
use crate::node::replica::disk::write_kind::WriteKind;
use crate::raft::{EntryKind, ProposeResult};
use crate::state::cluster::record::MEMBERS_DIR;
use crate::state::entry::redactor::Redactor;
use crate::state::v2::store::{Command, Verb};

/// How long a barrier (a read through the log) waits for a quorum. It must be shorter than the
/// client's own timeout.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(3);

/// The bytes of client requests that may wait for a leader. More are refused.
const MAX_UNPROPOSED_BYTES: usize = 64 << 20;

/// The requests that wait for their entries to be applied.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct PendingRequests {
    by_id: BTreeMap<u64, PendingRequest>,
    by_client: BTreeMap<ClientId, u64>,
    /// Sorted by deadline. A completed request is removed only when it reaches the front.
    deadlines: VecDeque<(Instant, u64)>,
    unproposed: VecDeque<(u64, EntryDraft)>,
    unproposed_bytes: usize,
    /// The sum of [`PendingRequest::reused_bytes`].
    reused_bytes: u64,
    /// The term of the last applied entry.
    term: u64,
    /// When the requests time out that were proposed before that term.
    lost_at: Option<Instant>,
}

/// The data of an entry that is to be proposed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct EntryDraft {
    pub(crate) data: Bytes,
    /// Whether the entry has a TTL, which the leader may have to restart on its own clock.
    pub(crate) has_ttl: bool,
}

impl EntryDraft {
    pub(crate) const fn new(data: Bytes) -> Self {
        Self { data, has_ttl: false }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct PendingRequest {
    client: ClientId,
    since: Instant,
    /// The last attempt, and the draft for another one.
    proposed: Option<(Attempt, EntryDraft)>,
    /// Whether the client only waits for the entry to be applied, and ignores its result.
    is_barrier: bool,
    /// Whether the client has given up, and only the driver waits for the response.
    is_abandoned: bool,
    /// The request is decoded for this only under backpressure, and once.
    kind: Option<WriteKind>,
    /// Bytes of existing values that the request writes again without carrying them.
    reused_bytes: u64,
}

impl PendingRequests {
    pub(crate) fn has_capacity(&self, max_requests: usize) -> bool {
        self.by_id.len() < max_requests && self.unproposed_bytes < MAX_UNPROPOSED_BYTES
    }

    pub(crate) fn add(
        &mut self,
        cx: &Context,
        id: u64,
        client: ClientId,
        draft: EntryDraft,
        reused_bytes: u64,
    ) {
        let request = PendingRequest {
            client,
            since: cx.now,
            proposed: None,
            is_barrier: false,
            is_abandoned: false,
            kind: None,
            reused_bytes,
        };
        self.insert(id, request, draft, cx.now + cx.request_timeout());
    }

    /// Confirms the membership by a read through the log. Once that entry is applied here, so is
    /// everything that was committed before it.
    pub(crate) fn add_barrier(&mut self, cx: &mut Context, client: ClientId) {
        let id = cx.next_request_id();
        let data = Command { id, ..Command::new(Verb::Get, MEMBERS_DIR) }.encode();
        let request = PendingRequest {
            client,
            since: cx.now,
            proposed: None,
            is_barrier: true,
            is_abandoned: false,
            kind: None,
            reused_bytes: 0,
        };
        let deadline = cx.now + BARRIER_TIMEOUT + cx.config.peer_slack();
        self.insert(id, request, EntryDraft::new(data), deadline);
    }

    fn insert(&mut self, id: u64, request: PendingRequest, draft: EntryDraft, deadline: Instant) {
        self.by_client.insert(request.client, id);
        // The newest request usually has the latest deadline.
        let after = self.deadlines.iter().rev().take_while(|(other, _)| *other > deadline).count();
        self.deadlines.insert(self.deadlines.len() - after, (deadline, id));
        self.reused_bytes += request.reused_bytes;
        self.unproposed_bytes += draft.data.len();
        self.unproposed.push_back((id, draft));
        self.by_id.insert(id, request);
    }

    /// The bytes by which the pending requests grow the store beyond their own length.
    pub(crate) const fn reused_bytes(&self) -> u64 {
        self.reused_bytes
    }

    /// When the oldest request has arrived.
    pub(crate) fn oldest(&self) -> Option<Instant> {
        self.by_id.values().next().map(|request| request.since)
    }

    pub(crate) fn contains(&self, id: u64) -> bool {
        self.by_id.contains_key(&id)
    }

    /// Proposes the waiting requests, as long as there is a leader and room in the log.
    /// `stamp_ttl` turns a draft into the final data of its entry.
    pub(crate) fn propose(
        &mut self,
        cx: &mut Context,
        log: &mut DurableLog,
        backpressure: Backpressure,
        mut stamp_ttl: impl FnMut(&mut Context, EntryDraft) -> Bytes,
        fx: &mut Effects<'_>,
    ) {
        // A full disk refuses the same writes at once, and says why.
        let delays_growth = backpressure >= Backpressure::Writes && !log.must_shrink(cx);
        let mut delayed = 0;
        let mut is_write_waiting = false;
        while let Some(&(id, ref draft)) = self.unproposed.get(delayed) {
            if let Some(request) = self.by_id.get(&id).filter(|request| request.is_abandoned) {
                cx.fail(request.client, RequestFailure::TimedOut);
                self.cancel(request.client);
                continue;
            }
            let awaits_checkpoint = delays_growth
                && self.by_id.get_mut(&id).is_some_and(|request| {
                    let kind =
                        request.kind.get_or_insert_with(|| WriteKind::of_request(&draft.data));
                    kind.must_wait(is_write_waiting)
                });
            is_write_waiting |= awaits_checkpoint;
            plant!(DeleteBeforePut, is_write_waiting = false);
            plant!(DropDelayedWrite if awaits_checkpoint, {
                self.remove_unproposed(id);
                continue;
            });
            if awaits_checkpoint {
                delayed += 1;
                continue;
            }
            let failure = match log.may_propose_request(cx, &draft.data, fx) {
                Ok(false) => return,
                Ok(true) => {
                    let data = stamp_ttl(cx, draft.clone());
                    match cx.propose_entry(EntryKind::Normal, data) {
                        Some(ProposeResult::Appended | ProposeResult::Forwarded) => None,
                        Some(ProposeResult::NoLeader) => return,
                        Some(ProposeResult::Full) => Some(RequestFailure::TooManyRequests),
                        None => Some(RequestFailure::UnknownMethod),
                    }
                }
                Err(failure) => Some(failure),
            };
            plant!(
                ProposeTwice if failure.is_none(),
                cx.raft.propose(EntryKind::Normal, draft.data.clone())
            );
            if let Some(request) = self.by_id.get_mut(&id) {
                request.proposed = Some((cx.attempt(), draft.clone()));
            }
            self.remove_unproposed(id);
            if let Some(failure) = failure
                && let Some(request) = self.take(id)
            {
                cx.fail(request.client, failure);
            }
        }
    }

    /// Responds to the client of an applied request, if that client waits at this member.
    pub(crate) fn complete(&mut self, cx: &mut Context, id: u64, response: Response) {
        if let Some(request) = self.take(id) {
            let confirmed = Response::Confirmed(MembershipConfirmation::Quorum);
            cx.reply(request.client, if request.is_barrier { confirmed } else { response });
        }
    }

    pub(crate) fn cancel(&mut self, client: ClientId) {
        if let Some(&id) = self.by_client.get(&client) {
            self.take(id);
            self.remove_unproposed(id);
        }
    }

    /// Makes a request fail when it would be proposed, for the first time or again.
    pub(crate) fn abandon(&mut self, client: ClientId) {
        plant!(RepeatAbandonedWrite, return);
        if let Some(request) = self.by_client.get(&client).and_then(|id| self.by_id.get_mut(id)) {
            request.is_abandoned = true;
        }
    }

    /// Records the term of the last applied entry, and queues the requests again that are lost.
    /// Returns whether there are any. A deposed etcd leader passes proposals on to its successor, so
    /// the other requests of earlier terms get a little more time.
    pub(crate) fn observe_term(&mut self, cx: &Context) -> bool {
        if core::mem::replace(&mut self.term, cx.state.term) >= self.term || self.by_id.is_empty() {
            return false;
        }
        self.lost_at = Some(cx.now + cx.config.election_timeout / 2);
        let queued = self.unproposed.len();
        for (id, request) in self.by_id.iter_mut().rev() {
            if let Some((_, draft)) = request.proposed.take_if(|(attempt, _)| cx.is_lost(*attempt))
            {
                self.unproposed_bytes += draft.data.len();
                self.unproposed.push_front((*id, draft));
            }
        }
        self.unproposed.len() > queued
    }

    pub(crate) fn expire(&mut self, cx: &mut Context) {
        if self.lost_at.take_if(|at| *at <= cx.now).is_some() {
            let lost = self.by_id.iter().filter_map(|(id, request)| {
                let (attempt, _) = request.proposed.as_ref()?;
                debug_assert!(
                    attempt.term >= self.term || !cx.can_trace(*attempt),
                    "a request that is provably lost is proposed again, and does not time out"
                );
                (attempt.term < self.term).then_some((*id, request.client, request.since))
            });
            for (id, client, since) in Vec::from_iter(lost) {
                self.take(id);
                cx.time_out(client, since);
            }
        }
        while let Some(&(_, id)) = self.deadlines.front().filter(|(at, _)| *at <= cx.now) {
            self.remove_unproposed(id);
            let Some(request) = self.take(id) else { return };
            cx.time_out(request.client, request.since);
        }
    }

    pub(crate) fn take_clients(&mut self) -> impl Iterator<Item = ClientId> {
        core::mem::take(self).by_id.into_values().map(|request| request.client)
    }

    fn take(&mut self, id: u64) -> Option<PendingRequest> {
        let request = self.by_id.remove(&id)?;
        self.by_client.remove(&request.client);
        self.reused_bytes -= request.reused_bytes;
        while self.deadlines.pop_front_if(|(_, id)| !self.by_id.contains_key(id)).is_some() {}
        Some(request)
    }

    fn remove_unproposed(&mut self, id: u64) {
        if let Some(at) = self.unproposed.iter().position(|(unproposed, _)| *unproposed == id)
            && let Some((_, draft)) = self.unproposed.remove(at)
        {
            self.unproposed_bytes -= draft.data.len();
        }
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        let (timeout, _) = *self.deadlines.front()?;
        Some(self.lost_at.map_or(timeout, |lost_at| lost_at.min(timeout)))
    }

    pub(crate) fn redact(&mut self, redactor: &Redactor) {
        let proposed = self.by_id.values_mut().filter_map(|it| Some(&mut it.proposed.as_mut()?.1));
        for draft in self.unproposed.iter_mut().map(|(_, draft)| draft).chain(proposed) {
            redactor.redact(&mut draft.data);
        }
    }

    pub(crate) fn check_invariants(&self) {
        assert!(self.deadlines.len() >= self.by_id.len(), "every request has a deadline");
        assert!(self.unproposed_bytes == 0 || !self.unproposed.is_empty(), "bytes are released");
        assert!(self.reused_bytes == 0 || !self.by_id.is_empty(), "bytes are released");
        debug_assert_eq!(self.by_client.len(), self.by_id.len(), "a request has one client");
        debug_assert!(
            self.unproposed.len() <= self.by_id.len(),
            "only pending requests are queued"
        );
        debug_assert!(
            self.deadlines.front().is_none_or(|(_, id)| self.by_id.contains_key(id)),
            "the first deadline is that of a pending request"
        );
    }

    /// See [`recount`](crate::node::inspect::recount).
    pub(crate) fn recount(&self) {
        let unproposed: usize = self.unproposed.iter().map(|(_, draft)| draft.data.len()).sum();
        assert_eq!(self.unproposed_bytes, unproposed, "the queued bytes are counted");
        let reused: u64 = self.by_id.values().map(|request| request.reused_bytes).sum();
        assert_eq!(self.reused_bytes, reused, "the reused bytes are counted");
        assert!(self.deadlines.iter().map(|(at, _)| at).is_sorted(), "deadlines are sorted");
        let is_waiting = |id| self.by_id.get(id).is_some_and(|it| it.proposed.is_none());
        assert!(self.unproposed.iter().all(|(id, _)| is_waiting(id)), "an attempt is not queued");
    }
}
