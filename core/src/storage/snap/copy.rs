//! Copies a snapshot file from the leader to a follower, chunk by chunk.
//!
//! The two files have the same data, but each head names its own member. Neither side computes a CRC of
//! the data: the leader derives it from that of its file, and the follower that of its file from it. So
//! one check of the follower's file covers both disks and the network.

use alloc::vec::Vec;

use bytes::Bytes;
use crc32fast::Hasher;

use super::pieces::Write;
use super::{CRC, MAGIC, SaveEvent, Saver, head};
use crate::base::disk::{Done, Script};
use crate::base::id::{ClusterId, LogId, MemberId, Owner};
use crate::raft::ConfState;

/// What a follower must know about the data of a snapshot file before it has any.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(crate) struct DataInfo {
    #[prost(fixed32, tag = "1")]
    pub(crate) version: u32,
    /// In bytes.
    #[prost(uint64, tag = "2")]
    pub(crate) len: u64,
    #[prost(fixed32, tag = "3")]
    pub(crate) crc: u32,
}

/// The data in a snapshot file with this configuration, which is not verified. `None` if the file is too
/// short to have any.
pub(crate) fn data_of(file: &Bytes, conf: &ConfState) -> Option<(DataInfo, Bytes)> {
    let anybody = Owner { member: MemberId(0), cluster: ClusterId(0) };
    let head_len = head(anybody, LogId::default(), conf, 0, 0).len();
    let (content, crc) = file.split_last_chunk::<CRC>()?;
    let (head, data) = content.split_at_checked(head_len).filter(|(_, data)| !data.is_empty())?;
    let version = u32::from_le_bytes(*head[MAGIC.len()..].first_chunk()?);
    let len = data.len() as u64;
    let crc = u32::from_le_bytes(*crc) ^ share_of_head(head, len);
    Some((DataInfo { version, len, crc }, file.slice_ref(data)))
}

/// The CRC of a file is that of its `len` bytes of data, XOR this.
fn share_of_head(head: &[u8], len: u64) -> u32 {
    let mut hasher = Hasher::new();
    hasher.update(head);
    hasher.combine(&Hasher::new_with_initial_len(0, len));
    hasher.finalize()
}

/// Writes a snapshot file whose data arrives in chunks.
#[derive(Clone, Debug)]
pub(crate) struct Copier {
    saver: Saver,
    head: Bytes,
    data: DataInfo,
    written: u64,
}

impl Copier {
    pub(crate) fn begin(
        owner: Owner,
        last: LogId,
        conf: &ConfState,
        data: DataInfo,
        script: &mut Script,
    ) -> Self {
        let head = head(owner, last, conf, data.version, data.len).into();
        Self { saver: Saver::create(last, script), head, data, written: 0 }
    }

    /// Whether all chunks so far are durable, and more must follow.
    pub(crate) const fn wants_chunk(&self) -> bool {
        self.saver.wants_piece()
    }

    /// Writes and syncs the next chunk of the data.
    pub(crate) fn write(&mut self, bytes: Bytes, script: &mut Script) {
        let data_at = self.head.len() as u64;
        let mut writes = Vec::new();
        if self.written == 0 {
            writes.push(Write { at: 0, bytes: self.head.clone() });
        }
        let at = data_at + self.written;
        self.written += bytes.len() as u64;
        writes.push(Write { at, bytes });
        let complete = self.written == self.data.len;
        if complete {
            let crc = self.data.crc ^ share_of_head(&self.head, self.data.len);
            let bytes = Bytes::copy_from_slice(&crc.to_le_bytes());
            writes.push(Write { at: data_at + self.written, bytes });
        }
        self.saver.write_all(writes, complete, script);
    }

    /// As [`Saver::handle`].
    pub(crate) fn handle(&mut self, done: &Done, script: &mut Script) -> SaveEvent {
        self.saver.handle(done, script)
    }

    /// Removes the file, whether it is complete or not.
    pub(crate) fn abandon(&mut self, script: &mut Script) {
        self.saver.abandon(script);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::disk::Op;
    use crate::base::disk::double::Disk;
    use crate::raft::Snapshot;
    use crate::storage::snap::{DIR, SnapError, decode, encode, path};

    const LEADER: Owner = Owner { member: MemberId(1), cluster: ClusterId(9) };
    const FOLLOWER: Owner = Owner { member: MemberId(2), ..LEADER };

    fn snapshot() -> Snapshot {
        let conf = ConfState { voters: [LEADER.member].into(), learners: [FOLLOWER.member].into() };
        Snapshot { last: LogId { term: 3, index: 40 }, conf, data: "{some data}".into() }
    }

    fn copy(file: &Bytes) -> Bytes {
        let Snapshot { last, conf, .. } = snapshot();
        let (info, data) = data_of(file, &conf).unwrap();
        let (mut disk, mut script) = (Disk::default(), Script::default());
        script.push(Op::MakeDir { path: DIR.into() });
        let mut copier = Copier::begin(FOLLOWER, last, &conf, info, &mut script);
        for chunk in data.chunks(4) {
            copier.write(data.slice_ref(chunk), &mut script);
            disk.take(&mut script);
            copier.handle(&disk.finish()[0], &mut script);
        }
        disk.take(&mut script);
        assert_eq!(copier.handle(&disk.finish()[0], &mut script), SaveEvent::Saved(last));
        disk.read(&path(last, "snap"))
    }

    #[test]
    fn copy_is_the_file_that_the_follower_would_write() {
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
