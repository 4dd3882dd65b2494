//! The disk of a member in the model checker: its durable state and its pending writes.

use std::collections::VecDeque;
use std::hash::{Hash, Hasher};

use quorate_core::base::disk::Ticket;
use quorate_core::base::id::LogId;
use quorate_core::raft::{Entry, HardState, WriteBatch};

/// Batches become durable in order, each atomically. A crash loses the pending ones.
#[derive(Clone, Debug)]
pub(crate) struct Disk {
    /// The durable hard state.
    pub(crate) hard: HardState,
    /// The durable entries.
    pub(crate) entries: Vec<Entry>,
    /// The batches that are being written.
    writes: VecDeque<Write>,
    /// The last ticket that was issued.
    last: Ticket,
}

#[derive(Clone, Debug)]
struct Write {
    ticket: Ticket,
    hard: HardState,
    entries: Vec<Entry>,
}

impl Disk {
    /// A disk on which this data is durable.
    pub(crate) const fn new(hard: HardState, entries: Vec<Entry>) -> Self {
        Self { hard, entries, writes: VecDeque::new(), last: Ticket(0) }
    }

    /// Begins to write a batch.
    pub(crate) fn write(&mut self, batch: &WriteBatch) -> Ticket {
        self.last.0 += 1;
        let write = Write { ticket: self.last, hard: batch.hard, entries: batch.entries.clone() };
        self.writes.push_back(write);
        self.last
    }

    /// Whether a batch is being written.
    pub(crate) fn is_busy(&self) -> bool {
        !self.writes.is_empty()
    }

    /// Makes the oldest batch durable.
    pub(crate) fn sync(&mut self) -> Option<Ticket> {
        let Write { ticket, hard, entries } = self.writes.pop_front()?;
        self.hard = hard;
        if let Some(first) = entries.first() {
            self.entries.retain(|entry| entry.index < first.index);
            self.entries.extend(entries);
        }
        Some(ticket)
    }

    /// Simulates a power loss.
    pub(crate) fn crash(&mut self) {
        self.writes.clear();
    }

    /// Whether an entry is durable here.
    pub(crate) fn holds(&self, id: LogId) -> bool {
        self.entries.iter().any(|entry| entry.id() == id)
    }
}

/// Tickets only number the writes, so states that differ only in tickets hash alike.
impl Hash for Disk {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Self { hard, entries, writes, last: _ } = self;
        (hard, entries, writes.len()).hash(state);
        for Write { ticket: _, hard, entries } in writes {
            (hard, entries).hash(state);
        }
    }
}
