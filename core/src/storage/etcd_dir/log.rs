//! Replays etcd's WAL, one segment at a time.
//!
//! Source: `wal/` of etcd 2.0 to 3.7. Its format has only gained padding and optional fields.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use prost::Message as _;

use super::crc32c::update_crc;
use super::frames::{FrameResult, Record, is_torn, next_frame};
use super::translate::translate;
use super::{refusals, v3};
use crate::base::error::Refusal;
use crate::base::id::{ClusterId, LogId, LogOwner, MemberId};
use crate::raft::{Entry, HardState};
use crate::state::entry::raft_state::{decode_entry, decode_hard_state};
use crate::storage::error::{DecodeError, corrupt};

const METADATA_TYPE: i64 = 1;
const ENTRY_TYPE: i64 = 2;
const STATE_TYPE: i64 = 3;
const CRC_TYPE: i64 = 4;
const SNAPSHOT_TYPE: i64 = 5;

/// `etcdserverpb.Metadata`
#[derive(Clone, PartialEq, prost::Message)]
struct Metadata {
    #[prost(uint64, required, tag = "1")]
    member: u64,
    #[prost(uint64, required, tag = "2")]
    cluster: u64,
}

/// `walpb.Snapshot`
#[derive(Clone, PartialEq, prost::Message)]
struct EtcdSnapshotMark {
    #[prost(uint64, required, tag = "1")]
    index: u64,
    #[prost(uint64, required, tag = "2")]
    term: u64,
}

/// `raftpb.HardState`, with the fields that were written. etcd 3.7 may omit those that are zero.
#[derive(Clone, PartialEq, prost::Message)]
struct HardStateFields {
    #[prost(uint64, optional, tag = "1")]
    term: Option<u64>,
    #[prost(uint64, optional, tag = "2")]
    vote: Option<u64>,
    #[prost(uint64, optional, tag = "3")]
    commit: Option<u64>,
}

/// The position of a torn write at the end of etcd's WAL. etcd had acknowledged none of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdTornTail {
    /// The file name of the segment.
    pub file: String,
    /// The offset in bytes.
    pub at: u64,
}

/// The part of the WAL that has been read so far.
#[derive(Debug, Default)]
pub(super) struct EtcdLog {
    pub(super) owner: Option<LogOwner>,
    pub(super) hard_state: HardState,
    /// The snapshots that the log mentions, including the empty one at its beginning.
    pub(super) snapshots: Vec<LogId>,
    /// Consecutive entries, without those that were overwritten.
    pub(super) entries: Vec<Entry>,
    pub(super) torn_tail: Option<EtcdTornTail>,
    /// The v3 requests up to this index are kept as empty entries.
    pub(super) applied: u64,
    crc: Option<u32>,
}

impl EtcdLog {
    /// Reads a segment. `is_last` is true for the segment that etcd was writing to.
    ///
    /// # Errors
    /// The segment is corrupt, does not follow the previous one, or has content that etcd does
    /// not write.
    pub(super) fn read_segment(
        &mut self,
        file: &str,
        bytes: &Bytes,
        is_last: bool,
    ) -> Result<(), Refusal> {
        let mut at = 0;
        loop {
            let cause = match next_frame(bytes, at) {
                FrameResult::End => return Ok(()),
                FrameResult::Record(record, _, end) if self.verify_crc(&record) => {
                    self.apply_record(&record)
                        .map_err(|cause| refusals::damaged(file, at, &cause))?;
                    at = end;
                    continue;
                }
                FrameResult::Record(_, range, _) if is_last && is_torn(bytes, range.clone()) => {
                    break;
                }
                FrameResult::Record(..) => "the checksum is wrong",
                FrameResult::Torn if is_last => break,
                FrameResult::Torn => "a record is truncated",
                FrameResult::Damaged => "malformed record",
            };
            return Err(refusals::damaged(file, at, cause));
        }
        self.torn_tail = Some(EtcdTornTail { file: file.into(), at: at as u64 });
        Ok(())
    }

    /// The snapshots that the log mentions, and whose entries were all committed.
    pub(super) fn committed_snapshots(&self) -> impl Iterator<Item = LogId> {
        self.snapshots.iter().copied().filter(|id| id.index <= self.hard_state.commit)
    }

    /// Verifies the checksum of a record. If it matches, the next record's checksum continues it.
    fn verify_crc(&mut self, record: &Record) -> bool {
        let crc = match (record.kind, self.crc) {
            // The first CRC record carries the checksum of the earlier segments.
            (CRC_TYPE, None) => record.crc,
            (CRC_TYPE, Some(before)) => before,
            (_, before) => {
                update_crc(before.unwrap_or_default(), record.data.as_deref().unwrap_or_default())
            }
        };
        let is_valid = crc == record.crc;
        if is_valid {
            self.crc = Some(crc);
        }
        is_valid
    }

    fn apply_record(&mut self, record: &Record) -> Result<(), DecodeError> {
        let data = record.data.clone().unwrap_or_default();
        match record.kind {
            CRC_TYPE => {}
            METADATA_TYPE => {
                let Metadata { member, cluster } = or_decode_error(Metadata::decode(data))?;
                let owner = LogOwner { member: MemberId(member), cluster: ClusterId(cluster) };
                if self.owner.replace(owner).is_some_and(|before| before != owner) {
                    return Err(corrupt(
                        "the record belongs to another member than those before it",
                    ));
                }
            }
            ENTRY_TYPE => self.append_entry(or_decode_error(decode_entry(data))?)?,
            STATE_TYPE => self.apply_hard_state(&data)?,
            SNAPSHOT_TYPE => {
                let EtcdSnapshotMark { index, term } =
                    or_decode_error(EtcdSnapshotMark::decode(data))?;
                self.snapshots.push(LogId { term, index });
            }
            other => return Err(corrupt(format_args!("unknown record type {other}"))),
        }
        Ok(())
    }

    /// The checksum does not cover a record's type. So this rejects content that etcd never writes,
    /// which indicates a corrupt type.
    fn apply_hard_state(&mut self, data: &Bytes) -> Result<(), DecodeError> {
        let state = or_decode_error(decode_hard_state(data.clone()))?;
        let before = self.hard_state;
        if or_decode_error(HardStateFields::decode(data.clone()))?.encode_to_vec() != *data {
            return Err(corrupt("a hard state has unexpected content"));
        }
        if state.term < before.term || state.commit < before.commit {
            return Err(corrupt(
                "a hard state has a lower term or commit index than the one before",
            ));
        }
        self.hard_state = state;
        Ok(())
    }

    /// Appends an entry, or overwrites the log from its index on. After a snapshot from the leader
    /// there may be a gap, which invalidates the entries before it.
    fn append_entry(&mut self, mut entry: Entry) -> Result<(), DecodeError> {
        if entry.index == 0 || entry.term == 0 {
            return Err(corrupt("an entry has index 0 or term 0"));
        }
        if entry.index <= self.applied {
            translate(core::slice::from_mut(&mut entry));
            // A slice would keep its whole segment in memory.
            entry.data = if v3::is_v3(&entry) { Bytes::new() } else { entry.data.to_vec().into() };
        }
        let first = self.entries.first().map_or(entry.index, |first| first.index);
        let keep = entry.index.checked_sub(first).and_then(|keep| usize::try_from(keep).ok());
        match keep {
            Some(keep) if keep <= self.entries.len() => {
                let replaced = self.entries.get(keep);
                if replaced.is_some_and(|old| old.term >= entry.term && *old != entry) {
                    return Err(corrupt("an entry replaces one whose term is not lower"));
                }
                self.entries.truncate(keep);
            }
            _ => self.entries.clear(),
        }
        if self.entries.last().is_some_and(|last| last.term > entry.term) {
            return Err(corrupt("an entry has a lower term than the one before"));
        }
        self.entries.push(entry);
        Ok(())
    }
}

fn or_decode_error<T, E: core::fmt::Display>(result: Result<T, E>) -> Result<T, DecodeError> {
    result.map_err(|error| corrupt(format_args!("cannot decode a record: {error}")))
}
