//! Counts the bytes that wait for a sync, which tells a busy disk from a hung one.

use alloc::collections::VecDeque;
use core::mem;

use serde::{Deserialize, Serialize};

use super::{Op, Ticket};

/// An estimate: a write counts towards the next sync, of any file.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct WriteBacklog {
    bytes_since_sync: u64,
    /// The pending syncs and their bytes, oldest first.
    syncs: VecDeque<(Ticket, u64)>,
}

impl WriteBacklog {
    pub(super) fn record(&mut self, op: &Op) {
        match op {
            Op::Write { bytes, .. } => self.bytes_since_sync += bytes.len() as u64,
            Op::Sync { ticket, .. } => {
                self.syncs.push_back((*ticket, mem::take(&mut self.bytes_since_sync)));
            }
            _ => {}
        }
    }

    /// Results arrive in the order of the operations, which is not that of their tickets: a batch of
    /// the log keeps its ticket while it waits for a new segment.
    pub(super) fn complete(&mut self, ticket: Ticket) {
        if let Some(at) = self.syncs.iter().position(|(sync, _)| *sync == ticket) {
            self.syncs.drain(..=at);
        }
    }

    pub(super) fn syncing_bytes(&self) -> u64 {
        self.syncs.iter().map(|(_, bytes)| bytes).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::disk::DiskOps;
    use crate::base::owner::Owner;

    #[test]
    fn bytes_count_until_their_own_sync_completes() {
        let mut ops = DiskOps::default();
        let [second, first] = [ops.ticket(), ops.ticket()];
        for (ticket, text) in [(first, "abc"), (second, "defgh")] {
            let file = ops.file();
            let write = Op::Write { file, at: 0, bytes: text.into() };
            ops.with_owner(Owner::Log, |ops| ops.extend([write, Op::Sync { file, ticket }]));
        }
        assert_eq!(ops.syncing_bytes(), 8);
        ops.take_owner(first);
        assert_eq!(ops.syncing_bytes(), 5);
        ops.take_owner(second);
        assert_eq!(ops.syncing_bytes(), 0);
    }
}
