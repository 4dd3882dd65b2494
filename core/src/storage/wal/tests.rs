//! Tests of the WAL on a mock disk that can crash, fail and fill up.

mod corruption;
mod crash;
mod full_disk;
mod golden;
mod harness;
mod marking;
mod rebuild;

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use super::{RecoveredWal, WalReader};
use crate::base::disk::DirEntry;
use crate::base::error::Refusal;
use crate::base::failure::Failure;
use crate::base::id::{ClusterId, LogOwner, MemberId};
use crate::raft::{Entry, EntryKind};

const OWNER: LogOwner = LogOwner { member: MemberId(0xa1), cluster: ClusterId(0xc1) };

fn entry(term: u64, index: u64, data: &[u8]) -> Entry {
    let kind = if index == 1 { EntryKind::ConfChange } else { EntryKind::Normal };
    Entry { term, index, kind, data: Bytes::copy_from_slice(data) }
}

fn replay(files: &[(String, Bytes)]) -> Result<Option<RecoveredWal>, Refusal> {
    let listing: Vec<DirEntry> = files
        .iter()
        .map(|(name, bytes)| DirEntry {
            name: name.clone(),
            is_dir: false,
            len: bytes.len() as u64,
        })
        .collect();
    let mut replay = WalReader::open(&listing, false).map_err(Failure::into_refusal)?;
    while let Some(path) = replay.next_file() {
        let name = path.strip_prefix("quorate/wal/").unwrap();
        replay
            .feed(&files.iter().find(|(file, _)| file == name).unwrap().1)
            .map_err(Failure::into_refusal)?;
    }
    replay.finish().map_err(Failure::into_refusal)
}
