//! Finds the entries that a leader has appended in its last loop iteration.

use quorate_core::raft::EntryKind;
use quorate_core::state::entry::request::EntryRequest;

use crate::environment::machine::Machine;

/// The end of one process's log at its previous loop iteration.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LogCursor(Option<u64>);

impl LogCursor {
    /// Returns the requests that the member has appended as the leader since the last call.
    pub(super) fn take_appended<M: Machine>(
        &mut self,
        machine: &M,
    ) -> impl Iterator<Item = EntryRequest> {
        let last = machine.last().index;
        let term = machine.raft_status().filter(|raft| raft.is_leader).map(|raft| raft.term);
        let seen = self.0.replace(last).filter(|_| term.is_some()).unwrap_or(last);
        (seen + 1..=last)
            .filter_map(|index| machine.entry(index))
            .filter(move |entry| Some(entry.term) == term && entry.kind == EntryKind::Normal)
            .filter_map(|entry| EntryRequest::decode(&entry.data).ok())
    }
}
