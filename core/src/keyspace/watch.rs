//! The watches of one client stream.
//!
//! A [`Stream`] keeps no events. It knows for each watch up to which revision the client has all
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

use super::image::State;
use super::interest::Index;
use super::{Error, Image};
use crate::base::span::Span;
use crate::messages::ResponseHeader;
use crate::messages::kv::Event;
use crate::messages::watch::{WatchCreateRequest, WatchResponse};

/// Longer messages are split, for clients that allow it. In bytes.
const MOST_OF_FRAGMENT: usize = 2 * 1024 * 1024;

/// The ID in answers that belong to no watch, or to all.
const NO_WATCH: i64 = -1;

/// The watches of one client stream.
#[derive(Clone, Debug)]
pub struct Stream {
    watches: BTreeMap<i64, Watch>,
    index: Index<i64>,
    /// The next ID that may be free.
    next_id: i64,
    /// Answers to requests, in the order of the requests.
    answers: VecDeque<WatchResponse>,
    /// What is left of a message that was split.
    rest: Option<Message>,
    /// The watches that read, in turn.
    reading: VecDeque<i64>,
    /// Waiting watches have all events up to this revision.
    looked_at: i64,
    /// The client has asked how far the stream is. It wants to hear at least of this revision.
    asked_for: Option<i64>,
    /// The highest revision in any message so far. Progress is never reported below it.
    sent: i64,
    /// The watches whose client is to be told how far they are.
    due: BTreeSet<i64>,
}

#[derive(Clone, Debug)]
struct Watch {
    key: Bytes,
    range_end: Bytes,
    /// As in the request.
    start_revision: i64,
    /// The client has all events before this revision.
    next: i64,
    /// Whether there may be events for it, so that it is among those that take turns.
    reads: bool,
    without_puts: bool,
    without_deletions: bool,
    /// Events after this revision have `prev_kv`. That of an older event was compacted when the watch
    /// began. Later compactions do not matter: Kubernetes lists all keys again if one is missing.
    prev_kv_after: i64,
    fragment: bool,
    progress_notify: bool,
    /// Whether nothing was sent since progress was last due.
    silent: bool,
}

/// Events for one watch.
#[derive(Clone, Debug)]
struct Message {
    watch: i64,
    /// The watch has all events up to this revision, once the message is sent.
    revision: i64,
    events: VecDeque<Event>,
}

impl Stream {
    /// A stream without watches.
    pub fn new() -> Self {
        Self {
            watches: BTreeMap::new(),
            index: Index::new(),
            next_id: 0,
            answers: VecDeque::new(),
            rest: None,
            reading: VecDeque::new(),
            looked_at: 0,
            asked_for: None,
            sent: 0,
            due: BTreeSet::new(),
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
        self.answers.len()
    }

    /// Begins a watch, and returns its ID. `None` if the request is refused, or its first events are
    /// compacted. Either way, the answer comes with [`next`](Self::next). The client must have the
    /// permission to read the keys.
    pub fn create(&mut self, image: &Image, request: &WatchCreateRequest) -> Option<i64> {
        let (key, range_end) = watched_range(request);
        if request.start_revision < 0 {
            self.refuse(image, ["etcdserver: ", &Error::Compacted.to_string()].concat());
            return None;
        }
        if Span::new(&key, &range_end).is_empty() {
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
        let created = WatchResponse { created: true, ..message(id, image.revision()) };
        self.answers.push_back(created);
        let next = match request.start_revision {
            0 => image.revision().saturating_add(1),
            start if planted!(WatchFromNext) => start + 1,
            start => start,
        };
        if next < image.compacted() {
            self.answers.push_back(compacted(id, image.state()));
            return None;
        }
        let reads = next <= image.revision().max(self.looked_at);
        if reads {
            self.reading.push_back(id);
        }
        self.index.add(id, key.clone(), range_end.clone());
        let watch = Watch {
            key,
            range_end,
            start_revision: request.start_revision,
            next,
            reads,
            without_puts: request.filters.contains(&0),
            without_deletions: request.filters.contains(&1),
            prev_kv_after: match request.prev_kv {
                true if planted!(CompactedPrevKv) => 0,
                true => image.compacted(),
                false => i64::MAX,
            },
            fragment: request.fragment,
            progress_notify: request.progress_notify,
            silent: true,
        };
        self.watches.insert(id, watch);
        Some(id)
    }

    /// Refuses to begin a watch.
    pub fn refuse(&mut self, image: &Image, cancel_reason: String) {
        self.answers.push_back(WatchResponse {
            created: true,
            canceled: true,
            cancel_reason,
            ..message(NO_WATCH, image.revision())
        });
    }

    /// Ends a watch. Returns false if there is none with this ID; then there is no answer either.
    pub fn cancel(&mut self, image: &Image, id: i64) -> bool {
        let found = self.end(id);
        if found {
            let canceled = WatchResponse { canceled: true, ..message(id, image.revision()) };
            self.answers.push_back(canceled);
        }
        found
    }

    /// The client asks up to which revision all watches are complete. The answer comes once they
    /// have all events up to the revision of `image`. There is none if a watch begins later.
    pub fn request_progress(&mut self, image: &Image) {
        self.asked_for = Some(image.revision());
    }

    /// To be called from time to time. Watches that want it and are silent will tell their client
    /// how far they are.
    pub fn progress_due(&mut self) {
        for (id, watch) in self.watches.iter_mut().filter(|(_, watch)| watch.progress_notify) {
            if watch.silent {
                self.due.insert(*id);
            }
            watch.silent = true;
        }
    }

    /// The next message for the client. `None` if there is none until the stream is woken, as
    /// [`Interest`](super::interest::Interest) tells. A message that is `canceled` ends its watch.
    /// The revision in `header` does not matter.
    ///
    /// A watch ends if the client is so slow that events are swept before they are sent.
    pub fn next(&mut self, image: &Image, header: ResponseHeader) -> Option<WatchResponse> {
        let rest = self.rest.take().map(|rest| self.send(rest));
        let answer = rest.or_else(|| self.answers.pop_front());
        let mut message = answer.or_else(|| self.next_events(image.state()))?;
        let revision = message.header.map_or(0, |own| own.revision);
        self.sent = self.sent.max(revision);
        message.header = Some(ResponseHeader { revision, ..header });
        Some(message)
    }

    fn next_events(&mut self, state: &State) -> Option<WatchResponse> {
        if state.revision < self.looked_at {
            return None;
        }
        loop {
            let asked = self.asked_for.is_some_and(|revision| revision <= self.looked_at);
            let reports = asked && (self.sent <= self.looked_at || planted!(ProgressGoesBack));
            // All watches stop at the revision to report, or steady writes would keep one ahead of it.
            let stops = reports && !planted!(ProgressGoesBack);
            let until = if stops { self.looked_at } else { state.revision };
            while let Some(id) = self.reading.pop_front() {
                let message = self.read(state, id, until);
                if message.is_some() {
                    return message;
                }
            }
            if self.asked_for.take_if(|_| reports).is_some()
                && !self.watches.is_empty()
                && self.watches.values().all(|watch| watch.start_revision <= self.looked_at)
            {
                return Some(message(NO_WATCH, self.looked_at));
            }
            if self.looked_at == state.revision {
                return self.next_progress();
            }
            self.look_at(state);
        }
    }

    /// Reads the next events of a watch, up to the revision `until`.
    fn read(&mut self, state: &State, id: i64, until: i64) -> Option<WatchResponse> {
        let watch = self.watches.get_mut(&id)?;
        if watch.next <= state.swept {
            self.end(id);
            return Some(compacted(id, state));
        }
        let (events, revision) = read::next_events(state, watch, until);
        watch.next = revision.saturating_add(i64::from(!planted!(WatchLastAgain)));
        watch.reads = revision < until;
        if watch.reads {
            self.reading.push_back(id);
        }
        if events.is_empty() {
            return None;
        }
        watch.silent = false;
        self.due.remove(&id);
        Some(self.send(Message { watch: id, revision, events: events.into() }))
    }

    /// Makes an answer of events. If the client allows it, a part of them is left for the next one.
    fn send(&mut self, mut rest: Message) -> WatchResponse {
        let mut response = message(rest.watch, rest.revision);
        if self.watches.get(&rest.watch).is_some_and(|watch| watch.fragment) {
            let mut size = 0;
            let mut fits = |event: &Event| {
                size += event.encoded_len() + 8;
                size <= MOST_OF_FRAGMENT
            };
            let count = rest.events.iter().take_while(|event| fits(event)).count().max(1);
            let fitting = count.min(rest.events.len());
            response.events = rest.events.drain(..fitting).collect();
            response.fragment = !rest.events.is_empty();
            self.rest = Some(rest).filter(|rest| !rest.events.is_empty());
        } else {
            response.events = Vec::from(rest.events);
        }
        response
    }

    /// Looks for the waiting watches that the changes since the last look concern.
    fn look_at(&mut self, state: &State) {
        let from = self.looked_at.saturating_add(i64::from(!planted!(WatchLastAgain)));
        let mut begin_to_read = |id: i64, watch: &mut Watch| {
            if !watch.reads {
                watch.reads = true;
                watch.next = watch.next.max(from);
                self.reading.push_back(id);
            }
        };
        // To look for changes of one watch costs about as much as to look at 8 changes.
        let few = state.history.len_since(from) <= 8 * (self.watches.len() as u64 + 8);
        if few && state.swept < from {
            for change in state.history.since(from) {
                self.index.find(change.raw_key(), |id| {
                    let watch = self.watches.get_mut(&id);
                    if let Some(watch) = watch.filter(|watch| watch.next <= change.revision()) {
                        begin_to_read(id, watch);
                    }
                });
            }
        } else {
            for (id, watch) in &mut self.watches {
                watch.next = watch.next.max(from);
                if watch.next <= state.swept || read::is_concerned(state, watch) {
                    begin_to_read(*id, watch);
                }
            }
        }
        self.looked_at = state.revision;
    }

    /// Tells the client of a silent watch how far it is.
    fn next_progress(&mut self) -> Option<WatchResponse> {
        while let Some(id) = self.due.pop_first() {
            let watch = self.watches.get(&id);
            if watch.is_some_and(|watch| watch.start_revision <= self.looked_at) {
                return Some(message(id, self.looked_at));
            }
        }
        None
    }

    fn end(&mut self, id: i64) -> bool {
        self.index.remove(id);
        self.due.remove(&id);
        self.reading.retain(|reading| *reading != id);
        self.rest.take_if(|rest| rest.watch == id);
        self.watches.remove(&id).is_some()
    }
}

impl Default for Stream {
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

fn message(watch_id: i64, revision: i64) -> WatchResponse {
    let header = Some(ResponseHeader { revision, ..ResponseHeader::default() });
    WatchResponse { header, watch_id, ..WatchResponse::default() }
}

/// Tells that a watch has ended because its next events are compacted.
fn compacted(id: i64, state: &State) -> WatchResponse {
    WatchResponse { canceled: true, compact_revision: state.compacted, ..message(id, 0) }
}

#[cfg(test)]
mod tests;
