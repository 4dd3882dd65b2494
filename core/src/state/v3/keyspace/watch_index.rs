//! Finds the v3 watch streams that a change affects, so that only those are woken.
//!
//! Watches of single keys and prefixes are looked up by the changed key, so they add no cost to
//! unrelated writes. Only watches of other ranges are checked one by one.

use alloc::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::KeyspaceImage;
use crate::proto::watch::WatchCreateRequest;
use crate::state::span::KeySpan;

/// After more changes, all streams are woken. So a caller that has fallen behind catches up at once.
const MAX_MATCHED_CHANGES: u64 = 1024;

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
        let (key, range_end) = watched_range(request);
        self.index.add((stream, watch), key, range_end);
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

    /// Returns the streams to wake for a new image. Call this soon after an image is published: a
    /// later sweep removes compacted changes from memory. Images may be skipped.
    ///
    /// A compaction wakes all streams. Each stream must advance before the sweep, because it could
    /// not tell afterwards whether a removed change matched one of its watches.
    pub fn streams_to_wake(&mut self, image: &KeyspaceImage) -> BTreeSet<S> {
        let next = self.last_revision.saturating_add(1);
        let wakes_all = image.compacted() != self.compacted
            || image.state().swept_revision > self.last_revision
            || image.state().history.len_since(next) > MAX_MATCHED_CHANGES;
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

/// Returns the `key` and `range_end` of a watch. They are copied, so that a long-lived watch does
/// not keep the request's buffer alive.
pub(super) fn watched_range(request: &WatchCreateRequest) -> (Bytes, Bytes) {
    let key = if request.key.is_empty() { b"\0" } else { &request.key[..] };
    (Bytes::copy_from_slice(key), Bytes::copy_from_slice(&request.range_end))
}

/// Maps a key to the watches that cover it.
#[derive(Clone, Debug)]
pub(super) struct RangeIndex<W> {
    /// `key` and `range_end` of each watch.
    ranges: BTreeMap<W, (Bytes, Bytes)>,
    keys: BTreeMap<Bytes, BTreeSet<W>>,
    prefixes: BTreeMap<Bytes, BTreeSet<W>>,
    /// The number of distinct prefixes of each length.
    prefix_lengths: BTreeMap<usize, usize>,
    /// Watches of other ranges.
    others: BTreeSet<W>,
}

enum WatchKind {
    Key,
    Prefix(Bytes),
    Other,
}

impl<W: Copy + Ord> RangeIndex<W> {
    pub(super) fn new() -> Self {
        let (ranges, keys, prefixes) = Default::default();
        Self { ranges, keys, prefixes, prefix_lengths: BTreeMap::new(), others: BTreeSet::new() }
    }

    /// Adds a watch, replacing any watch with the same ID.
    pub(super) fn add(&mut self, watch: W, key: Bytes, range_end: Bytes) {
        self.remove(watch);
        let watches = match watch_kind(&key, &range_end) {
            WatchKind::Key => self.keys.entry(key.clone()).or_default(),
            WatchKind::Prefix(prefix) => {
                if !self.prefixes.contains_key(&prefix) {
                    *self.prefix_lengths.entry(prefix.len()).or_default() += 1;
                }
                self.prefixes.entry(prefix).or_default()
            }
            WatchKind::Other => &mut self.others,
        };
        watches.insert(watch);
        self.ranges.insert(watch, (key, range_end));
    }

    pub(super) fn remove(&mut self, watch: W) {
        let Some((key, range_end)) = self.ranges.remove(&watch) else { return };
        match watch_kind(&key, &range_end) {
            WatchKind::Key => {
                remove_from(&mut self.keys, &key, &watch);
            }
            WatchKind::Prefix(prefix) => {
                if remove_from(&mut self.prefixes, &prefix, &watch)
                    && let Some(count) = self.prefix_lengths.get_mut(&prefix.len())
                {
                    *count -= 1;
                    if *count == 0 {
                        self.prefix_lengths.remove(&prefix.len());
                    }
                }
            }
            WatchKind::Other => {
                self.others.remove(&watch);
            }
        }
    }

    /// Visits all watches that cover `key`.
    pub(super) fn find(&self, key: &[u8], mut visit: impl FnMut(W)) {
        let lengths = self.prefix_lengths.keys().take_while(|length| **length <= key.len());
        let by_prefix = lengths.filter_map(|length| self.prefixes.get(&key[..*length]));
        for watch in self.keys.get(key).into_iter().chain(by_prefix).flatten() {
            visit(*watch);
        }
        for watch in &self.others {
            let range = self.ranges.get(watch);
            if range.is_some_and(|(from, end)| KeySpan::new(from, end).contains(key)) {
                visit(*watch);
            }
        }
    }
}

/// Removes a watch, and returns whether it was the last one with this key.
fn remove_from<W: Ord>(map: &mut BTreeMap<Bytes, BTreeSet<W>>, key: &Bytes, watch: &W) -> bool {
    let Some(watches) = map.get_mut(key) else { return false };
    watches.remove(watch);
    let last = watches.is_empty();
    if last {
        map.remove(key);
    }
    last
}

fn watch_kind(key: &Bytes, range_end: &Bytes) -> WatchKind {
    if range_end.is_empty() {
        return WatchKind::Key;
    }
    if key[..] == [0] && range_end[..] == [0] {
        return WatchKind::Prefix(Bytes::new());
    }
    // The range end of a prefix is the prefix without trailing 0xff, with its last byte
    // incremented.
    let len = key.iter().rposition(|byte| *byte != 0xff).map_or(0, |last| last + 1);
    let is_prefix = match (&key[..len], &range_end[..]) {
        ([], end) => !key.is_empty() && end == [0],
        ([init @ .., last], [end @ .., above]) => init == end && last + 1 == *above,
        _ => false,
    };
    if is_prefix { WatchKind::Prefix(key.clone()) } else { WatchKind::Other }
}

#[cfg(test)]
mod tests;
