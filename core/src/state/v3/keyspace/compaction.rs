//! Compacts the v3 history, and sweeps the compacted records from memory.

use serde::{Deserialize, Serialize};

use super::change::KeyChange;
use super::record::{KeyRecord, RecordId};
use super::{Keyspace, KeyspaceError, KeyspaceImage, KeyspaceState};
use crate::proto::kv::{CompactionRequest, CompactionResponse};

/// A record that was swept: removed from memory after a compaction.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct DroppedRecord {
    pub(crate) id: RecordId,
    /// Its approximate size in a segment.
    pub(crate) bytes: u32,
}

impl DroppedRecord {
    fn of(record: &KeyRecord) -> Self {
        Self { id: record.id(), bytes: u32::try_from(record.segment_bytes()).unwrap_or(u32::MAX) }
    }
}

impl Keyspace {
    /// Compacts the history before a revision. This takes effect for readers at once, and
    /// [`sweep`](Self::sweep) frees the memory.
    ///
    /// # Errors
    /// The revision is in the future, or not after the compacted revision.
    pub fn compact(
        &mut self,
        request: &CompactionRequest,
    ) -> Result<CompactionResponse, KeyspaceError> {
        if request.revision <= self.image.compacted() {
            return Err(KeyspaceError::Compacted);
        }
        if request.revision > self.image.revision() {
            return Err(KeyspaceError::FutureRevision);
        }
        self.image.state_mut().compacted = request.revision;
        Ok(CompactionResponse::default())
    }

    /// Frees at most `steps` compacted changes, and returns whether more remain. Sweeping does not
    /// affect responses or hashes.
    ///
    /// Watches can still read unswept changes, so give them time to catch up after a compaction.
    pub fn sweep(&mut self, steps: usize) -> bool {
        self.sweep_before(self.image.compacted(), steps, drop)
    }

    /// Like [`sweep`](Self::sweep), but only for changes before `revision`. Calls `on_drop` for
    /// each record that checkpoints no longer need.
    pub(crate) fn sweep_before(
        &mut self,
        revision: i64,
        steps: usize,
        mut on_drop: impl FnMut(DroppedRecord),
    ) -> bool {
        let revision = revision.min(self.image.compacted());
        for _ in 0..steps {
            if !self.image.has_changes_before(revision) {
                break;
            }
            self.image.state_mut().sweep_first(&mut on_drop);
        }
        self.image.has_changes_before(revision)
    }
}

impl KeyspaceImage {
    /// Bumps the revision by `by`, and compacts the keyspace to the new revision.
    #[must_use]
    pub fn with_bumped_revision(mut self, by: i64) -> Self {
        let state = self.state_mut();
        state.revision = state.revision.saturating_add(by);
        state.compacted = state.revision;
        while self.needs_sweep() {
            self.state_mut().sweep_first(drop);
        }
        self
    }

    /// Returns this keyspace as if its last compaction had been to `revision`, or `None` if the
    /// history since then is no longer in memory.
    pub(crate) fn before_compaction(&self, revision: i64) -> Option<Self> {
        (self.state().swept_revision <= revision)
            .then(|| Self::new(KeyspaceState { compacted: revision, ..self.state().clone() }))
    }

    /// Returns the approximate size of the records that the compacted revision overwrote. No range
    /// can read them, but they stay until the next compaction.
    pub(crate) fn unreadable_bytes(&self) -> u64 {
        let compacted = self.compacted();
        let last = self.changes(compacted).take_while(|change| change.revision() == compacted);
        last.filter_map(KeyChange::before).filter(|it| it.is_live()).map(KeyRecord::bytes).sum()
    }

    pub(crate) fn needs_sweep(&self) -> bool {
        self.has_changes_before(self.compacted())
    }

    fn has_changes_before(&self, revision: i64) -> bool {
        self.state().history.first().is_some_and(|change| change.revision() < revision)
    }
}

impl KeyspaceState {
    /// Removes the oldest change from the history.
    fn sweep_first(&mut self, mut on_drop: impl FnMut(DroppedRecord)) {
        let Some(change) = self.history.first().cloned() else { return };
        assert!(change.revision() < self.compacted, "only compacted changes are swept");
        self.history.pop_front();
        self.swept_revision = change.revision();
        // A tombstone is dropped with its own change, even if a later one still points to it. So the
        // size equals that of a keyspace that is loaded from a snapshot.
        if let Some(before) = change.before().filter(|before| before.is_live()) {
            self.size.remove(before);
            on_drop(DroppedRecord::of(before));
        }
        let after = change.after();
        if planted!(KeepSweptDeletion) {
            // The tombstone stays in its segment.
        } else if change.is_deletion() {
            on_drop(DroppedRecord::of(after));
        }
        if change.is_deletion() {
            self.size.remove(after);
        }
        // A tombstone stays in the tree until its change is swept.
        let is_removed = if planted!(SweepNewest) { true } else { change.is_deletion() };
        let is_latest = |latest: &KeyRecord| latest.position == after.position;
        if is_removed && self.keys.get(change.raw_key()).is_some_and(is_latest) {
            self.keys.remove(change.raw_key());
        }
    }
}
