//! Collects the applied entries for the next view.

use bytes::Bytes;

use crate::base::applied::{AppliedEntries, AppliedEntry, Position};
use crate::raft::{Entry, EntryKind};
use crate::state::machine::{Applied, State, V3Change};

impl AppliedEntries {
    /// Adds an entry that is about to be applied to `state`.
    pub(crate) fn begin(&mut self, entry: &Entry, state: &State) {
        let Entry { term, index, kind, data } = entry.clone();
        let revision = state.keys.as_image().revision();
        // A snapshot may have replaced the entries in between.
        if self.entries.last().is_none_or(|last| last.index + 1 != index) {
            self.entries.clear();
            self.after = Position { index: index - 1, term: state.term, revision };
        }
        let is_conf_change = kind == EntryKind::ConfChange;
        self.entries.push(AppliedEntry {
            is_conf_change,
            term,
            index,
            data,
            revision,
            time: 0,
            earliest: None,
        });
    }

    /// Records the effect of that entry.
    pub(crate) fn finish(&mut self, applied: &Applied, state: &State) {
        let is_deferred = matches!(applied, Applied::Deferred);
        plant!(JournalDeferredEntry, let is_deferred = false);
        if is_deferred {
            self.entries.pop();
            return;
        }
        let Some(entry) = self.entries.last_mut() else { return };
        entry.revision = state.keys.as_image().revision();
        if applied.may_change_access() {
            self.access_changes.push(entry.clone());
        }
        let Applied::V3 { result: Ok(change), .. } = applied else { return };
        match change {
            // Anyone with the backup could use the token. Backups have no sessions anyway.
            V3Change::Authenticate(_) => entry.data = Bytes::new(),
            V3Change::LeaseRevoke { lease, deleted: Ok(1..) } => {
                self.deleted_leases.push((*lease, entry.revision));
            }
            _ => {}
        }
    }
}
