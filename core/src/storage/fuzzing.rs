//! Entry points for the fuzz targets of the private file formats.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::checkpoint::{LoadedSnapshot, listed_segments, load_with};
use super::dump::StateSnapshot;
use super::origin::ClusterOrigin;
use super::wal::end_marker::EndMarker;
use super::{join_members, wal};
use crate::base::disk::DirEntry;
use crate::base::error::Refusal;
use crate::base::failure::Failure;
use crate::state::v2::auth::new_root;
use crate::state::v3::keyspace::segment;

/// Encodes the readable records of a segment again, with correct checksums. Also returns whether
/// the original passes the verification against these checksums.
pub fn reencode_segment(original: &[u8]) -> Option<(Bytes, bool)> {
    let encoded = segment::merge([(original, Vec::new())], 0)?;
    Some((encoded.bytes, segment::verify(encoded.id, original)))
}

/// Loads the data of a snapshot file, and plans the next checkpoint. `segments` are in the order of
/// the manifest.
pub fn load_checkpoint(data: &Bytes, segments: &[Bytes]) -> Option<StateSnapshot> {
    // A fuzzer cannot guess the IDs, which are checksums.
    let encoded = segments.iter().filter_map(|file| segment::merge([(&file[..], Vec::new())], 0));
    let segments: BTreeMap<_, _> = listed_segments(data).into_iter().zip(encoded).collect();
    let find = |listed| segments.get(&listed).map(|segment| (segment.id, &segment.bytes));
    let LoadedSnapshot { state, catalog, dropped, .. } = load_with(data, find).ok()?;
    if let Some((mut catalog, v3)) = catalog.zip(state.v3.as_ref()) {
        catalog.drop_records(dropped);
        catalog.plan_rewrites(1 << 10, u64::MAX);
        catalog.encode_manifest(&v3.keys);
    }
    Some(state)
}

/// Decodes a file in each of the small formats that have no public decoder.
pub fn decode_small_file(file: &[u8]) -> [Option<Refusal>; 4] {
    join_members::version(file);
    [
        ClusterOrigin::decode(file).err(),
        join_members::decode(file).err(),
        wal::location::decode(file).err(),
        new_root::decode(file).err(),
    ]
    .map(|failure| failure.map(Failure::into_refusal))
}

/// Returns the path of the log's end marker, if `entry` is one.
pub fn end_marker_path(entry: DirEntry) -> Option<Arc<str>> {
    EndMarker::find(&[entry]).next().map(EndMarker::path)
}
