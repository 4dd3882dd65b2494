//! Limits on what a leader sends ahead and leaves uncommitted.

use serde::{Deserialize, Serialize};

/// The limits of a member. No flag sets them. The simulator lowers them, so that short runs reach
/// them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftLimits {
    /// The most bytes of entries in one append. A longer entry is sent alone.
    pub append_bytes: usize,
    /// The most appends that may be on their way to a follower without an answer.
    pub inflight: usize,
    /// The most bytes of entries that may be on their way to a follower without an answer.
    pub inflight_bytes: usize,
    /// Bytes of uncommitted data from which on proposals are refused.
    pub uncommitted_bytes: usize,
    /// Quorum checks after which an unanswered snapshot counts as lost.
    pub snapshot_checks: u32,
    /// Entries that a learner may lack and still count as caught up. With many writers, it always
    /// lacks some.
    pub learner_lag: u64,
}

impl RaftLimits {
    /// The limits in production.
    pub const DEFAULT: Self = Self {
        append_bytes: 1 << 20,
        inflight: 512,
        inflight_bytes: 16 << 20,
        uncommitted_bytes: 64 << 20,
        snapshot_checks: 60,
        learner_lag: 256,
    };
}

impl Default for RaftLimits {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// The limits that a member has reached since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LimitsReached {
    /// [`RaftLimits::inflight`] or [`RaftLimits::inflight_bytes`] has held back entries.
    pub inflight: bool,
    /// A proposal was refused because of [`RaftLimits::uncommitted_bytes`].
    pub uncommitted: bool,
    /// A snapshot counted as lost because of [`RaftLimits::snapshot_checks`].
    pub snapshot_checks: bool,
}
