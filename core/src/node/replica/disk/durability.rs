//! Holds back Raft messages until the log writes that they depend on are durable.
//!
//! Each batch written to the log has a ticket, and tickets complete in order. The [`Gate`] of a
//! message selects the ticket that the message waits for.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::hash::{Hash, Hasher};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::base::disk::Ticket;
use crate::raft::{Gate, HardState, Message, Outgoing, WriteId};

/// Bounds the memory of a member whose disk hangs: each message from the leader adds a response.
const MAX_HELD: usize = 1 << 16;

/// The batches that are not durable yet, and the messages that wait for them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Durability {
    /// The last batch that changed the hard state.
    hard: Ticket,
    /// The last batch.
    log: Ticket,
    /// The last batch that is durable.
    durable: Ticket,
    batches: VecDeque<PendingBatch>,
    held: VecDeque<(Ticket, Message)>,
    /// How many of the first held messages are known to wait.
    blocked: usize,
}

/// The writes to report to Raft once a batch is durable.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PendingBatch {
    ticket: Ticket,
    /// The term, vote and commit index, if the batch changes them.
    pub hard: Option<HardState>,
    /// The write of the batch's entries, if it has any.
    pub written: Option<WriteId>,
}

impl Durability {
    /// Records that a batch was submitted to the disk under `ticket`.
    pub fn record_submitted(
        &mut self,
        ticket: Ticket,
        hard: Option<HardState>,
        written: Option<WriteId>,
    ) {
        assert!(ticket > self.log, "tickets ascend");
        self.log = ticket;
        if hard.is_some() {
            self.hard = ticket;
        }
        self.batches.push_back(PendingBatch { ticket, hard, written });
    }

    /// Records that all batches up to `ticket` are durable, and returns them in order.
    pub fn mark_durable(&mut self, ticket: Ticket) -> Vec<PendingBatch> {
        self.durable = self.durable.max(ticket);
        self.blocked = 0;
        let ready = self.batches.iter().take_while(|batch| batch.ticket <= ticket).count();
        self.batches.drain(..ready).collect()
    }

    /// Holds a message until [`Durability::release`] finds its gate open.
    pub fn hold(&mut self, outgoing: Outgoing) {
        // A vote or an acknowledgement is a promise that must survive a crash. The batch with that
        // promise has already been submitted, and batches become durable in order. So the latest
        // ticket covers it.
        let ticket = match outgoing.gate {
            Gate::HardState => self.hard,
            Gate::Log => self.log,
        };
        plant!(VoteBeforeSync if outgoing.gate == Gate::HardState, let ticket = self.durable);
        plant!(AckBeforeSync if outgoing.gate == Gate::Log, let ticket = self.hard);
        self.held.push_back((ticket, outgoing.message));
    }

    /// Passes the messages whose batches are durable to `send`, in their original order.
    pub fn release(&mut self, mut send: impl FnMut(Message)) {
        self.held.rotate_left(self.blocked);
        for _ in self.blocked..self.held.len() {
            match self.held.pop_front() {
                Some((ticket, message)) if ticket <= self.durable => send(message),
                Some(waiting) => self.held.push_back(waiting),
                None => {}
            }
        }
        self.blocked = self.held.len();
    }

    /// Whether so many messages wait for the disk that the member should create no more.
    pub(crate) fn is_backlogged(&self) -> bool {
        self.held.len() >= MAX_HELD
    }

    /// Passes the data of each held entry to `visit`, which must preserve its length.
    pub(crate) fn for_each_data(&mut self, visit: &mut dyn FnMut(&mut Bytes)) {
        for (_, message) in &mut self.held {
            message.for_each_data(visit);
        }
    }

    pub(crate) fn drop_held(&mut self) {
        self.held.clear();
        self.blocked = 0;
    }

    /// The held messages, each with the number of tickets that it still waits for.
    pub fn held(&self) -> impl Iterator<Item = (u64, &Message)> {
        self.held.iter().map(|(ticket, message)| (self.distance(*ticket), message))
    }

    const fn distance(&self, ticket: Ticket) -> u64 {
        ticket.0.saturating_sub(self.durable.0)
    }
}

/// Hashes tickets relative to the durable one, so that a model checker merges equivalent states.
/// Held messages are left to [`Durability::held`], because only some networks preserve their order.
impl Hash for Durability {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Self { hard, log, durable: _, batches, held: _, blocked: _ } = self;
        (self.distance(*hard), self.distance(*log), batches.len()).hash(state);
        for PendingBatch { ticket, hard, written } in batches {
            (self.distance(*ticket), hard, written).hash(state);
        }
    }
}
