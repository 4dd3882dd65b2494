//! The answers to a client that takes a snapshot.

use bytes::BytesMut;
use sha2::{Digest as _, Sha256};

use super::response::RpcResponse;
pub use crate::compat::api::v3::snapshot::*;
use crate::proto::maintenance::SnapshotResponse;
use crate::storage::etcd_db::{DatabaseChunks, DatabaseFile};

/// Bytes of the database in each answer.
const BLOB_BYTES: usize = 32 * 1024;

/// The database in blobs, and then its SHA-256, which `etcdctl` appends to the file.
pub struct SnapshotStream {
    chunks: DatabaseChunks,
    /// Pieces that were not sent yet.
    buffer: BytesMut,
    /// Bytes that were not sent yet.
    remaining: u64,
    digest: Option<Sha256>,
}

impl SnapshotStream {
    /// The answers that send this database.
    pub fn new(file: DatabaseFile) -> Self {
        let (remaining, digest) = (file.size(), Some(Sha256::new()));
        Self { chunks: file.write(), buffer: BytesMut::new(), remaining, digest }
    }
}

impl Iterator for SnapshotStream {
    type Item = RpcResponse;

    fn next(&mut self) -> Option<RpcResponse> {
        while self.buffer.len() < BLOB_BYTES
            && let Some(chunk) = self.chunks.next()
        {
            self.buffer.extend_from_slice(&chunk);
        }
        let blob = self.buffer.split_to(BLOB_BYTES.min(self.buffer.len())).freeze();
        let blob = if blob.is_empty() {
            self.digest.take()?.finalize().to_vec().into()
        } else {
            self.remaining = self.remaining.saturating_sub(blob.len() as u64);
            self.digest.as_mut()?.update(&blob);
            blob
        };
        let remaining_bytes = self.remaining;
        Some(SnapshotResponse { remaining_bytes, blob, ..SnapshotResponse::default() }.into())
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::api::v2::fixture;

    #[test]
    fn checksum_follows_the_database() {
        let file = fixture::view().database().lay_out();
        let size = file.size();
        let database = file.clone().write().collect::<Vec<_>>().concat();
        let mut sent = Vec::new();
        for response in SnapshotStream::new(file) {
            let RpcResponse::Snapshot(message) = response else { panic!("{response:?}") };
            sent.extend_from_slice(&message.blob);
            assert_eq!(message.remaining_bytes, size.saturating_sub(sent.len() as u64));
        }
        assert_eq!(sent, [&database[..], &Sha256::digest(&database)].concat());
    }
}
