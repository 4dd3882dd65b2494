//! The options for the continuous backup, which follows the cluster in a third of the runs.

use quorate_core::tools::backup::continuous::FeedLimits;

use super::Options;
use crate::rng::{RngStream, SimRng};

impl Options {
    /// Draws these options from their own stream. Corruption checks must be drawn before.
    pub(super) fn draw_backups(&mut self, seed: u64) {
        let rng = &mut SimRng::new(seed, RngStream::BackupOptions);
        if rng.below(3) > 0 {
            return;
        }
        // A feed must hold the entries that an idle cluster writes between two polls.
        let smallest = if self.corrupt_check_ms > 0 { 32_000 } else { 8000 };
        self.backup_feed_bytes = [smallest, smallest, 64_000, 1 << 20][rng.index(4)];
        self.backup_keep_ms = [0, 4000, 8000, 16_000][rng.index(4)];
        self.backup_uptime_ms = [0, 5000, 10_000, 20_000][rng.index(4)];
    }

    /// Adapts the backup to the shorter runs of `world`. It has no password, which tenants change.
    pub(super) const fn adapt_backups(&mut self) {
        self.backup_keep_ms /= 2;
        self.backup_uptime_ms /= 2;
        if self.v3_users > 0 {
            self.backup_feed_bytes = 0;
        }
    }

    /// The sizes of each member's feed, if the run has a continuous backup.
    pub(crate) fn feed_limits(&self) -> Option<FeedLimits> {
        let max_bytes = self.backup_feed_bytes as usize;
        let (batch_bytes, chunk_bytes) = (max_bytes / 4, max_bytes / 32);
        (max_bytes > 0).then_some(FeedLimits { max_bytes, batch_bytes, chunk_bytes })
    }
}
