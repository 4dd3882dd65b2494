//! Reads etcd's log, segment after segment.
//!
//! Source: `wal/` of etcd 2.0 to 3.4. Only the padding has changed in its format.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use prost::Message as _;

use super::crc32c::update_crc;
use super::frames::{FrameResult, Record, is_torn, next_frame};
use super::refusals;
use crate::base::error::Refusal;
use crate::base::id::{ClusterId, LogId, LogOwner, MemberId};
use crate::peer::state::{decode_entry, decode_hard_state, encode_hard_state};
use crate::raft::{Entry, HardState};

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
struct Saved {
    #[prost(uint64, required, tag = "1")]
    index: u64,
    #[prost(uint64, required, tag = "2")]
    term: u64,
}

/// Where a log ends within an unfinished write, because the process was interrupted. etcd had
/// acknowledged nothing of that write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdTornTail {
    /// The segment.
    pub file: String,
    /// The offset in bytes.
    pub at: u64,
}

/// The log as far as it was read.
#[derive(Debug, Default)]
pub(super) struct EtcdLog {
    pub(super) owner: Option<LogOwner>,
    pub(super) hard_state: HardState,
    /// The snapshots that the log mentions, including the empty one at its beginning.
    pub(super) snapshots: Vec<LogId>,
    /// Consecutive entries, without those that were overwritten.
    pub(super) entries: Vec<Entry>,
    pub(super) torn_tail: Option<EtcdTornTail>,
    crc: Option<u32>,
}

impl EtcdLog {
    /// Reads a segment. `last` is true for the segment that etcd was writing to.
    ///
    /// # Errors
    /// The segment is damaged, does not follow the one before, or has something that etcd 2.x and
    /// 3.4 do not write.
    pub(super) fn read_segment(
        &mut self,
        file: &str,
        bytes: &Bytes,
        last: bool,
    ) -> Result<(), Refusal> {
        let mut at = 0;
        loop {
            let (record, range, end) = match next_frame(bytes, at) {
                FrameResult::Record(record, range, end) => (record, range, end),
                FrameResult::End => return Ok(()),
                FrameResult::Torn if last => {
                    self.torn_tail = Some(EtcdTornTail { file: file.into(), at: at as u64 });
                    return Ok(());
                }
                FrameResult::Torn => {
                    return Err(refusals::damaged(file, at, "a record is truncated"));
                }
                FrameResult::Damaged => {
                    return Err(refusals::damaged(file, at, "malformed record"));
                }
            };
            if !self.verify_crc(&record) {
                if !last || !is_torn(bytes, range) {
                    return Err(refusals::damaged(file, at, "the checksum is wrong"));
                }
                self.torn_tail = Some(EtcdTornTail { file: file.into(), at: at as u64 });
                return Ok(());
            }
            self.apply_record(&record).map_err(|cause| refusals::damaged(file, at, &cause))?;
            at = end;
        }
    }

    /// Whether the checksum of a record is right. If so, the next record continues it.
    fn verify_crc(&mut self, record: &Record) -> bool {
        let crc = match (record.kind, self.crc) {
            // The first of these has the checksum of the segments before it.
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

    fn apply_record(&mut self, record: &Record) -> Result<(), String> {
        let data = record.data.clone().unwrap_or_default();
        match record.kind {
            CRC_TYPE => {}
            METADATA_TYPE => {
                let Metadata { member, cluster } = or_decode_error(Metadata::decode(data))?;
                let owner = LogOwner { member: MemberId(member), cluster: ClusterId(cluster) };
                if self.owner.replace(owner).is_some_and(|before| before != owner) {
                    return Err("the record belongs to another member than those before it".into());
                }
            }
            ENTRY_TYPE => self.append_entry(or_decode_error(decode_entry(data))?)?,
            STATE_TYPE => self.apply_hard_state(&data)?,
            SNAPSHOT_TYPE => {
                let Saved { index, term } = or_decode_error(Saved::decode(data))?;
                self.snapshots.push(LogId { term, index });
            }
            other => return Err(alloc::format!("unknown record type {other}")),
        }
        Ok(())
    }

    /// The checksum of a record does not cover its kind. So this looks for content that etcd never
    /// writes, which shows that the kind is damaged.
    fn apply_hard_state(&mut self, data: &Bytes) -> Result<(), String> {
        let state = or_decode_error(decode_hard_state(data.clone()))?;
        let before = self.hard_state;
        if encode_hard_state(&state) != data {
            return Err("a hard state has unexpected content".into());
        }
        if state.term < before.term || state.commit < before.commit {
            return Err("a hard state has a lower term or commit index than the one before".into());
        }
        self.hard_state = state;
        Ok(())
    }

    /// An entry follows the last one, or replaces the log from its index on. After a snapshot from
    /// a leader there may be a gap, and the entries before it are void.
    fn append_entry(&mut self, entry: Entry) -> Result<(), String> {
        if entry.index == 0 || entry.term == 0 {
            return Err("an entry has index 0 or term 0".into());
        }
        let first = self.entries.first().map_or(entry.index, |first| first.index);
        let keep = entry.index.checked_sub(first).and_then(|keep| usize::try_from(keep).ok());
        match keep {
            Some(keep) if keep <= self.entries.len() => {
                let replaced = self.entries.get(keep);
                if replaced.is_some_and(|old| old.term >= entry.term && *old != entry) {
                    return Err("an entry replaces one whose term is not lower".into());
                }
                self.entries.truncate(keep);
            }
            _ => self.entries.clear(),
        }
        if self.entries.last().is_some_and(|last| last.term > entry.term) {
            return Err("an entry has a lower term than the one before".into());
        }
        self.entries.push(entry);
        Ok(())
    }
}

fn or_decode_error<T, E: core::fmt::Display>(result: Result<T, E>) -> Result<T, String> {
    result.map_err(|error| alloc::format!("cannot decode a record: {error}"))
}
