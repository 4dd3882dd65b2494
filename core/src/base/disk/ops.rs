//! Collects disk operations, and hands out tickets and file IDs.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{FileId, Op, Ticket};

/// The disk operations of one batch, in order, and the counters for tickets and file IDs. A node
/// has one script; all its parts that write files push to it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct DiskOps {
    #[serde(skip)]
    ops: Vec<Op>,
    last_ticket: u64,
    last_file: u64,
}

impl DiskOps {
    /// A ticket that was never handed out before.
    pub fn ticket(&mut self) -> Ticket {
        self.last_ticket += 1;
        Ticket(self.last_ticket)
    }

    /// A file ID that was never handed out before.
    pub fn file(&mut self) -> FileId {
        self.last_file += 1;
        FileId(self.last_file)
    }

    /// Adds an operation at the end.
    pub fn push(&mut self, op: Op) {
        self.ops.push(op);
    }

    /// Adds operations at the end, in order.
    pub fn extend(&mut self, ops: impl IntoIterator<Item = Op>) {
        self.ops.extend(ops);
    }

    /// Takes all operations.
    pub fn drain(&mut self) -> impl Iterator<Item = Op> + '_ {
        self.ops.drain(..)
    }
}
