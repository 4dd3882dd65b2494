//! The leader's view of its followers' progress, which decides when a learner is promoted.

use super::progress::ProgressState;
use super::{Raft, RaftLimits, RaftRole};
use crate::base::id::MemberId;

/// The replication progress of a follower, as its leader knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerStatus {
    /// The last index that the follower is known to hold durably.
    pub matched: u64,
    /// The follower's lag: the number of entries after `matched` in the leader's log.
    pub behind: u64,
    /// How the leader replicates to the follower.
    pub feed: ReplicationMode,
    /// Whether the follower has responded since the last quorum check but one.
    pub heard: bool,
    /// Whether the follower's acknowledgements count towards a commit.
    pub counts: bool,
}

/// How a leader replicates to a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicationMode {
    /// Entries are streamed as they are appended.
    Log,
    /// One append at a time, until the leader knows where the logs match.
    Probe,
    /// A snapshot is sent, because the entries that the follower needs are compacted.
    Snapshot,
}

/// Why a learner has not caught up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LagReason {
    /// The learner does not respond.
    Silent,
    /// The learner has lost entries that it had acknowledged.
    Uncounted,
    /// The learner needs a snapshot, or is receiving one.
    Snapshot,
    /// The leader does not know yet where the logs match.
    Unmatched,
    /// The learner lags by more entries than the limit allows.
    Behind,
}

impl Raft {
    /// Whether this member leads and has accepted a configuration change that is not applied yet.
    pub(crate) fn change_is_pending(&self) -> bool {
        let RaftRole::Leader(leader) = &self.role else { return false };
        leader.pending_change > self.applied || !leader.queued_changes.is_empty()
    }

    /// How many entries this leader has appended since its latest quorum check. All of them are younger
    /// than an election timeout, so a follower that lacks only these keeps up (Raft thesis, §4.2.1).
    pub(crate) fn recent_entries(&self) -> u64 {
        let RaftRole::Leader(leader) = &self.role else { return 0 };
        self.log.last().index - leader.checked_index
    }

    /// Returns the progress of a follower, if this member leads.
    pub fn follower_status(&self, follower: MemberId) -> Option<FollowerStatus> {
        let RaftRole::Leader(leader) = &self.role else { return None };
        let progress = leader.progress.get(&follower)?;
        let feed = match progress.state {
            ProgressState::Probe { .. } => ReplicationMode::Probe,
            ProgressState::Replicate(_) => ReplicationMode::Log,
            ProgressState::Snapshot { .. } => ReplicationMode::Snapshot,
        };
        Some(FollowerStatus {
            matched: progress.matched,
            behind: self.log.last().index.saturating_sub(progress.matched),
            feed,
            heard: progress.is_heard(),
            counts: progress.in_quorum,
        })
    }
}

impl FollowerStatus {
    /// Why a learner is not ready to be a voter; `None` once it holds nearly the whole log.
    pub const fn lag(&self) -> Option<LagReason> {
        self.lag_beyond(RaftLimits::DEFAULT.learner_lag)
    }

    /// Like [`lag`](Self::lag), for a learner that may lag by `max_lag` entries.
    pub(crate) const fn lag_beyond(&self, max_lag: u64) -> Option<LagReason> {
        match self.feed {
            _ if !self.heard => Some(LagReason::Silent),
            // The learner's acknowledgements do not count, because it has lost data.
            _ if !self.counts => Some(LagReason::Uncounted),
            ReplicationMode::Snapshot => Some(LagReason::Snapshot),
            ReplicationMode::Probe => Some(LagReason::Unmatched),
            // A learner that has acknowledged nothing has not caught up, however short the log is.
            ReplicationMode::Log if self.behind > max_lag || self.matched == 0 => {
                Some(LagReason::Behind)
            }
            ReplicationMode::Log => None,
        }
    }
}
