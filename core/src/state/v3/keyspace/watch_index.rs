//! Finds the v3 watch streams that a change affects, so that only those are woken.

use alloc::collections::BTreeSet;

use super::KeyspaceImage;
use super::range_index::{RangeIndex, WatchedRange};
use crate::base::thresholds::Threshold;
use crate::proto::watch::WatchCreateRequest;

/// The watches of all streams of a member. `S` is the ID of a stream.
#[derive(Clone, Debug)]
pub struct WatchIndex<S> {
    index: RangeIndex<(S, i64)>,
    /// Changes up to this revision have been processed.
    last_revision: i64,
    compacted: i64,
}

impl<S: Copy + Ord> WatchIndex<S> {
    /// Creates an index that reports the changes after `image`.
    pub fn new(image: &KeyspaceImage) -> Self {
        Self {
            index: RangeIndex::new(),
            last_revision: image.revision(),
            compacted: image.compacted(),
        }
    }

    /// Adds a new watch. Wake its stream afterwards, because it may have missed a change.
    pub fn add(&mut self, stream: S, watch: i64, request: &WatchCreateRequest) {
        self.index.add((stream, watch), WatchedRange::of(request));
    }

    /// Removes a canceled watch.
    pub fn remove(&mut self, stream: S, watch: i64) {
        self.index.remove((stream, watch));
    }

    /// Removes all watches of a stream.
    pub fn remove_stream(&mut self, stream: S) {
        let watches = self.index.ranges.range((stream, i64::MIN)..=(stream, i64::MAX));
        for watch in watches.map(|(watch, _)| *watch).collect::<BTreeSet<_>>() {
            self.index.remove(watch);
        }
    }

    /// Advances to `image` if its only news is one change that nobody watches, and returns whether it
    /// did. Unlike [`streams_to_wake`](Self::streams_to_wake), this does no work for each watch.
    pub fn skip_unwatched(&mut self, image: &KeyspaceImage) -> bool {
        let mut changes = image.changes(self.last_revision.saturating_add(1));
        let is_unwatched = !self.is_compacted(image)
            && changes.next().is_some_and(|change| !self.index.covers(change.raw_key()))
            && changes.next().is_none();
        if is_unwatched {
            self.last_revision = image.revision();
        }
        is_unwatched
    }

    /// Whether `image` has a new compaction, or lacks changes that were not processed.
    fn is_compacted(&self, image: &KeyspaceImage) -> bool {
        image.compacted() != self.compacted || image.state().swept_revision > self.last_revision
    }

    /// Returns the streams to wake for a new image. Call this soon after an image is published: a
    /// later sweep removes compacted changes from memory. Images may be skipped.
    ///
    /// A compaction wakes all streams. Each stream must advance before the sweep, because it could
    /// not tell afterwards whether a removed change matched one of its watches.
    pub fn streams_to_wake(&mut self, image: &KeyspaceImage) -> BTreeSet<S> {
        let next = self.last_revision.saturating_add(1);
        let changes = || image.state().history.len_since(next) as usize;
        let wakes_all = self.is_compacted(image)
            || image.thresholds().is_exceeded(Threshold::MatchedChanges, changes());
        let mut woken = BTreeSet::new();
        if wakes_all {
            woken.extend(self.index.ranges.keys().map(|(stream, _)| *stream));
        } else {
            for change in image.changes(next) {
                self.index.find(change.raw_key(), |(stream, _)| {
                    woken.insert(stream);
                });
            }
        }
        self.last_revision = image.revision();
        self.compacted = image.compacted();
        woken
    }
}

#[cfg(test)]
mod tests;
