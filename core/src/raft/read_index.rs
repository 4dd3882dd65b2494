//! The read index: from that index on, a read shows everything that was acknowledged.
//!
//! A member requests it from the leader. The leader may answer once a round of heartbeats has shown
//! that it still leads. Members of etcd 3.4 request it too, when a client reads through the v3 API or
//! checks the member's health. Without an answer, that client waits in vain.

use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::quorum::majority;
use super::{Body, Gate, Message, Outgoing, Raft, RaftRole};
use crate::base::id::MemberId;

/// Requests that may wait for an answer. Any more are lost, as any message may be, and are repeated
/// by their senders.
const MAX_PENDING_READS: usize = 1024;

/// The requests that a leader has not answered.
#[derive(Clone, Debug, Default, Hash, Serialize, Deserialize)]
pub(super) struct ReadIndexQueue {
    /// Requests that came before any entry of this term was committed. Until then, the leader does
    /// not know how far the log is committed.
    deferred: Vec<(MemberId, Bytes)>,
    /// Requests that wait for heartbeat responses, oldest first.
    pending: VecDeque<ReadIndexStatus>,
    /// Whether heartbeats for the newest request must be sent.
    heartbeat_due: bool,
}

/// A request that waits for a majority.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
struct ReadIndexStatus {
    from: MemberId,
    context: Bytes,
    /// The commit index with which it is answered.
    index: u64,
    /// The members that have heard a heartbeat with its context.
    acks: BTreeSet<MemberId>,
}

impl ReadIndexQueue {
    /// The context that heartbeats carry: that of the newest request. Responses to it count for all
    /// older requests too.
    pub(super) fn context(&self) -> Bytes {
        self.pending.back().map(|read| read.context.clone()).unwrap_or_default()
    }

    /// Returns whether heartbeats must be sent before they are due.
    pub(super) fn take_heartbeat_due(&mut self) -> bool {
        core::mem::take(&mut self.heartbeat_due)
    }

    fn contains(&self, context: &Bytes) -> bool {
        self.deferred.iter().any(|(_, known)| known == context)
            || self.pending.iter().any(|read| read.context == *context)
    }
}

impl Raft {
    /// Requests the read index. `context` identifies the request in the whole cluster. The answer
    /// comes with [`Raft::take_reads`], unless it is lost: a request can be repeated.
    pub fn read(&mut self, context: Bytes) {
        match self.leader {
            Some(leader) if leader == self.settings.id => self.handle_read_index(leader, context),
            Some(to) => {
                let from = self.settings.id;
                let message = Message { from, to, term: 0, body: Body::ReadIndex { context } };
                self.outbox.push(Outgoing { message, gate: Gate::HardState });
            }
            None => {}
        }
    }

    /// Returns the answers to this member's requests that came since the last call: the read index
    /// and the context of each.
    pub fn take_reads(&mut self) -> Vec<(u64, Bytes)> {
        core::mem::take(&mut self.read_states)
    }

    /// Handles a request for the index from which a read is linearizable.
    pub(super) fn handle_read_index(&mut self, from: MemberId, context: Bytes) {
        let RaftRole::Leader(leader) = &mut self.role else { return };
        let waiting = leader.reads.deferred.len() + leader.reads.pending.len();
        let is_member = from == self.settings.id || leader.progress.contains_key(&from);
        if !is_member
            || context.is_empty()
            || waiting >= MAX_PENDING_READS
            || leader.reads.contains(&context)
        {
            return;
        }
        leader.reads.deferred.push((from, context));
        self.start_read_round();
    }

    /// Starts the round of heartbeats for early requests, once the leader knows how far the log is
    /// committed.
    pub(super) fn start_read_round(&mut self) {
        let current = self.log.term_at(self.commit) == Some(self.term);
        let RaftRole::Leader(leader) = &mut self.role else { return };
        if !current || leader.reads.deferred.is_empty() {
            return;
        }
        let index = self.commit;
        let deferred = core::mem::take(&mut leader.reads.deferred);
        leader.reads.pending.extend(deferred.into_iter().map(|(from, context)| {
            let acks = BTreeSet::from([self.settings.id]);
            ReadIndexStatus { from, context, index, acks }
        }));
        leader.reads.heartbeat_due = true;
        self.release_reads();
    }

    /// Records that a member has heard the heartbeat with this context.
    pub(super) fn record_read_ack(&mut self, from: MemberId, context: &Bytes) {
        let RaftRole::Leader(leader) = &mut self.role else { return };
        if let Some(read) = leader.reads.pending.iter_mut().find(|read| read.context == *context) {
            read.acks.insert(from);
            self.release_reads();
        }
    }

    /// Answers the newest request that a majority has confirmed, and all older ones: the majority
    /// still followed this leader after they came in.
    fn release_reads(&mut self) {
        let RaftRole::Leader(leader) = &mut self.role else { return };
        let voters = &self.conf.voters;
        let quorum = majority(voters.len());
        let count_acks =
            |read: &ReadIndexStatus| read.acks.iter().filter(|id| voters.contains(id)).count();
        let Some(last) = leader.reads.pending.iter().rposition(|read| count_acks(read) >= quorum)
        else {
            return;
        };
        for ReadIndexStatus { from, context, index, .. } in
            leader.reads.pending.drain(..=last).collect::<Vec<_>>()
        {
            if from == self.settings.id {
                self.read_states.push((index, context));
            } else {
                self.send(from, Gate::HardState, Body::ReadIndexResponse { index, context });
            }
        }
    }
}
