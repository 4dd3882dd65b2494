//! A watcher gets every event exactly once, in order, or error 401. It never gets an event that did
//! not happen.
//!
//! Each watch is compared with the true events from the first index that it asked for: every event
//! that it gets must be the next one that concerns it. A watch may end, but it may not skip or
//! repeat an event. Error 401 is right only if the requested event is not among the last 1000.

use quorate_core::state::v2::store::{StoreError, StoreErrorCode, StoreEvent, Watch};

use super::event_history::{Delivery, EventHistory, delivery};
use super::{Kind, Violation};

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
    /// The lowest index that its next event may have. 0 while that is unknown: the client asked for
    /// the next event, and the watch has not begun yet.
    next: u64,
    /// The store index of the member when the watch began, once that is known.
    began: Option<u64>,
    /// The index of the last event it was told; 0 before the first.
    last_index: u64,
}

impl WatchOracle {
    /// A client asks to watch. Its earlier watch is over.
    pub fn on_request(&mut self, client: usize, request: &Watch) {
        if self.watches.len() <= client {
            self.watches.resize(client + 1, None);
        }
        let (watch, next) = (request.clone(), request.since);
        self.watches[client] =
            Some(WatchState { request: watch, next, began: None, last_index: 0 });
    }

    /// The client's watch is over.
    pub fn on_end(&mut self, client: usize) {
        if let Some(watch) = self.watches.get_mut(client) {
            *watch = None;
        }
    }

    /// The watch has begun at a member whose store index was `at`.
    pub fn on_begin(&mut self, client: usize, at: u64) {
        let Some(Some(watch)) = self.watches.get_mut(client) else { return };
        watch.began = Some(at);
        if watch.request.since == 0 {
            watch.next = watch.next.max(at + 1);
        }
    }

    /// The client gets an event.
    ///
    /// # Errors
    /// If it is not the next one.
    pub fn on_event(
        &mut self,
        client: usize,
        event: &StoreEvent,
        history: &EventHistory,
    ) -> Result<(), Violation> {
        let Some(Some(watch)) = self.watches.get_mut(client) else { return Ok(()) };
        let index = event.node.modified_index;
        let Watch { path, recursive, stream, .. } = &watch.request;
        if watch.last_index > 0 && !stream {
            return Err(violation(watch, index, "got a second event, but asked for one"));
        }
        if index < watch.next {
            let detail = format!("got index {index}, but expected {} or later", watch.next);
            return Err(violation(watch, index, &detail));
        }
        let expected = history.event(index);
        if expected.is_none_or(|expected| !is_same_event(expected, event)) {
            let detail = format!("got {event:?}, but the change was {expected:?}");
            return Err(violation(watch, index, &detail));
        }
        if delivery(event, path, *recursive) == Delivery::Never {
            return Err(violation(watch, index, &format!("got {event:?}, which is not watched")));
        }
        if let Some(missed) =
            (watch.next > 0).then(|| watch.first_required(history, index)).flatten()
        {
            let detail = format!("got index {index}, but not {missed}");
            return Err(violation(watch, missed, &detail));
        }
        (watch.last_index, watch.next) = (index, index + 1);
        Ok(())
    }

    /// The client's watch is refused.
    ///
    /// # Errors
    /// If the error is not 401, or the members still keep the requested events.
    pub fn on_error(&mut self, client: usize, error: &StoreError) -> Result<(), Violation> {
        let Some(Some(watch)) = self.watches.get_mut(client) else { return Ok(()) };
        let cleared = watch.next > 0 && watch.next + HISTORY_LEN <= error.index;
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
        // As in etcd, a watch that got an event of the past gets no other one, though a stream
        // stays open.
        let past = watch.last_index > 0 && watch.last_index <= began;
        let ended = past || watch.last_index > 0 && !watch.request.stream;
        if ended { None } else { watch.first_required(history, reached + 1) }
    }
}

impl WatchState {
    /// The first event before `end` that the watcher must be told next, if there is one.
    fn first_required(&self, history: &EventHistory, end: u64) -> Option<u64> {
        let Watch { path, recursive, .. } = &self.request;
        (self.next..end).find(|index| {
            let event = history.event(*index);
            event.is_some_and(|event| delivery(event, path, *recursive) == Delivery::Must)
        })
    }
}

/// Whether a client got the true event, as far as the answer shows that.
fn is_same_event(expected: &StoreEvent, actual: &StoreEvent) -> bool {
    let prev =
        |event: &StoreEvent| event.prev.as_ref().map(|p| (p.modified_index, p.value.clone()));
    expected.action == actual.action
        && expected.node.path == actual.node.path
        && expected.node.value == actual.node.value
        && expected.node.dir == actual.node.dir
        && expected.node.modified_index == actual.node.modified_index
        && expected.node.created_index == actual.node.created_index
        && prev(expected) == prev(actual)
}

fn violation(watch: &WatchState, index: u64, detail: &str) -> Violation {
    let detail = format!("{detail}; the watch is {:?}, begun at {:?}", watch.request, watch.began);
    Violation { kind: Kind::Safety, oracle: NAME, node: None, index: Some(index), detail }
}

#[cfg(test)]
mod tests;
