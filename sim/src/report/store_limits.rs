//! Counts how often members reach the limits that follow from their memory and their disk.

use quorate_core::base::note::Note;
use quorate_core::base::thresholds::Threshold;
use quorate_core::interface::Output;
use quorate_core::{Config, Node};

use super::stats::Stats;
use crate::environment::disk::FileSystem;
use crate::environment::machine::Machine as _;

impl Stats {
    /// Counts the start of a process with this configuration, on these files.
    pub(crate) fn count_start(&mut self, config: &Config, files: &FileSystem) {
        self.legacy_starts += u64::from(config.layout().guard().is_none());
        self.wal_dir_starts += u64::from(config.storage.wal_dir.is_some());
        // Rebuilt segments may take a quarter of the memory, and each has a quarter of `log_bytes`.
        let heap_limit = config.monitoring.store_memory_limit;
        let is_small = heap_limit
            .is_some_and(|limit| limit / 2 * 5 < config.thresholds.bytes(Threshold::LogBytes));
        self.rebuilds_too_large += u64::from(is_small && files.needs_corrupt_segment());
    }

    /// Counts the limits that these outputs of a member report.
    pub(crate) fn count_store_limits(
        &mut self,
        member: &Node,
        outputs: &[Output],
        has_default_quota: bool,
    ) {
        for output in outputs {
            match output {
                Output::Note(Note::MemoryFull { bytes, .. }) => {
                    self.memory_full += 1;
                    let Some((store, keys)) = member.image().zip(member.keys()) else { continue };
                    let has_reserve =
                        !keys.is_empty() && *bytes > store.bytes() + keys.index_bytes();
                    self.deletions_reserved += u64::from(has_reserve);
                }
                Output::Note(Note::StoreFull { .. }) => {
                    self.default_quotas_full += u64::from(has_default_quota);
                }
                Output::Publish(view) => {
                    self.quotas_extended += u64::from(view.quota(None).is_some());
                }
                _ => {}
            }
        }
    }
}
