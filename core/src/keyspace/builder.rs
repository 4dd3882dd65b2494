//! Builds a keyspace from its records, in the order in which they were made.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::image::{Image, State};
use super::lease::Lease;
use super::record::{Numbers, Record, Text};
use crate::base::tree::Tree;

/// A keyspace that is being built. The caller checks the order of the records.
pub(super) struct Builder {
    state: State,
}

/// The content of a record.
pub(super) struct Draft<'a> {
    /// The builder sets the position and the depth.
    pub(super) numbers: Numbers,
    pub(super) key: &'a [u8],
    pub(super) value: Text<'a>,
    pub(super) lease: i64,
}

/// The revisions of a keyspace: see [`State`].
#[derive(Clone, Copy)]
pub(super) struct Revisions {
    pub(super) last: i64,
    pub(super) compacted: i64,
    pub(super) swept: i64,
}

impl Builder {
    pub(super) fn new() -> Self {
        Self { state: Image::fresh().state().clone() }
    }

    /// The last record of a key so far.
    pub(super) fn latest(&self, key: &[u8]) -> Option<&Record> {
        self.state.keys.get(key)
    }

    /// Adds a key as it was before the history. It replaces an earlier record of the key, and a deletion
    /// removes that. All of these come before the first change.
    pub(super) fn add_older(&mut self, draft: Draft<'_>) -> Record {
        let Draft { numbers, key, value, lease } = draft;
        let record = Record::new(numbers, Text::key(key), value, lease);
        let replaced = if record.is_live() {
            self.state.size.add(&record);
            self.state.keys.insert(record.clone())
        } else {
            self.state.keys.remove(key)
        };
        if let Some(replaced) = replaced {
            self.state.size.remove(&replaced);
        }
        record
    }

    /// Adds a change to the history.
    pub(super) fn add_change(&mut self, draft: Draft<'_>) -> Record {
        let before = self.latest(draft.key).cloned();
        let numbers = Numbers {
            position: self.state.history.next_position(),
            depth: before.as_ref().map_or(0, |before| before.depth.saturating_add(1)),
            ..draft.numbers
        };
        let key = before.as_ref().map_or_else(|| Text::key(draft.key), Record::key_text);
        let record = Record::new(numbers, key, draft.value, draft.lease);
        self.state.size.add(&record);
        self.state.keys.insert(record.clone());
        self.state.history.push(record.clone(), before);
        record
    }

    /// The keys of each lease that a key names, in order.
    pub(super) fn attached(&self) -> BTreeMap<i64, Vec<Record>> {
        let mut attached = BTreeMap::<i64, Vec<Record>>::new();
        for record in self.state.keys.iter().filter(|record| record.lease() != 0) {
            attached.entry(record.lease()).or_default().push(record.clone());
        }
        attached
    }

    /// The keyspace, with leases that ascend by ID.
    pub(super) fn finish(self, revisions: Revisions, leases: Vec<Lease>) -> Image {
        let Revisions { last, compacted, swept } = revisions;
        let leases = Tree::from_sorted(leases);
        Image::new(State { leases, revision: last, compacted, swept, ..self.state })
    }
}
