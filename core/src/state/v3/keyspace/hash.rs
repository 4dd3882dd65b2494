//! Computes etcd's `HashKV` checksum, by which members compare their keyspaces.

use alloc::vec::Vec;
use core::ops::ControlFlow;

use crc::{CRC_32_ISCSI, Crc, Table};
use serde::{Deserialize, Serialize};

use super::record::KeyRecord;
use super::{KeyspaceError, KeyspaceImage, KeyspaceState};
use crate::state::span::KeySpan;

const CASTAGNOLI: Crc<u32, Table<16>> = Crc::<u32, Table<16>>::new(&CRC_32_ISCSI);

/// Rows are hashed together, because the last bytes of each call are hashed one by one. A batch fits
/// into the CPU's first cache, beside the tables.
const BATCH_BYTES: usize = 8 << 10;

/// A checksum of the keyspace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KvHash {
    /// The checksum.
    pub hash: u32,
    /// The last revision that it covers.
    pub revision: i64,
    /// The compacted revision, or −1. Checksums are comparable only if this is equal.
    pub compacted: i64,
}

impl KeyspaceImage {
    /// Computes the same checksum as etcd up to `revision`; 0 means the current revision. This
    /// rebuilds etcd's database records, so it takes time linear in the size of the keyspace.
    ///
    /// # Errors
    /// The revision is in the future, or before the compacted revision.
    pub fn hash_kv(&self, revision: i64) -> Result<KvHash, KeyspaceError> {
        let state = self.state();
        let mut digest = CASTAGNOLI.digest();
        digest.update(b"key");
        if revision < 0 {
            // As in etcd, a negative revision covers no record.
            return Ok(KvHash { hash: digest.finalize(), revision, compacted: state.compacted });
        }
        let revision = state.resolve_revision(revision)?;
        let mut rows = Vec::new();
        let mut add = |record: &KeyRecord| {
            rows.extend_from_slice(&record.row_key());
            record.write_row_value(&mut rows);
            if rows.len() >= BATCH_BYTES {
                digest.update(&rows);
                rows.clear();
            }
        };
        for record in state.base_records(revision) {
            add(record);
        }
        let changes = self.changes(state.compacted.saturating_add(1));
        for change in changes.take_while(|change| change.revision() <= revision) {
            add(change.after());
        }
        digest.update(&rows);
        Ok(KvHash { hash: digest.finalize(), revision, compacted: state.compacted })
    }

    /// Whether every etcd with the same history has the same hash at `revision`. If no key exists at
    /// that revision, etcd's hash depends on which compacted records are still in its file.
    pub(crate) fn has_reliable_hash(&self, revision: i64) -> bool {
        let state = self.state();
        state.compacted <= 0
            || revision >= state.compacted && state.count(KeySpan::ALL, revision) > 0
    }
}

impl KeyspaceState {
    /// Returns the records up to the compacted revision that are live at `revision`, oldest first.
    pub(super) fn base_records(&self, revision: i64) -> Vec<&KeyRecord> {
        if self.compacted <= 0 {
            return Vec::new();
        }
        // etcd omits records that are overwritten by `revision`. But if no key exists at that
        // revision, it includes all records that the compaction kept.
        let revision = match self.count(KeySpan::ALL, revision) {
            0 => self.compacted,
            _ => revision,
        };
        let mut records = Vec::new();
        self.visit(KeySpan::ALL, revision, |record| {
            if record.mod_revision <= self.compacted {
                records.push(record);
            }
            ControlFlow::Continue(())
        });
        records.sort_unstable_by_key(|record| record.id());
        records
    }
}
