//! Reads a snapshot file of etcd: a checksum, and a Raft snapshot that holds the v2 store.

use bytes::Bytes;
use prost::Message as _;

use super::crc32c::update_crc;
use crate::raft::Snapshot;
use crate::state::entry::raft_state::decode_snapshot;
use crate::state::v2::store::StoreImage;

/// `snappb.Snapshot`
#[derive(Clone, PartialEq, prost::Message)]
struct SnapshotFile {
    #[prost(uint32, required, tag = "1")]
    crc: u32,
    #[prost(bytes = "bytes", optional, tag = "2")]
    data: Option<Bytes>,
}

/// Encodes a snapshot file as etcd does.
#[cfg(test)]
pub(super) fn encode(snapshot: &Snapshot) -> Bytes {
    let data = crate::state::entry::raft_state::encode_snapshot(snapshot);
    SnapshotFile { crc: update_crc(0, &data), data: Some(data) }.encode_to_vec().into()
}

/// Decodes a snapshot file. Returns `None` if it is corrupt.
pub(super) fn read(file: &Bytes) -> Option<Snapshot> {
    let SnapshotFile { crc, data } = SnapshotFile::decode(file.clone()).ok()?;
    let data = data.filter(|data| update_crc(0, data) == crc)?;
    let snapshot = decode_snapshot(data).ok()?;
    StoreImage::decode(&snapshot.data).is_ok().then_some(snapshot)
}
