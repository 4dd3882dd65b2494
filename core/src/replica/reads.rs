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
use crate::entry::veil::Veil;
use crate::interface::v3::Told;
use crate::interface::{Failure, Response};
use crate::store::Command;

/// The reads of one member that were not answered yet.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Reads {
    /// Those that belong to no round yet.
    new: Vec<Read>,
    /// Oldest first.
    rounds: VecDeque<Round>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Read {
    client: ClientId,
    since: Instant,
    what: What,
}

/// What a client reads.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum What {
    /// A key of the v2 API.
    Key(Command),
    /// The published view, which the client reads by itself.
    View,
    /// A lease, for which the leader answers.
    Lease(LeaseRequest),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Round {
    /// Identifies the round in the cluster.
    context: Bytes,
    reads: Vec<Read>,
    /// When the leader was last asked.
    asked: Instant,
    /// What must be applied before the answer, once the leader has said that.
    index: Option<u64>,
}

impl Reads {
    /// Replaces values by letters.
    pub(super) fn cover(&mut self, veil: &Veil) {
        let waiting = self.rounds.iter_mut().flat_map(|round| &mut round.reads);
        for read in self.new.iter_mut().chain(waiting) {
            if let What::Key(command) = &mut read.what {
                *command = veil.command(command).unwrap_or_else(|| command.clone());
            }
        }
    }

    /// How many clients wait.
    pub(super) fn len(&self) -> usize {
        self.new.len() + self.rounds.iter().map(|round| round.reads.len()).sum::<usize>()
    }

    pub(super) fn add(&mut self, now: Instant, client: ClientId, what: What) {
        self.new.push(Read { client, since: now, what });
    }

    /// When the leader is asked again, or the first client has waited too long. `retry` is the pause
    /// between two questions.
    pub(super) fn deadline(&self, timeout: Duration, retry: Duration) -> Option<Instant> {
        let asks = self.rounds.iter().filter(|round| round.index.is_none());
        let asks = asks.map(|round| round.asked + retry).min();
        let oldest = self.rounds.front().and_then(|round| round.reads.first());
        let late = oldest.or_else(|| self.new.first()).map(|read| read.since + timeout);
        asks.into_iter().chain(late).min()
    }

    /// Removes the requests about leases. They stay here only while this member leads.
    pub(super) fn take_lease_requests(&mut self) -> Vec<LeaseRequest> {
        let mut requests = Vec::new();
        for reads in self.rounds.iter_mut().map(|round| &mut round.reads).chain([&mut self.new]) {
            reads.retain(|read| {
                let What::Lease(request) = read.what else { return true };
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
        all.chain(core::mem::take(&mut self.new)).map(|read| read.client)
    }
}

impl Replica {
    /// Whether reads need no entry in the log.
    pub(super) fn reads_by_index(&self) -> bool {
        self.state.cluster.nonce.is_some()
    }

    /// How long to wait before the leader is asked again: the question or the answer may be lost.
    pub(super) fn read_retry(&self) -> Duration {
        self.config.election_timeout / 2
    }

    /// Starts a round for the new reads, and answers those whose index is applied.
    pub(super) fn serve_reads(&mut self, now: Instant) {
        if self.reads.len() == 0 {
            return;
        }
        self.expire_reads(now);
        if !self.reads.new.is_empty() && self.raft.leader().is_some() {
            let context = Bytes::copy_from_slice(&self.clients.fresh_id().to_be_bytes());
            let reads = core::mem::take(&mut self.reads.new);
            self.raft.read(context.clone());
            let all = |read: &Read| matches!(read.what, What::View);
            let alone = planted!(ReadAtOldLeader) && self.raft.leads() && reads.iter().all(all);
            let index = alone.then(|| self.raft.applied_index());
            self.reads.rounds.push_back(Round { context, reads, asked: now, index });
        }
        let retry = self.read_retry();
        for round in &mut self.reads.rounds {
            if round.index.is_none() && now >= round.asked + retry {
                round.asked = now;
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
        self.refuse_stalled_reads();
        let applied = self.raft.applied_index();
        let sure = |round: &mut Round| round.index.is_some_and(|index| index <= applied);
        let publishes = self.publishes();
        while let Some(round) = self.reads.rounds.pop_front_if(sure) {
            for Read { client, what, since } in round.reads {
                let response = match what {
                    // The view is old until then.
                    What::View if !publishes => {
                        self.reads.new.push(Read { client, what, since });
                        continue;
                    }
                    What::Key(Command { path, recursive, .. }) => {
                        // Plain reads must not show an older stamp after this one.
                        self.changed = true;
                        let result = self.state.store.as_image().read(&path, recursive);
                        Response::Keys { result, stamp: self.stamp() }
                    }
                    What::View => Response::V3(Told::Latest),
                    What::Lease(request) => {
                        self.answer_for_lease(now, request);
                        continue;
                    }
                };
                self.reply(client, response, true);
            }
        }
    }

    /// Refuses the reads that need entries for which the disk has no room.
    fn refuse_stalled_reads(&mut self) {
        let Some(failure) = self.stalled() else { return };
        let durable = self.raft.log().durable();
        let rounds = self.reads.rounds.iter_mut().filter(|round| round.index > Some(durable));
        let refused: Vec<Read> = rounds.flat_map(|round| round.reads.drain(..)).collect();
        self.reads.rounds.retain(|round| !round.reads.is_empty());
        for Read { client, .. } in refused {
            self.reply(client, Response::Failed(failure.clone()), true);
        }
    }

    fn expire_reads(&mut self, now: Instant) {
        let timeout = super::request_timeout(&self.config);
        let late = |read: &Read| now >= read.since + timeout;
        let mut expired: Vec<Read> = Vec::new();
        for round in &mut self.reads.rounds {
            expired.extend(round.reads.extract_if(.., |read| late(read)));
        }
        self.reads.rounds.retain(|round| !round.reads.is_empty());
        expired.extend(self.reads.new.extract_if(.., |read| late(read)));
        for Read { client, since, .. } in expired {
            let failure = self.leadership.why_late(since, self.config.election_timeout);
            self.reply(client, Response::Failed(failure), true);
        }
    }

    /// Answers all reads that wait, because the member stops.
    pub(super) fn dismiss_reads(&mut self) {
        let all: Vec<ClientId> = self.reads.take_all().collect();
        for client in all {
            self.reply(client, Response::Failed(Failure::Stopping), true);
        }
    }
}
