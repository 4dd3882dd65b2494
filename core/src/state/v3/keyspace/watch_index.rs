//! Which streams of watches a change concerns, so that only those are woken.
//!
//! Watches of single keys and of prefixes are found by the changed key. So thousands of them cost
//! nothing for a write elsewhere. Only watches of other ranges are tried one by one.

use alloc::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::KeyspaceImage;
use super::watch::watched_range;
use crate::proto::watch::WatchCreateRequest;
use crate::state::span::KeySpan;

/// The watches of all streams of a member. `S` is the ID of a stream.
#[derive(Clone, Debug)]
pub struct WatchIndex<S> {
    index: RangeIndex<(S, i64)>,
    /// Changes up to this revision are done.
    last_revision: i64,
    compacted: i64,
}

impl<S: Copy + Ord> WatchIndex<S> {
    /// Begins after the last change of an image.
    pub fn new(image: &KeyspaceImage) -> Self {
        Self {
            index: RangeIndex::new(),
            last_revision: image.revision(),
            compacted: image.compacted(),
        }
    }

    /// Adds a watch that a stream has begun. Then wake the stream: it may have missed a change.
    pub fn add(&mut self, stream: S, watch: i64, request: &WatchCreateRequest) {
        let (key, range_end) = watched_range(request);
        self.index.add((stream, watch), key, range_end);
    }

    /// Removes a watch that has ended.
    pub fn remove(&mut self, stream: S, watch: i64) {
        self.index.remove((stream, watch));
    }

    /// Removes all watches of a stream.
    pub fn remove_stream(&mut self, stream: S) {
        let watches = self.index.ranges.range((stream, i64::MIN)..=(stream, i64::MAX));
        let ended: BTreeSet<(S, i64)> = watches.map(|(watch, _)| *watch).collect();
        ended.into_iter().for_each(|watch| self.index.remove(watch));
    }

    /// The streams that must be woken for a new image. Each image that is published must be passed
    /// before the next sweep.
    ///
    /// After a compaction, these are all streams: each has to move on before the changes are swept,
    /// to prove that it has missed nothing.
    pub fn changed(&mut self, image: &KeyspaceImage) -> BTreeSet<S> {
        let all = image.compacted() != self.compacted || image.state().swept > self.last_revision;
        let mut woken = BTreeSet::new();
        if all {
            woken.extend(self.index.ranges.keys().map(|(stream, _)| *stream));
        } else {
            for change in image.changes(self.last_revision.saturating_add(1)) {
                self.index.find(change.raw_key(), |(stream, _)| {
                    woken.insert(stream);
                });
            }
        }
        (self.last_revision, self.compacted) = (image.revision(), image.compacted());
        woken
    }
}

/// Finds watches by key.
#[derive(Clone, Debug)]
pub(super) struct RangeIndex<W> {
    /// `key` and `range_end` of each watch.
    ranges: BTreeMap<W, (Bytes, Bytes)>,
    keys: BTreeMap<Bytes, BTreeSet<W>>,
    prefixes: BTreeMap<Bytes, BTreeSet<W>>,
    /// How many different prefixes there are of each length.
    prefix_lengths: BTreeMap<usize, usize>,
    /// Watches of other ranges.
    others: BTreeSet<W>,
}

/// How a watch is found.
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

    /// Adds a watch, in place of one with the same ID.
    pub(super) fn add(&mut self, watch: W, key: Bytes, range_end: Bytes) {
        self.remove(watch);
        match watch_kind(&key, &range_end) {
            WatchKind::Key => {
                self.keys.entry(key.clone()).or_default().insert(watch);
            }
            WatchKind::Prefix(prefix) => {
                let length = prefix.len();
                let watches = self.prefixes.entry(prefix).or_default();
                if watches.is_empty() {
                    *self.prefix_lengths.entry(length).or_default() += 1;
                }
                watches.insert(watch);
            }
            WatchKind::Other => {
                self.others.insert(watch);
            }
        }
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

    /// Passes on all watches that a key concerns.
    pub(super) fn find(&self, key: &[u8], mut visit: impl FnMut(W)) {
        self.keys.get(key).into_iter().flatten().copied().for_each(&mut visit);
        for length in self.prefix_lengths.keys().take_while(|length| **length <= key.len()) {
            let watches = self.prefixes.get(&key[..*length]);
            watches.into_iter().flatten().copied().for_each(&mut visit);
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
    // The end of a prefix has its last byte increased. Trailing bytes that are 0xff are dropped
    // before.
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
