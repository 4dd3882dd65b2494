//! The replication progress of the members, as the leader knows it.

use alloc::vec::Vec;

use crate::base::id::MemberId;
use crate::base::time::Duration;
use crate::raft::{FollowerStatus, LagReason};

/// The leader's view of replication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The commit index.
    pub committed: u64,
    /// The index of the last entry in the leader's log.
    pub last: u64,
    /// See [`Raft::commit_stall`](crate::raft::Raft::commit_stall).
    pub commit_stall: Option<Duration>,
    /// The members, by ID.
    pub members: Vec<MemberProgress>,
}

/// The leader's view of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberProgress {
    /// The member.
    pub id: MemberId,
    /// The member's replication progress, if the leader tracks it.
    pub followed: Option<FollowerStatus>,
    /// The reason why a learner cannot be promoted yet, if there is one.
    pub hurdle: Option<PromotionBlocker>,
    /// For how long this leader has not heard from the member, if it has stopped responding.
    pub silence: Option<Duration>,
    /// Whether the member is a successor that has had its chance, so that the next may displace it.
    pub is_stuck_successor: bool,
}

/// A reason why a learner cannot be promoted to a voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PromotionBlocker {
    /// Not all members are known to run Quorate.
    Mixed,
    /// The learner was added, but has not started.
    NotStarted,
    /// The learner has caught up, but lacks links to the other members.
    Unlinked,
    /// The learner has not caught up.
    Lags(LagReason),
    /// Another membership change comes first.
    AnotherChange,
    /// The learner is ready, but the member that it is to succeed is not removed yet.
    Predecessor,
}

impl PromotionBlocker {
    /// Tells an operator what has to happen before the promotion.
    pub const fn description(self) -> &'static str {
        match self {
            Self::Mixed => "the leader must confirm that all members run Quorate",
            Self::NotStarted | Self::Unlinked => {
                "it must be started, and reachable at its peer URLs, whose names must resolve before it is healthy"
            }
            Self::Lags(LagReason::Silent) => "it must be reachable from the leader",
            Self::Lags(LagReason::Uncounted) => "it must recover its lost log entries",
            Self::Lags(LagReason::Snapshot) => "it must install a snapshot",
            Self::Lags(LagReason::Unmatched) => "its log must be compared with the leader's",
            Self::Lags(LagReason::Behind) => "it must catch up with the log",
            Self::AnotherChange => "another membership change must finish first",
            Self::Predecessor => "the leader must remove the silent member that it succeeds",
        }
    }
}
