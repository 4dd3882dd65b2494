//! Forgetting old versions.

use serde::{Deserialize, Serialize};

use super::image::{KeyspaceImage, KeyspaceState};
use super::record::{KeyRecord, RecordId};
use super::segment;
use super::{Keyspace, KeyspaceError};
use crate::proto::kv::{CompactionRequest, CompactionResponse};

/// A record that was swept.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct DroppedRecord {
    pub(crate) id: RecordId,
    /// About how many bytes it takes in a segment.
    pub(crate) bytes: u32,
}

impl DroppedRecord {
    fn of(record: &KeyRecord) -> Self {
        let bytes = record.key().len() + record.value_len() + segment::RECORD_OVERHEAD;
        Self { id: record.id(), bytes: u32::try_from(bytes).unwrap_or(u32::MAX) }
    }
}

impl Keyspace {
    /// Drops the history before a revision. Readers see that at once. The memory is freed by
    /// [`sweep`](Self::sweep).
    ///
    /// # Errors
    /// If the revision is in the future, or not after that of the last compaction.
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

    /// Frees the memory of at most `steps` changes that are compacted. Returns whether more are
    /// left. Answers and hashes do not depend on it.
    ///
    /// Watches can still read what is not swept. So give them a moment after a compaction.
    pub fn sweep(&mut self, steps: usize) -> bool {
        self.sweep_before(self.image.compacted(), steps, drop)
    }

    /// As [`sweep`](Self::sweep), for the changes before `revision` only. `on_drop` sees each record
    /// that no checkpoint needs any more.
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
    /// The same keys at a revision that is higher by `by`, to which they are compacted.
    #[must_use]
    pub fn raised(mut self, by: i64) -> Self {
        let state = self.state_mut();
        state.revision = state.revision.saturating_add(by);
        state.compacted = state.revision;
        while self.needs_sweep() {
            self.state_mut().sweep_first(drop);
        }
        self
    }

    /// About how many bytes are kept only until the next compaction: those of keys as they were before
    /// the changes of the compacted revision. Nobody can read them.
    pub(crate) fn unreadable_bytes(&self) -> u64 {
        let compacted = self.compacted();
        let last = self.changes(compacted).take_while(|change| change.revision() == compacted);
        last.map(|change| change.before().map_or(0, |before| before.bytes())).sum()
    }

    /// Whether the history begins with a change that is compacted.
    pub(crate) fn needs_sweep(&self) -> bool {
        self.has_changes_before(self.compacted())
    }

    fn has_changes_before(&self, revision: i64) -> bool {
        self.state().history.first().is_some_and(|change| change.revision() < revision)
    }
}

impl KeyspaceState {
    /// Forgets the oldest change.
    fn sweep_first(&mut self, mut on_drop: impl FnMut(DroppedRecord)) {
        let Some(change) = self.history.first().cloned() else { return };
        self.history.pop_front();
        self.swept = change.revision();
        if let Some(before) = change.before() {
            self.size.remove(before);
            // A deletion was reported when its own change was swept.
            if before.is_live() {
                on_drop(DroppedRecord::of(before));
            }
        }
        if change.is_deletion() && !planted!(KeepSweptDeletion) {
            on_drop(DroppedRecord::of(change.after()));
        }
        // A deleted key stays in the tree as long as its deletion can be read.
        let after = change.after();
        let latest = self.keys.get(change.raw_key());
        let is_removed = change.is_deletion() || planted!(SweepNewest);
        if is_removed && latest.is_some_and(|key| key.position == after.position) {
            self.keys.remove(change.raw_key());
            self.size.remove(after);
        }
    }
}
