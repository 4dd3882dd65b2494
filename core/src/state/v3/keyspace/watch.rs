//! The watches of one client stream in the v3 API.
//!
//! A [`WatchStream`] buffers no events. It tracks the revision that each watch has reached, and
//! reads more events from an image when the client is ready. So a slow client costs no memory.
//!
//! As in etcd, a watch is *synced* if it has all events up to the stream's revision. A new image
//! makes the affected watches *unsynced*, and these read the history in round-robin order.

mod events;
mod queue;
mod read;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::string::{String, ToString as _};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::task::Poll;

use prost::Message as _;

pub use self::events::DeferredEvents;
use self::events::EventFilter;
use self::queue::WatchQueue;
use super::range_index::{RangeIndex, WatchedRange};
use super::{KeyspaceError, KeyspaceImage, KeyspaceState, Prefetch};
use crate::base::thresholds::Threshold;
use crate::proto::ResponseHeader;
use crate::proto::kv::Event;
use crate::proto::watch::{WatchCreateRequest, WatchResponse};

/// The watch ID in responses that belong to no watch, or to all watches.
const NO_WATCH: i64 = -1;

/// The watches of one client stream.
#[derive(Clone, Debug)]
pub struct WatchStream {
    watches: BTreeMap<i64, Watcher>,
    index: RangeIndex<i64>,
    /// The next candidate for an automatically assigned ID.
    next_id: i64,
    /// Pending responses to create and cancel requests, in request order.
    responses: VecDeque<WatchResponse>,
    /// The unsent part of a fragmented response.
    fragment_rest: Option<EventBatch>,
    /// The events that the last response lacks.
    deferred: Option<Box<DeferredEvents>>,
    /// The round-robin queue of unsynced watches.
    unsynced: WatchQueue,
    /// The changes that were visited since the stream last gave up its thread.
    work: usize,
    /// Synced watches have all events up to this revision.
    synced_to: i64,
    /// The minimum revision for the response to a pending progress request.
    progress_request: Option<i64>,
    /// No watch starts after this revision, so a progress request seldom has to look at each.
    max_start_revision: i64,
    /// The highest revision in any response so far. Progress is never reported below it.
    max_sent: i64,
    /// The watches that are due for a progress notification.
    progress_ids: BTreeSet<i64>,
    /// The last compaction that the watches [skip](Self::skip_compacted).
    compacted: i64,
    /// The first watch that has yet to skip it.
    skip_from: Option<i64>,
}

#[derive(Clone, Debug)]
struct Watcher {
    filter: EventFilter,
    start_revision: i64,
    /// The client has all events before this revision.
    next: i64,
    /// The ticket in the `unsynced` queue, if the watch may have unsent events.
    unsynced: Option<u64>,
    fragment: bool,
    progress_notify: bool,
    /// Whether no event was sent since the last progress interval.
    idle: bool,
}

/// The limits of a reader that shares its thread and its memory.
#[derive(Clone, Copy)]
struct Pace {
    prefetch: Option<Prefetch>,
    /// The memory that one response may hold.
    allowance: usize,
    max_work: usize,
}

impl Pace {
    const UNLIMITED: Self = Self { prefetch: None, allowance: usize::MAX, max_work: usize::MAX };
}

#[derive(Clone, Debug)]
struct EventBatch {
    watch: i64,
    /// The watch has all events up to this revision once the batch is sent.
    revision: i64,
    events: VecDeque<Event>,
}

impl WatchStream {
    /// Creates a stream without watches.
    pub fn new() -> Self {
        Self {
            watches: BTreeMap::new(),
            index: RangeIndex::new(),
            next_id: 0,
            responses: VecDeque::new(),
            fragment_rest: None,
            deferred: None,
            unsynced: WatchQueue::default(),
            work: 0,
            synced_to: 0,
            progress_request: None,
            max_start_revision: 0,
            max_sent: 0,
            progress_ids: BTreeSet::new(),
            compacted: 0,
            skip_from: None,
        }
    }

    /// Returns the number of watches.
    pub fn len(&self) -> usize {
        self.watches.len()
    }

    /// Whether there is no watch.
    pub fn is_empty(&self) -> bool {
        self.watches.is_empty()
    }

    /// Whether a watch has this ID. A canceled watch frees its ID before its last response is sent.
    pub fn contains(&self, id: i64) -> bool {
        self.watches.contains_key(&id)
    }

    /// Returns the number of watches that have yet to read a part of the history.
    pub fn unsynced(&self) -> usize {
        self.unsynced.len()
    }

    /// Returns the number of pending responses to requests. Apply backpressure while it is high.
    pub fn pending_responses(&self) -> usize {
        self.responses.len()
    }

    /// Creates a watch and returns its ID, or `None` if the request is invalid or its start
    /// revision is compacted. In both cases, [`next`](Self::next) returns the response. The caller
    /// must have checked the client's read permission.
    pub fn create(&mut self, image: &KeyspaceImage, request: &WatchCreateRequest) -> Option<i64> {
        let range = WatchedRange::of(request);
        if request.start_revision < 0 {
            self.refuse(image, ["etcdserver: ", &KeyspaceError::Compacted.to_string()].concat());
            return None;
        }
        if range.span().is_empty() {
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
            start => start,
        };
        plant!(WatchFromNext if request.start_revision != 0, let next = next + 1);
        if next < image.compacted() {
            self.responses.push_back(compacted_response(id, image.state()));
            return None;
        }
        let unsynced =
            (next <= image.revision().max(self.synced_to)).then(|| self.unsynced.push_back(id));
        self.index.add(id, Arc::clone(&range));
        let prev_kv_after = if request.prev_kv { image.compacted() } else { i64::MAX };
        plant!(CompactedPrevKv if request.prev_kv, let prev_kv_after = 0);
        let filter = EventFilter {
            range,
            no_put: request.filters.contains(&0),
            no_delete: request.filters.contains(&1),
            prev_kv_after,
        };
        let watch = Watcher {
            filter,
            start_revision: request.start_revision,
            next,
            unsynced,
            fragment: request.fragment,
            progress_notify: request.progress_notify,
            idle: true,
        };
        self.max_start_revision = self.max_start_revision.max(request.start_revision);
        self.watches.insert(id, watch);
        Some(id)
    }

    /// Rejects a create request with the given reason.
    pub fn refuse(&mut self, image: &KeyspaceImage, cancel_reason: String) {
        self.responses.push_back(WatchResponse {
            created: true,
            canceled: true,
            cancel_reason,
            ..new_response(NO_WATCH, image.revision())
        });
    }

    /// Cancels a watch. Returns false, and sends no response, if there is no such watch.
    pub fn cancel(&mut self, image: &KeyspaceImage, id: i64) -> bool {
        self.cancel_with_reason(image, id, String::new())
    }

    /// Cancels each watch for whose `key` and `range_end` the closure returns a reason, such as a
    /// revoked permission. The client gets the reason, and no further events of that watch.
    pub(crate) fn cancel_denied(
        &mut self,
        image: &KeyspaceImage,
        reason: impl Fn(&[u8], &[u8]) -> Option<String>,
    ) {
        let watches = self.watches.iter();
        let refused = watches.filter_map(|(id, watch)| {
            Some((*id, reason(&watch.filter.range.key, &watch.filter.range.range_end)?))
        });
        for (id, reason) in refused.collect::<Vec<_>>() {
            self.cancel_with_reason(image, id, reason);
        }
    }

    fn cancel_with_reason(
        &mut self,
        image: &KeyspaceImage,
        id: i64,
        cancel_reason: String,
    ) -> bool {
        plant!(KeepCanceledWatch if self.watches.contains_key(&id), {
            let response = new_response(id, image.revision());
            self.responses.push_back(WatchResponse { canceled: true, cancel_reason, ..response });
            return true;
        });
        let found = self.remove_watch(id);
        if found {
            let response = new_response(id, image.revision());
            self.responses.push_back(WatchResponse { canceled: true, cancel_reason, ..response });
        }
        found
    }

    /// Handles a progress request. The response is sent once all watches have reached the revision
    /// of `image`. There is no response if a watch starts at a later revision.
    pub fn request_progress(&mut self, image: &KeyspaceImage) {
        self.progress_request = Some(image.revision());
    }

    /// Schedules notifications for idle watches with `progress_notify`. Call this periodically.
    pub fn progress_due(&mut self) {
        for (id, watch) in self.watches.iter_mut().filter(|(_, watch)| watch.progress_notify) {
            if watch.idle {
                self.progress_ids.insert(*id);
            }
            watch.idle = true;
        }
    }

    /// Returns the next response, or `None` until [`WatchIndex`](super::watch_index::WatchIndex)
    /// wakes the stream. The revision in `header` is overwritten.
    ///
    /// A response with `canceled` is the last of its watch. A watch is canceled if the client is so
    /// slow that a compaction removes events from memory before they are sent.
    pub fn next(&mut self, image: &KeyspaceImage, header: ResponseHeader) -> Option<WatchResponse> {
        self.next_with(image, header, Pace::UNLIMITED)
    }

    /// Like [`next`](Self::next), but does not wait for the disk, and a response holds about `allowance`
    /// bytes at most. If it has no events, [`take_deferred`](Self::take_deferred) may have them.
    ///
    /// After a slice of work it is pending: the caller must let other tasks run, and call again.
    pub fn next_in_slice(
        &mut self,
        image: &KeyspaceImage,
        header: ResponseHeader,
        prefetch: Prefetch,
        allowance: usize,
    ) -> Poll<Option<WatchResponse>> {
        let max_work = image.thresholds().get(Threshold::SliceKeys);
        match self.next_with(image, header, Pace { prefetch: Some(prefetch), allowance, max_work })
        {
            None if core::mem::take(&mut self.work) >= max_work => Poll::Pending,
            response => Poll::Ready(response),
        }
    }

    /// Keeps the watches that have missed nothing alive across a compaction. Call this for each wake-up
    /// while no response can be sent. It is pending like [`next_in_slice`](Self::next_in_slice).
    pub fn follow_compaction(&mut self, image: &KeyspaceImage) -> Poll<()> {
        self.work = 0;
        self.skip_compacted(image.state(), image.thresholds().get(Threshold::SliceKeys));
        if self.skip_from.is_some() { Poll::Pending } else { Poll::Ready(()) }
    }

    /// Moves each watch past the compacted changes that precede its next event. After the sweep, it
    /// could not tell whether they concerned it, and would be canceled.
    fn skip_compacted(&mut self, state: &KeyspaceState, max_work: usize) {
        if state.compacted > self.compacted {
            (self.compacted, self.skip_from) = (state.compacted, Some(i64::MIN));
        }
        let Some(first) = self.skip_from.take() else { return };
        for (id, watch) in self.watches.range_mut(first..) {
            if self.work >= max_work {
                self.skip_from = Some(*id);
                return;
            }
            self.work += 1;
            if watch.unsynced.is_none() {
                watch.next = watch.next.max(self.synced_to.saturating_add(1));
            }
            if state.swept_revision < watch.next && watch.next < state.compacted {
                let change = read::first_change(state, watch, &mut self.work);
                watch.next = change.unwrap_or(i64::MAX).min(state.compacted);
            }
        }
    }

    /// Returns the events that [`next_in_slice`](Self::next_in_slice) has left out of its last response.
    pub fn take_deferred(&mut self) -> Option<DeferredEvents> {
        self.deferred.take().map(|events| *events)
    }

    fn next_with(
        &mut self,
        image: &KeyspaceImage,
        header: ResponseHeader,
        pace: Pace,
    ) -> Option<WatchResponse> {
        let rest = self.fragment_rest.take().map(|rest| self.build_response(image, rest));
        let response = rest.or_else(|| self.responses.pop_front());
        let mut message = response.or_else(|| self.next_events(image, pace))?;
        let revision = message.header.map_or(0, |partial| partial.revision);
        self.max_sent = self.max_sent.max(revision);
        message.header = Some(ResponseHeader { revision, ..header });
        Some(message)
    }

    fn next_events(&mut self, image: &KeyspaceImage, pace: Pace) -> Option<WatchResponse> {
        let state = image.state();
        if state.revision < self.synced_to {
            return None;
        }
        loop {
            // A backlog postpones the next sync, perhaps until after the sweep.
            if self.unsynced() > 0 {
                self.skip_compacted(state, pace.max_work);
            }
            let is_requested =
                self.progress_request.is_some_and(|revision| revision <= self.synced_to);
            let reports_progress = is_requested && self.max_sent <= self.synced_to;
            plant!(ProgressGoesBack, let reports_progress = is_requested);
            // While a progress response is due, stop all watches at its revision. Otherwise, steady
            // writes would always keep some watch ahead of that revision.
            let until = if reports_progress { self.synced_to } else { state.revision };
            plant!(ProgressGoesBack, let until = state.revision);
            while self.work < pace.max_work
                && let Some(id) = self.unsynced.pop_front()
            {
                let message = self.read(image, id, until, pace);
                if message.is_some() {
                    return message;
                }
            }
            if self.work >= pace.max_work {
                return None;
            }
            if self.progress_request.take_if(|_| reports_progress).is_some()
                && !self.watches.is_empty()
                && self.have_all_started()
            {
                return Some(new_response(NO_WATCH, self.synced_to));
            }
            if self.synced_to == state.revision {
                return self.next_progress();
            }
            self.sync_to(state);
        }
    }

    fn have_all_started(&mut self) -> bool {
        // The watch with that start may be gone.
        if self.max_start_revision > self.synced_to {
            let starts = self.watches.values().map(|watch| watch.start_revision);
            self.max_start_revision = starts.max().unwrap_or(0);
        }
        self.max_start_revision <= self.synced_to
    }

    /// Reads the next events of a watch, up to the revision `until`.
    fn read(
        &mut self,
        image: &KeyspaceImage,
        id: i64,
        until: i64,
        pace: Pace,
    ) -> Option<WatchResponse> {
        let state = image.state();
        let watch = self.watches.get_mut(&id)?;
        assert!(watch.unsynced.is_some(), "only unsynced watches are queued");
        if watch.next <= state.swept_revision {
            self.remove_watch(id);
            return Some(compacted_response(id, state));
        }
        let read::FoundEvents { mut events, is_deferred, positions, revision, work, .. } =
            read::next_events(state, watch, until, pace);
        self.work += work;
        if let Some(positions) = positions.filter(|_| is_deferred) {
            let image = image.with_prefetch(pace.prefetch);
            let mut deferred =
                DeferredEvents::new(image, watch.filter.clone(), positions, watch.fragment);
            (events, self.deferred) = match pace.prefetch {
                Some(_) => (Vec::new(), Some(Box::new(deferred))),
                None => (deferred.take(usize::MAX), None),
            };
        }
        watch.next = watch.next.max(revision.saturating_add(1));
        plant!(WatchLastAgain if revision >= until, watch.next = revision);
        watch.unsynced = (revision < until).then(|| self.unsynced.push_back(id));
        if events.is_empty() && self.deferred.is_none() {
            return None;
        }
        watch.idle = false;
        self.progress_ids.remove(&id);
        Some(self.build_response(image, EventBatch { watch: id, revision, events: events.into() }))
    }

    /// Builds a response from a batch. With fragmentation, excess events go to `fragment_rest`.
    fn build_response(&mut self, image: &KeyspaceImage, mut rest: EventBatch) -> WatchResponse {
        let mut response = new_response(rest.watch, rest.revision);
        if self.watches.get(&rest.watch).is_some_and(|watch| watch.fragment) {
            let mut size = 0;
            let mut fits = |event: &Event| {
                size += event.encoded_len() + 8;
                !image.thresholds().is_exceeded(Threshold::FragmentBytes, size)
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

    /// Advances `synced_to` to the revision of `state`, and marks the affected watches as unsynced.
    fn sync_to(&mut self, state: &KeyspaceState) {
        let from = self.synced_to.saturating_add(1);
        plant!(WatchLastAgain, let from = self.synced_to);
        let mut mark_unsynced = |id: i64, watch: &mut Watcher| {
            if watch.unsynced.is_none() {
                watch.unsynced = Some(self.unsynced.push_back(id));
                watch.next = watch.next.max(from);
            }
        };
        let max_scanned =
            state.thresholds.get(Threshold::ChangesPerWatch) * (self.watches.len() + 8);
        let has_many_changes = state.history.len_since(from) > max_scanned as u64;
        // The first sync of any stream has the whole history before it, so it is not counted.
        state
            .thresholds
            .mark_if(Threshold::ChangesPerWatch, has_many_changes && self.synced_to > 0);
        // Each change may concern all watches, so the matches have the same limit as the changes.
        let mut matches = 0;
        let is_scanned = !has_many_changes
            && state.swept_revision < from
            && state.history.since(from).all(|change| {
                self.index.find(change.raw_key(), |id| {
                    matches += 1;
                    let watch = self.watches.get_mut(&id);
                    if let Some(watch) = watch.filter(|watch| watch.next <= change.revision()) {
                        mark_unsynced(id, watch);
                    }
                });
                matches <= max_scanned
            });
        if !is_scanned {
            for (id, watch) in &mut self.watches {
                watch.next = watch.next.max(from);
                if watch.next <= state.swept_revision || read::has_changes(state, watch) {
                    mark_unsynced(*id, watch);
                }
            }
        }
        self.synced_to = state.revision;
    }

    /// Returns the next progress notification for an idle watch.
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
        if let Some(ticket) = self.watches.get(&id).and_then(|watch| watch.unsynced) {
            self.unsynced.remove(ticket);
        }
        self.fragment_rest.take_if(|rest| rest.watch == id);
        self.watches.remove(&id).is_some()
    }
}

impl Default for WatchStream {
    fn default() -> Self {
        Self::new()
    }
}

fn new_response(watch_id: i64, revision: i64) -> WatchResponse {
    let header = Some(ResponseHeader { revision, ..ResponseHeader::default() });
    WatchResponse { header, watch_id, ..WatchResponse::default() }
}

/// Builds the response that cancels a watch because its next events are compacted.
fn compacted_response(id: i64, state: &KeyspaceState) -> WatchResponse {
    WatchResponse { canceled: true, compact_revision: state.compacted, ..new_response(id, 0) }
}

#[cfg(test)]
mod tests;
