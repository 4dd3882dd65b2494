//! The v3 history: all changes since the last compaction, in order.
//!
//! Each change points to the key's previous record, so the changes of a key form a chain from
//! newest to oldest. Skip links find an old version of a frequently written key in a few steps. A
//! chain ends where the history begins, so a compaction only has to drop the oldest changes.

use alloc::sync::Arc;

use super::change::{KeyChange, skip_link};
use super::deletion::DeletionBatch;
use super::growth::KeyCountIndex;
use super::record::KeyRecord;
use super::sequence::PersistentQueue;
use crate::base::thresholds::Thresholds;
use crate::state::span::KeySpan;

/// The changes since the last compaction. Cloning is O(1).
#[derive(Clone)]
pub(super) struct ChangeHistory {
    changes: PersistentQueue<KeyChange>,
    key_counts: KeyCountIndex,
}

impl ChangeHistory {
    pub(super) fn from_changes(changes: PersistentQueue<KeyChange>) -> Self {
        Self { key_counts: KeyCountIndex::new(changes.end()), changes }
    }

    pub(super) fn next_position(&self) -> u64 {
        self.changes.end()
    }

    /// Appends a change. `after.position` must be the [next position](Self::next_position).
    pub(super) fn push(
        &mut self,
        after: KeyRecord,
        before: Option<KeyRecord>,
        thresholds: &Thresholds,
    ) {
        self.assert_is_next(after.position, after.mod_revision);
        let existed = before.as_ref().is_some_and(|before| before.is_live());
        let key_delta = i8::from(after.is_live()) - i8::from(existed);
        self.changes.push(KeyChange::new(after, before, key_delta, &self.changes));
        self.key_counts.add(key_delta, &self.changes, thresholds);
    }

    /// Appends the changes of a batch, without building them.
    pub(super) fn push_deletions(&mut self, batch: Arc<DeletionBatch>) {
        self.assert_is_next(batch.position, batch.id.revision);
        self.key_counts.add_deletions(Arc::clone(&batch.deleted), &self.changes);
        self.changes.extend_lazily(batch.deleted.len(), &move |at| batch.change(at));
    }

    fn assert_is_next(&self, position: u64, revision: i64) {
        assert_eq!(position, self.next_position(), "a record stores its own position");
        assert!(
            self.get(position - 1).is_none_or(|last| last.revision() <= revision),
            "the history is ordered by revision"
        );
    }

    /// Returns the skip link of a future change at `position`, which follows `before`.
    pub(super) fn skip_link(&self, before: &KeyRecord, position: u64) -> u32 {
        skip_link(before, position, &self.changes)
    }

    /// Returns the first change after `revision` of the key whose latest record is `latest`.
    pub(super) fn first_after(&self, latest: &KeyRecord, revision: i64) -> Option<&KeyChange> {
        if latest.mod_revision <= revision {
            return None;
        }
        let is_after_revision = |change: &&KeyChange| change.revision() > revision;
        let mut change = self.changes.get(latest.position)?;
        loop {
            let before = change.before().filter(|before| before.mod_revision > revision);
            let Some(before) = before else { return Some(change) };
            change = match change.skip_target(&self.changes).filter(is_after_revision) {
                Some(far) => far,
                None => self.changes.get(before.position)?,
            };
        }
    }

    /// Returns the record of a key at `revision`, or `None` if the key did not exist then.
    pub(super) fn record_at<'a>(
        &'a self,
        latest: &'a KeyRecord,
        revision: i64,
    ) -> Option<&'a KeyRecord> {
        let record = self.first_after(latest, revision).map_or(Some(latest), KeyChange::before);
        record.filter(|record| record.is_live())
    }

    /// Returns the unswept changes from `revision` on.
    pub(super) fn since(&self, revision: i64) -> impl Iterator<Item = &KeyChange> {
        self.iter_from(self.position_of(revision))
    }

    /// Returns the unswept changes from `position` on.
    pub(super) fn iter_from(&self, position: u64) -> impl Iterator<Item = &KeyChange> {
        self.changes.iter_from(position)
    }

    pub(super) fn len_since(&self, revision: i64) -> u64 {
        self.changes.end() - self.position_of(revision)
    }

    /// Returns the net number of keys that `span` has gained from `revision` on.
    pub(super) fn key_delta_since(&self, revision: i64, span: KeySpan<'_>) -> i64 {
        self.key_counts.key_delta_from(self.position_of(revision), &self.changes, span)
    }

    /// Returns the position of the first change at or after `revision`.
    pub(super) fn position_of(&self, revision: i64) -> u64 {
        self.changes.partition_point(|change| change.revision() < revision)
    }

    pub(super) fn first(&self) -> Option<&KeyChange> {
        self.changes.get(self.changes.start())
    }

    pub(super) fn get(&self, position: u64) -> Option<&KeyChange> {
        self.changes.get(position)
    }

    /// Unlinks the previous record from the change at `position`, which must be compacted.
    pub(super) fn take_before(&mut self, position: u64) -> Option<KeyRecord> {
        self.key_counts.drop_before(position + 1);
        self.changes.get_mut(position)?.take_before()
    }

    pub(super) fn pop_front(&mut self) {
        self.changes.pop_front();
        self.key_counts.drop_before(self.changes.start());
    }
}
