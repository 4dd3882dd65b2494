//! Draws the thresholds of a process, so that small stores take the paths of large ones.

use quorate_core::Config;
use quorate_core::base::thresholds::{Threshold, Thresholds};

use crate::options::Options;
use crate::rng::{RngStream, SimRng};

/// The smallest memory budget that a member accepts, in bytes.
const TIGHT_BUDGET_BYTES: usize = 16 << 20;

/// Gives a process its own thresholds, which are drawn from its entropy.
pub(crate) fn with_thresholds(mut config: Config, options: &Options) -> Config {
    let seed = config.entropy.first_chunk().copied().map_or(0, u64::from_le_bytes);
    let rng = &mut SimRng::new(seed, RngStream::Thresholds);
    if options.tight_budget > 0 {
        // As with `-max-client-memory-bytes`, the clients borrow nothing from the store.
        config.resources.memory_bytes = TIGHT_BUDGET_BYTES;
        config.resources.lendable_bytes = 0;
    }
    let draw = |threshold: Threshold| {
        let values = low_values(threshold, options);
        if rng.below(2) < options.low_thresholds && !values.is_empty() {
            return values[rng.index(values.len())];
        }
        match threshold {
            Threshold::UnsavedBytes if options.backpressure > 0 => 0,
            Threshold::FragmentBytes => options.max_fragment_bytes(),
            _ => config.thresholds.get(threshold),
        }
    };
    config.thresholds = Thresholds::new(draw);
    config
}

/// The values that a process may have instead of the default. Some thresholds come before others on
/// the same path, so they also have a value that lets requests get to those.
const fn low_values(threshold: Threshold, options: &Options) -> &'static [usize] {
    let has_small_responses = !options.has_large_keyspace() && options.value_bytes <= 400;
    match threshold {
        Threshold::ApplyEntries => &[2, 4, 8],
        Threshold::ApplyKeys => &[0, 0, 2, 8],
        Threshold::OvertakeHeartbeats => &[0],
        Threshold::SweepRecords => &[3, 20],
        Threshold::RoundRevocations => &[1, 1, 2],
        Threshold::EntryCheckpoints => &[2, 3],
        Threshold::BatchInputs => &[1, 2, 8],
        Threshold::BatchRequests => &[1, 2],
        Threshold::IterationItems => &[1],
        Threshold::FirstIterationItems => &[0, 0, 1],
        Threshold::BacklogItems => &[0, 1, 100, 100],
        Threshold::FreedKeys => &[1, 5],
        Threshold::FreedV2Bytes => &[0, 500],
        Threshold::DeletionBatchKeys => &[1, 2, 3],
        Threshold::CountBlockKeys => &[1, 4, 16],
        Threshold::CountBlockChanges => &[3, 16, 64],
        Threshold::ChangesPerKey => &[1, 4, 100],
        Threshold::HashStepBytes => &[8000, 30_000],
        Threshold::BriefKeys => &[0, 2, 10],
        Threshold::ClientScans => &[1],
        // Short queues give a small window already. This one holds four writes.
        Threshold::WindowBytesPerInput if options.queue == 0 => &[1],
        Threshold::LargeBodyBytes => &[16, 64, 200],
        Threshold::RangeBatchBytes => &[1, 100, 1000],
        // Each slice and each batch is a scan, which takes simulated time.
        Threshold::SliceKeys if has_small_responses => &[4, 20],
        Threshold::SliceKeys => &[200],
        // With this cost, a write that visits a few keys counts as costly.
        Threshold::KeyCostBytes => &[100_000],
        Threshold::SmallResponseBytes => &[0, 100],
        Threshold::InlineEncodingBytes => &[50, 200],
        Threshold::ResponseChunkBytes if has_small_responses => &[100, 500],
        Threshold::ResponseChunkBytes => &[4000],
        Threshold::StreamBatchBytes => &[1, 200],
        Threshold::StreamRenewals => &[1, 2],
        Threshold::MatchedChanges => &[1, 4],
        Threshold::ChangesPerWatch => &[0, 1],
        Threshold::RecentChanges => &[0, 4],
        Threshold::ScannedChanges => &[1, 5, 30],
        Threshold::WatchRevisions => &[1, 3, 10],
        Threshold::RevisionChanges => &[1, 2, 5],
        Threshold::WatchResponseBytes => &[1, 100, 1000],
        Threshold::ChangesPerLookup => &[1, 16],
        Threshold::EventChunkBytes => &[1, 300],
        Threshold::PendingWatchResponses => &[1, 2],
        Threshold::PeerBatchMessages => &[1, 3],
        Threshold::PeerChunkBytes => &[1, 200],
        Threshold::RecordPageBytes => &[1, 600, 2000],
        Threshold::FetchedValueBytes => &[1, 600],
        Threshold::ReplacedStoreBytes => &[0],
        Threshold::UnsavedSegments | Threshold::RepairedSegments => &[1],
        // The limit is never below the log of two checkpoints, so only a small log reaches it.
        Threshold::UnsavedBytes => &[0],
        // An oracle depends on each of these, so they are the same for the whole run.
        Threshold::WindowBytesPerInput | Threshold::FragmentBytes | Threshold::WriteReadKeys => &[],
        // Each of these has an option of its own.
        Threshold::LogBytes
        | Threshold::SmallSnapshotBytes
        | Threshold::CatchUpBytes
        | Threshold::ApplyBytes
        | Threshold::PendingRequests
        | Threshold::HeldMessages
        | Threshold::LeaseCheckpointSeconds => &[],
    }
}
