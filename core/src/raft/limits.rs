//! Raft's limits for flow control and for uncommitted data.

use serde::{Deserialize, Serialize};

/// The limits of a member. No flag sets them; the simulator lowers them to reach them quickly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftLimits {
    /// The maximum bytes of entries in one append. A larger entry is sent alone.
    pub append_bytes: usize,
    /// The maximum number of unacknowledged appends per follower.
    pub inflight: usize,
    /// The maximum bytes of unacknowledged entries per follower.
    pub inflight_bytes: usize,
    /// Proposals are refused once this many bytes are uncommitted.
    pub uncommitted_bytes: usize,
    /// The number of quorum checks after which an unacknowledged snapshot counts as lost.
    pub snapshot_checks: u32,
    /// How many entries a learner may lag and still count as caught up. It may lag more if it lacks only
    /// entries that are younger than an election timeout.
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
