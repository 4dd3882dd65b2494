//! What a leader knows about its followers, and whether a learner has caught up.

use super::progress::ProgressState;
use super::{Raft, RaftLimits, RaftRole};
use crate::base::id::MemberId;

/// How far a follower has come, as its leader knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerStatus {
    /// The last index that it is known to hold, durably.
    pub matched: u64,
    /// The number of entries that follow it in the leader's log.
    pub behind: u64,
    /// What the leader sends to it.
    pub feed: ReplicationMode,
    /// Whether the leader has heard from it since the last quorum check.
    pub heard: bool,
    /// Whether what it holds counts for a commit.
    pub counts: bool,
}

/// What a leader sends to a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicationMode {
    /// Entries as they come.
    Log,
    /// One append at a time, until the leader knows where the logs agree.
    Probe,
    /// A snapshot, because the entries that it needs are compacted.
    Snapshot,
}

/// Why a learner has not caught up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LagReason {
    /// The leader does not hear from it.
    Silent,
    /// It lacks entries that it had acknowledged.
    Uncounted,
    /// It needs a snapshot, or is being sent one.
    Snapshot,
    /// The leader does not know yet where the logs agree.
    Unmatched,
    /// It lacks more than a few entries.
    Behind,
}

impl Raft {
    /// Whether this member leads and has taken a configuration change that is not applied yet.
    pub fn change_is_pending(&self) -> bool {
        let RaftRole::Leader(leader) = &self.role else { return false };
        leader.pending_change > self.applied || !leader.queued_changes.is_empty()
    }

    /// How far a follower has come, if this member leads.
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
            heard: progress.active,
            counts: progress.in_quorum,
        })
    }
}

impl FollowerStatus {
    /// Why a learner is not ready to be a voter; `None` once it holds nearly the whole log.
    pub const fn lag(&self) -> Option<LagReason> {
        self.lag_beyond(RaftLimits::DEFAULT.learner_lag)
    }

    /// The same, if a learner may lack `max_lag` entries.
    pub const fn lag_beyond(&self, max_lag: u64) -> Option<LagReason> {
        match self.feed {
            _ if !self.heard => Some(LagReason::Silent),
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
