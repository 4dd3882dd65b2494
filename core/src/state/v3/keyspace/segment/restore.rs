//! Loads a keyspace from segments, and relocates the values of a running keyspace into segments.

pub(crate) mod salvage;

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hash::Hasher as _;

use bytes::Bytes;
use siphasher::sip::SipHasher13;

use super::{MAGIC, SegmentId, SegmentReader, SegmentRecord, dropped_filter, segment_id};
use crate::state::v3::keyspace::builder::{KeyspaceBuilder, LinkedRecords, RecordDraft, Revisions};
use crate::state::v3::keyspace::encode::MAX_REVISION;
use crate::state::v3::keyspace::record::{
    KeyRecord, LONG_VALUE_LEN, Payload, RecordId, RecordMeta,
};
use crate::state::v3::keyspace::value::{MappedSegment, ValueLocation, is_intact};
use crate::state::v3::keyspace::{
    DroppedRecords, KeyChange, Keyspace, KeyspaceImage, KeyspaceState, Lease,
};

const DAMAGED_SEGMENT: &str = "checksum mismatch";

/// The state of a keyspace apart from its records, as stored in a checkpoint's manifest.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Outline {
    #[prost(sint64, tag = "1")]
    revision: i64,
    #[prost(sint64, tag = "2")]
    compacted: i64,
    #[prost(sint64, tag = "3")]
    swept_revision: i64,
    /// The first record of the history. Each record before it is the only one of its key.
    #[prost(sint64, tag = "4")]
    history_revision: i64,
    #[prost(uint32, tag = "5")]
    history_sub: u32,
    /// Sorted by ID.
    #[prost(message, repeated, tag = "6")]
    leases: Vec<Grant>,
}

#[derive(Clone, Copy, PartialEq, prost::Message)]
struct Grant {
    #[prost(sint64, tag = "1")]
    id: i64,
    #[prost(sint64, tag = "2")]
    granted_ttl: i64,
    #[prost(sint64, tag = "3")]
    remaining_ttl: i64,
}

impl Outline {
    /// Where the history begins, even if it is empty.
    pub(crate) fn history(&self) -> RecordId {
        let revision = self.history_revision.min(self.revision.saturating_add(1));
        RecordId { revision, sub: self.history_sub }
    }
}

impl KeyspaceImage {
    /// Takes time linear in the number of leases.
    pub(crate) fn outline(&self) -> Outline {
        let KeyspaceState { revision, compacted, swept_revision, history, .. } = self.state();
        let no_history = RecordId { revision: i64::MAX, sub: 0 };
        let first = history.first().map_or(no_history, |first| first.after().id());
        let grant = |lease: &Lease| Grant {
            id: lease.id(),
            granted_ttl: lease.granted_ttl(),
            remaining_ttl: self.remaining_ttl(lease),
        };
        Outline {
            revision: *revision,
            compacted: *compacted,
            // Equal keyspaces must get equal outlines, regardless of how they were swept.
            swept_revision: if self.needs_sweep() {
                *swept_revision
            } else {
                (*swept_revision).max(compacted - 1)
            },
            history_revision: first.revision,
            history_sub: first.sub,
            leases: self.state().leases.iter().map(grant).collect(),
        }
    }

    /// Points long values to their copies in a verified segment, for all images that share them.
    /// Returns false, and moves no value, if its index or checksums were damaged since.
    pub(crate) fn relocate(&self, id: SegmentId, segment: &Bytes) -> bool {
        let mut history = None;
        let mut moves = Vec::new();
        let result = visit_records(id, segment, |item, location| {
            let Some(location) = location else { return Ok(()) };
            // The history has the order of the segment, so only older records need a lookup.
            let history = history.get_or_insert_with(|| {
                self.changes(item.id.revision).map(KeyChange::after).peekable()
            });
            while history.next_if(|record| record.id() < item.id).is_some() {}
            let in_history = history.next_if(|record| record.id() == item.id);
            let record = in_history.or_else(|| self.state().find(item.key, item.id));
            moves.extend(record.filter(|it| it.disk_bytes() > 0).map(|it| (it, location)));
            Ok(())
        });
        if result.is_ok() {
            for (record, location) in moves {
                record.relocate(location);
            }
        }
        result.is_ok()
    }
}

/// Visits each record of a segment, with the location of its value if that is long.
///
/// The OS may have read the segment from disk again since its verification. So this fails at the
/// end unless the index, and the checksums that were passed to `visit`, match the ID.
fn visit_records(
    id: SegmentId,
    bytes: &Bytes,
    mut visit: impl FnMut(SegmentRecord<'_>, Option<ValueLocation>) -> Result<(), &'static str>,
) -> Result<(), &'static str> {
    let items = SegmentReader::new(bytes).ok_or(DAMAGED_SEGMENT)?;
    let index = items.index;
    let segment = Arc::new(MappedSegment { id, bytes: bytes.clone() });
    let mut hasher = SipHasher13::new();
    let mut offset = MAGIC.len();
    for item in items {
        let mut location = None;
        if let Some((value, &crc)) = item.stored.split_last_chunk() {
            location = (value.len() >= LONG_VALUE_LEN).then(|| ValueLocation::Segment {
                segment: Arc::clone(&segment),
                range: offset..offset + value.len(),
                crc: u32::from_le_bytes(crc),
            });
            hasher.write(&crc);
        }
        offset += item.stored.len();
        visit(item, location)?;
    }
    hasher.write(index);
    if segment_id(&hasher) == id { Ok(()) } else { Err(DAMAGED_SEGMENT) }
}

impl KeyspaceState {
    /// Finds a record of `key`, unless it was swept.
    pub(in crate::state::v3::keyspace) fn find(
        &self,
        key: &[u8],
        id: RecordId,
    ) -> Option<&KeyRecord> {
        let latest = self.keys.get(key)?;
        let next = self.history.first_after(latest, id.revision);
        let mut record = next.map_or(Some(latest), KeyChange::before)?;
        // One transaction can change a key more than once.
        while record.id() > id {
            record = self.history.get(record.position)?.before()?;
        }
        (record.id() == id).then_some(record)
    }
}

/// Loads a keyspace from its segments, in which long values stay. Errors describe an inconsistency.
pub(crate) struct SegmentLoader {
    outline: Outline,
    builder: KeyspaceBuilder,
    last: RecordId,
}

impl SegmentLoader {
    pub(crate) fn new(outline: Outline) -> Self {
        Self { outline, builder: KeyspaceBuilder::new(), last: RecordId::default() }
    }

    /// Adds the records of the next verified segment, except those in the sorted list `dropped`.
    pub(crate) fn add(
        &mut self,
        id: SegmentId,
        segment: &Bytes,
        dropped: Vec<RecordId>,
    ) -> Result<(), &'static str> {
        let history = self.outline.history();
        let mut is_dropped = dropped_filter(dropped);
        visit_records(id, segment, |item, location| {
            if is_dropped(item.id) {
                return Ok(());
            }
            if item.id <= self.last || item.id.revision > self.outline.revision {
                return Err("a record is out of order");
            }
            self.last = item.id;
            let value = match location {
                Some(_) => Payload::Shared(segment.slice_ref(item.value())),
                // A short value is copied, so no read verifies it later.
                None if item.version == 0 || is_intact(item.stored) => {
                    Payload::Inline(item.value())
                }
                None => return Err(DAMAGED_SEGMENT),
            };
            let draft = draft(&item, value);
            let record = if item.id >= history {
                self.builder.add_change(draft)
            } else {
                self.builder.add_base(draft)
            };
            if let Some(location) = location {
                record.relocate(location);
            }
            Ok(())
        })
    }

    /// Sweeps any pending compaction, and returns the keyspace and the swept records.
    pub(crate) fn finish(self) -> Result<(KeyspaceImage, DroppedRecords), &'static str> {
        let records = self.builder.link();
        if records.has_obsolete_base {
            return Err("a compacted record is not listed as dropped");
        }
        self.outline.complete(records)
    }
}

impl Outline {
    /// See [`SegmentLoader::finish`].
    fn complete(
        self,
        mut records: LinkedRecords,
    ) -> Result<(KeyspaceImage, DroppedRecords), &'static str> {
        let Self { revision, compacted, swept_revision, leases, .. } = self;
        if !(1..=MAX_REVISION.cast_signed()).contains(&revision)
            || !(-1..=revision).contains(&compacted)
        {
            return Err("a revision is out of range");
        }
        if !leases.is_sorted_by(|one, next| one.id < next.id) {
            return Err("the leases are out of order");
        }
        let lease = |Grant { id, granted_ttl, remaining_ttl }| {
            Lease::new(id, granted_ttl, remaining_ttl, records.take_keys_of(id))
        };
        let leases = leases.into_iter().map(lease).collect();
        if !records.keys_by_lease.is_empty() {
            return Err("a key has an unknown lease");
        }
        let image = records.finish(Revisions { last: revision, compacted, swept_revision }, leases);
        let mut keys = Keyspace::from_image(image);
        let mut dropped = DroppedRecords::default();
        keys.sweep_before(compacted, usize::MAX, |record| dropped.push(record));
        Ok((keys.image(), dropped))
    }
}

fn draft<'a>(item: &SegmentRecord<'a>, value: Payload<'a>) -> RecordDraft<'a> {
    let meta = RecordMeta {
        create_revision: item.create_revision,
        mod_revision: item.id.revision,
        version: item.version,
        sub: item.id.sub,
        ..RecordMeta::default()
    };
    RecordDraft { meta, key: item.key, value, lease: item.lease }
}
