//! Batches and messages that wait for the disk.
//!
//! Each batch that goes to the log has a ticket, and the log's tickets end in order. The gate of a
//! message names a ticket, and the message is held back until that ticket has ended.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::hash::{Hash, Hasher};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::base::disk::Ticket;
use crate::raft::{Gate, HardState, Message, Outgoing, WriteId};

/// Batches on their way to the disk, and the messages held back for them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Durability {
    /// The last batch whose term, vote or commit index counts.
    hard: Ticket,
    /// The last batch.
    log: Ticket,
    /// The last batch that is durable.
    durable: Ticket,
    batches: VecDeque<PendingBatch>,
    held: VecDeque<(Ticket, Message)>,
}

/// What Raft must be told when a batch is durable.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PendingBatch {
    ticket: Ticket,
    /// Term, vote and commit index, if they count.
    pub hard: Option<HardState>,
    /// The entries, if it has any.
    pub written: Option<WriteId>,
}

impl Durability {
    /// Records that a batch went to the disk under `ticket`.
    pub fn began(&mut self, ticket: Ticket, hard: Option<HardState>, written: Option<WriteId>) {
        assert!(ticket > self.log, "tickets ascend");
        self.log = ticket;
        if hard.is_some() {
            self.hard = ticket;
        }
        self.batches.push_back(PendingBatch { ticket, hard, written });
    }

    /// Records that everything up to `ticket` is durable. Returns what Raft must be told, in order.
    pub fn ended(&mut self, ticket: Ticket) -> Vec<PendingBatch> {
        self.durable = self.durable.max(ticket);
        let ready = self.batches.iter().take_while(|batch| batch.ticket <= ticket).count();
        self.batches.drain(..ready).collect()
    }

    /// Holds a message back until [`Durability::release`] may let it leave.
    pub fn hold(&mut self, outgoing: Outgoing) {
        let ticket = match outgoing.gate {
            Gate::HardState if planted!(VoteBeforeSync) => self.durable,
            Gate::HardState => self.hard,
            Gate::Log if planted!(AckBeforeSync) => self.hard,
            Gate::Log => self.log,
        };
        self.held.push_back((ticket, outgoing.message));
    }

    /// Passes the messages that may leave now to `send`, in the order in which they were made.
    pub fn release(&mut self, mut send: impl FnMut(Message)) {
        for _ in 0..self.held.len() {
            match self.held.pop_front() {
                Some((ticket, message)) if ticket <= self.durable => send(message),
                Some(waiting) => self.held.push_back(waiting),
                None => {}
            }
        }
    }

    /// Shows the data of each entry to `visit`, which must keep its length.
    pub(crate) fn for_each_data(&mut self, visit: &mut dyn FnMut(&mut Bytes)) {
        self.held.iter_mut().for_each(|(_, message)| message.for_each_data(visit));
    }

    /// Drops all messages that are held back.
    pub(crate) fn drop_held(&mut self) {
        self.held.clear();
    }

    /// The messages that are held back, and how many tickets each of them waits for.
    pub fn held(&self) -> impl Iterator<Item = (u64, &Message)> {
        self.held.iter().map(|(ticket, message)| (self.distance(*ticket), message))
    }

    const fn distance(&self, ticket: Ticket) -> u64 {
        ticket.0.saturating_sub(self.durable.0)
    }
}

/// For a model checker that explores all states. It matters only how far tickets are from being
/// durable, not how many there were. The messages that are held back are left to
/// [`Durability::held`], because it depends on the network whether their order matters.
impl Hash for Durability {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Self { hard, log, durable: _, batches, held: _ } = self;
        (self.distance(*hard), self.distance(*log), batches.len()).hash(state);
        for PendingBatch { ticket, hard, written } in batches {
            (self.distance(*ticket), hard, written).hash(state);
        }
    }
}
