//! Copies a snapshot file from the leader to a follower, chunk by chunk.
//!
//! Both files have the same data, but each header names its own member. Neither side hashes the
//! data: the leader derives the data's CRC from its file's CRC, and the follower does the reverse.
//! So verifying the follower's file covers both disks and the network.

use alloc::vec::Vec;

use bytes::Bytes;
use crc32fast::Hasher;

use super::encoder::FileWrite;
use super::{CRC_LEN, MAGIC, SaveEvent, SnapshotWriter, encode_header};
use crate::base::disk::{DiskOps, OpResult};
use crate::base::id::{ClusterId, LogId, LogOwner, MemberId};
use crate::raft::ConfState;

/// The metadata that a follower needs before it receives the data of a snapshot file.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(crate) struct SnapshotDataInfo {
    #[prost(fixed32, tag = "1")]
    pub(crate) version: u32,
    /// In bytes.
    #[prost(uint64, tag = "2")]
    pub(crate) len: u64,
    #[prost(fixed32, tag = "3")]
    pub(crate) crc: u32,
}

/// Extracts the unverified data of a snapshot file with the configuration `conf`. Returns `None` if
/// the file is too short.
pub(crate) fn data_of(file: &Bytes, conf: &ConfState) -> Option<(SnapshotDataInfo, Bytes)> {
    let no_owner = LogOwner { member: MemberId(0), cluster: ClusterId(0) };
    let header_len = encode_header(no_owner, LogId::default(), conf, 0, 0).len();
    let (content, crc) = file.split_last_chunk::<CRC_LEN>()?;
    let (header, data) =
        content.split_at_checked(header_len).filter(|(_, data)| !data.is_empty())?;
    let version = u32::from_le_bytes(*header[MAGIC.len()..].first_chunk()?);
    let len = data.len() as u64;
    let crc = u32::from_le_bytes(*crc) ^ header_crc_term(header, len);
    Some((SnapshotDataInfo { version, len, crc }, file.slice_ref(data)))
}

/// Returns the CRC of a file XOR the CRC of its `len` bytes of data.
fn header_crc_term(header: &[u8], len: u64) -> u32 {
    let mut hasher = Hasher::new();
    hasher.update(header);
    hasher.combine(&Hasher::new_with_initial_len(0, len));
    hasher.finalize()
}

/// Writes a snapshot file whose data arrives in chunks.
#[derive(Clone, Debug)]
pub(crate) struct SnapshotCopier {
    saver: SnapshotWriter,
    header: Bytes,
    data: SnapshotDataInfo,
    written: u64,
}

impl SnapshotCopier {
    pub(crate) fn begin(
        owner: LogOwner,
        last: LogId,
        conf: &ConfState,
        data: SnapshotDataInfo,
        ops: &mut DiskOps,
    ) -> Self {
        let header = encode_header(owner, last, conf, data.version, data.len).into();
        Self { saver: SnapshotWriter::create(last, ops), header, data, written: 0 }
    }

    /// Whether all chunks so far are durable, and more must follow.
    pub(crate) const fn wants_chunk(&self) -> bool {
        self.saver.wants_chunk()
    }

    /// Writes and syncs the next chunk of the data.
    pub(crate) fn write(&mut self, bytes: Bytes, ops: &mut DiskOps) {
        let data_at = self.header.len() as u64;
        let mut writes = Vec::new();
        if self.written == 0 {
            writes.push(FileWrite { at: 0, bytes: self.header.clone() });
        }
        let at = data_at + self.written;
        self.written += bytes.len() as u64;
        writes.push(FileWrite { at, bytes });
        let complete = self.written == self.data.len;
        if complete {
            let crc = self.data.crc ^ header_crc_term(&self.header, self.data.len);
            let bytes = Bytes::copy_from_slice(&crc.to_le_bytes());
            writes.push(FileWrite { at: data_at + self.written, bytes });
        }
        self.saver.write_all(writes, complete, ops);
    }

    /// See [`SnapshotWriter::handle`].
    pub(crate) fn handle(&mut self, done: &OpResult, ops: &mut DiskOps) -> SaveEvent {
        self.saver.handle(done, ops)
    }

    /// Removes the file, whether it is complete or not.
    pub(crate) fn abort(&mut self, ops: &mut DiskOps) {
        self.saver.abort(ops);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::disk::Op;
    use crate::base::disk::mock::MockDisk;
    use crate::raft::Snapshot;
    use crate::storage::snap::{DIR, SnapError, decode, encode, path};

    const LEADER: LogOwner = LogOwner { member: MemberId(1), cluster: ClusterId(9) };
    const FOLLOWER: LogOwner = LogOwner { member: MemberId(2), ..LEADER };

    fn snapshot() -> Snapshot {
        let conf = ConfState { voters: [LEADER.member].into(), learners: [FOLLOWER.member].into() };
        Snapshot { last: LogId { term: 3, index: 40 }, conf, data: "{some data}".into() }
    }

    fn copy(file: &Bytes) -> Bytes {
        let Snapshot { last, conf, .. } = snapshot();
        let (info, data) = data_of(file, &conf).unwrap();
        let mut disk = MockDisk::default();
        let mut ops = DiskOps::default();
        ops.push(Op::MakeDir { path: DIR.into() });
        let mut copier = SnapshotCopier::begin(FOLLOWER, last, &conf, info, &mut ops);
        for chunk in data.chunks(4) {
            copier.write(data.slice_ref(chunk), &mut ops);
            disk.submit(&mut ops);
            copier.handle(&disk.run_all()[0], &mut ops);
        }
        disk.submit(&mut ops);
        assert_eq!(copier.handle(&disk.run_all()[0], &mut ops), SaveEvent::Saved(last));
        disk.read(&path(last, "snap"))
    }

    #[test]
    fn copy_equals_locally_encoded_file() {
        assert_eq!(copy(&encode(LEADER, &snapshot())), encode(FOLLOWER, &snapshot()));
    }

    #[test]
    fn copy_is_damaged_when_the_original_is() {
        let file = encode(LEADER, &snapshot());
        for at in 0..file.len() {
            let mut damaged = file.to_vec();
            damaged[at] ^= 1;
            let refused = decode(&copy(&damaged.into())).unwrap_err();
            assert!(matches!(refused, SnapError::Damaged | SnapError::Version(_)), "byte {at}");
        }
    }
}
