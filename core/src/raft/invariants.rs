//! The rules of Raft, as assertions about its state, about the effect of a message, and about each
//! message that leaves.
//!
//! They hold for any message from a peer, however wrong that is. So a failure is always a bug here.

use super::progress::FollowerProgress;
use super::{Body, HardState, Integrity, Message, Raft, RaftRole};
use crate::base::id::{LogId, MemberId};

/// What [`Raft::check_effect`] compares with.
#[derive(Clone, Copy)]
pub(super) struct StateBeforeMessage {
    hard: HardState,
    last: LogId,
    leads: bool,
    unsent: usize,
    sender: MemberId,
    /// Whether only a leader sends such a message.
    is_replication: bool,
    /// Whether the message asks to replace a leader that this member hears, or is.
    is_disruptive: bool,
}

impl StateBeforeMessage {
    pub(super) fn new(raft: &Raft, message: &Message) -> Self {
        Self {
            hard: raft.hard_state(),
            last: raft.log.last(),
            leads: raft.leads(),
            unsent: raft.outbox.len(),
            sender: message.from,
            is_replication: matches!(
                message.body,
                Body::Append { .. } | Body::Heartbeat { .. } | Body::Snapshot(_)
            ),
            is_disruptive: matches!(message.body, Body::Vote { transfer: false, .. })
                && message.term > raft.term
                && raft.release.has_leases()
                && (raft.leads() || raft.hears_leader(raft.now)),
        }
    }
}

impl Raft {
    /// Asserts what a message may have changed.
    pub(super) fn check_effect(&self, before: StateBeforeMessage) {
        let StateBeforeMessage { hard, last, sender, .. } = before;
        debug_assert!(self.commit >= hard.commit, "the commit index never decreases");
        debug_assert!(
            self.term > hard.term || hard.vote.is_none() || self.vote == hard.vote,
            "a vote lasts for its term"
        );
        debug_assert!(
            self.term == hard.term || self.vote.is_none_or(|it| it == sender || it == self.id()),
            "no vote outlasts its term"
        );
        debug_assert!(
            !(before.leads && self.leads()) || self.log.last().index >= last.index,
            "a leader only appends"
        );
        debug_assert!(
            before.is_replication
                || before.leads
                || self.leads()
                || (self.log.last(), self.commit) == (last, hard.commit),
            "only a leader changes the log and the commit index of a follower"
        );
        debug_assert!(
            !before.is_disruptive
                || self.hard_state() == hard && self.outbox.len() == before.unsent,
            "a member that has a leader supports no candidate"
        );
    }

    /// Asserts that the state justifies a message that is about to be sent.
    pub(super) fn check_outgoing(&self, Message { to, body, .. }: &Message) {
        let (log, to) = (&self.log, *to);
        let is_sound = self.integrity == Integrity::Sound;
        match body {
            Body::Append { prev, entries, commit } => {
                debug_assert!(self.leads() && *commit == self.commit, "a leader sends its commit");
                debug_assert!(
                    log.term_at(prev.index) == Some(prev.term)
                        && entries.first().is_none_or(|first| first.index == prev.index + 1),
                    "an append continues an entry of the log"
                );
                debug_assert!(
                    entries.len() < 2
                        || entries.iter().map(|entry| entry.data.len()).sum::<usize>()
                            <= self.limits.append_bytes,
                    "only a single entry exceeds the size of an append"
                );
            }
            Body::Heartbeat { commit, .. } => debug_assert!(
                self.follower_status(to).is_some_and(|it| *commit <= it.matched.min(self.commit)),
                "a heartbeat commits only entries that the follower is known to have"
            ),
            Body::TimeoutNow => debug_assert!(
                self.follower_status(to).is_some_and(|it| it.counts && it.behind == 0),
                "the target of a transfer has the whole log"
            ),
            Body::ReadIndexResponse { index, .. } => debug_assert!(
                *index <= self.commit && log.term_at(*index).is_none_or(|term| term == self.term),
                "a read index is a committed entry of this term"
            ),
            Body::Appended { index } => debug_assert!(
                is_sound && *index <= log.last().index,
                "only an intact member acknowledges, and only entries that it has"
            ),
            Body::AppendRejected { index, hint } => debug_assert!(
                hint.index <= log.last().index.min(*index)
                    && log.term_at(hint.index).unwrap_or(0) == hint.term,
                "a rejection names an entry of this log, at which the logs may match"
            ),
            Body::Vote { last, .. } => debug_assert!(
                self.campaigns() && self.conf.is_voter(to) && *last == log.last(),
                "a candidate shows the voters the end of its log"
            ),
            Body::VoteResponse { pre, granted: true, .. } => debug_assert!(
                is_sound && (*pre || self.vote == Some(to)),
                "only an intact member votes, and it records its vote"
            ),
            Body::Propose { .. } | Body::ReadIndex { .. } => {
                debug_assert_eq!(self.leader, Some(to), "requests are forwarded to the leader");
            }
            Body::Held { .. }
            | Body::VoteResponse { .. }
            | Body::Snapshot(_)
            | Body::HeartbeatResponse { .. }
            | Body::TransferLeader => {}
        }
    }

    /// Checks the invariants that must hold after every input.
    ///
    /// # Panics
    /// If an invariant is violated.
    pub fn check_invariants(&self) {
        assert!(self.applied <= self.commit, "only committed entries are applied");
        assert!(self.commit <= self.log.last().index, "only entries that exist are committed");
        assert!(self.log.base().index <= self.applied, "only applied entries are compacted");
        assert!(self.log.last().term <= self.term, "no entry is of a later term");
        if self.leads() {
            assert_eq!(self.leader, Some(self.settings.id), "a leader records itself as leader");
        }
        debug_assert!(self.last_written.0 <= self.term, "the term never goes back");
        debug_assert!(self.conf_scan_index <= self.commit, "only committed entries are searched");
        debug_assert!(
            self.integrity != Integrity::Behind || matches!(self.role, RaftRole::Follower),
            "a member that has lost data only follows"
        );
        match &self.role {
            RaftRole::Leader(leader) => {
                debug_assert_eq!(self.vote, Some(self.settings.id), "a leader has its own vote");
                debug_assert!(!self.installing, "a leader installs no snapshot");
                debug_assert_eq!(self.log.last().term, self.term, "a term begins with an entry");
                debug_assert!(
                    leader.progress.values().all(|it| it.is_within(&self.limits)),
                    "flow control bounds the appends in flight"
                );
                leader.check_invariants(self.settings.id, &self.conf, self.log.last().index);
            }
            RaftRole::Candidate(candidate) => {
                debug_assert_eq!(self.leader, None, "a candidate follows no leader");
                debug_assert!(!self.installing, "a candidate installs no snapshot");
                debug_assert!(
                    candidate.pre || self.vote == Some(self.settings.id),
                    "a candidate has voted for itself"
                );
            }
            RaftRole::Follower => {}
        }
    }

    /// See [`recount`](crate::node::inspect::recount).
    pub(crate) fn recount(&self) {
        self.log.recount();
        self.reordered.recount();
        let RaftRole::Leader(leader) = &self.role else { return };
        let uncommitted = (self.commit + 1..=self.log.last().index).filter_map(|i| self.log.get(i));
        // The entries of earlier terms are not counted.
        let bytes: usize = uncommitted.map(|entry| entry.data.len()).sum();
        assert!(leader.uncommitted <= bytes, "committed bytes are released");
        leader.progress.values().for_each(FollowerProgress::recount);
    }
}
