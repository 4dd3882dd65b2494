//! The event queue of the worlds `lockstep` and `migration`.
//!
//! The heap holds only times and slots. The events stay in a slab, because moving them within the
//! heap would cost more than handling them.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// How many bits the slot of an event takes.
const SLOT_BITS: u32 = 24;

/// Events, ordered by time and then by creation.
#[derive(Debug)]
pub(crate) struct EventQueue<E> {
    /// The time, the number of the event, and its slot, combined into one number for fast
    /// comparison.
    heap: BinaryHeap<Reverse<u128>>,
    slab: Vec<Option<E>>,
    free: Vec<u32>,
    next_seq: u64,
}

impl<E> EventQueue<E> {
    pub(crate) const fn new() -> Self {
        Self { heap: BinaryHeap::new(), slab: Vec::new(), free: Vec::new(), next_seq: 0 }
    }

    pub(crate) fn push(&mut self, time: u64, event: E) {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slab.push(None);
            self.slab.len() as u32 - 1
        });
        self.slab[slot as usize] = Some(event);
        assert!(slot < 1 << SLOT_BITS, "too many events are waiting");
        self.next_seq += 1;
        let when = u128::from(time) << 64 | u128::from(self.next_seq << SLOT_BITS);
        self.heap.push(Reverse(when | u128::from(slot)));
    }

    /// Takes the next event, unless it is later than `now`.
    pub(crate) fn pop_due(&mut self, now: u64) -> Option<E> {
        self.heap.peek().filter(|Reverse(key)| (key >> 64) as u64 <= now)?;
        self.pop().map(|(_, event)| event)
    }

    pub(crate) fn pop(&mut self) -> Option<(u64, E)> {
        let Reverse(key) = self.heap.pop()?;
        let slot = key as u32 % (1 << SLOT_BITS);
        self.free.push(slot);
        self.slab[slot as usize].take().map(|event| ((key >> 64) as u64, event))
    }
}

#[cfg(test)]
mod tests {
    use super::EventQueue;

    #[test]
    fn events_pop_by_time_then_insertion_order() {
        let mut queue = EventQueue::new();
        for (time, name) in [(5, 'c'), (1, 'a'), (5, 'd'), (3, 'b')] {
            queue.push(time, name);
        }
        let mut order = Vec::new();
        while let Some((_, name)) = queue.pop() {
            if name == 'b' {
                queue.push(5, 'e');
            }
            order.push(name);
        }
        assert_eq!(order, ['a', 'b', 'c', 'd', 'e']);
    }
}
