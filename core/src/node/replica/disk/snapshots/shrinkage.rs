//! Asks for snapshots once the state has become far smaller than its files.
//!
//! A snapshot file has the whole v2 store and all leases. A deletion of any size is one short entry, so
//! the growth of the log would replace those files late, and in an idle cluster never.

use serde::{Deserialize, Serialize};

use crate::storage::wal::MAX_MARKS;

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Shrinkage {
    /// The largest size since the state has last shrunk.
    peak_bytes: u64,
    /// The snapshots that are left to save, until none that is kept by default has that larger state.
    remaining: usize,
}

impl Shrinkage {
    pub(super) const fn new(bytes: u64) -> Self {
        Self { peak_bytes: bytes, remaining: 0 }
    }

    /// Records the size of the state. Snapshots pay off if it has halved, and lost `min_bytes`.
    pub(super) fn observe(&mut self, bytes: u64, min_bytes: u64) {
        self.peak_bytes = self.peak_bytes.max(bytes);
        if self.peak_bytes - bytes > bytes.max(min_bytes) {
            *self = Self { peak_bytes: bytes, remaining: MAX_MARKS };
        }
    }

    pub(super) const fn needs_snapshot(&self) -> bool {
        self.remaining > 0
    }

    pub(super) const fn record_saved(&mut self) {
        self.remaining = self.remaining.saturating_sub(1);
    }
}
