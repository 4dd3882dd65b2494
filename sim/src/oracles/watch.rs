//! The `watch` oracle: a v2 watcher gets every event exactly once and in order, or error 401. It
//! never gets an event that did not happen.
//!
//! Each watch is compared with the reference events from its requested index: every event that it
//! gets must be the next matching one. A watch may end, but it may not skip or repeat an event.
//! Error 401 is correct only if the requested event is not among the last 1000.

use quorate_core::state::v2::store::{StoreError, StoreErrorCode, StoreEvent, Watch};

use super::Violation;
use super::event_history::{Delivery, EventHistory, delivery};
use super::plain_reads::was_written;
use crate::report::Subject;

const NAME: &str = "watch";

/// How many events members keep for late watchers.
const HISTORY_LEN: u64 = 1000;

/// The watches of all clients.
#[derive(Debug, Default)]
pub struct WatchOracle {
    /// By the number of the client.
    watches: Vec<Option<WatchState>>,
}

#[derive(Clone, Debug)]
struct WatchState {
    request: Watch,
    /// The lowest index that the next event may have. 0 while that is unknown: the client gave no
    /// index, and the watch has not begun yet.
    next: u64,
    /// The store index of the member when the watch began, once that is known.
    began: Option<u64>,
    /// The index of the last event received; 0 before the first.
    last_index: u64,
}

impl WatchOracle {
    /// Records a watch request, which replaces the client's earlier watch.
    pub fn on_request(&mut self, client: usize, request: &Watch) {
        if self.watches.len() <= client {
            self.watches.resize(client + 1, None);
        }
        let request = request.clone();
        self.watches[client] =
            Some(WatchState { next: request.since, request, began: None, last_index: 0 });
    }

    /// Records that the client's watch has ended.
    pub fn on_end(&mut self, client: usize) {
        if let Some(watch) = self.watches.get_mut(client) {
            *watch = None;
        }
    }

    /// Records that the watch has begun at a member whose store index was `at`.
    pub fn on_begin(&mut self, client: usize, at: u64) {
        let Some(Some(watch)) = self.watches.get_mut(client) else { return };
        watch.began = Some(at);
        if watch.request.since == 0 {
            watch.next = watch.next.max(at + 1);
        }
    }

    /// Checks an event that the client receives.
    ///
    /// # Errors
    /// If it is not the next matching event.
    pub fn on_event(
        &mut self,
        client: usize,
        event: &StoreEvent,
        history: &EventHistory,
    ) -> Result<(), Violation> {
        let Some(Some(watch)) = self.watches.get_mut(client) else { return Ok(()) };
        let index = event.node.modified_index;
        if watch.last_index > 0 && !watch.request.stream {
            return Err(violation(watch, index, "got a second event, but asked for one"));
        }
        if index < watch.next {
            let detail = format!("got index {index}, but expected {} or later", watch.next);
            return Err(violation(watch, index, &detail));
        }
        let expected = history.event(index);
        // A raise drops the events that were applied in the same batch, so no reference has them.
        if expected
            .map_or_else(|| !history.is_skipped(index), |expected| !is_same_event(expected, event))
        {
            let detail = format!("got {event:?}, but the change was {expected:?}");
            return Err(violation(watch, index, &detail));
        }
        if watch.delivery(event, history) == Delivery::Never {
            return Err(violation(watch, index, &format!("got {event:?}, which is not watched")));
        }
        if watch.next > 0
            && let Some(missed) = watch.first_required(history, index)
        {
            let detail = format!("got index {index}, but not {missed}");
            return Err(violation(watch, missed, &detail));
        }
        watch.last_index = index;
        watch.next = index + 1;
        Ok(())
    }

    /// Checks the error with which the client's watch is refused.
    ///
    /// # Errors
    /// If the error is not 401, or the members still keep the requested events.
    pub fn on_error(
        &mut self,
        client: usize,
        error: &StoreError,
        history: &EventHistory,
    ) -> Result<(), Violation> {
        let Some(Some(watch)) = self.watches.get_mut(client) else { return Ok(()) };
        let cleared = watch.next > 0
            && (watch.next + HISTORY_LEN <= error.index || history.is_skipped(watch.next));
        if error.code == StoreErrorCode::EventIndexCleared && cleared {
            return Ok(());
        }
        Err(violation(watch, watch.next, &format!("refused with {error:?}")))
    }

    /// The index of an event that the client should have received by now from a member at the store
    /// index `reached`, if there is one.
    pub fn missing(&self, client: usize, reached: u64, history: &EventHistory) -> Option<u64> {
        let watch = self.watches.get(client)?.as_ref()?;
        let began = watch.began?;
        // As in etcd, a watch that got a past event gets no further one, though a stream stays
        // open.
        let past = watch.last_index > 0 && watch.last_index <= began;
        let ended = past || watch.last_index > 0 && !watch.request.stream;
        if ended { None } else { watch.first_required(history, reached + 1) }
    }
}

impl WatchState {
    /// Whether the watcher is to receive an event. The rules for live events are stricter.
    fn delivery(&self, event: &StoreEvent, history: &EventHistory) -> Delivery {
        let Watch { path, recursive, .. } = &self.request;
        let index = event.node.modified_index;
        let delivery = delivery(event, path, *recursive);
        if delivery != Delivery::May || self.began.is_none_or(|began| index <= began) {
            return delivery;
        }
        match path.strip_prefix(&event.node.path) {
            // The event is below the watched path, and hidden.
            None => Delivery::Never,
            Some(rest) if !rest.starts_with('/') => Delivery::Never,
            // The event has removed a directory, and the watched node with it.
            Some(_) if was_written(path, index - 1, history) => Delivery::Must,
            Some(_) => Delivery::May,
        }
    }

    /// The first event before `end` that the watcher must receive next, if there is one.
    fn first_required(&self, history: &EventHistory, end: u64) -> Option<u64> {
        let mut events = history.events(self.next..end);
        events
            .find(|(_, event)| self.delivery(event, history) == Delivery::Must)
            .map(|(index, _)| index)
    }
}

/// Whether a client got the reference event, in all fields that the response contains.
fn is_same_event(expected: &StoreEvent, actual: &StoreEvent) -> bool {
    (expected.action, &expected.node, &expected.prev) == (actual.action, &actual.node, &actual.prev)
}

fn violation(watch: &WatchState, index: u64, detail: &str) -> Violation {
    let detail = format!("{detail}; the watch is {:?}, begun at {:?}", watch.request, watch.began);
    Violation::global(NAME, detail).at(index).about(Subject::key(&watch.request.path))
}

#[cfg(test)]
mod tests;
