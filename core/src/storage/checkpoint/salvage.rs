//! Loads the state from a snapshot whose segments may be damaged or missing.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::num::NonZeroU64;

use bytes::Bytes;
use prost::Message as _;

use crate::base::repair::StoredRecords;
use crate::state::v3::keyspace::segment::SegmentId;
use crate::state::v3::keyspace::segment::salvage::{CheckedSegment, RecordDamage, SalvageLoader};
use crate::storage::catalog::{Manifest, decode_record_ids};
use crate::storage::dump::{self, StateSnapshot};
use crate::storage::error::{DecodeError, corrupt};

/// Loads snapshot data of any version. `progress` gets the size of each loaded segment.
pub(crate) fn load(
    data: &Bytes,
    segments: &BTreeMap<SegmentId, CheckedSegment>,
    progress: &dyn Fn(u64),
) -> Result<(StateSnapshot, RecordDamage), DecodeError> {
    let Some(manifest) = dump::manifest(data) else {
        return Ok((StateSnapshot::decode_shared(data)?, RecordDamage::default()));
    };
    let manifest = Manifest::decode(manifest).map_err(corrupt)?;
    let last_ids = manifest.segments.iter().map(|it| (it.last_revision, it.last_sub));
    if !last_ids.is_sorted() {
        return Err(corrupt("the segments are out of order"));
    }
    let mut loader = SalvageLoader::new(manifest.outline);
    let missing = CheckedSegment::default();
    let files = segments.iter().map(|(id, segment)| (id.0, segment.file.clone()));
    let stored = StoredRecords { snapshot: data.clone(), segments: files.collect() };
    // As at a start, the segments of the other checkpoint may have the damaged records.
    let rebuild =
        |id| stored.rebuilder(id)?.finish().map(|it| CheckedSegment::new(it.id, it.bytes));
    let mut loaded = Vec::new();
    for listed in manifest.segments {
        let id = NonZeroU64::new(listed.id).ok_or_else(|| corrupt("a segment has no ID"))?;
        let segment = segments.get(&SegmentId(id)).unwrap_or(&missing);
        let rebuilt = if segment.is_intact { None } else { rebuild(SegmentId(id)) };
        loaded.extend(rebuilt.is_none().then_some(SegmentId(id)));
        let segment = rebuilt.as_ref().unwrap_or(segment);
        let last = listed.last();
        let dropped = decode_record_ids(&listed.dropped);
        loader.add(segment, last, listed.live_records, &dropped);
        progress(segment.file.len() as u64);
    }
    let (keys, damage) = loader.finish().map_err(corrupt)?;
    // The OS may read a value from disk again, so each read must check its CRC.
    let has_crcs = |it: &&CheckedSegment| it.is_intact || it.is_verified && !it.damaged.is_empty();
    for id in loaded {
        if let Some(segment) = segments.get(&id).filter(has_crcs) {
            keys.relocate(id, &segment.file);
        }
    }
    Ok((StateSnapshot::decode_with_keys(data, &keys)?, damage))
}
