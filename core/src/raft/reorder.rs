//! The follower's buffer for entries that arrive out of order.
//!
//! As in etcd, a follower rejects an append that leaves a gap. But it buffers the entries and
//! appends them once the gap is closed, so the leader has to resend only what was lost.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::Entry;

/// The approximate memory use of an entry, apart from its data.
const ENTRY_OVERHEAD: usize = 128;

/// Entries from one term's leader, by index. They stay valid for the term: a leader only appends.
#[derive(Clone, Debug, Default, Hash, Serialize, Deserialize)]
pub(super) struct ReorderBuffer {
    entries: BTreeMap<u64, Entry>,
    /// Bytes of their data.
    bytes: usize,
}

impl ReorderBuffer {
    /// Buffers as many of the entries as fit into a total of `max_bytes`.
    pub(super) fn insert(&mut self, entries: Vec<Entry>, max_bytes: usize) {
        for entry in entries {
            let bytes = self.bytes + entry.data.len();
            if bytes + (self.entries.len() + 1) * ENTRY_OVERHEAD > max_bytes {
                return;
            }
            if self.entries.insert(entry.index, entry).is_none() {
                self.bytes = bytes;
            }
        }
    }

    /// Moves the buffered entries that directly follow `entries` to the end of that list.
    pub(super) fn drain_into(&mut self, entries: &mut Vec<Entry>) {
        let Some(mut last) = entries.last().map(|entry| entry.index) else { return };
        while let Some(first) = self.entries.first_entry().filter(|e| *e.key() <= last + 1) {
            let entry = first.remove();
            self.bytes -= entry.data.len();
            if entry.index > last {
                last = entry.index;
                entries.push(entry);
            }
        }
    }

    pub(super) fn entries_mut(&mut self) -> impl Iterator<Item = &mut Entry> {
        self.entries.values_mut()
    }

    /// See [`recount`](crate::node::inspect::recount).
    pub(super) fn recount(&self) {
        let bytes: usize = self.entries.values().map(|entry| entry.data.len()).sum();
        assert_eq!(self.bytes, bytes, "the buffered bytes are counted");
    }

    /// The number of entries, and the bytes of their data.
    pub(super) fn size(&self) -> (usize, usize) {
        (self.entries.len(), self.bytes)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::super::EntryKind;
    use super::*;

    const MAX_BYTES: usize = 16 << 10;

    fn entries(indexes: impl IntoIterator<Item = u64>, bytes: usize) -> Vec<Entry> {
        let data: bytes::Bytes = vec![0; bytes].into();
        let entry = |index| Entry { term: 1, index, kind: EntryKind::Normal, data: data.clone() };
        indexes.into_iter().map(entry).collect()
    }

    fn drained(buffer: &mut ReorderBuffer, indexes: impl IntoIterator<Item = u64>) -> Vec<u64> {
        let mut drained = entries(indexes, 1);
        buffer.drain_into(&mut drained);
        drained.iter().map(|entry| entry.index).collect()
    }

    #[test]
    fn buffered_entries_are_drained_up_to_the_next_gap() {
        let mut buffer = ReorderBuffer::default();
        buffer.insert(entries([9], 10), MAX_BYTES);
        buffer.insert(entries([5, 6], 10), MAX_BYTES);
        buffer.insert(entries([4, 5], 10), MAX_BYTES);
        assert_eq!(buffer.size(), (4, 40));
        assert_eq!(drained(&mut buffer, [1, 2]), [1, 2]);
        assert_eq!(drained(&mut buffer, [3]), [3, 4, 5, 6]);
        assert_eq!(buffer.size(), (1, 10));
        assert_eq!(drained(&mut buffer, [7, 8, 9, 10]), [7, 8, 9, 10]);
        assert_eq!(buffer.size(), (0, 0));
    }

    #[test]
    fn reorder_buffer_is_bounded() {
        let mut buffer = ReorderBuffer::default();
        buffer.insert(entries(1..=20, 1 << 10), MAX_BYTES);
        assert_eq!(buffer.size().0, 14);
        let mut buffer = ReorderBuffer::default();
        buffer.insert(entries(1..=1000, 0), MAX_BYTES);
        assert_eq!(buffer.size().0, MAX_BYTES / ENTRY_OVERHEAD);
    }
}
