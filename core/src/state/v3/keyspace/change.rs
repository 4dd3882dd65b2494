//! An entry of the v3 history: one change to a key, linked to earlier changes of that key.

use core::fmt;

use bytes::Bytes;

use super::record::KeyRecord;
use super::sequence::PersistentQueue;
use crate::proto::kv::{Event, EventType, KeyValue};

/// The links of a key's first changes skip nothing.
const SHORT_CHAIN: u32 = 4;

/// A put or deletion of a key, together with the key's previous record. Cloning is cheap.
#[derive(Clone)]
pub struct KeyChange {
    after: KeyRecord,
    before: Option<KeyRecord>,
    /// The distance in the history to an earlier change of the same key, or 0 for none.
    skip: u32,
    /// The change in the number of live keys, cached to avoid reading the records.
    key_delta: i8,
}

impl KeyChange {
    /// Returns the key. The first call allocates a copy that lives as long as the change, so use
    /// [`raw_key`](Self::raw_key) to scan many keys.
    pub fn key(&self) -> &Bytes {
        self.after.shared_key()
    }

    /// Returns the key without allocating.
    pub fn raw_key(&self) -> &[u8] {
        self.after.key()
    }

    /// Returns the revision of the change.
    pub fn revision(&self) -> i64 {
        self.after.mod_revision
    }

    /// Whether the key was deleted.
    pub fn is_deletion(&self) -> bool {
        !self.after.is_live()
    }

    /// Converts the change to a watch event, with the previous key-value pair if `prev_kv` is set.
    pub fn event(&self, prev_kv: bool) -> Event {
        let kind = if self.is_deletion() { EventType::Delete } else { EventType::Put };
        Event {
            r#type: kind.into(),
            kv: Some(self.after.to_kv()),
            prev_kv: prev_kv.then(|| self.prev_kv()).flatten(),
        }
    }

    /// Returns the key-value pair before the change, if the key existed.
    pub fn prev_kv(&self) -> Option<KeyValue> {
        self.before.as_ref().filter(|before| before.is_live()).map(KeyRecord::to_kv)
    }

    /// Creates the change that will be appended to `changes`.
    pub(super) fn new(
        after: KeyRecord,
        before: Option<KeyRecord>,
        key_delta: i8,
        changes: &PersistentQueue<Self>,
    ) -> Self {
        let skip = before.as_ref().map_or(0, |before| skip_link(before, after.position, changes));
        Self::with_skip(after, before, key_delta, skip)
    }

    /// Creates a change whose [`skip_link`] is known.
    pub(super) fn with_skip(
        after: KeyRecord,
        before: Option<KeyRecord>,
        key_delta: i8,
        skip: u32,
    ) -> Self {
        if let Some(before) = &before {
            assert_eq!(before.key(), after.key(), "a change links records of one key");
            assert!(before.position < after.position, "a change links to an older record");
        }
        assert!(
            after.is_live() || (after.value_len() == 0 && after.lease() == 0),
            "a tombstone has no value or lease"
        );
        Self { after, before, skip, key_delta }
    }

    /// Follows the skip link.
    pub(super) fn skip_target<'a>(&self, changes: &'a PersistentQueue<Self>) -> Option<&'a Self> {
        let skip = Some(u64::from(self.skip)).filter(|skip| *skip > 0)?;
        changes.get(self.after.position.checked_sub(skip)?)
    }

    pub(super) fn key_delta(&self) -> i64 {
        self.key_delta.into()
    }

    pub(super) fn after(&self) -> &KeyRecord {
        &self.after
    }

    /// Returns the key's previous record, which may be a tombstone.
    pub(super) fn before(&self) -> Option<&KeyRecord> {
        self.before.as_ref()
    }

    pub(super) const fn take_before(&mut self) -> Option<KeyRecord> {
        self.before.take()
    }

    /// Returns the record of an earlier revision that this change has deleted.
    pub(super) fn deleted(&self) -> Option<&KeyRecord> {
        let is_older = |before: &&KeyRecord| before.mod_revision < self.revision();
        self.before().filter(|before| self.is_deletion() && before.is_live()).filter(is_older)
    }
}

impl fmt::Debug for KeyChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.event(true).fmt(f)
    }
}

/// Returns the skip link of the change at `position`, which follows `before`.
pub(super) fn skip_link(
    before: &KeyRecord,
    position: u64,
    changes: &PersistentQueue<KeyChange>,
) -> u32 {
    skip_from(before, changes).and_then(|far| u32::try_from(position - far).ok()).unwrap_or(0)
}

/// Returns the skip link's target for the change after `before`. If the last two links skip equally
/// many changes of the key, the new link skips both. This makes searches logarithmic.
fn skip_from(before: &KeyRecord, changes: &PersistentQueue<KeyChange>) -> Option<u64> {
    if before.earlier_records < SHORT_CHAIN {
        // Most chains are short, and looking up their changes would dominate the cost.
        return Some(before.position).filter(|position| *position >= changes.start());
    }
    let last = changes.get(before.position)?;
    let over_both = || {
        let near = last.skip_target(changes)?;
        let far = near.skip_target(changes)?;
        let [last, middle, first] = [last, near, far].map(|change| change.after.earlier_records);
        let equal = last.wrapping_sub(middle) == middle.wrapping_sub(first);
        equal.then_some(far.after.position)
    };
    Some(over_both().unwrap_or(before.position))
}
