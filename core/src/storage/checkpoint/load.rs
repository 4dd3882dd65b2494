//! Loads the state from a snapshot file and, for a checkpoint, from the segments in its manifest.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;
use core::num::NonZeroU64;

use bytes::Bytes;
use prost::Message as _;
use serde::{Deserialize, Serialize};

use crate::base::failure::Text;
use crate::state::v3::keyspace::DroppedRecords;
use crate::state::v3::keyspace::segment::{SegmentId, SegmentLoader};
use crate::storage::catalog::{Catalog, Manifest, SegmentInfo};
use crate::storage::dump::{self, StateSnapshot};
use crate::storage::error::{DecodeError, corrupt};

/// The content of a snapshot file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LoadedSnapshot {
    pub(crate) state: StateSnapshot,
    /// `None` if the file itself contains the v3 records.
    pub(crate) catalog: Option<Catalog>,
    /// The compacted records that loading removed. The catalog does not list them as dropped yet.
    pub(crate) dropped: DroppedRecords,
    /// The size of the file's data in bytes, without the segments.
    pub(crate) len: u64,
}

/// Returns the segments that snapshot data refers to. If it is malformed, [`load`] reports why.
pub(crate) fn listed_segments(data: &[u8]) -> Vec<SegmentId> {
    let manifest = dump::manifest(data).and_then(|manifest| Manifest::decode(manifest).ok());
    let listed = manifest.into_iter().flat_map(|manifest| manifest.segments);
    listed.filter_map(|listed| NonZeroU64::new(listed.id).map(SegmentId)).collect()
}

/// Loads snapshot data of any version. Long values stay in `data` or in the verified `segments`.
pub(crate) fn load(
    data: &Bytes,
    segments: &BTreeMap<SegmentId, Bytes>,
) -> Result<LoadedSnapshot, DecodeError> {
    load_with(data, |id| Some((id, segments.get(&id)?)))
}

/// Like [`load`]. `find` returns the ID and the content of the segment to use for a listed one.
pub(crate) fn load_with<'a>(
    data: &Bytes,
    find: impl Fn(SegmentId) -> Option<(SegmentId, &'a Bytes)>,
) -> Result<LoadedSnapshot, DecodeError> {
    let len = data.len() as u64;
    let Some(manifest) = dump::manifest(data) else {
        let state = StateSnapshot::decode_shared(data)?;
        return Ok(LoadedSnapshot {
            state,
            catalog: None,
            dropped: DroppedRecords::default(),
            len,
        });
    };
    let manifest =
        Manifest::decode(manifest).map_err(|error| corrupt(format!("the manifest: {error}")))?;
    let mut loader = SegmentLoader::new(manifest.outline);
    let mut catalog = Catalog::default();
    for listed in manifest.segments {
        let found = NonZeroU64::new(listed.id).and_then(|id| find(SegmentId(id)));
        let (id, file) = found.ok_or_else(|| corrupt("the manifest lists an unknown segment"))?;
        let len = file.len() as u64;
        let segment = SegmentInfo {
            id,
            len,
            last: listed.last(),
            live_records: listed.live_records,
            dropped: listed.dropped,
            garbage: listed.garbage.min(len),
        };
        let added = loader.add(id, file, segment.dropped());
        added.map_err(|cause| {
            DecodeError::Corrupt(Text::file(&id.path()).then(format!(": {cause}")))
        })?;
        catalog.segments.push(segment);
    }
    let (keys, dropped) =
        loader.finish().map_err(|cause| corrupt(format!("the manifest: {cause}")))?;
    catalog.revision = keys.revision();
    let state = StateSnapshot::decode_with_keys(data, &keys)?;
    Ok(LoadedSnapshot { state, catalog: Some(catalog), dropped, len })
}
