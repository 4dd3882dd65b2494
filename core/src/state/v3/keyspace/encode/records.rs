//! Builds a keyspace from the records in etcd's database.
//!
//! etcd keeps one record for each change: the key as it was afterwards. A compaction leaves the last
//! record of each key up to the compacted revision, and drops all others up to there. So the changes
//! of that revision itself are incomplete. They count as older than the history here, and a watch that
//! wants to begin with them is told that they are compacted.

use alloc::collections::BTreeMap;
use core::fmt;

use thiserror::Error;

use super::{KeyspaceDecodeError, MAX_REVISION};
use crate::proto::kv::KeyValue;
use crate::state::tree::Tree;
use crate::state::v3::keyspace::builder::{KeyspaceBuilder, RecordDraft, Revisions};
use crate::state::v3::keyspace::lease::MAX_TTL;
use crate::state::v3::keyspace::record::{LONG_VALUE_LEN, Payload, RecordMeta};
use crate::state::v3::keyspace::{KeyspaceImage, Lease};

/// The greatest revision or version that a snapshot can hold, also as that of a compaction.
const MAX_IMPORT_REVISION: i64 = MAX_REVISION.cast_signed() - 1;

/// Why records do not make a keyspace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum RecordError {
    /// The records contradict each other.
    #[error("the record of revision {revision} {what}")]
    Record {
        /// The revision of the record.
        revision: i64,
        /// What is wrong with it.
        what: &'static str,
    },
    /// They cannot all be there.
    #[error("the records do not fit together: {0}")]
    Whole(KeyspaceDecodeError),
}

/// The records of a keyspace of etcd. Long values are not copied, so they can stay in a mapped file.
pub struct RecordImporter {
    compacted: i64,
    builder: KeyspaceBuilder,
    last: (i64, u32),
    /// Whether a change of the compacted revision is not in the history.
    lacks_compacted: bool,
    /// Each lease with the time that was granted, and what was left of it.
    leases: BTreeMap<i64, (i64, i64)>,
}

impl RecordImporter {
    /// No records yet. `compacted` is the revision of the last compaction; −1 if there was none.
    pub fn new(compacted: i64) -> Self {
        let (builder, leases) = (KeyspaceBuilder::new(), BTreeMap::new());
        Self { compacted: compacted.max(-1), builder, last: (0, 0), lacks_compacted: false, leases }
    }

    /// Adds the next record: change `sub` of a revision. After a deletion, only the key counts.
    ///
    /// # Errors
    /// The record does not fit those before it.
    pub fn add(
        &mut self,
        (revision, sub): (i64, i64),
        is_tombstone: bool,
        kv: KeyValue,
    ) -> Result<(), RecordError> {
        let invalid = |what| Err(RecordError::Record { revision, what });
        let (Ok(sub), ..=MAX_IMPORT_REVISION) = (u32::try_from(sub), revision) else {
            return invalid("has an impossible number");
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
            return invalid("contradicts its place");
        }
        let meta =
            RecordMeta { create_revision, mod_revision, version, sub, ..RecordMeta::default() };
        let value = if value.len() < LONG_VALUE_LEN {
            Payload::Inline(&value)
        } else {
            Payload::Shared(value)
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
        let before = self.builder.latest(&key).filter(|before| before.is_live());
        let before =
            before.map_or((revision, 0), |before| (before.create_revision, before.version));
        if !is_tombstone && (create_revision, version - 1) != before {
            return invalid("does not follow the one before it of the same key");
        }
        self.builder.add_change(draft);
        Ok(())
    }

    /// Adds a lease. `remaining` is what was left of it at its last checkpoint; 0 if there was none.
    pub fn lease(&mut self, id: i64, granted: i64, remaining: i64) {
        // No key or request can name the ID 0, which means no lease.
        if id != 0 {
            self.leases.insert(id, (granted, remaining));
        }
    }

    /// The keyspace. Also returns how many leases were missing that keys name. Such keys do not expire
    /// in etcd, so these leases get the longest time to live.
    ///
    /// # Errors
    /// The records do not fit together.
    pub fn finish(self) -> Result<(KeyspaceImage, usize), RecordError> {
        let Self { compacted, builder, last, lacks_compacted, mut leases } = self;
        if compacted > MAX_IMPORT_REVISION {
            return Err(RecordError::Record {
                revision: compacted,
                what: "has an impossible number",
            });
        }
        let (known, mut attached) = (leases.len(), builder.keys_by_lease());
        for id in attached.keys() {
            leases.entry(*id).or_insert((MAX_TTL, 0));
        }
        let missing = leases.len() - known;
        let leases = leases.into_iter().map(|(id, (granted, remaining))| {
            let keys = Tree::from_sorted(attached.remove(&id).unwrap_or_default());
            Lease::new(id, granted, remaining, keys)
        });
        // All keys up to the compacted revision may be gone.
        let last = last.0.max(compacted).max(1);
        let swept = if lacks_compacted { compacted } else { compacted.max(0) - 1 };
        Ok((builder.finish(Revisions { last, compacted, swept }, leases.collect()), missing))
    }
}

impl fmt::Debug for RecordImporter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Records").field("last", &self.last).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
