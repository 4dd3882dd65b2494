//! The recent events of the v2 store, for watches that start at a past index.

use alloc::collections::VecDeque;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Action, NodeView, StoreError, StoreErrorCode, StoreEvent, path};

/// The maximum number of events. etcd cannot read a dump with another capacity.
pub(crate) const CAPACITY: u64 = 1000;

/// The maximum size of the paths and values in the events, which the quota does not count. Without
/// it, 1000 writes of one large key could exhaust the memory. A small member has a lower limit.
const CAPACITY_BYTES: u64 = 64 << 20;

const CHUNK_EVENTS: usize = 16;

/// An event is `None` if it was dropped for its size.
type Chunk = Arc<Vec<Option<Arc<StoreEvent>>>>;

/// The last 1000 events of the store, or fewer if they are large, including refreshes. The history
/// has exactly one event per store index. All members have the same events, but a member with little
/// memory drops large ones sooner. Cloning is O(1).
///
/// Readers share nearly every version of the history. So it is stored in chunks, and an append has
/// to copy only the short last chunk.
#[derive(Clone)]
pub struct StoreHistory {
    /// Oldest first. The first chunk may begin with events before `start`.
    full_chunks: Arc<VecDeque<Chunk>>,
    tail: Chunk,
    /// The index of the first event in the first chunk.
    first: u64,
    /// The index of the oldest retained event, or `last + 1` if there is none.
    start: u64,
    /// The index of the latest event, retained or not.
    last: u64,
    /// The total [`event_bytes`] of the retained events.
    bytes: u64,
    max_bytes: u64,
}

impl StoreHistory {
    /// Creates an empty history for a store at index `last`.
    pub(crate) fn empty_at(last: u64) -> Self {
        let (full_chunks, tail) = Default::default();
        let (first, start) = (last + 1, last + 1);
        Self { full_chunks, tail, first, start, last, bytes: 0, max_bytes: CAPACITY_BYTES }
    }

    /// Drops all events, and continues at the index `last`.
    pub(super) fn restart_at(&mut self, last: u64) {
        *self = Self { max_bytes: self.max_bytes, ..Self::empty_at(last) };
    }

    /// Lowers the limit on the size of the events.
    pub(super) fn limit(&mut self, max_bytes: u64) {
        self.max_bytes = max_bytes.min(CAPACITY_BYTES);
        self.drop_excess();
    }

    /// Returns the size of the paths and values in the retained events.
    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the index of the oldest retained event, or [`last`](Self::last) + 1 if there is
    /// none.
    pub fn start(&self) -> u64 {
        self.start
    }

    /// Returns the index of the latest event.
    pub fn last(&self) -> u64 {
        self.last
    }

    /// Returns the event with this index, if it is retained.
    pub fn event(&self, index: u64) -> Option<&Arc<StoreEvent>> {
        if index < self.start || index > self.last {
            return None;
        }
        let at = usize::try_from(index - self.first).ok()?;
        self.full_chunks
            .get(at / CHUNK_EVENTS)
            .unwrap_or(&self.tail)
            .get(at % CHUNK_EVENTS)?
            .as_ref()
    }

    /// Returns the retained events in order.
    pub(crate) fn events(&self) -> impl Iterator<Item = &Arc<StoreEvent>> {
        (self.start..=self.last).filter_map(|index| self.event(index))
    }

    /// Returns the slots of etcd's ring buffer, where index `i` is in slot `(i - 1) % CAPACITY`.
    pub(crate) fn slots(&self) -> impl Iterator<Item = Option<&Arc<StoreEvent>>> {
        // The slots after that of the last event still hold events of the previous round.
        let round = self.last.saturating_sub(1) / CAPACITY * CAPACITY;
        (round + 1..=round + CAPACITY).map(move |index| {
            let before = index.checked_sub(CAPACITY).filter(|_| index > self.last);
            self.event(before.unwrap_or(index))
        })
    }

    /// Returns the first event at or after `since` that matches a watch of the clean `path`.
    ///
    /// As in etcd, the history matches more than live notification does: hidden keys match, and the
    /// removal of a directory matches every path with that textual prefix.
    ///
    /// # Errors
    /// `EventIndexCleared` (401) if events at or after `since` are no longer kept.
    pub fn scan(
        &self,
        path: &str,
        recursive: bool,
        since: u64,
    ) -> Result<Option<Arc<StoreEvent>>, StoreError> {
        plant!(SkipCleared, let since = since.max(self.start));
        if since < self.start {
            return Err(self.cleared_error(since));
        }
        plant!(MissFirstEvent, let since = since + 1);
        let events = (since..=self.last).filter_map(|index| self.event(index));
        Ok(events.filter(|event| matches_watch(event, path, recursive)).map(Arc::clone).next())
    }

    /// Returns the error for a watch that needs events which are no longer retained.
    pub(crate) fn cleared_error(&self, since: u64) -> StoreError {
        let cause = format!("the requested history has been cleared [{}/{since}]", self.start);
        StoreError { code: StoreErrorCode::EventIndexCleared, cause, index: self.last }
    }

    /// Appends an event. Panics if its index does not follow the last one.
    pub(crate) fn push(&mut self, event: Arc<StoreEvent>) {
        assert!(event.index == self.last + 1, "each index has one event");
        self.bytes += event_bytes(&event);
        if event.index - self.start >= CAPACITY {
            self.bytes -= self.event(self.start).map_or(0, |oldest| event_bytes(oldest));
            self.start += 1;
        }
        self.last = event.index;
        match Arc::get_mut(&mut self.tail) {
            Some(tail) => tail.push(Some(event)),
            None => {
                let mut tail = Vec::with_capacity(CHUNK_EVENTS);
                tail.extend_from_slice(&self.tail);
                tail.push(Some(event));
                self.tail = Arc::new(tail);
            }
        }
        self.drop_excess();
        if self.tail.len() == CHUNK_EVENTS {
            let full = Arc::make_mut(&mut self.full_chunks);
            full.push_back(core::mem::take(&mut self.tail));
            while self.start - self.first >= CHUNK_EVENTS as u64 {
                full.pop_front();
                self.first += CHUNK_EVENTS as u64;
            }
        }
    }

    /// See [`recount`](crate::node::inspect::recount).
    pub(super) fn recount(&self) {
        let events =
            (self.start..=self.last).map(|index| self.event(index).expect("it is retained"));
        let bytes: u64 = events.map(|event| event_bytes(event)).sum();
        assert_eq!(self.bytes, bytes, "the bytes of the history are counted");
    }

    /// Drops the oldest events until the rest fits, but never the latest. They are freed at once, because
    /// one chunk of large events can exceed the limit many times.
    fn drop_excess(&mut self) {
        while self.bytes > self.max_bytes && self.start < self.last {
            let at = (self.start - self.first) as usize;
            let full_chunks = Arc::make_mut(&mut self.full_chunks);
            let chunk = full_chunks.get_mut(at / CHUNK_EVENTS).unwrap_or(&mut self.tail);
            let oldest = Arc::make_mut(chunk)[at % CHUNK_EVENTS].take();
            self.bytes -= oldest.map_or(0, |oldest| event_bytes(&oldest));
            self.start += 1;
        }
    }
}

fn event_bytes(event: &StoreEvent) -> u64 {
    let nodes = [Some(&event.node), event.prev.as_ref()].into_iter().flatten();
    let len = |node: &NodeView| node.path.len() + node.value.as_ref().map_or(0, |it| it.len());
    nodes.map(len).sum::<usize>() as u64
}

/// Returns the ring buffer slot of the event with this index.
pub(crate) fn slot(index: u64) -> usize {
    usize::try_from(index.wrapping_sub(1) % CAPACITY).unwrap_or(0)
}

fn matches_watch(event: &StoreEvent, path: &str, recursive: bool) -> bool {
    if event.refresh {
        return false;
    }
    let changed = event.node.path.as_str();
    let dir_removed = matches!(event.action, Action::Delete | Action::Expire)
        && event.prev.as_ref().is_some_and(|prev| prev.dir);
    changed == path
        || (recursive && path::is_below(changed, path))
        || (dir_removed && path.starts_with(changed))
}
