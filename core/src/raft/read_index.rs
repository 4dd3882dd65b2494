//! ReadIndex: finds the index that a member must apply before it serves a linearizable read.
//!
//! The leader responds once a round of heartbeats has confirmed its leadership. etcd 3.4 members
//! depend on this for v3 reads and health checks.
//!
//! Heartbeats carry the number of their round, not the context of a request. Earlier releases retry
//! a request with the same context, and a late response to the heartbeats of its first attempt must
//! not confirm the retry and the requests before it.

use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::quorum::majority;
use super::{Body, Gate, Raft, RaftRole};
use crate::base::id::MemberId;

/// Further requests are dropped like lost messages, and their senders retry.
const MAX_PENDING_READS: usize = 1024;

/// The leader's pending read index requests.
#[derive(Clone, Debug, Default, Hash, Serialize, Deserialize)]
pub(super) struct ReadIndexQueue {
    /// Requests that wait for this term's first commit. Until then, the commit index may be stale.
    deferred: Vec<(MemberId, Bytes)>,
    /// Requests that wait for heartbeat responses, oldest first.
    pending: VecDeque<ReadIndexStatus>,
    /// The number of the newest round in this term.
    round: u64,
    /// Whether heartbeats for the newest round must be sent.
    heartbeat_due: bool,
}

/// A request that waits for a majority.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
struct ReadIndexStatus {
    from: MemberId,
    context: Bytes,
    /// The commit index to respond with.
    index: u64,
    /// The context of the heartbeats that confirm this request: the number of its round.
    round: Bytes,
    /// The members that have echoed `round` in a heartbeat response.
    acks: BTreeSet<MemberId>,
}

impl ReadIndexQueue {
    /// The context for heartbeats: the newest pending round, which confirms all older ones too.
    pub(super) fn context(&self) -> Bytes {
        self.pending.back().map(|read| read.round.clone()).unwrap_or_default()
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
    /// Requests the read index. `context` must be unique in the cluster. [`Raft::take_reads`]
    /// returns the response. Either message may be lost, so the caller should retry with a new
    /// context.
    pub fn read(&mut self, context: Bytes) {
        match self.leader {
            Some(leader) if leader == self.settings.id => self.handle_read_index(leader, context),
            Some(leader) => self.forward(leader, Body::ReadIndex { context }),
            None => {}
        }
    }

    /// Takes the responses to this member's requests, each as its read index and context.
    pub fn take_reads(&mut self) -> Vec<(u64, Bytes)> {
        core::mem::take(&mut self.read_states)
    }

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

    /// Starts a heartbeat round for the deferred requests, once this term has a committed entry.
    pub(super) fn start_read_round(&mut self) {
        let has_committed_in_term = self.log.term_at(self.commit) == Some(self.term);
        let RaftRole::Leader(leader) = &mut self.role else { return };
        if !has_committed_in_term || leader.reads.deferred.is_empty() {
            return;
        }
        // With an entry of this term committed, this index covers every write that an earlier leader
        // has acknowledged. The round then proves that no later leader has acknowledged one.
        let index = self.commit;
        leader.reads.round += 1;
        let round = Bytes::copy_from_slice(&leader.reads.round.to_be_bytes());
        let deferred = core::mem::take(&mut leader.reads.deferred);
        leader.reads.pending.extend(deferred.into_iter().map(|(from, context)| {
            let acks = BTreeSet::from([self.settings.id]);
            let round = round.clone();
            plant!(EchoRequestContext, let round = context.clone());
            ReadIndexStatus { from, context, index, round, acks }
        }));
        debug_assert_eq!(
            leader.reads.context()[..],
            leader.reads.round.to_be_bytes(),
            "no earlier heartbeat of this term had this context, so a late response confirms nothing"
        );
        leader.reads.heartbeat_due = true;
        self.release_reads();
    }

    /// Records that a member has responded to the heartbeat with this context.
    pub(super) fn record_read_ack(&mut self, from: MemberId, context: &Bytes) {
        let RaftRole::Leader(leader) = &mut self.role else { return };
        if let Some(read) = leader.reads.pending.iter_mut().rfind(|read| read.round == *context) {
            read.acks.insert(from);
            self.release_reads();
        }
    }

    /// Responds to the newest request that a majority has confirmed, and to all older ones: the
    /// majority still followed this leader after they arrived.
    fn release_reads(&mut self) {
        let RaftRole::Leader(leader) = &mut self.role else { return };
        let voters = &self.conf.voters;
        let is_confirmed = |read: &ReadIndexStatus| {
            read.acks.intersection(voters).count() >= majority(voters.len())
        };
        let Some(last) = leader.reads.pending.iter().rposition(is_confirmed) else { return };
        debug_assert!(
            self.conf.is_majority(|id| leader.reads.pending[last].acks.contains(&id)),
            "a majority has confirmed the leader since the read arrived"
        );
        let confirmed: Vec<_> = leader.reads.pending.drain(..=last).collect();
        for ReadIndexStatus { from, context, index, .. } in confirmed {
            if from == self.settings.id {
                self.read_states.push((index, context));
            } else {
                self.send(from, Gate::HardState, Body::ReadIndexResponse { index, context });
            }
        }
    }
}
