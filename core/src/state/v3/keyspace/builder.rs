//! Builds a keyspace from records in revision order, for checkpoints and imports from etcd.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::lease::Lease;
use super::record::{KeyRecord, Payload, RecordMeta};
use super::{KeyspaceImage, KeyspaceState};
use crate::state::tree::Tree;

/// A keyspace under construction. The caller validates the order of the records.
pub(super) struct KeyspaceBuilder {
    state: KeyspaceState,
}

#[derive(Clone)]
pub(super) struct RecordDraft<'a> {
    /// The builder sets its `position` and `earlier_records`.
    pub(super) meta: RecordMeta,
    pub(super) key: &'a [u8],
    pub(super) value: Payload<'a>,
    pub(super) lease: i64,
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
        Self { state: KeyspaceState::new() }
    }

    /// See [`KeyspaceImage::memory_bytes`].
    pub(super) fn memory_bytes(&self) -> u64 {
        self.state.size.memory()
    }

    pub(super) fn latest(&self, key: &[u8]) -> Option<&KeyRecord> {
        self.state.keys.get(key)
    }

    /// Adds a record that is older than the history. It replaces any earlier record of the key, and
    /// a tombstone removes the key.
    pub(super) fn add_base(&mut self, draft: RecordDraft<'_>) -> KeyRecord {
        assert!(self.state.history.first().is_none(), "base records must precede all changes");
        let RecordDraft { meta, key, value, lease } = draft;
        let record = KeyRecord::new(meta, Payload::key(key), value, lease);
        let replaced = if record.is_live() {
            self.state.size.add(&record, None);
            self.state.keys.insert(record.clone())
        } else {
            self.state.keys.remove(key)
        };
        if let Some(replaced) = replaced {
            self.state.size.remove(&replaced);
            self.state.size.live = self.state.size.live.saturating_sub(replaced.bytes());
        }
        record
    }

    /// Like [`add_base`](Self::add_base), for the only record of a live key. `None` if it is not.
    pub(super) fn add_only_base(&mut self, draft: RecordDraft<'_>) -> Option<KeyRecord> {
        let keys = self.state.keys.live_count();
        let record = self.add_base(draft);
        (self.state.keys.live_count() > keys).then_some(record)
    }

    pub(super) fn add_change(&mut self, draft: RecordDraft<'_>) -> KeyRecord {
        // A new key seldom has a tombstone, so only its insertion searches the tree.
        let is_new = draft.meta.version == 1;
        let expected = if is_new { None } else { self.latest(draft.key) };
        let mut record = self.record_after(draft.clone(), expected);
        let before = self.state.keys.insert(record.clone());
        if is_new && before.is_some() {
            record = self.record_after(draft, before.as_ref());
            self.state.keys.insert(record.clone());
        }
        self.state.size.add(&record, before.as_ref());
        self.state.history.push(record.clone(), before, &self.state.thresholds);
        record
    }

    /// The record that an added change has replaced.
    pub(super) fn predecessor(&self, record: &KeyRecord) -> Option<&KeyRecord> {
        self.state.history.get(record.position)?.before()
    }

    /// The record of the next change, which follows `before`.
    fn record_after(&self, draft: RecordDraft<'_>, before: Option<&KeyRecord>) -> KeyRecord {
        let meta = RecordMeta {
            position: self.state.history.next_position(),
            earlier_records: before.map_or(0, |before| before.earlier_records.saturating_add(1)),
            ..draft.meta
        };
        let key = before.map_or_else(|| Payload::key(draft.key), KeyRecord::key_payload);
        KeyRecord::new(meta, key, draft.value, draft.lease)
    }

    /// Returns the sorted keys that are attached to each lease.
    pub(super) fn keys_by_lease(&self) -> BTreeMap<i64, Vec<KeyRecord>> {
        let mut attached = BTreeMap::<i64, Vec<KeyRecord>>::new();
        for record in self.state.keys.iter().filter(|record| record.lease() != 0) {
            attached.entry(record.lease()).or_default().push(record.clone());
        }
        attached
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
