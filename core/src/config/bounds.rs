//! Internal limits on a member's memory, and on its work per loop iteration. No flag sets them.
//!
//! The sizes that only select a code path are in `base/thresholds.rs`.

use serde::{Deserialize, Serialize};

use crate::base::time::Duration;
use crate::raft;

/// The internal limits of a member. The simulator lowers them, so that short runs reach them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bounds {
    /// The bytes of entries applied in one loop iteration. Their clients then get their responses,
    /// and can send new requests while more entries are applied.
    pub apply_bytes: usize,
    /// The bytes of applied entries that trigger a snapshot, regardless of the entry count. If the
    /// last snapshot was larger, its size is the threshold, so that snapshots cost no more than the
    /// writes between them. A checkpoint segment has a quarter of this size.
    pub log_bytes: u64,
    /// The size in bytes up to which a snapshot is cheap. If the last one was larger, the entry
    /// count does not trigger a new one. Above four times this size, v3 keys go into segments, and
    /// followers fetch snapshots in chunks.
    pub small_snapshot: u64,
    /// The maximum bytes of applied entries retained in memory for slightly lagging followers.
    pub catch_up_bytes: usize,
    /// The maximum number of pending client requests. More are refused.
    pub requests: usize,
    /// The maximum bytes of client requests that wait for a leader. More are refused.
    pub request_bytes: usize,
    /// The maximum number of peer messages held until their senders are known. More are dropped.
    pub held_messages: usize,
    /// The leader logs the remaining TTL of a lease that was not renewed for this long, or longer
    /// if its renewals are usually further apart. A leader change can delay the expiry by that time.
    pub lease_checkpoint: Duration,
    /// The limits of Raft.
    pub raft: raft::RaftLimits,
}

impl Default for Bounds {
    fn default() -> Self {
        Self {
            apply_bytes: 1 << 20,
            log_bytes: 32 << 20,
            small_snapshot: 64 << 10,
            catch_up_bytes: 32 << 20,
            requests: 16_384,
            request_bytes: 64 << 20,
            held_messages: 256,
            lease_checkpoint: Duration::from_secs(5),
            raft: raft::RaftLimits::default(),
        }
    }
}

impl Bounds {
    /// The limits of a process that may use `memory` bytes. The recent log, the values since the
    /// last checkpoint and the segment being built are all on the heap, so they scale with memory.
    /// The log since the last two checkpoints must also fit on a `disk` of this size.
    pub(super) fn for_host(memory: Option<u64>, disk: Option<u64>) -> Self {
        let default = Self::default();
        let share = memory.map_or(u64::MAX, |memory| (memory / 16).max(1 << 20));
        let log_bytes = default.log_bytes.min(share);
        let disk_share = disk.map_or(u64::MAX, |disk| (disk / 32).max(1 << 20));
        Self {
            log_bytes: log_bytes.min(disk_share),
            catch_up_bytes: default.catch_up_bytes.min(log_bytes as usize),
            ..default
        }
    }

    /// The bytes of a snapshot that are encoded and synced at a time. A WAL write may have to wait
    /// for one such chunk.
    pub(crate) const fn snapshot_chunk(&self) -> u64 {
        self.small_snapshot.saturating_mul(4)
    }

    /// The size of a checkpoint segment, in bytes.
    pub(crate) const fn segment_bytes(&self) -> u64 {
        self.log_bytes.div_ceil(4)
    }

    /// The bytes of a segment that are synced at a time; also the smallest chunk of a transfer.
    pub(crate) const fn segment_chunk(&self) -> u64 {
        self.segment_bytes().div_ceil(32)
    }
}

/// The internal limits that a member has reached since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BoundsReached {
    /// [`Bounds::apply_bytes`] has deferred entries to a later iteration.
    pub apply_bytes: bool,
    /// A snapshot was made because of [`Bounds::log_bytes`].
    pub log_bytes: bool,
    /// Entries were compacted because of [`Bounds::catch_up_bytes`].
    pub catch_up_bytes: bool,
    /// A client was refused because of [`Bounds::requests`] or [`Bounds::request_bytes`].
    pub requests: bool,
    /// A message was dropped because of [`Bounds::held_messages`].
    pub held_messages: bool,
    /// The limits of Raft.
    pub raft: raft::LimitsReached,
}
