//! Linearizable reads by Raft's ReadIndex protocol, which needs no log entry.
//!
//! The reads of one loop iteration form a *round*. The leader confirms its leadership with a
//! majority, and returns its commit index. The round completes once this member has applied that
//! index.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::base::id::ClientId;
use crate::base::thresholds::Threshold;
use crate::base::time::{Duration, Instant};
use crate::interface::v3::NodeResponse;
use crate::interface::{MembershipConfirmation, Response};
use crate::node::replica::context::Context;
use crate::node::replica::disk::durable_log::DurableLog;
use crate::node::replica::membership::migration::FinishRequests;
use crate::state::entry::redactor::Redactor;
use crate::state::v2::store::Command;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ReadQueue {
    /// Reads that belong to no round yet.
    unbatched: Vec<PendingRead>,
    /// Oldest first.
    rounds: VecDeque<ReadRound>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct PendingRead {
    client: ClientId,
    since: Instant,
    kind: ReadKind,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum ReadKind {
    /// A key of the v2 API.
    Key(Command),
    /// The published view, which the client's task reads by itself.
    View,
    Lease(LeaseRequest),
    /// The member list in the published view, for a joining member.
    Members,
    /// The membership, which decides whether the migration from etcd can finish.
    Finish,
}

/// A `KeepAlive` or `TimeToLive` request. The leader serves it like a linearizable read.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct LeaseRequest {
    pub(crate) client: ClientId,
    pub(crate) lease: i64,
    /// Whether it is a `KeepAlive`.
    pub(crate) is_renewal: bool,
    /// Whether a peer has forwarded it. That peer finds the next leader by itself.
    pub(crate) is_forwarded: bool,
    pub(crate) since: Instant,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct ReadRound {
    /// The context of each request for the read index. A slow response to any of them counts.
    contexts: Vec<Bytes>,
    reads: Vec<PendingRead>,
    /// When the read index was last requested.
    sent_at: Instant,
    /// The term of the leader that was asked.
    term: u64,
    /// The read index, once the leader has returned it.
    index: Option<u64>,
}

impl ReadQueue {
    pub(crate) fn redact(&mut self, redactor: &Redactor) {
        let waiting = self.rounds.iter_mut().flat_map(|round| &mut round.reads);
        for read in self.unbatched.iter_mut().chain(waiting) {
            if let ReadKind::Key(command) = &mut read.kind {
                *command = redactor.command(command).unwrap_or_else(|| command.clone());
            }
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.unbatched.len() + self.rounds.iter().map(|round| round.reads.len()).sum::<usize>()
    }

    pub(crate) fn add(&mut self, now: Instant, client: ClientId, kind: ReadKind) {
        self.unbatched.push(PendingRead { client, since: now, kind });
    }

    /// When a round is next retried, or the oldest read times out.
    pub(crate) fn deadline(&self, cx: &Context) -> Option<Instant> {
        let retries = self.rounds.iter().filter(|round| round.index.is_none());
        let retries = retries.map(|round| round.sent_at + retry_interval(cx)).min();
        let oldest = self.rounds.front().and_then(|round| round.reads.first());
        let oldest = oldest.or_else(|| self.unbatched.first());
        let expiry = oldest.map(|read| read.since + cx.request_timeout());
        retries.into_iter().chain(expiry).min()
    }

    /// The lease requests that wait here.
    pub(crate) fn lease_requests(&self) -> impl Iterator<Item = &LeaseRequest> {
        let reads = self.rounds.iter().flat_map(|round| &round.reads).chain(&self.unbatched);
        reads.filter_map(|read| match &read.kind {
            ReadKind::Lease(request) => Some(request),
            _ => None,
        })
    }

    /// Removes the lease requests, which wait here only while this member leads.
    pub(crate) fn take_lease_requests(&mut self) -> Vec<LeaseRequest> {
        let mut requests = Vec::new();
        for reads in
            self.rounds.iter_mut().map(|round| &mut round.reads).chain([&mut self.unbatched])
        {
            reads.retain(|read| {
                let ReadKind::Lease(request) = read.kind else { return true };
                requests.push(request);
                false
            });
        }
        self.rounds.retain(|round| !round.reads.is_empty());
        requests
    }

    pub(crate) fn check_invariants(&self) {
        assert!(self.rounds.iter().all(|round| !round.reads.is_empty()), "a round has reads");
    }

    pub(crate) fn take_clients(&mut self) -> impl Iterator<Item = ClientId> {
        let rounds = core::mem::take(&mut self.rounds);
        let all = rounds.into_iter().flat_map(|round| round.reads);
        all.chain(core::mem::take(&mut self.unbatched)).map(|read| read.client)
    }

    /// Starts a round for the new reads, and completes the rounds whose read index is applied.
    /// Reads of the view complete only if this member `may_publish` one.
    pub(crate) fn serve(
        &mut self,
        cx: &mut Context,
        log: &DurableLog,
        may_publish: bool,
        mut serve_lease: impl FnMut(&mut Context, LeaseRequest),
        finishes: &mut FinishRequests,
    ) {
        if self.len() == 0 {
            return;
        }
        self.expire_reads(cx);
        if !self.unbatched.is_empty() && cx.raft.leader().is_some() {
            let contexts = Vec::from([request_read_index(cx)]);
            let reads = core::mem::take(&mut self.unbatched);
            let index = None;
            plant!(ReadAtOldLeader if cx.raft.leads(), let index = {
                let are_views = reads.iter().all(|read| matches!(read.kind, ReadKind::View));
                are_views.then(|| cx.raft.applied_index())
            });
            self.rounds.push_back(ReadRound {
                contexts,
                reads,
                sent_at: cx.now,
                term: cx.raft.term(),
                index,
            });
        }
        self.retry(cx);
        for (index, context) in cx.raft.take_reads() {
            // The index is recent enough for all earlier rounds too.
            let confirmed = self.rounds.iter().rposition(|round| round.contexts.contains(&context));
            for round in self.rounds.iter_mut().take(confirmed.map_or(0, |at| at + 1)) {
                round.index.get_or_insert(index);
            }
        }
        self.reject_stalled_reads(cx, log);
        let applied = cx.raft.applied_index();
        let is_ready = |round: &mut ReadRound| round.index.is_some_and(|index| index <= applied);
        while let Some(round) = self.rounds.pop_front_if(is_ready) {
            for PendingRead { client, kind, since } in round.reads {
                let response = match kind {
                    // The published view is stale, so the read joins the next round.
                    ReadKind::View | ReadKind::Members if !may_publish => {
                        self.unbatched.push(PendingRead { client, kind, since });
                        continue;
                    }
                    ReadKind::Key(Command { path, recursive, .. }) => {
                        // Later non-quorum reads must not report older indexes than this read.
                        cx.view_dirty = true;
                        let result = cx.state.store.as_image().read(&path, recursive);
                        Response::Keys { result, stamp: cx.index_stamp() }
                    }
                    ReadKind::View => Response::V3(NodeResponse::Latest),
                    ReadKind::Members => Response::Confirmed(MembershipConfirmation::Quorum),
                    ReadKind::Finish => {
                        finishes.add(client, since);
                        continue;
                    }
                    ReadKind::Lease(request) => {
                        serve_lease(cx, request);
                        continue;
                    }
                };
                cx.reply(client, response);
            }
        }
        for request in self.take_independent_renewals(cx) {
            serve_lease(cx, request);
        }
    }

    /// Takes the confirmed renewals that wait only for a slow apply, which cannot affect them. A client
    /// gives up on its lease if it gets no response within the TTL.
    fn take_independent_renewals(&mut self, cx: &Context) -> Vec<LeaseRequest> {
        let has_requests = cx.background_apply.is_some() && self.lease_requests().next().is_some();
        let Some(revoked) = has_requests.then(|| cx.delayed_revocations()).flatten() else {
            return Vec::new();
        };
        let is_kept = |id| cx.state.keys.as_image().lease(id).is_some() && !revoked.contains(&id);
        let mut renewals = Vec::new();
        for round in self.rounds.iter_mut().filter(|round| round.index.is_some()) {
            round.reads.retain(|read| match read.kind {
                ReadKind::Lease(request) if request.is_renewal && is_kept(request.lease) => {
                    renewals.push(request);
                    false
                }
                _ => true,
            });
        }
        self.rounds.retain(|round| !round.reads.is_empty());
        cx.thresholds().mark_if(Threshold::OvertakeHeartbeats, !renewals.is_empty());
        renewals
    }

    /// Requests the read index again if a response is overdue, or the leader has changed. The newest
    /// round asks for all.
    fn retry(&mut self, cx: &mut Context) {
        let mut waiting = self.rounds.iter_mut().filter(|round| round.index.is_none()).peekable();
        let Some(oldest) = waiting.peek() else { return };
        let is_overdue = cx.now >= oldest.sent_at + retry_interval(cx);
        let term = if cx.raft.leader().is_some() { cx.raft.term() } else { oldest.term };
        if !is_overdue && term == oldest.term {
            return;
        }
        waiting.for_each(|round| (round.sent_at, round.term) = (cx.now, term));
        cx.activity.slow_read_indexes += u64::from(is_overdue);
        if let Some(newest) = self.rounds.back_mut() {
            plant!(
                ReuseReadContext | EchoRequestContext,
                return cx.raft.read(newest.contexts[0].clone())
            );
            newest.contexts.push(request_read_index(cx));
        }
    }

    /// Refuses the reads that need entries for which the disk has no room.
    fn reject_stalled_reads(&mut self, cx: &mut Context, log: &DurableLog) {
        let Some(failure) = log.stall_error(cx) else { return };
        let durable = cx.raft.log().durable();
        let rounds = self.rounds.iter_mut().filter(|round| round.index > Some(durable));
        let refused: Vec<PendingRead> = rounds.flat_map(|round| round.reads.drain(..)).collect();
        self.rounds.retain(|round| !round.reads.is_empty());
        for PendingRead { client, .. } in refused {
            cx.fail(client, failure.clone());
        }
    }

    fn expire_reads(&mut self, cx: &mut Context) {
        let timeout = cx.request_timeout();
        let is_expired = |read: &PendingRead| cx.now >= read.since + timeout;
        let mut expired: Vec<PendingRead> = Vec::new();
        for round in &mut self.rounds {
            expired.extend(round.reads.extract_if(.., |read| is_expired(read)));
        }
        self.rounds.retain(|round| !round.reads.is_empty());
        expired.extend(self.unbatched.extract_if(.., |read| is_expired(read)));
        for PendingRead { client, since, .. } in expired {
            cx.activity.failed_reads += 1;
            cx.time_out(client, since);
        }
    }
}

/// Sends a request, and returns its context. No context is used twice: an etcd leader puts it into
/// its heartbeats, and would take a late response to the first ones as proof that it still leads.
fn request_read_index(cx: &mut Context) -> Bytes {
    let context = Bytes::copy_from_slice(&cx.next_request_id().to_be_bytes());
    cx.raft.read(context.clone());
    context
}

/// How long a round waits for its read index, because the request or the response may be lost.
fn retry_interval(cx: &Context) -> Duration {
    cx.config.election_timeout / 2
}
