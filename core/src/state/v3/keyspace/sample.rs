//! Samples the records of a keyspace, to estimate which keys take its space.

use super::record::KeyRecord;
use super::{KeyChange, KeyspaceImage};
use crate::base::rng::scramble;

/// A record, which stands for itself and for the skipped records around it.
pub(crate) struct RecordSample<'a> {
    pub(crate) key: &'a [u8],
    /// The estimated size of all those records.
    pub(crate) bytes: u64,
    /// Whether the record is an old version or a tombstone.
    pub(crate) is_history: bool,
}

impl KeyspaceImage {
    /// Samples at most `limit` keys and `limit` changes, in O(`limit` · log n). A small keyspace
    /// yields all its records, whose sizes add up to [`bytes`](Self::bytes).
    pub(crate) fn sample(&self, limit: u64) -> impl Iterator<Item = RecordSample<'_>> {
        let state = self.state();
        let live = strata(self.len() as u64, limit).filter_map(move |(rank, width)| {
            Some(sample(state.keys.nth_live(rank as usize)?, width, false))
        });
        let first = state.history.position_of(i64::MIN);
        let changes = strata(state.history.len_since(i64::MIN), limit);
        let history = changes.flat_map(move |(offset, width)| {
            // Each superseded value precedes exactly one change, and each tombstone follows one.
            let change = state.history.get(first + offset);
            let superseded = change.and_then(KeyChange::before).filter(|it| it.is_live());
            let tombstone = change.map(KeyChange::after).filter(|it| !it.is_live());
            superseded.into_iter().chain(tombstone).map(move |record| sample(record, width, true))
        });
        live.chain(history)
    }
}

fn sample(record: &KeyRecord, width: u64, is_history: bool) -> RecordSample<'_> {
    RecordSample { key: record.key(), bytes: record.bytes() * width, is_history }
}

/// Divides `0..len` into at most `limit` ranges. Yields one number of each, and the range's width.
/// The offset varies, because a fixed one would always hit the same of two alternating writers.
fn strata(len: u64, limit: u64) -> impl Iterator<Item = (u64, u64)> {
    let step = len.div_ceil(limit).max(1);
    (0..len.div_ceil(step)).map(move |number| {
        let start = number * step;
        let width = step.min(len - start);
        (start + scramble(number) % width, width)
    })
}
