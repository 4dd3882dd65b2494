//! The event queue of `world`, ordered by time and then by creation.
//!
//! madsim's timers do not suffice: they cannot be cancelled, and simultaneous ones fire in random
//! order.

use std::collections::BTreeMap;
use std::task::Waker;

use super::Event;

/// Identifies a scheduled event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct EventKey {
    at: u64,
    seq: u64,
}

/// All scheduled events.
#[derive(Debug, Default)]
pub(super) struct Scheduler {
    events: BTreeMap<EventKey, Event>,
    last_seq: u64,
    /// When the task that executes events wakes next, and its waker.
    waiter: Option<(u64, Waker)>,
}

impl Scheduler {
    /// Schedules an event.
    pub(super) fn push(&mut self, at: u64, event: Event) -> EventKey {
        self.last_seq += 1;
        let key = EventKey { at, seq: self.last_seq };
        self.events.insert(key, event);
        if let Some((_, waker)) = self.waiter.take_if(|(wake_at, _)| at < *wake_at) {
            waker.wake();
        }
        key
    }

    /// Cancels an event, if it has not happened yet.
    pub(super) fn cancel(&mut self, key: EventKey) {
        self.events.remove(&key);
    }

    /// Cancels all events that match.
    pub(super) fn cancel_all(&mut self, matches: impl Fn(&Event) -> bool) {
        self.events.retain(|_, event| !matches(event));
    }

    /// Removes and returns the first event, if its time has come.
    pub(super) fn pop(&mut self, now: u64) -> Option<Event> {
        let first = self.events.first_entry()?;
        (first.key().at <= now).then(|| first.remove())
    }

    /// Returns the time of the next event, if any. Scheduling an earlier event then wakes `waker`.
    pub(super) fn register(&mut self, waker: &Waker) -> Option<u64> {
        let next = self.events.first_key_value().map(|(key, _)| key.at);
        self.waiter = Some((next.unwrap_or(u64::MAX), waker.clone()));
        next
    }

    /// Wakes the task that executes events.
    pub(super) fn wake(&mut self) {
        if let Some((_, waker)) = self.waiter.take() {
            waker.wake();
        }
    }

    /// Cancels all events.
    pub(super) fn clear(&mut self) {
        self.events.clear();
        self.waiter = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_pop_by_time_then_insertion_order_unless_cancelled() {
        let mut scheduler = Scheduler::default();
        scheduler.push(5, Event::PowerOn(3));
        scheduler.push(1, Event::PowerOn(1));
        let key = scheduler.push(3, Event::PowerOn(2));
        scheduler.push(5, Event::PowerOn(4));
        scheduler.cancel(key);
        let mut order = Vec::new();
        assert!(scheduler.pop(0).is_none());
        while let Some(event) = scheduler.pop(5) {
            let Event::PowerOn(number) = event else { panic!("{event:?}") };
            order.push(number);
        }
        assert_eq!(order, [1, 3, 4]);
    }
}
