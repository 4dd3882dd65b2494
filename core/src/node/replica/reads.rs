//! Reads that show everything that was acknowledged before them, without an entry in the log.
//!
//! All reads that come in one turn form a round. The leader confirms a round with the index from
//! which on the state is new enough: its commit index, once a majority has shown that it still
//! leads. The round is answered when this member has applied that index.
//!
//! Among members of etcd, such reads of the v2 API go through the log, as they do there.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Replica;
use super::leases::LeaseRequest;
use crate::base::id::ClientId;
use crate::base::time::{Duration, Instant};
use crate::interface::v3::NodeResponse;
use crate::interface::{RequestFailure, Response};
use crate::state::entry::redactor::Redactor;
use crate::state::v2::store::Command;

/// The reads of one member that were not answered yet.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct ReadQueue {
    /// Those that belong to no round yet.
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

/// What a client reads.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum ReadKind {
    /// A key of the v2 API.
    Key(Command),
    /// The published view, which the client reads by itself.
    View,
    /// A lease, for which the leader answers.
    Lease(LeaseRequest),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct ReadRound {
    /// Identifies the round in the cluster.
    context: Bytes,
    reads: Vec<PendingRead>,
    /// When the leader was last asked.
    sent_at: Instant,
    /// What must be applied before the answer, once the leader has said that.
    index: Option<u64>,
}

impl ReadQueue {
    /// Replaces values by letters.
    pub(super) fn redact(&mut self, redactor: &Redactor) {
        let waiting = self.rounds.iter_mut().flat_map(|round| &mut round.reads);
        for read in self.unbatched.iter_mut().chain(waiting) {
            if let ReadKind::Key(command) = &mut read.kind {
                *command = redactor.command(command).unwrap_or_else(|| command.clone());
            }
        }
    }

    /// How many clients wait.
    pub(super) fn len(&self) -> usize {
        self.unbatched.len() + self.rounds.iter().map(|round| round.reads.len()).sum::<usize>()
    }

    pub(super) fn add(&mut self, now: Instant, client: ClientId, kind: ReadKind) {
        self.unbatched.push(PendingRead { client, since: now, kind });
    }

    /// When the leader is asked again, or the first client has waited too long. `retry` is the pause
    /// between two questions.
    pub(super) fn deadline(&self, timeout: Duration, retry: Duration) -> Option<Instant> {
        let retries = self.rounds.iter().filter(|round| round.index.is_none());
        let retries = retries.map(|round| round.sent_at + retry).min();
        let oldest = self.rounds.front().and_then(|round| round.reads.first());
        let expiry = oldest.or_else(|| self.unbatched.first()).map(|read| read.since + timeout);
        retries.into_iter().chain(expiry).min()
    }

    /// Removes the requests about leases. They stay here only while this member leads.
    pub(super) fn take_lease_requests(&mut self) -> Vec<LeaseRequest> {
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

    /// Returns all reads that wait, when the member stops.
    pub(super) fn take_all(&mut self) -> impl Iterator<Item = ClientId> {
        let rounds = core::mem::take(&mut self.rounds);
        let all = rounds.into_iter().flat_map(|round| round.reads);
        all.chain(core::mem::take(&mut self.unbatched)).map(|read| read.client)
    }
}

impl Replica {
    /// Whether reads need no entry in the log.
    pub(super) fn uses_read_index(&self) -> bool {
        self.state.cluster.nonce.is_some()
    }

    /// How long to wait before the leader is asked again: the question or the answer may be lost.
    pub(super) fn read_retry_interval(&self) -> Duration {
        self.config.election_timeout / 2
    }

    /// Starts a round for the new reads, and answers those whose index is applied.
    pub(super) fn serve_reads(&mut self, now: Instant) {
        if self.reads.len() == 0 {
            return;
        }
        self.expire_reads(now);
        if !self.reads.unbatched.is_empty() && self.raft.leader().is_some() {
            let context = Bytes::copy_from_slice(&self.clients.next_request_id().to_be_bytes());
            let reads = core::mem::take(&mut self.reads.unbatched);
            self.raft.read(context.clone());
            let is_view = |read: &PendingRead| matches!(read.kind, ReadKind::View);
            let alone = planted!(ReadAtOldLeader) && self.raft.leads() && reads.iter().all(is_view);
            let index = alone.then(|| self.raft.applied_index());
            self.reads.rounds.push_back(ReadRound { context, reads, sent_at: now, index });
        }
        let retry = self.read_retry_interval();
        for round in &mut self.reads.rounds {
            if round.index.is_none() && now >= round.sent_at + retry {
                round.sent_at = now;
                self.raft.read(round.context.clone());
            }
        }
        for (index, context) in self.raft.take_reads() {
            // The index is new enough for everything that was asked before, too.
            let confirmed = self.reads.rounds.iter().rposition(|round| round.context == context);
            for round in self.reads.rounds.iter_mut().take(confirmed.map_or(0, |at| at + 1)) {
                round.index.get_or_insert(index);
            }
        }
        self.reject_stalled_reads();
        let applied = self.raft.applied_index();
        let is_ready = |round: &mut ReadRound| round.index.is_some_and(|index| index <= applied);
        let may_publish = self.may_publish_view();
        while let Some(round) = self.reads.rounds.pop_front_if(is_ready) {
            for PendingRead { client, kind, since } in round.reads {
                let response = match kind {
                    // The view is old until then.
                    ReadKind::View if !may_publish => {
                        self.reads.unbatched.push(PendingRead { client, kind, since });
                        continue;
                    }
                    ReadKind::Key(Command { path, recursive, .. }) => {
                        // Plain reads must not show an older stamp after this one.
                        self.view_dirty = true;
                        let result = self.state.store.as_image().read(&path, recursive);
                        Response::Keys { result, stamp: self.stamp() }
                    }
                    ReadKind::View => Response::V3(NodeResponse::Latest),
                    ReadKind::Lease(request) => {
                        self.serve_lease_request(now, request);
                        continue;
                    }
                };
                self.reply(client, response, true);
            }
        }
    }

    /// Refuses the reads that need entries for which the disk has no room.
    fn reject_stalled_reads(&mut self) {
        let Some(failure) = self.stall_error() else { return };
        let durable = self.raft.log().durable();
        let rounds = self.reads.rounds.iter_mut().filter(|round| round.index > Some(durable));
        let refused: Vec<PendingRead> = rounds.flat_map(|round| round.reads.drain(..)).collect();
        self.reads.rounds.retain(|round| !round.reads.is_empty());
        for PendingRead { client, .. } in refused {
            self.reply(client, Response::Failed(failure.clone()), true);
        }
    }

    fn expire_reads(&mut self, now: Instant) {
        let timeout = super::request_timeout(&self.config);
        let is_expired = |read: &PendingRead| now >= read.since + timeout;
        let mut expired: Vec<PendingRead> = Vec::new();
        for round in &mut self.reads.rounds {
            expired.extend(round.reads.extract_if(.., |read| is_expired(read)));
        }
        self.reads.rounds.retain(|round| !round.reads.is_empty());
        expired.extend(self.reads.unbatched.extract_if(.., |read| is_expired(read)));
        for PendingRead { client, since, .. } in expired {
            let failure = self.leadership.timeout_error(since, self.config.election_timeout);
            self.reply(client, Response::Failed(failure), true);
        }
    }

    /// Answers all reads that wait, because the member stops.
    pub(super) fn reject_reads(&mut self) {
        let all: Vec<ClientId> = self.reads.take_all().collect();
        for client in all {
            self.reply(client, Response::Failed(RequestFailure::Stopping), true);
        }
    }
}
