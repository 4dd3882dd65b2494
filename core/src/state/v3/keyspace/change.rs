//! One change of a key, and its links to earlier changes of the same key.

use core::fmt;

use bytes::Bytes;

use super::record::KeyRecord;
use super::sequence::PersistentQueue;
use crate::proto::kv::{Event, EventType, KeyValue};

/// A change of a key, together with the key before it. Cloning is cheap.
#[derive(Clone)]
pub struct KeyChange {
    after: KeyRecord,
    before: Option<KeyRecord>,
    /// The distance to an earlier change of the same key, which may be far back; 0 for none.
    skip: u32,
    /// What the change did to the number of keys. It spares a look at the records.
    key_delta: i8,
}

impl KeyChange {
    /// The key. The first call takes memory that stays as long as the change does. Use
    /// [`raw_key`](Self::raw_key) to look at many keys.
    pub fn key(&self) -> &Bytes {
        self.after.shared_key()
    }

    /// The key as it is in memory.
    pub fn raw_key(&self) -> &[u8] {
        self.after.key()
    }

    /// The revision that made the change.
    pub fn revision(&self) -> i64 {
        self.after.mod_revision
    }

    /// Whether the key was deleted.
    pub fn is_deletion(&self) -> bool {
        !self.after.is_live()
    }

    /// The change as clients see it, on demand with the key before it.
    pub fn event(&self, prev_kv: bool) -> Event {
        let kind = if self.is_deletion() { EventType::Delete } else { EventType::Put };
        Event {
            r#type: kind.into(),
            kv: Some(self.after.to_kv()),
            prev_kv: prev_kv.then(|| self.prev_kv()).flatten(),
        }
    }

    /// The key before the change, if it existed.
    pub fn prev_kv(&self) -> Option<KeyValue> {
        self.before.as_ref().filter(|before| before.is_live()).map(KeyRecord::to_kv)
    }

    /// A change that follows others. It gains `key_delta` keys.
    pub(super) fn new(
        after: KeyRecord,
        before: Option<KeyRecord>,
        key_delta: i8,
        changes: &PersistentQueue<Self>,
    ) -> Self {
        let far = before.as_ref().and_then(|before| skip_from(before, changes));
        let skip = far.and_then(|far| u32::try_from(after.position - far).ok()).unwrap_or(0);
        Self { after, before, skip, key_delta }
    }

    /// The earlier change to which the link leads.
    pub(super) fn skip_target<'a>(&self, changes: &'a PersistentQueue<Self>) -> Option<&'a Self> {
        let skip = Some(u64::from(self.skip)).filter(|skip| *skip > 0)?;
        changes.get(self.after.position.checked_sub(skip)?)
    }

    /// What the change did to the number of keys.
    pub(super) fn key_delta(&self) -> i64 {
        self.key_delta.into()
    }

    /// The record that the change made.
    pub(super) fn after(&self) -> &KeyRecord {
        &self.after
    }

    /// The record before the change. It may be that of a deletion.
    pub(super) fn before(&self) -> Option<&KeyRecord> {
        self.before.as_ref()
    }
}

impl fmt::Debug for KeyChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.event(true).fmt(f)
    }
}

/// Where the link of a change leads that follows `before`. If the last two links skip equally many
/// changes of the key, it skips over both. So a search takes logarithmic time.
fn skip_from(before: &KeyRecord, changes: &PersistentQueue<KeyChange>) -> Option<u64> {
    if before.depth == 0 {
        // Most chains are short. To look at the first change would take longer than all the rest.
        return Some(before.position).filter(|position| *position >= changes.start());
    }
    let last = changes.get(before.position)?;
    let over_both = || {
        let near = last.skip_target(changes)?;
        let far = near.skip_target(changes)?;
        let [last, middle, first] = [last, near, far].map(|change| change.after.depth);
        let equal = last.wrapping_sub(middle) == middle.wrapping_sub(first);
        equal.then_some(far.after.position)
    };
    Some(over_both().unwrap_or(before.position))
}
