//! The checksum by which members compare their keys.

use alloc::vec::Vec;
use core::ops::ControlFlow;

use crc::{CRC_32_ISCSI, Crc, Table};
use prost::Message as _;
use serde::{Deserialize, Serialize};

use super::KeyspaceError;
use super::image::{KeyspaceImage, KeyspaceState};
use super::record::KeyRecord;
use crate::state::span::KeySpan;

const CASTAGNOLI: Crc<u32, Table<16>> = Crc::<u32, Table<16>>::new(&CRC_32_ISCSI);

/// A checksum of the keyspace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KvHash {
    /// The checksum.
    pub hash: u32,
    /// The last revision that it covers.
    pub revision: i64,
    /// The revision of the last compaction; −1 before the first one. Members that were compacted
    /// differently have different checksums.
    pub compacted: i64,
}

impl KeyspaceImage {
    /// The checksum that etcd has for the same history, up to a revision; 0 means the current one.
    /// It covers the records of etcd's database, which are built anew here. So it takes time in
    /// proportion to the size of the keyspace.
    ///
    /// # Errors
    /// If the revision is not after the last compaction, or is in the future.
    pub fn hash_kv(&self, revision: i64) -> Result<KvHash, KeyspaceError> {
        let state = self.state();
        let mut digest = CASTAGNOLI.digest();
        digest.update(b"key");
        if revision < 0 {
            // As in etcd, no key is that old.
            return Ok(KvHash { hash: digest.finalize(), revision, compacted: state.compacted });
        }
        // The keys of that revision can be read, but the compaction has changed their records.
        if revision > 0 && revision == state.compacted {
            return Err(KeyspaceError::Compacted);
        }
        let revision = state.resolve_revision(revision)?;
        let mut row = Vec::new();
        let mut add = |record: &KeyRecord| {
            row.clear();
            row.extend_from_slice(&record.row_key());
            record.row_value().encode_raw(&mut row);
            digest.update(&row);
        };
        for record in state.base_records(revision) {
            add(record);
        }
        for change in self.changes(state.compacted.saturating_add(1)) {
            if change.revision() > revision {
                break;
            }
            add(change.after());
        }
        Ok(KvHash { hash: digest.finalize(), revision, compacted: state.compacted })
    }
}

impl KeyspaceState {
    /// The records from before the compaction that still count at a revision, in their order.
    pub(super) fn base_records(&self, revision: i64) -> Vec<&KeyRecord> {
        // etcd leaves out records that are overwritten by the time of `revision`, unless no key
        // exists then: in that case all that the compaction has kept counts.
        let revision = match self.count(KeySpan::ALL, revision) {
            0 => self.compacted,
            _ => revision,
        };
        let mut records = Vec::new();
        self.visit(KeySpan::ALL, revision, false, i64::MIN, |record| {
            if record.mod_revision <= self.compacted {
                records.push(record);
            }
            ControlFlow::Continue(())
        });
        records.sort_unstable_by_key(|record| (record.mod_revision, record.sub));
        records
    }
}
