//! The recent events of the v2 store, for watches that start at a past index.

use alloc::collections::VecDeque;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Action, StoreError, StoreErrorCode, StoreEvent, path};

/// The maximum number of events. etcd cannot read a dump with another capacity.
pub(crate) const CAPACITY: u64 = 1000;

/// The maximum size of the paths and values in the events, which the quota does not count. Without
/// it, 1000 writes of one large key could exhaust the memory. All members must use the same limit.
const CAPACITY_BYTES: usize = 64 << 20;

const CHUNK_EVENTS: usize = 16;

/// The last 1000 events of the store, or fewer if they are large, including refreshes. The history
/// is replicated state, and has exactly one event per store index. Cloning is O(1).
///
/// Readers share nearly every version of the history. So it is stored in chunks, and an append has
/// to copy only the short last chunk.
#[derive(Clone)]
pub struct StoreHistory {
    /// Oldest first. The first chunk may begin with events before `start`.
    full_chunks: Arc<VecDeque<Arc<Vec<Arc<StoreEvent>>>>>,
    tail: Arc<Vec<Arc<StoreEvent>>>,
    /// The index of the first event in the first chunk.
    first: u64,
    /// The index of the oldest retained event, or `last + 1` if there is none.
    start: u64,
    /// The index of the latest event, retained or not.
    last: u64,
    /// The total [`event_bytes`] of the retained events.
    bytes: usize,
}

impl StoreHistory {
    /// Creates an empty history for a store at index `last`.
    pub(crate) fn empty_at(last: u64) -> Self {
        let (full_chunks, tail) = Default::default();
        Self { full_chunks, tail, first: last + 1, start: last + 1, last, bytes: 0 }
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
        self.full_chunks.get(at / CHUNK_EVENTS).unwrap_or(&self.tail).get(at % CHUNK_EVENTS)
    }

    /// Returns the retained events in order.
    pub(crate) fn events(&self) -> impl Iterator<Item = &Arc<StoreEvent>> {
        let skipped = usize::try_from(self.start - self.first).unwrap_or(usize::MAX);
        self.full_chunks.iter().chain([&self.tail]).flat_map(|chunk| chunk.iter()).skip(skipped)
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
        let is_cleared = since < self.start;
        plant!(SkipCleared, let is_cleared = false);
        if is_cleared {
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
        while (event.index - self.start >= CAPACITY || self.bytes > CAPACITY_BYTES)
            && let Some(oldest) = self.event(self.start)
        {
            self.bytes -= event_bytes(oldest);
            self.start += 1;
        }
        self.last = event.index;
        match Arc::get_mut(&mut self.tail) {
            Some(tail) => tail.push(event),
            None => {
                let mut tail = Vec::with_capacity(CHUNK_EVENTS);
                tail.extend_from_slice(&self.tail);
                tail.push(event);
                self.tail = Arc::new(tail);
            }
        }
        if self.tail.len() == CHUNK_EVENTS {
            let full = Arc::make_mut(&mut self.full_chunks);
            full.push_back(core::mem::take(&mut self.tail));
            while self.start - self.first >= CHUNK_EVENTS as u64 {
                full.pop_front();
                self.first += CHUNK_EVENTS as u64;
            }
        }
    }
}

fn event_bytes(event: &StoreEvent) -> usize {
    let nodes = [Some(&event.node), event.prev.as_ref()].into_iter().flatten();
    nodes.map(|node| node.path.len() + node.value.as_ref().map_or(0, |value| value.len())).sum()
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
