//! The replication progress of the members, as the leader knows it.

use alloc::vec::Vec;

use crate::base::id::MemberId;
pub use crate::compat::interface::progress::*;
use crate::raft::{FollowerStatus, LagReason};

/// What the leader knows about the members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The commit index.
    pub committed: u64,
    /// The index of the last entry in the leader's log.
    pub last: u64,
    /// The members, by ID.
    pub members: Vec<MemberProgress>,
}

/// What the leader knows about one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberProgress {
    /// The member.
    pub id: MemberId,
    /// Its replication progress, if the leader tracks it.
    pub followed: Option<FollowerStatus>,
    /// What keeps a learner from becoming a voter, if anything does.
    pub hurdle: Option<PromotionBlocker>,
}

/// What keeps a learner from becoming a voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PromotionBlocker {
    /// Not all members are known to be Quorate.
    Mixed,
    /// The learner was added, but has not started.
    NotStarted,
    /// The learner has not caught up.
    Lags(LagReason),
    /// Another membership change comes first.
    AnotherChange,
}

impl PromotionBlocker {
    /// What has to happen, in words for an operator.
    pub const fn description(self) -> &'static str {
        match self {
            Self::Mixed => "all members must be Quorate, and must have told the leader so",
            Self::NotStarted => "it must be started, and reachable at its peer URLs",
            Self::Lags(LagReason::Silent) => "it must answer: the leader does not hear from it",
            Self::Lags(LagReason::Uncounted) => "it must get back entries that it has lost",
            Self::Lags(LagReason::Snapshot) => "it must install a snapshot",
            Self::Lags(LagReason::Unmatched) => "its log must be compared with the leader's",
            Self::Lags(LagReason::Behind) => "it must catch up with the log",
            Self::AnotherChange => "another membership change must finish first",
        }
    }
}
