//! What a member does besides applying entries, for its metrics.

use serde::{Deserialize, Serialize};

/// Rare events since a member's start, and its work in the background.
///
/// This is a report for metrics. The member derives it from its state, and decides nothing by it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Activity {
    /// Heartbeats that this member, as the leader, sent more than one interval late.
    pub late_heartbeats: u64,
    /// Requests for a read index that were repeated, because no response came in time.
    pub slow_read_indexes: u64,
    /// Linearizable reads that timed out.
    pub failed_reads: u64,
    /// Expired leases that this member, as the leader, has proposed to revoke.
    pub expired_leases: u64,
    /// Whether the member is fetching or installing the leader's snapshot.
    pub is_installing_snapshot: bool,
    /// Whether a checkpoint is rewriting segments, to free the space of compacted records.
    pub is_rewriting_segments: bool,
    /// Whether a write of the log has taken longer than an election timeout, and no later one was
    /// faster.
    pub is_disk_stalled: bool,
    /// Whether the data directory, or a file that a restart needs, was deleted while the member ran.
    pub is_directory_lost: bool,
    /// Whether the log cannot grow, for lack of space or of file descriptors.
    pub is_disk_full: bool,
    /// Whether this member has lost acknowledged data, which the leader has not restored yet.
    pub has_lost_data: bool,
    /// Whether this member follows a leader that has been silent for two election timeouts.
    pub is_leader_silent: bool,
    /// Whether a file is missing or damaged, and not repaired yet.
    pub has_damaged_files: bool,
    /// The damaged files that were replaced. A discarded log counts as one.
    pub repairs: u64,
}
