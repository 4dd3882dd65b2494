//! The last events of the whole store, for watchers that come late.

use alloc::collections::VecDeque;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Action, StoreError, StoreErrorCode, StoreEvent, path};

/// How many events are kept. etcd cannot read a dump with another capacity.
pub(crate) const CAPACITY: u64 = 1000;

/// The most bytes of paths and values in the events that are kept. The quota does not count them, so without
/// this a thousand writes of one large key could exhaust the memory. All members must use the same number.
const CAPACITY_BYTES: usize = 64 << 20;

/// How many events are shared in one piece.
const CHUNK_EVENTS: usize = 16;

/// The last 1000 events of the store, or fewer large ones: of all keys, silent refreshes included. Part of the
/// replicated state. Cloning is O(1).
///
/// Each index of the store has one event, so the event of an index is found by arithmetic.
///
/// Readers get nearly every version of the store, so nearly every event is added to a history that
/// is shared with them. The history is kept in pieces, so that only the last, short one must be
/// copied.
#[derive(Clone)]
pub struct StoreHistory {
    /// Full pieces, oldest first. Some events of the first piece may be too old to count.
    full_chunks: Arc<VecDeque<Arc<Vec<Arc<StoreEvent>>>>>,
    /// The events after those.
    tail: Arc<Vec<Arc<StoreEvent>>>,
    /// Index of the first event in the first piece.
    first: u64,
    /// Index of the oldest event that is kept; one more than `last` if there is none.
    start: u64,
    /// Index of the latest event, kept or not.
    last: u64,
    /// The [`event_bytes`] of those that are kept.
    bytes: usize,
}

impl StoreHistory {
    /// An empty history for a store at index `last`.
    pub(crate) fn empty_at(last: u64) -> Self {
        let (full, tail) = (Arc::default(), Arc::default());
        Self { full_chunks: full, tail, first: last + 1, start: last + 1, last, bytes: 0 }
    }

    /// Index of the oldest event that is kept; one more than [`last`](Self::last) if none is.
    pub fn start(&self) -> u64 {
        self.start
    }

    /// Index of the latest event.
    pub fn last(&self) -> u64 {
        self.last
    }

    /// The event with this index, if it is kept.
    pub fn event(&self, index: u64) -> Option<&Arc<StoreEvent>> {
        if index < self.start || index > self.last {
            return None;
        }
        let at = usize::try_from(index - self.first).ok()?;
        self.full_chunks.get(at / CHUNK_EVENTS).unwrap_or(&self.tail).get(at % CHUNK_EVENTS)
    }

    /// The events that are kept, in their order.
    pub(crate) fn events(&self) -> impl Iterator<Item = &Arc<StoreEvent>> {
        let skipped = usize::try_from(self.start - self.first).unwrap_or(usize::MAX);
        self.full_chunks.iter().chain([&self.tail]).flat_map(|chunk| chunk.iter()).skip(skipped)
    }

    /// All slots where etcd has them. The event of index `i` is in slot `(i - 1) % CAPACITY`.
    pub(crate) fn slots(&self) -> impl Iterator<Item = Option<&Arc<StoreEvent>>> {
        // The slots up to that of the last event hold events of this round. The slots after it
        // still hold events of the round before.
        let round = self.last.saturating_sub(1) / CAPACITY * CAPACITY;
        (round + 1..=round + CAPACITY).map(move |index| {
            let before = index.checked_sub(CAPACITY).filter(|_| index > self.last);
            self.event(before.unwrap_or(index))
        })
    }

    /// The first event at or after index `since` that matches a watch of a clean path; `None` if
    /// there is none yet.
    ///
    /// The rules are those of etcd for its history, which match more than those for live events:
    /// hidden keys count, and the removal of a directory matches every path that begins with the
    /// same text.
    ///
    /// # Errors
    /// 401 if events at or after `since` are no longer kept.
    pub fn scan(
        &self,
        path: &str,
        recursive: bool,
        since: u64,
    ) -> Result<Option<Arc<StoreEvent>>, StoreError> {
        if since < self.start && !planted!(SkipCleared) {
            return Err(self.cleared_error(since));
        }
        let since = since + u64::from(planted!(MissFirstEvent));
        let events = (since..=self.last).filter_map(|index| self.event(index));
        Ok(events.filter(|event| matches_watch(event, path, recursive)).map(Arc::clone).next())
    }

    /// The error for a watch that needs events which are no longer kept.
    pub(crate) fn cleared_error(&self, since: u64) -> StoreError {
        let cause = format!("the requested history has been cleared [{}/{since}]", self.start);
        StoreError { code: StoreErrorCode::EventIndexCleared, cause, index: self.last }
    }

    /// # Panics
    /// If the event does not follow the last one.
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

/// The slot of the event with this index.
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
