//! The share of the v3 keyspace in the [digest of the state](crate::state::digest).

use super::record::{KeyRecord, RecordMeta};
use super::{KeyRow, KeyspaceImage};
use crate::base::digest::Digest;

/// Granted TTLs up to this many seconds count as equal. Each etcd member raises a short TTL to a
/// minimum that depends on its own election timeout, and an import keeps the result.
const SHORT_TTL: i64 = 5;

impl KeyspaceImage {
    /// Adds the revisions, and the latest version of each key without its value.
    pub(crate) fn add_index_to_digest(&self, digest: &mut Digest) {
        digest.add(self.revision().cast_unsigned());
        digest.add(self.compacted().max(0).cast_unsigned());
        for record in self.state().keys.iter().filter(|record| record.is_live()) {
            add_metadata(record, digest);
        }
    }

    /// Adds the ID, the granted TTL and the keys of each lease.
    pub(crate) fn add_leases_to_digest(&self, digest: &mut Digest) {
        for lease in self.leases() {
            digest.add(lease.id().cast_unsigned());
            digest.add(lease.granted_ttl().max(SHORT_TTL).cast_unsigned());
            for key in lease.raw_keys() {
                digest.add_bytes(key);
            }
        }
    }
}

impl KeyRow {
    /// Adds the record with its value, which may be read from disk. Returns the length of the key
    /// and the value.
    pub(crate) fn add_to_digest(&self, digest: &mut Digest) -> usize {
        add_metadata(&self.record, digest);
        digest.add_bytes(&self.record.value());
        self.record.key().len() + self.record.value_len()
    }
}

fn add_metadata(record: &KeyRecord, digest: &mut Digest) {
    let RecordMeta { create_revision, mod_revision, version, .. } = **record;
    digest.add_bytes(record.key());
    for field in [create_revision, mod_revision, version, record.lease()] {
        digest.add(field.cast_unsigned());
    }
}
