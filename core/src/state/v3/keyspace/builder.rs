//! Builds a keyspace from records in revision order, for checkpoints and imports from etcd.
//!
//! Each insertion into a large tree waits for several cache misses. So the records are only collected
//! at first. One sort by key then links the versions of each key, and yields the leaves of the tree.

mod key_order;

use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;

use super::lease::Lease;
use super::record::{KeyRecord, Payload, RecordMeta};
use super::sequence::FIRST_POSITION;
use super::{KeyChange, KeyspaceImage, KeyspaceState};
use crate::state::tree::{Tree, warm_all};
use key_order::KeyOrder;

/// The number of records that are loaded into the CPU's cache together.
const WARMED_RECORDS: usize = 32;

/// The records of a keyspace under construction. The caller validates their order.
pub(super) struct KeyspaceBuilder {
    /// First the *base* records, which are older than the history, and then the changes.
    records: Vec<KeyRecord>,
    bases: usize,
    index_bytes: u64,
    /// The latest of the first `indexed` records of each key.
    index: Tree<KeyRecord>,
    indexed: usize,
}

pub(super) struct RecordDraft<'a> {
    /// The builder sets its `position` and `earlier_records`.
    pub(super) meta: RecordMeta,
    pub(super) key: &'a [u8],
    pub(super) value: Payload<'a>,
    pub(super) lease: i64,
}

/// The keys and the history of a keyspace, without its leases and revisions.
pub(super) struct LinkedRecords {
    state: KeyspaceState,
    /// The sorted keys that are attached to each lease.
    pub(super) keys_by_lease: BTreeMap<i64, Vec<KeyRecord>>,
    /// Whether a base record was left out, because it is a tombstone, or another one supersedes it.
    pub(super) has_obsolete_base: bool,
}

/// The revision fields of [`KeyspaceState`].
#[derive(Clone, Copy)]
pub(super) struct Revisions {
    pub(super) last: i64,
    pub(super) compacted: i64,
    pub(super) swept_revision: i64,
}

impl KeyspaceBuilder {
    pub(super) fn new() -> Self {
        Self { records: Vec::new(), bases: 0, index_bytes: 0, index: Tree::new(), indexed: 0 }
    }

    /// See [`KeyspaceImage::index_bytes`].
    pub(super) const fn index_bytes(&self) -> u64 {
        self.index_bytes
    }

    /// Returns the latest record of a key so far. Only a salvage needs that, so the first call builds the index.
    pub(super) fn latest(&mut self, key: &[u8]) -> Option<&KeyRecord> {
        for record in &self.records[self.indexed..] {
            self.index.insert(record.clone());
        }
        self.indexed = self.records.len();
        self.index.get(key).filter(|record| record.is_live() || record.position > 0)
    }

    /// Adds a record that is older than the history. It replaces any earlier record of the key, and
    /// a tombstone removes the key.
    pub(super) fn add_base(&mut self, draft: RecordDraft<'_>) -> &KeyRecord {
        assert_eq!(self.bases, self.records.len(), "base records must precede all changes");
        self.bases += 1;
        self.add(draft, 0)
    }

    pub(super) fn add_change(&mut self, draft: RecordDraft<'_>) -> &KeyRecord {
        self.add(draft, FIRST_POSITION + (self.records.len() - self.bases) as u64)
    }

    fn add(&mut self, draft: RecordDraft<'_>, position: u64) -> &KeyRecord {
        let RecordDraft { meta, key, value, lease } = draft;
        let meta = RecordMeta { position, earlier_records: 0, ..meta };
        let record = KeyRecord::new(meta, Payload::key(key), value, lease);
        self.index_bytes += record.bytes() - record.disk_bytes();
        self.records.push_mut(record)
    }

    /// Links each change to the previous record of its key, and builds the tree and the history.
    pub(super) fn link(self) -> LinkedRecords {
        let Self { mut records, bases, .. } = self;
        let mut befores = vec![None; records.len() - bases];
        let mut is_obsolete = vec![true; bases];
        let mut latest = Vec::new();
        for versions in KeyOrder::of(records.len(), |at| records[at].key()).groups() {
            let base = versions.clone().take_while(|at| *at < bases).last();
            let mut last = base.filter(|at| records[*at].is_live());
            if let Some(base) = last {
                is_obsolete[base] = false;
            }
            for at in versions.filter(|at| *at >= bases) {
                if let Some(before) = last.replace(at).map(|before| records[before].clone()) {
                    records[at] = records[at].following(&before);
                    befores[at - bases] = Some(before);
                }
            }
            latest.extend(last);
        }
        let mut linked = LinkedRecords::with_keys(&records, latest);
        linked.has_obsolete_base = is_obsolete.contains(&true);
        let (state, mut records) = (&mut linked.state, records.into_iter());
        for (_, base) in is_obsolete.into_iter().zip(&mut records).filter(|(skips, _)| !skips) {
            state.size.add(&base, None);
        }
        for (record, before) in records.zip(befores) {
            state.size.add(&record, before.as_ref());
            state.history.push(record, before, &state.thresholds);
        }
        linked
    }
}

impl LinkedRecords {
    /// Builds the tree. `latest` has the index of each key's latest record, in the order of the keys.
    fn with_keys(records: &[KeyRecord], latest: Vec<usize>) -> Self {
        let mut keys = Vec::with_capacity(latest.len());
        let mut keys_by_lease = BTreeMap::<i64, Vec<KeyRecord>>::new();
        for batch in latest.chunks(WARMED_RECORDS) {
            let batch = batch.iter().map(|at| &records[*at]);
            warm_all(batch.clone());
            for record in batch.clone().filter(|record| record.lease() != 0) {
                keys_by_lease.entry(record.lease()).or_default().push(record.clone());
            }
            keys.extend(batch.cloned());
        }
        drop(latest);
        let state = KeyspaceState { keys: Tree::from_sorted(keys), ..KeyspaceState::new() };
        Self { state, keys_by_lease, has_obsolete_base: false }
    }

    pub(super) fn changes(&self) -> impl Iterator<Item = &KeyChange> {
        self.state.history.iter_from(FIRST_POSITION)
    }

    /// Takes the keys that are attached to a lease.
    pub(super) fn take_keys_of(&mut self, lease: i64) -> Tree<KeyRecord> {
        Tree::from_sorted(self.keys_by_lease.remove(&lease).unwrap_or_default())
    }

    /// Returns the keyspace. `leases` must be sorted by ID.
    pub(super) fn finish(self, revisions: Revisions, leases: Vec<Lease>) -> KeyspaceImage {
        let Revisions { last, compacted, swept_revision } = revisions;
        let leases = Tree::from_sorted(leases);
        KeyspaceImage::new(KeyspaceState {
            leases,
            revision: last,
            compacted,
            swept_revision,
            ..self.state
        })
    }
}
