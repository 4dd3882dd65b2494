//! All changes since the last compaction, in their order.
//!
//! Each change has the record before it. So the changes of one key are a chain, from the last one
//! down. Some links skip many changes, so that an old version of a key with very many versions is
//! found in few steps. The chain ends where the history begins: a compaction only has to forget the
//! oldest changes.

use super::change::KeyChange;
use super::growth::KeyCountIndex;
use super::record::KeyRecord;
use super::sequence::PersistentQueue;
use crate::state::span::KeySpan;

/// The changes since the last compaction. Cloning is O(1).
#[derive(Clone)]
pub(super) struct ChangeHistory {
    changes: PersistentQueue<KeyChange>,
    key_counts: KeyCountIndex,
}

impl ChangeHistory {
    pub(super) fn new() -> Self {
        Self::from_changes(PersistentQueue::new())
    }

    /// A history that continues from changes.
    pub(super) fn from_changes(changes: PersistentQueue<KeyChange>) -> Self {
        Self { key_counts: KeyCountIndex::new(changes.end()), changes }
    }

    /// The position that the record of the next change must name.
    pub(super) fn next_position(&self) -> u64 {
        self.changes.end()
    }

    /// Adds a change.
    pub(super) fn push(&mut self, after: KeyRecord, before: Option<KeyRecord>) {
        let existed = before.as_ref().is_some_and(|before| before.is_live());
        let key_delta = i8::from(after.is_live()) - i8::from(existed);
        self.changes.push(KeyChange::new(after, before, key_delta, &self.changes));
        self.key_counts.add(key_delta != 0, &self.changes);
    }

    /// The first change of a key after `revision`, if there was one. `latest` is the key's last
    /// record.
    pub(super) fn first_after(&self, latest: &KeyRecord, revision: i64) -> Option<&KeyChange> {
        if latest.mod_revision <= revision {
            return None;
        }
        let later = |change: &&KeyChange| change.revision() > revision;
        let mut change = self.changes.get(latest.position)?;
        loop {
            let before = change.before().filter(|before| before.mod_revision > revision);
            let Some(before) = before else { return Some(change) };
            change = match change.skip_target(&self.changes).filter(later) {
                Some(far) => far,
                None => self.changes.get(before.position)?,
            };
        }
    }

    /// The record of a key at a revision. `None` if the key did not exist then.
    pub(super) fn record_at<'a>(
        &'a self,
        latest: &'a KeyRecord,
        revision: i64,
    ) -> Option<&'a KeyRecord> {
        let record = match self.first_after(latest, revision) {
            Some(change) => change.before(),
            None => Some(latest),
        };
        record.filter(|record| record.is_live())
    }

    /// The changes from a revision on, as far as they are kept.
    pub(super) fn since(&self, revision: i64) -> impl Iterator<Item = &KeyChange> {
        self.changes.iter_from(self.position_of(revision))
    }

    /// How many changes there are from a revision on.
    pub(super) fn len_since(&self, revision: i64) -> u64 {
        self.changes.end() - self.position_of(revision)
    }

    /// How many keys a span has gained from a revision on.
    pub(super) fn key_delta_since(&self, revision: i64, span: KeySpan<'_>) -> i64 {
        self.key_counts.since(self.position_of(revision), &self.changes, span)
    }

    /// The position of the first change from a revision on.
    pub(super) fn position_of(&self, revision: i64) -> u64 {
        self.changes.partition_point(|change| change.revision() < revision)
    }

    /// The oldest change.
    pub(super) fn first(&self) -> Option<&KeyChange> {
        self.changes.get(self.changes.start())
    }

    /// The change at a position.
    pub(super) fn get(&self, position: u64) -> Option<&KeyChange> {
        self.changes.get(position)
    }

    /// Forgets the oldest change.
    pub(super) fn pop_front(&mut self) {
        self.changes.pop_front();
        self.key_counts.drop_before(self.changes.start());
    }
}
