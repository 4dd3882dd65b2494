//! The round-robin queue of a stream's unsynced watches.

use alloc::collections::BTreeMap;

/// A queue of watch IDs, from which any can be removed without a search.
#[derive(Clone, Debug, Default)]
pub(super) struct WatchQueue {
    by_ticket: BTreeMap<u64, i64>,
    last_ticket: u64,
}

impl WatchQueue {
    pub(super) fn len(&self) -> usize {
        self.by_ticket.len()
    }

    /// Returns the ticket for [`remove`](Self::remove).
    pub(super) fn push_back(&mut self, id: i64) -> u64 {
        self.last_ticket += 1;
        self.by_ticket.insert(self.last_ticket, id);
        self.last_ticket
    }

    pub(super) fn pop_front(&mut self) -> Option<i64> {
        self.by_ticket.pop_first().map(|(_, id)| id)
    }

    pub(super) fn remove(&mut self, ticket: u64) {
        self.by_ticket.remove(&ticket);
    }
}
