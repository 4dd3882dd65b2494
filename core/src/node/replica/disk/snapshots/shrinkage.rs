//! Asks for snapshots once the state has become far smaller than its files.
//!
//! A snapshot file has the whole v2 store and all leases. A deletion of any size is one short entry, so
//! the growth of the log would replace those files late, and in an idle cluster never.

use serde::{Deserialize, Serialize};

use crate::base::peak::Peak;
use crate::storage::wal::MAX_MARKS;

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Shrinkage {
    peak: Peak,
    /// The snapshots that are left to save, until none that is kept by default has the larger state.
    remaining: usize,
}

impl Shrinkage {
    pub(super) const fn new(bytes: u64) -> Self {
        Self { peak: Peak::new(bytes), remaining: 0 }
    }

    /// Records the size of the state. Snapshots pay off if it has halved, and lost `min_bytes`.
    pub(super) fn observe(&mut self, bytes: u64, min_bytes: u64) {
        if self.peak.observe(bytes, min_bytes) {
            self.remaining = MAX_MARKS;
        }
    }

    pub(super) const fn needs_snapshot(&self) -> bool {
        self.remaining > 0
    }

    pub(super) const fn record_saved(&mut self) {
        self.remaining = self.remaining.saturating_sub(1);
    }
}
