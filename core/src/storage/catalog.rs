//! The catalog of a checkpoint's segments, the immutable files that hold the v3 records. It tracks
//! their garbage (records that compactions have dropped) and plans rewrites. Snapshot files store
//! it as a protobuf [`Manifest`].

use alloc::vec::Vec;
use core::num::NonZeroU64;
use core::ops::Range;

use bytes::Bytes;
use prost::Message as _;
use prost::encoding::{decode_varint, encode_varint};
use serde::{Deserialize, Serialize};

use crate::state::v3::keyspace::segment::{EncodedSegment, Outline, SegmentId};
use crate::state::v3::keyspace::{DroppedRecord, DroppedRecords, KeyspaceImage, RecordId};

/// The tolerated share of garbage over all segments. It trades write amplification for disk space.
const GARBAGE_PERCENT: u64 = 30;

/// The segments of a checkpoint.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Catalog {
    /// In revision order.
    pub(super) segments: Vec<SegmentInfo>,
    /// The segments have the records up to this revision.
    pub(crate) revision: i64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SegmentInfo {
    pub(super) id: SegmentId,
    /// The file size in bytes.
    pub(super) len: u64,
    pub(super) last: RecordId,
    pub(super) live_records: u64,
    /// The sorted IDs of the dropped records, as varints: revision delta and sub-revision.
    pub(super) dropped: Bytes,
    /// The approximate size of the dropped records, in bytes.
    pub(super) garbage: u64,
}

/// The section of a checkpoint's snapshot file that replaces the v3 keys.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Manifest {
    #[prost(message, required, tag = "1")]
    pub(super) outline: Outline,
    #[prost(message, repeated, tag = "2")]
    pub(super) segments: Vec<ManifestEntry>,
}

/// The stored form of a [`SegmentInfo`].
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ManifestEntry {
    #[prost(fixed64, tag = "1")]
    pub(super) id: u64,
    #[prost(int64, tag = "2")]
    pub(super) last_revision: i64,
    #[prost(uint32, tag = "3")]
    pub(super) last_sub: u32,
    #[prost(uint64, tag = "4")]
    pub(super) live_records: u64,
    #[prost(bytes = "bytes", tag = "5")]
    pub(super) dropped: Bytes,
    #[prost(uint64, tag = "6")]
    pub(super) garbage: u64,
}

impl ManifestEntry {
    pub(super) const fn last(&self) -> RecordId {
        RecordId { revision: self.last_revision, sub: self.last_sub }
    }
}

impl Catalog {
    /// Lists the records of `keys` in numbered segments of about `bytes`, for a peer to rebuild.
    pub(crate) fn unwritten(keys: &KeyspaceImage, bytes: usize) -> Self {
        let segment = |((last, live_records), number)| SegmentInfo {
            id: SegmentId(NonZeroU64::MIN.saturating_add(number)),
            len: 0,
            last,
            live_records,
            dropped: Bytes::new(),
            garbage: 0,
        };
        let segments = keys.record_runs(bytes).into_iter().zip(0..).map(segment).collect();
        Self { segments, revision: keys.revision() }
    }

    /// Encodes the manifest of `keys`, whose records are in these segments.
    pub(super) fn encode_manifest(&self, keys: &KeyspaceImage) -> Vec<u8> {
        assert_eq!(self.revision, keys.revision(), "the segments end where the keyspace does");
        let segments = self.segments.iter().map(|segment| ManifestEntry {
            id: segment.id.0.get(),
            last_revision: segment.last.revision,
            last_sub: segment.last.sub,
            live_records: segment.live_records,
            dropped: segment.dropped.clone(),
            garbage: segment.garbage,
        });
        Manifest { outline: keys.outline(), segments: segments.collect() }.encode_to_vec()
    }

    /// Returns the ID and size of each segment.
    pub(crate) fn files(&self) -> impl Iterator<Item = (SegmentId, u64)> {
        self.segments.iter().map(|segment| (segment.id, segment.len))
    }

    /// Returns the total size of the segments, in bytes.
    pub(crate) fn len(&self) -> u64 {
        self.segments.iter().map(|segment| segment.len).sum()
    }

    /// Returns how much more garbage is tolerated, in bytes. Negative if a rewrite is due.
    pub(crate) fn garbage_headroom(&self) -> i64 {
        let garbage: u64 = self.segments.iter().map(|segment| segment.garbage).sum();
        (self.len() * GARBAGE_PERCENT / 100).cast_signed() - garbage.cast_signed()
    }

    /// Marks records as dropped, and removes the segments that have no live record left.
    pub(super) fn drop_records(&mut self, dropped: DroppedRecords) {
        // Records after the last segment were never written.
        let mut take_until = dropped.into_reader();
        for segment in &mut self.segments {
            segment.drop_records(&take_until(segment.last));
        }
        self.segments.retain(|segment| segment.live_records > 0);
    }

    /// Returns the runs of segments to merge, each into one segment of at most `segment_bytes`.
    /// Their live records total at most about `budget` bytes.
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
        // The writer replaces the runs from the back, by index.
        assert!(runs.is_sorted_by(|run, next| run.end <= next.start), "runs do not overlap");
        runs
    }

    /// Chooses the segments with the most garbage, and small segments that have a neighbor to
    /// merge.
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
        self.len.checked_sub(self.garbage).expect("the garbage is part of the file")
    }

    /// Decodes the sorted IDs of the dropped records.
    pub(super) fn dropped(&self) -> Vec<RecordId> {
        decode_record_ids(&self.dropped)
    }

    fn drop_records(&mut self, records: &[DroppedRecord]) {
        if records.is_empty() {
            return;
        }
        let mut ids = self.dropped();
        ids.extend(records.iter().map(|record| record.id));
        ids.sort();
        let mut encoded = Vec::new();
        let mut revision = 0;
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

/// Decodes the stored form of a list of dropped records.
pub(super) fn decode_record_ids(mut rest: &[u8]) -> Vec<RecordId> {
    let mut revision = 0_i64;
    let next = || {
        revision = revision.checked_add_unsigned(decode_varint(&mut rest).ok()?)?;
        Some(RecordId { revision, sub: decode_varint(&mut rest).ok()?.try_into().ok()? })
    };
    core::iter::from_fn(next).collect()
}
