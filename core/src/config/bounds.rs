//! Bounds on the memory of a member, and on its work in one turn. No flag sets them.

use serde::{Deserialize, Serialize};

use crate::base::time::Duration;
use crate::raft;

/// The bounds of a member. The simulator lowers them, so that short runs reach them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bounds {
    /// Bytes of entries that are applied at once, before other work gets a turn. Their clients get
    /// their answers then, and send the next requests while more is applied.
    pub apply_bytes: usize,
    /// Bytes of applied entries after which a new snapshot is made, however few entries they are.
    /// If the last snapshot was larger, its size is the limit, so that snapshots cost no more than
    /// the writes between them. The segments of a checkpoint have a quarter of this size.
    pub log_bytes: u64,
    /// Bytes of a snapshot that costs next to nothing. If the last one was larger, the number of
    /// entries is no reason for a new one. Above four times this size, v3 keys go into segments, and
    /// followers fetch a snapshot in chunks.
    pub small_snapshot: u64,
    /// The most bytes of applied entries that stay in memory, for followers that lag a little.
    pub catch_up_bytes: usize,
    /// Client requests that may wait at the same time; more are refused.
    pub requests: usize,
    /// Bytes of client requests that may wait for a leader; more are refused.
    pub request_bytes: usize,
    /// Messages that may wait until their senders are known. Any more are lost, as any message may
    /// be.
    pub held_messages: usize,
    /// The leader logs the remaining TTL of a lease that was not renewed for this long. A leader change
    /// can delay the expiry by as much. Renewals that come more often need no log entry.
    pub lease_checkpoint: Duration,
    /// The limits of Raft.
    pub raft: raft::RaftLimits,
}

impl Default for Bounds {
    fn default() -> Self {
        Self {
            apply_bytes: 32 << 10,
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
    /// The bounds of a process that may use `memory` bytes. The recent log, the values since the last
    /// checkpoint and the segment in the making are all on the heap, so a small machine keeps less of them.
    pub(super) fn for_memory(memory: Option<u64>) -> Self {
        let default = Self::default();
        let share = memory.map_or(u64::MAX, |memory| (memory / 16).max(1 << 20));
        let log_bytes = default.log_bytes.min(share);
        Self {
            log_bytes,
            catch_up_bytes: default.catch_up_bytes.min(log_bytes as usize),
            ..default
        }
    }

    /// Bytes of a snapshot that are encoded and synced at a time. A write to the log may have to wait
    /// for one such piece.
    pub(crate) const fn snapshot_chunk(&self) -> u64 {
        self.small_snapshot.saturating_mul(4)
    }

    /// Bytes of a segment of a checkpoint.
    pub(crate) const fn segment_bytes(&self) -> u64 {
        self.log_bytes.div_ceil(4)
    }

    /// Bytes of a segment that are synced at a time, and of the smallest chunk of a transfer.
    pub(crate) const fn segment_chunk(&self) -> u64 {
        self.segment_bytes().div_ceil(32)
    }
}

/// The bounds that a member has reached since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BoundsReached {
    /// [`Bounds::apply_bytes`] has left entries for another turn.
    pub apply_bytes: bool,
    /// A snapshot was made because of [`Bounds::log_bytes`].
    pub log_bytes: bool,
    /// Entries were compacted because of [`Bounds::catch_up_bytes`].
    pub catch_up_bytes: bool,
    /// A client was refused because of [`Bounds::requests`] or [`Bounds::request_bytes`].
    pub requests: bool,
    /// A message was lost because of [`Bounds::held_messages`].
    pub held_messages: bool,
    /// The limits of Raft.
    pub raft: raft::LimitsReached,
}
