//! Builds a keyspace from the records in etcd's database.
//!
//! etcd keeps one record for each change: the key as it was afterwards. A compaction leaves the last
//! record of each key up to the compacted revision, and drops all others up to there. So the changes
//! of that revision itself are incomplete. They count as older than the history here, and a watch that
//! wants to begin with them is told that they are compacted.

use alloc::collections::BTreeMap;
use core::fmt;

use thiserror::Error;

use super::{Damaged, GREATEST_REVISION};
use crate::base::tree::Tree;
use crate::keyspace::builder::{Builder, Draft, Revisions};
use crate::keyspace::lease::MAX_TTL;
use crate::keyspace::record::{LONG_VALUE, Numbers, Text};
use crate::keyspace::{Image, Lease};
use crate::messages::kv::KeyValue;

/// The greatest revision or version that a snapshot can hold, also as that of a compaction.
const GREATEST: i64 = GREATEST_REVISION.cast_signed() - 1;

/// Why records do not make a keyspace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Unfit {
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
    Whole(Damaged),
}

/// The records of a keyspace of etcd. Long values are not copied, so they can stay in a mapped file.
pub struct Records {
    compacted: i64,
    builder: Builder,
    last: (i64, u32),
    /// Whether a change of the compacted revision is not in the history.
    lacks_compacted: bool,
    /// Each lease with the time that was granted, and what was left of it.
    leases: BTreeMap<i64, (i64, i64)>,
}

impl Records {
    /// No records yet. `compacted` is the revision of the last compaction; −1 if there was none.
    pub fn new(compacted: i64) -> Self {
        let (builder, leases) = (Builder::new(), BTreeMap::new());
        Self { compacted: compacted.max(-1), builder, last: (0, 0), lacks_compacted: false, leases }
    }

    /// Adds the next record: change `sub` of a revision. After a deletion, only the key counts.
    ///
    /// # Errors
    /// The record does not fit those before it.
    pub fn add(
        &mut self,
        (revision, sub): (i64, i64),
        deletes: bool,
        kv: KeyValue,
    ) -> Result<(), Unfit> {
        let wrong = |what| Err(Unfit::Record { revision, what });
        let (Ok(sub), ..=GREATEST) = (u32::try_from(sub), revision) else {
            return wrong("has an impossible number");
        };
        if revision < 1 || (revision, sub) <= self.last {
            return wrong("is out of order");
        }
        let previous = core::mem::replace(&mut self.last, (revision, sub));
        let KeyValue { key, create_revision, mod_revision, version, value, lease } = match deletes {
            true => KeyValue { key: kv.key, mod_revision: revision, ..KeyValue::default() },
            false => kv,
        };
        if mod_revision != revision
            || !(0..=revision).contains(&create_revision)
            || !deletes && !(1..=GREATEST).contains(&version)
        {
            return wrong("contradicts its place");
        }
        let numbers = Numbers { create_revision, mod_revision, version, sub, ..Numbers::default() };
        let value = if value.len() < LONG_VALUE { Text::Short(&value) } else { Text::Long(value) };
        let draft = Draft { numbers, key: &key, value, lease };
        if revision <= self.compacted {
            self.lacks_compacted |= !deletes && revision == self.compacted;
            self.builder.add_older(draft);
            return Ok(());
        }
        if sub > 0 && previous != (revision, sub - 1) {
            return wrong("follows a missing one");
        }
        let before = self.builder.latest(&key).filter(|before| before.is_live());
        let before =
            before.map_or((revision, 0), |before| (before.create_revision, before.version));
        if !deletes && (create_revision, version - 1) != before {
            return wrong("does not follow the one before it of the same key");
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
    pub fn finish(self) -> Result<(Image, usize), Unfit> {
        let Self { compacted, builder, last, lacks_compacted, mut leases } = self;
        if compacted > GREATEST {
            return Err(Unfit::Record { revision: compacted, what: "has an impossible number" });
        }
        let (known, mut attached) = (leases.len(), builder.attached());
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

impl fmt::Debug for Records {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Records").field("last", &self.last).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
