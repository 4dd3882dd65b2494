//! The data directory of an etcd member, and the files that Quorate finds in it.

use bytes::Bytes;
use crc::{CRC_32_ISCSI, Crc};
use prost::Message as _;
use quorate_core::base::id::{LogId, LogOwner};
use quorate_core::base::member::Member;
use quorate_core::peer::state::{encode_entry, encode_hard_state, encode_snapshot};
use quorate_core::raft::{Conf, ConfState, Entry, EntryKind, HardState, Snapshot, WriteBatch};
use quorate_core::state::cluster::json::ConfChangeContext;
use quorate_core::state::entry::conf_change::{ConfChange, ConfChangeKind};

use super::EtcdState;
use crate::rng::SimRng;

const CASTAGNOLI: Crc<u32> = Crc::<u32>::new(&CRC_32_ISCSI);

/// etcd relies on the disk to write this many bytes atomically.
const SECTOR_BYTES: usize = 512;

/// The types of the records in the WAL.
const METADATA: i64 = 1;
const ENTRY: i64 = 2;
const HARD_STATE: i64 = 3;
const CRC: i64 = 4;
const SNAPSHOT: i64 = 5;

/// The durable state of a member.
#[derive(Clone, Debug)]
pub(crate) struct EtcdStorage {
    pub(super) hard: HardState,
    pub(super) snapshot: Option<Snapshot>,
    /// The entries after the snapshot.
    pub(super) entries: Vec<Entry>,
    /// The entry whose record a power loss has torn. The next start of etcd drops it.
    pub(crate) torn: Option<Entry>,
    /// The database. It is committed in batches, so it lags behind the applied state.
    pub(crate) database: EtcdState,
    /// The configuration as of the database's last entry.
    pub(super) conf: Conf,
}

/// `walpb.Record`
#[derive(Clone, PartialEq, prost::Message)]
struct Record {
    #[prost(int64, required, tag = "1")]
    kind: i64,
    #[prost(uint32, required, tag = "2")]
    crc: u32,
    #[prost(bytes = "bytes", optional, tag = "3")]
    data: Option<Bytes>,
}

/// `etcdserverpb.Metadata` (member and cluster), or `walpb.Snapshot` (index and term).
#[derive(Clone, PartialEq, prost::Message)]
struct Pair {
    #[prost(uint64, required, tag = "1")]
    first: u64,
    #[prost(uint64, required, tag = "2")]
    second: u64,
}

/// `snappb.Snapshot`
#[derive(Clone, PartialEq, prost::Message)]
struct SnapshotFile {
    #[prost(uint32, required, tag = "1")]
    crc: u32,
    #[prost(bytes = "bytes", tag = "2")]
    data: Bytes,
}

impl EtcdStorage {
    /// A new directory. `founders` are the members of a new cluster; a joining member has none.
    pub(crate) fn new(database: EtcdState, founders: &[Member]) -> Self {
        let addition = |(index, member): (u64, &Member)| {
            let context = ConfChangeContext { member: member.clone(), promote: false };
            let (kind, context) = (ConfChangeKind::AddNode, context.encode().into());
            let data = ConfChange { id: 0, kind, node: member.id, context }.encode();
            Entry { term: 1, index, kind: EntryKind::ConfChange, data }
        };
        let entries: Vec<Entry> = (1..).zip(founders).map(addition).collect();
        let term = u64::from(!entries.is_empty());
        let hard = HardState { term, vote: None, commit: entries.len() as u64 };
        Self { hard, snapshot: None, entries, torn: None, database, conf: Conf::default() }
    }

    pub(super) fn save(&mut self, batch: &WriteBatch) {
        self.append(&batch.entries);
        self.hard = batch.hard;
    }

    /// Appends entries to the log, in place of those from the same index on.
    fn append(&mut self, entries: &[Entry]) {
        if let Some(first) = entries.first() {
            self.entries.truncate((first.index - self.base().index - 1) as usize);
            self.entries.extend_from_slice(entries);
        }
    }

    /// Keeps a prefix of an unsynced write. The hard state comes last, so it is lost.
    pub(super) fn tear(&mut self, entries: &[Entry], rng: &mut SimRng) {
        let (kept, lost) = entries.split_at(rng.index(entries.len() + 1));
        self.append(kept);
        self.torn = lost.first().cloned();
    }

    /// The last entry that the snapshot covers.
    pub(super) fn base(&self) -> LogId {
        self.snapshot.as_ref().map(|snapshot| snapshot.last).unwrap_or_default()
    }

    /// The paths and contents of the files, as etcd writes them with its log in `wal_dir`.
    pub(crate) fn files(&self, owner: LogOwner, wal_dir: &str) -> Vec<(String, Bytes)> {
        let mut files = vec![
            ("member/snap/db".to_owned(), self.database.database(&ConfState::from(&self.conf))),
            (format!("{wal_dir}/{0:016x}-{0:016x}.wal", 0), self.wal(owner)),
        ];
        if let Some(snapshot) = &self.snapshot {
            let LogId { term, index } = snapshot.last;
            let data = encode_snapshot(snapshot);
            let file = SnapshotFile { crc: CASTAGNOLI.checksum(&data), data }.encode_to_vec();
            files.push((format!("member/snap/{term:016x}-{index:016x}.snap"), file.into()));
        }
        files
    }

    /// One segment, without the entries that the snapshot covers.
    fn wal(&self, owner: LogOwner) -> Bytes {
        let pair = |first, second| Some(Pair { first, second }.encode_to_vec().into());
        let mut records = vec![
            (CRC, None),
            (METADATA, pair(owner.member.0, owner.cluster.0)),
            (SNAPSHOT, pair(0, 0)),
        ];
        records
            .extend(self.snapshot.iter().map(|it| (SNAPSHOT, pair(it.last.index, it.last.term))));
        records.extend(self.entries.iter().map(|entry| (ENTRY, Some(encode_entry(entry)))));
        records.push((HARD_STATE, Some(encode_hard_state(&self.hard))));
        records.extend(self.torn.iter().map(|entry| (ENTRY, Some(encode_entry(entry)))));
        let mut last_start = 0;
        let mut digest = CASTAGNOLI.digest();
        let mut segment = Vec::new();
        for (kind, data) in records {
            last_start = segment.len();
            digest.update(data.as_deref().unwrap_or_default());
            let record = Record { kind, crc: digest.clone().finalize(), data }.encode_to_vec();
            // The highest byte of the length has the padding to a multiple of 8 bytes.
            let padding = record.len().next_multiple_of(8) - record.len();
            let mark = if padding > 0 { (0x80 | padding as u64) << 56 } else { 0 };
            segment.extend((mark | record.len() as u64).to_le_bytes());
            segment.extend(record);
            segment.resize(segment.len() + padding, 0);
        }
        if self.torn.is_some() {
            // The last sectors of a preallocated file stay zero. A growing file ends early.
            let boundary = (last_start + 1).next_multiple_of(SECTOR_BYTES);
            match segment.get_mut(boundary..) {
                Some(rest) => rest.fill(0),
                None => segment.truncate(last_start.midpoint(segment.len())),
            }
        }
        segment.into()
    }
}
