//! The watches of one client stream.
//!
//! A [`WatchStream`] keeps no events. It knows for each watch up to which revision the client has all
//! events, and reads the next ones from an image when the client is ready for more. So a slow client
//! costs nothing but its position.
//!
//! Most watches *wait*: they have all events up to the revision that the stream has looked at. When
//! it looks at a new image, the watches that the changes concern begin to *read*, and take turns.

mod read;
mod refuse;

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::Bytes;
use prost::Message as _;

use super::image::KeyspaceState;
use super::watch_index::RangeIndex;
use super::{KeyspaceError, KeyspaceImage};
use crate::proto::ResponseHeader;
use crate::proto::kv::Event;
use crate::proto::watch::{WatchCreateRequest, WatchResponse};
use crate::state::span::KeySpan;

/// Longer messages are split, for clients that allow it. In bytes.
const MAX_FRAGMENT_BYTES: usize = 2 * 1024 * 1024;

/// The ID in answers that belong to no watch, or to all.
const NO_WATCH: i64 = -1;

/// The watches of one client stream.
#[derive(Clone, Debug)]
pub struct WatchStream {
    watches: BTreeMap<i64, Watcher>,
    index: RangeIndex<i64>,
    /// The next ID that may be free.
    next_id: i64,
    /// Answers to requests, in the order of the requests.
    responses: VecDeque<WatchResponse>,
    /// What is left of a message that was split.
    fragment_rest: Option<EventBatch>,
    /// The watches that read, in turn.
    unsynced: VecDeque<i64>,
    /// Waiting watches have all events up to this revision.
    synced_to: i64,
    /// The client has asked how far the stream is. It wants to hear at least of this revision.
    progress_request: Option<i64>,
    /// The highest revision in any message so far. Progress is never reported below it.
    max_sent: i64,
    /// The watches whose client is to be told how far they are.
    progress_ids: BTreeSet<i64>,
}

#[derive(Clone, Debug)]
struct Watcher {
    key: Bytes,
    range_end: Bytes,
    /// As in the request.
    start_revision: i64,
    /// The client has all events before this revision.
    next: i64,
    /// Whether there may be events for it, so that it is among those that take turns.
    unsynced: bool,
    no_put: bool,
    no_delete: bool,
    /// Events after this revision have `prev_kv`. That of an older event was compacted when the watch
    /// began. Later compactions do not matter: Kubernetes lists all keys again if one is missing.
    prev_kv_after: i64,
    fragment: bool,
    progress_notify: bool,
    /// Whether nothing was sent since progress was last due.
    idle: bool,
}

/// Events for one watch.
#[derive(Clone, Debug)]
struct EventBatch {
    watch: i64,
    /// The watch has all events up to this revision, once the message is sent.
    revision: i64,
    events: VecDeque<Event>,
}

impl WatchStream {
    /// A stream without watches.
    pub fn new() -> Self {
        Self {
            watches: BTreeMap::new(),
            index: RangeIndex::new(),
            next_id: 0,
            responses: VecDeque::new(),
            fragment_rest: None,
            unsynced: VecDeque::new(),
            synced_to: 0,
            progress_request: None,
            max_sent: 0,
            progress_ids: BTreeSet::new(),
        }
    }

    /// How many watches there are.
    pub fn len(&self) -> usize {
        self.watches.len()
    }

    /// Whether there is no watch.
    pub fn is_empty(&self) -> bool {
        self.watches.is_empty()
    }

    /// How many answers to requests wait for the client. While there are many, take no more
    /// requests.
    pub fn unsent_answers(&self) -> usize {
        self.responses.len()
    }

    /// Begins a watch, and returns its ID. `None` if the request is refused, or its first events are
    /// compacted. Either way, the answer comes with [`next`](Self::next). The client must have the
    /// permission to read the keys.
    pub fn create(&mut self, image: &KeyspaceImage, request: &WatchCreateRequest) -> Option<i64> {
        let (key, range_end) = watched_range(request);
        if request.start_revision < 0 {
            self.refuse(image, ["etcdserver: ", &KeyspaceError::Compacted.to_string()].concat());
            return None;
        }
        if KeySpan::new(&key, &range_end).is_empty() {
            self.refuse(image, "mvcc: watcher range is empty".into());
            return None;
        }
        let mut id = request.watch_id;
        if id == 0 {
            while self.watches.contains_key(&self.next_id) {
                self.next_id += 1;
            }
            id = self.next_id;
            self.next_id += 1;
        } else if self.watches.contains_key(&id) {
            self.refuse(image, "mvcc: duplicate watch ID provided on the WatchStream".into());
            return None;
        }
        let created = WatchResponse { created: true, ..new_response(id, image.revision()) };
        self.responses.push_back(created);
        let next = match request.start_revision {
            0 => image.revision().saturating_add(1),
            start if planted!(WatchFromNext) => start + 1,
            start => start,
        };
        if next < image.compacted() {
            self.responses.push_back(compacted_response(id, image.state()));
            return None;
        }
        let unsynced = next <= image.revision().max(self.synced_to);
        if unsynced {
            self.unsynced.push_back(id);
        }
        self.index.add(id, key.clone(), range_end.clone());
        let watch = Watcher {
            key,
            range_end,
            start_revision: request.start_revision,
            next,
            unsynced,
            no_put: request.filters.contains(&0),
            no_delete: request.filters.contains(&1),
            prev_kv_after: match request.prev_kv {
                true if planted!(CompactedPrevKv) => 0,
                true => image.compacted(),
                false => i64::MAX,
            },
            fragment: request.fragment,
            progress_notify: request.progress_notify,
            idle: true,
        };
        self.watches.insert(id, watch);
        Some(id)
    }

    /// Refuses to begin a watch.
    pub fn refuse(&mut self, image: &KeyspaceImage, cancel_reason: String) {
        self.responses.push_back(WatchResponse {
            created: true,
            canceled: true,
            cancel_reason,
            ..new_response(NO_WATCH, image.revision())
        });
    }

    /// Ends a watch. Returns false if there is none with this ID; then there is no answer either.
    pub fn cancel(&mut self, image: &KeyspaceImage, id: i64) -> bool {
        let found = self.remove_watch(id);
        if found {
            let canceled = WatchResponse { canceled: true, ..new_response(id, image.revision()) };
            self.responses.push_back(canceled);
        }
        found
    }

    /// The client asks up to which revision all watches are complete. The answer comes once they
    /// have all events up to the revision of `image`. There is none if a watch begins later.
    pub fn request_progress(&mut self, image: &KeyspaceImage) {
        self.progress_request = Some(image.revision());
    }

    /// To be called from time to time. Watches that want it and are silent will tell their client
    /// how far they are.
    pub fn progress_due(&mut self) {
        for (id, watch) in self.watches.iter_mut().filter(|(_, watch)| watch.progress_notify) {
            if watch.idle {
                self.progress_ids.insert(*id);
            }
            watch.idle = true;
        }
    }

    /// The next message for the client. `None` if there is none until the stream is woken, as
    /// [`WatchIndex`](super::watch_index::WatchIndex) tells. A message that is `canceled` ends its watch.
    /// The revision in `header` does not matter.
    ///
    /// A watch ends if the client is so slow that events are swept before they are sent.
    pub fn next(&mut self, image: &KeyspaceImage, header: ResponseHeader) -> Option<WatchResponse> {
        let rest = self.fragment_rest.take().map(|rest| self.build_response(rest));
        let response = rest.or_else(|| self.responses.pop_front());
        let mut message = response.or_else(|| self.next_events(image.state()))?;
        let revision = message.header.map_or(0, |partial| partial.revision);
        self.max_sent = self.max_sent.max(revision);
        message.header = Some(ResponseHeader { revision, ..header });
        Some(message)
    }

    fn next_events(&mut self, state: &KeyspaceState) -> Option<WatchResponse> {
        if state.revision < self.synced_to {
            return None;
        }
        loop {
            let is_requested =
                self.progress_request.is_some_and(|revision| revision <= self.synced_to);
            let reports =
                is_requested && (self.max_sent <= self.synced_to || planted!(ProgressGoesBack));
            // All watches stop at the revision to report, or steady writes would keep one ahead of it.
            let stops = reports && !planted!(ProgressGoesBack);
            let until = if stops { self.synced_to } else { state.revision };
            while let Some(id) = self.unsynced.pop_front() {
                let message = self.read(state, id, until);
                if message.is_some() {
                    return message;
                }
            }
            if self.progress_request.take_if(|_| reports).is_some()
                && !self.watches.is_empty()
                && self.watches.values().all(|watch| watch.start_revision <= self.synced_to)
            {
                return Some(new_response(NO_WATCH, self.synced_to));
            }
            if self.synced_to == state.revision {
                return self.next_progress();
            }
            self.sync_to(state);
        }
    }

    /// Reads the next events of a watch, up to the revision `until`.
    fn read(&mut self, state: &KeyspaceState, id: i64, until: i64) -> Option<WatchResponse> {
        let watch = self.watches.get_mut(&id)?;
        if watch.next <= state.swept {
            self.remove_watch(id);
            return Some(compacted_response(id, state));
        }
        let (events, revision) = read::next_events(state, watch, until);
        watch.next = revision.saturating_add(i64::from(!planted!(WatchLastAgain)));
        watch.unsynced = revision < until;
        if watch.unsynced {
            self.unsynced.push_back(id);
        }
        if events.is_empty() {
            return None;
        }
        watch.idle = false;
        self.progress_ids.remove(&id);
        Some(self.build_response(EventBatch { watch: id, revision, events: events.into() }))
    }

    /// Makes an answer of events. If the client allows it, a part of them is left for the next one.
    fn build_response(&mut self, mut rest: EventBatch) -> WatchResponse {
        let mut response = new_response(rest.watch, rest.revision);
        if self.watches.get(&rest.watch).is_some_and(|watch| watch.fragment) {
            let mut size = 0;
            let mut fits = |event: &Event| {
                size += event.encoded_len() + 8;
                size <= MAX_FRAGMENT_BYTES
            };
            let count = rest.events.iter().take_while(|event| fits(event)).count().max(1);
            let fitting = count.min(rest.events.len());
            response.events = rest.events.drain(..fitting).collect();
            response.fragment = !rest.events.is_empty();
            self.fragment_rest = Some(rest).filter(|rest| !rest.events.is_empty());
        } else {
            response.events = Vec::from(rest.events);
        }
        response
    }

    /// Looks for the waiting watches that the changes since the last look concern.
    fn sync_to(&mut self, state: &KeyspaceState) {
        let from = self.synced_to.saturating_add(i64::from(!planted!(WatchLastAgain)));
        let mut mark_unsynced = |id: i64, watch: &mut Watcher| {
            if !watch.unsynced {
                watch.unsynced = true;
                watch.next = watch.next.max(from);
                self.unsynced.push_back(id);
            }
        };
        // To look for changes of one watch costs about as much as to look at 8 changes.
        let few = state.history.len_since(from) <= 8 * (self.watches.len() as u64 + 8);
        if few && state.swept < from {
            for change in state.history.since(from) {
                self.index.find(change.raw_key(), |id| {
                    let watch = self.watches.get_mut(&id);
                    if let Some(watch) = watch.filter(|watch| watch.next <= change.revision()) {
                        mark_unsynced(id, watch);
                    }
                });
            }
        } else {
            for (id, watch) in &mut self.watches {
                watch.next = watch.next.max(from);
                if watch.next <= state.swept || read::has_changes(state, watch) {
                    mark_unsynced(*id, watch);
                }
            }
        }
        self.synced_to = state.revision;
    }

    /// Tells the client of a silent watch how far it is.
    fn next_progress(&mut self) -> Option<WatchResponse> {
        while let Some(id) = self.progress_ids.pop_first() {
            let watch = self.watches.get(&id);
            if watch.is_some_and(|watch| watch.start_revision <= self.synced_to) {
                return Some(new_response(id, self.synced_to));
            }
        }
        None
    }

    fn remove_watch(&mut self, id: i64) -> bool {
        self.index.remove(id);
        self.progress_ids.remove(&id);
        self.unsynced.retain(|other| *other != id);
        self.fragment_rest.take_if(|rest| rest.watch == id);
        self.watches.remove(&id).is_some()
    }
}

impl Default for WatchStream {
    fn default() -> Self {
        Self::new()
    }
}

/// The range that a watch covers, as `key` and `range_end`. They are copies: the watch may last much
/// longer than the memory of the request should.
pub(super) fn watched_range(request: &WatchCreateRequest) -> (Bytes, Bytes) {
    let key = if request.key.is_empty() { b"\0" } else { &request.key[..] };
    (Bytes::copy_from_slice(key), Bytes::copy_from_slice(&request.range_end))
}

fn new_response(watch_id: i64, revision: i64) -> WatchResponse {
    let header = Some(ResponseHeader { revision, ..ResponseHeader::default() });
    WatchResponse { header, watch_id, ..WatchResponse::default() }
}

/// Tells that a watch has ended because its next events are compacted.
fn compacted_response(id: i64, state: &KeyspaceState) -> WatchResponse {
    WatchResponse { canceled: true, compact_revision: state.compacted, ..new_response(id, 0) }
}

#[cfg(test)]
mod tests;
