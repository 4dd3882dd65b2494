//! Imports a keyspace from the records in etcd's database.
//!
//! etcd stores one record per change. Up to the compacted revision, it keeps only the last record
//! of each key, so the changes of that revision are incomplete. They are treated as older than the
//! history, and a watch that starts there is canceled as compacted.

use alloc::collections::BTreeMap;
use core::fmt;

use thiserror::Error;

use super::{KeyspaceDecodeError, MAX_REVISION};
use crate::proto::kv::KeyValue;
use crate::state::v3::keyspace::builder::{KeyspaceBuilder, RecordDraft, Revisions};
use crate::state::v3::keyspace::lease::{MAX_TTL, MISSING_TTL};
use crate::state::v3::keyspace::record::{LONG_VALUE_LEN, Payload, RecordMeta};
use crate::state::v3::keyspace::{KeyChange, KeyspaceImage, Lease};

/// The highest revision, compacted revision or version that a snapshot can encode.
const MAX_IMPORT_REVISION: i64 = MAX_REVISION.cast_signed() - 1;

const IMPOSSIBLE_REVISION: &str = "has a number out of range";

/// An error from importing etcd's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum RecordError {
    /// A record is invalid, or contradicts an earlier one.
    #[error("the record of revision {revision} {what}")]
    Record {
        /// The revision of the record.
        revision: i64,
        /// A description of the problem.
        what: &'static str,
    },
    /// The records are inconsistent as a whole.
    #[error("the records are inconsistent: {0}")]
    Whole(KeyspaceDecodeError),
}

/// Builds a keyspace from etcd's records. Long values are not copied, and can stay memory-mapped.
pub struct RecordImporter {
    compacted: i64,
    builder: KeyspaceBuilder,
    last: (i64, u32),
    /// Whether the history lacks changes of the compacted revision.
    lacks_compacted: bool,
    /// The granted and remaining TTL of each lease.
    leases: BTreeMap<i64, (i64, i64)>,
    /// See [`exact`](Self::exact).
    is_exact: bool,
}

impl RecordImporter {
    /// Creates an importer. `compacted` is the revision of the last compaction, or −1.
    pub fn new(compacted: i64) -> Self {
        Self {
            compacted: compacted.max(-1),
            builder: KeyspaceBuilder::new(),
            last: (0, 0),
            // The rows do not show whether etcd has dropped deletions of the compacted revision.
            lacks_compacted: compacted > 1,
            leases: BTreeMap::new(),
            is_exact: false,
        }
    }

    /// Creates an importer for a member that must stay equal to etcd members. It repairs nothing: a
    /// missing lease stays missing, and the row of a [bump](Self::add_bump) is kept.
    pub(crate) fn exact(compacted: i64) -> Self {
        Self { is_exact: true, ..Self::new(compacted) }
    }

    /// Returns the heap that the records so far need. See [`KeyspaceImage::index_bytes`].
    pub(crate) const fn index_bytes(&self) -> u64 {
        self.builder.index_bytes()
    }

    /// Adds the empty row with which `etcdutl snapshot restore --bump-revision` marks the raised
    /// revision. etcd takes it for a put of the empty key: no request can select it, no compaction
    /// removes it, and `hash_kv` covers it.
    pub(crate) fn add_bump(&mut self, id: (i64, i64)) -> Result<(), RecordError> {
        if !self.is_exact {
            return Ok(());
        }
        self.add_row(id, false, KeyValue { mod_revision: id.0, version: 1, ..KeyValue::default() })
    }

    /// Adds the next record. `id` is its revision and sub-revision. A tombstone uses only `kv.key`.
    ///
    /// # Errors
    /// The record is invalid, or out of order. The importer must then be dropped.
    pub fn add(
        &mut self,
        id: (i64, i64),
        is_tombstone: bool,
        kv: KeyValue,
    ) -> Result<(), RecordError> {
        // Only a bump is stored like that.
        if !is_tombstone && kv.key.is_empty() && kv.create_revision == 0 {
            return Err(RecordError::Record {
                revision: id.0,
                what: "does not match its position",
            });
        }
        self.add_row(id, is_tombstone, kv)
    }

    fn add_row(
        &mut self,
        id: (i64, i64),
        is_tombstone: bool,
        kv: KeyValue,
    ) -> Result<(), RecordError> {
        let (revision, sub) = id;
        let invalid = |what| Err(RecordError::Record { revision, what });
        let (Ok(sub), ..=MAX_IMPORT_REVISION) = (u32::try_from(sub), revision) else {
            return invalid(IMPOSSIBLE_REVISION);
        };
        if revision < 1 || (revision, sub) <= self.last {
            return invalid("is out of order");
        }
        let previous = core::mem::replace(&mut self.last, (revision, sub));
        let KeyValue { key, create_revision, mod_revision, version, value, lease } =
            match is_tombstone {
                true => KeyValue { key: kv.key, mod_revision: revision, ..KeyValue::default() },
                false => kv,
            };
        if mod_revision != revision
            || !(0..=revision).contains(&create_revision)
            || !is_tombstone && !(1..=MAX_IMPORT_REVISION).contains(&version)
        {
            return invalid("does not match its position");
        }
        let meta =
            RecordMeta { create_revision, mod_revision, version, sub, ..RecordMeta::default() };
        let value = if value.len() < LONG_VALUE_LEN {
            Payload::Inline(&value)
        } else {
            Payload::Mapped(value)
        };
        let draft = RecordDraft { meta, key: &key, value, lease };
        if revision <= self.compacted {
            self.lacks_compacted |= !is_tombstone && revision == self.compacted;
            self.builder.add_base(draft);
            return Ok(());
        }
        if sub > 0 && previous != (revision, sub - 1) {
            return invalid("follows a missing one");
        }
        self.builder.add_change(draft);
        Ok(())
    }

    /// Adds a lease. `remaining` is its TTL at the last lease checkpoint, or 0 without one.
    pub fn lease(&mut self, id: i64, granted: i64, remaining: i64) {
        // The ID 0 means "no lease", so no key or request can refer to it.
        if id != 0 {
            self.leases.insert(id, (granted, remaining));
        }
    }

    /// Returns the keyspace, and the number of missing leases that keys refer to. Such keys never
    /// expire in etcd, so their leases are recreated with the maximum TTL.
    ///
    /// # Errors
    /// The compacted revision is out of range, or a record contradicts an earlier one.
    pub fn finish(self) -> Result<(KeyspaceImage, usize), RecordError> {
        let Self { compacted, builder, last, lacks_compacted, mut leases, is_exact } = self;
        if compacted > MAX_IMPORT_REVISION {
            return Err(RecordError::Record { revision: compacted, what: IMPOSSIBLE_REVISION });
        }
        let mut records = builder.link();
        if let Some(change) = records.changes().find(|change| !continues_its_key(change)) {
            let what = "does not follow the previous record of the same key";
            return Err(RecordError::Record { revision: change.revision(), what });
        }
        let known = leases.len();
        for id in records.keys_by_lease.keys() {
            leases.entry(*id).or_insert((if is_exact { MISSING_TTL } else { MAX_TTL }, 0));
        }
        let missing = leases.len() - known;
        let lease = |(id, (granted, remaining))| {
            Lease::new(id, granted, remaining, records.take_keys_of(id))
        };
        let leases = leases.into_iter().map(lease).collect();
        // The compaction may have removed the newest records.
        let last = last.0.max(compacted).max(1);
        let swept_revision = if lacks_compacted { compacted } else { compacted.max(0) - 1 };
        Ok((records.finish(Revisions { last, compacted, swept_revision }, leases), missing))
    }
}

/// Whether a put has the create revision and the version that follow from the previous record.
fn continues_its_key(change: &KeyChange) -> bool {
    let (after, before) = (change.after(), change.before().filter(|before| before.is_live()));
    let expected =
        before.map_or((after.mod_revision, 1), |it| (it.create_revision, it.version + 1));
    !after.is_live() || (after.create_revision, after.version) == expected
}

impl fmt::Debug for RecordImporter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RecordImporter").field("last", &self.last).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
