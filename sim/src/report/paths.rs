//! Counts the processes that have taken the path beyond each [`Threshold`].
//!
//! A path that fewer than [`MIN_PERCENT`] of a world's runs take counts as untested.

use std::collections::BTreeMap;

use quorate_core::Node;
use quorate_core::base::thresholds::{Threshold, Thresholds};

/// The share of the runs in which a swarm must take each path that its world has.
pub const MIN_PERCENT: u64 = 2;

/// The paths that need the driver, and so only `world` has.
pub const WORLD_PATHS: &[Threshold] = &[
    Threshold::BatchInputs,
    Threshold::BatchRequests,
    Threshold::IterationItems,
    Threshold::FirstIterationItems,
    Threshold::BacklogItems,
    Threshold::FreedKeys,
    Threshold::FreedV2Bytes,
    Threshold::ClientScans,
    Threshold::SliceKeys,
    Threshold::WindowBytesPerInput,
    Threshold::LargeBodyBytes,
    Threshold::KeyCostBytes,
    Threshold::SmallResponseBytes,
    Threshold::InlineEncodingBytes,
    Threshold::ResponseChunkBytes,
    Threshold::StreamBatchBytes,
    Threshold::StreamRenewals,
    Threshold::EventChunkBytes,
    Threshold::PendingWatchResponses,
    Threshold::PeerBatchMessages,
    Threshold::PeerChunkBytes,
];

/// The paths of repairs that need several damaged values or segments at one member. Few runs have
/// those, so the swarms demand no share of them. Only the contention runs exceed the limit of a write.
/// Backpressure needs a small log, and a checkpoint that the writes outrun. Dropped messages have the
/// floor of the statistic `unknown_dropped`.
pub const RARE_PATHS: &[Threshold] = &[
    Threshold::HeldMessages,
    Threshold::FetchedValueBytes,
    Threshold::UnsavedBytes,
    Threshold::UnsavedSegments,
    Threshold::RepairedSegments,
    Threshold::ReplacedStoreBytes,
    Threshold::WriteReadKeys,
];

/// How many processes have taken each path.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PathCounts(BTreeMap<Threshold, u64>);

impl PathCounts {
    /// How many processes have taken the path beyond a threshold.
    pub fn get(&self, threshold: Threshold) -> u64 {
        self.0.get(&threshold).copied().unwrap_or(0)
    }

    /// Counts the paths of a process that ends, and of its driver.
    pub(crate) fn count(&mut self, node: &Node) {
        for threshold in Thresholds::of_node(node).marked() {
            *self.0.entry(threshold).or_default() += 1;
        }
    }

    pub(crate) fn add(&mut self, other: &Self) {
        for (threshold, count) in &other.0 {
            *self.0.entry(*threshold).or_default() += count;
        }
    }

    /// Caps each count at 1.
    pub(crate) fn seen(&self) -> Self {
        Self(self.0.keys().map(|threshold| (*threshold, 1)).collect())
    }
}
