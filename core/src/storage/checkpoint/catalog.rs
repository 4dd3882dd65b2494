//! The segments of a checkpoint, the garbage in them, and which of them are worth rewriting.

use alloc::vec::Vec;
use core::ops::Range;

use bytes::Bytes;
use prost::encoding::{decode_varint, encode_varint};
use serde::{Deserialize, Serialize};

use crate::state::v3::keyspace::segment::{EncodedSegment, SegmentId};
use crate::state::v3::keyspace::{DroppedRecord, RecordId};

/// The share of garbage that all segments together may have. With less, overwrites cause more
/// rewriting; with more, they take more space.
const GARBAGE_PERCENT: u64 = 30;

/// The segments of a checkpoint.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Catalog {
    /// In the order of their records.
    pub(super) segments: Vec<SegmentInfo>,
    /// The segments have the records up to this revision.
    pub(super) revision: i64,
}

/// A segment in a catalog.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SegmentInfo {
    pub(super) id: SegmentId,
    /// Bytes of the file.
    pub(super) len: u64,
    pub(super) last: RecordId,
    /// How many of its records are not dropped.
    pub(super) live_records: u64,
    /// The dropped records in order: the difference to the revision before, and the number within the
    /// revision, as varints.
    pub(super) dropped: Bytes,
    /// About how many bytes they take.
    pub(super) garbage: u64,
}

impl Catalog {
    /// Each segment with its length in bytes.
    pub(crate) fn files(&self) -> impl Iterator<Item = (SegmentId, u64)> {
        self.segments.iter().map(|segment| (segment.id, segment.len))
    }

    /// Bytes of all segments.
    pub(crate) fn len(&self) -> u64 {
        self.segments.iter().map(|segment| segment.len).sum()
    }

    /// Bytes of garbage that the segments can still take before they need rewriting. Negative if they
    /// have too much.
    pub(crate) fn garbage_headroom(&self) -> i64 {
        let garbage: u64 = self.segments.iter().map(|segment| segment.garbage).sum();
        (self.len() * GARBAGE_PERCENT / 100).cast_signed() - garbage.cast_signed()
    }

    /// Lists records as dropped, and forgets the segments that have no others.
    pub(super) fn drop_records(&mut self, mut dropped: Vec<DroppedRecord>) {
        dropped.sort_unstable_by_key(|record| record.id);
        // What remains after the last segment was never written.
        let mut rest = dropped.as_slice();
        for segment in &mut self.segments {
            let (in_segment, later) = rest.split_at(rest.partition_point(|r| r.id <= segment.last));
            segment.drop_records(in_segment);
            rest = later;
        }
        self.segments.retain(|segment| segment.live_records > 0);
    }

    /// The runs of segments to rewrite, each into one segment of at most `segment_bytes`. Together they
    /// have about `budget` bytes of live records at most.
    pub(super) fn plan_rewrites(&self, segment_bytes: u64, budget: u64) -> Vec<Range<usize>> {
        let chosen = self.choose(segment_bytes, budget);
        let mut runs: Vec<Range<usize>> = Vec::new();
        let mut run_bytes = 0;
        for (at, segment) in self.segments.iter().enumerate().filter(|(at, _)| chosen[*at]) {
            run_bytes += segment.live_bytes();
            match runs.last_mut() {
                Some(run) if run.end == at && run_bytes <= segment_bytes => run.end += 1,
                _ => {
                    runs.push(at..at + 1);
                    run_bytes = segment.live_bytes();
                }
            }
        }
        runs.retain(|run| run.len() > 1 || self.segments[run.start].garbage > 0);
        runs
    }

    /// Chooses the segments with the largest share of garbage, and small ones beside another one that
    /// they can be merged with.
    fn choose(&self, segment_bytes: u64, budget: u64) -> Vec<bool> {
        let segments = &self.segments;
        let mut chosen = alloc::vec![false; segments.len()];
        let mut worst: Vec<usize> = (0..segments.len()).collect();
        worst.sort_by_key(|at| segments[*at].live_bytes() * 1000 / segments[*at].len.max(1));
        let mut headroom = self.garbage_headroom();
        let mut spent = 0;
        for at in worst {
            if headroom >= 0 || spent >= budget {
                break;
            }
            chosen[at] = true;
            headroom += (segments[at].garbage * (100 - GARBAGE_PERCENT) / 100).cast_signed();
            spent += segments[at].live_bytes();
        }
        let is_small = |at: usize| segments[at].live_bytes() < segment_bytes / 4;
        for right in 1..segments.len() {
            let pair = [right - 1, right];
            if spent < budget && pair.iter().all(|at| chosen[*at] || is_small(*at)) {
                for at in pair {
                    if !core::mem::replace(&mut chosen[at], true) {
                        spent += segments[at].live_bytes();
                    }
                }
            }
        }
        chosen
    }
}

impl SegmentInfo {
    pub(super) fn new(encoded: &EncodedSegment) -> Self {
        Self {
            id: encoded.id,
            len: encoded.bytes.len() as u64,
            last: encoded.last,
            live_records: encoded.records,
            dropped: Bytes::new(),
            garbage: 0,
        }
    }

    pub(super) const fn live_bytes(&self) -> u64 {
        self.len.saturating_sub(self.garbage)
    }

    /// The dropped records, in order.
    pub(super) fn dropped(&self) -> Vec<RecordId> {
        let mut rest = &self.dropped[..];
        let mut revision = 0_i64;
        let next = || {
            revision = revision.checked_add_unsigned(decode_varint(&mut rest).ok()?)?;
            Some(RecordId { revision, sub: decode_varint(&mut rest).ok()?.try_into().ok()? })
        };
        core::iter::from_fn(next).collect()
    }

    fn drop_records(&mut self, records: &[DroppedRecord]) {
        if records.is_empty() {
            return;
        }
        let mut ids = self.dropped();
        ids.extend(records.iter().map(|record| record.id));
        ids.sort();
        let (mut encoded, mut revision) = (Vec::new(), 0);
        for id in ids {
            encode_varint(id.revision.abs_diff(revision), &mut encoded);
            encode_varint(id.sub.into(), &mut encoded);
            revision = id.revision;
        }
        self.dropped = encoded.into();
        self.live_records = self.live_records.saturating_sub(records.len() as u64);
        let bytes: u64 = records.iter().map(|record| u64::from(record.bytes)).sum();
        self.garbage = (self.garbage + bytes).min(self.len);
    }
}
