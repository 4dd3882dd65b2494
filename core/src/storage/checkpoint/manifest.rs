//! The manifest: the section of a snapshot file that stands for the v3 keys. It is protobuf.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::num::NonZeroU64;

use bytes::Bytes;
use prost::Message as _;
use serde::{Deserialize, Serialize};

use super::catalog::{Catalog, SegmentInfo};
use crate::state::v3::keyspace::segment::{Outline, SegmentId, SegmentLoader};
use crate::state::v3::keyspace::{self, DroppedRecord, RecordId};
use crate::storage::dump::{self, StateSnapshot};

#[derive(Clone, PartialEq, prost::Message)]
struct Manifest {
    #[prost(message, required, tag = "1")]
    outline: Outline,
    #[prost(message, repeated, tag = "2")]
    segments: Vec<Listed>,
}

/// A [`SegmentInfo`].
#[derive(Clone, PartialEq, prost::Message)]
struct Listed {
    #[prost(fixed64, tag = "1")]
    id: u64,
    #[prost(int64, tag = "2")]
    last_revision: i64,
    #[prost(uint32, tag = "3")]
    last_sub: u32,
    #[prost(uint64, tag = "4")]
    live_records: u64,
    #[prost(bytes = "bytes", tag = "5")]
    dropped: Bytes,
    #[prost(uint64, tag = "6")]
    garbage: u64,
}

/// The content of a snapshot file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LoadedSnapshot {
    pub(crate) state: StateSnapshot,
    /// `None` if the file has the v3 records itself.
    pub(crate) catalog: Option<Catalog>,
    /// The records that were swept during the load. The catalog does not list them yet.
    pub(crate) dropped: Vec<DroppedRecord>,
    /// Bytes of the file's data, without the segments.
    pub(crate) len: u64,
}

/// The manifest of a keyspace whose records are in the segments of `catalog`.
pub(crate) fn encode_manifest(keys: &keyspace::KeyspaceImage, catalog: &Catalog) -> Vec<u8> {
    let listed = |segment: &SegmentInfo| Listed {
        id: segment.id.0.get(),
        last_revision: segment.last.revision,
        last_sub: segment.last.sub,
        live_records: segment.live_records,
        dropped: segment.dropped.clone(),
        garbage: segment.garbage,
    };
    let segments = catalog.segments.iter().map(listed).collect();
    Manifest { outline: keys.outline(), segments }.encode_to_vec()
}

/// The segments that the data of a snapshot file needs. If it is malformed, [`load`] says why.
pub(crate) fn listed_segments(data: &[u8]) -> Vec<SegmentId> {
    let manifest = dump::manifest(data).and_then(|manifest| Manifest::decode(manifest).ok());
    let listed = manifest.into_iter().flat_map(|manifest| manifest.segments);
    listed.filter_map(|listed| NonZeroU64::new(listed.id).map(SegmentId)).collect()
}

/// Reads the data of a snapshot file of any version. Long values stay in it, or in the verified
/// `segments`.
///
/// # Errors
/// A description of what is malformed.
pub(crate) fn load(
    data: &Bytes,
    segments: &BTreeMap<SegmentId, Bytes>,
) -> Result<LoadedSnapshot, String> {
    let len = data.len() as u64;
    let Some(manifest) = dump::manifest(data) else {
        let state = StateSnapshot::decode_shared(data)?;
        return Ok(LoadedSnapshot { state, catalog: None, dropped: Vec::new(), len });
    };
    let manifest = Manifest::decode(manifest).map_err(|error| format!("the manifest: {error}"))?;
    let mut restorer = SegmentLoader::new(manifest.outline);
    let mut catalog = Catalog::default();
    for listed in manifest.segments {
        let found =
            NonZeroU64::new(listed.id).and_then(|id| segments.get_key_value(&SegmentId(id)));
        let (&id, file) = found.ok_or("the manifest lists an unknown segment")?;
        let len = file.len() as u64;
        let segment = SegmentInfo {
            id,
            len,
            last: RecordId { revision: listed.last_revision, sub: listed.last_sub },
            live_records: listed.live_records,
            dropped: listed.dropped,
            garbage: listed.garbage.min(len),
        };
        let added = restorer.add(id, file, segment.dropped());
        added.map_err(|cause| format!("{}: {cause}", id.path()))?;
        catalog.segments.push(segment);
    }
    let (keys, dropped) = restorer.finish().map_err(|cause| format!("the manifest: {cause}"))?;
    catalog.revision = keys.revision();
    Ok(LoadedSnapshot {
        state: StateSnapshot::decode_with_keys(data, &keys)?,
        catalog: Some(catalog),
        dropped,
        len,
    })
}
