//! The `v3_watch` oracle for a stream whose requests and responses cross a network. The client does
//! not know the member's state when a watch begins, only what the member has published meanwhile.
//!
//! - Create and cancel requests get their responses in order. Only invalid watches are refused.
//! - Each watch delivers the changes in its range exactly once and in order, whole revisions at a
//!   time. The member cancels it if, and only if, its next changes are compacted.
//! - Progress is reported only on request, never below a revision that the stream has sent, and only
//!   after all events up to it.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;

use quorate_core::proto::kv::Event;
use quorate_core::proto::watch::{WatchCreateRequest, WatchRequestUnion, WatchResponse};

use super::headers::{CallStart, Headers};
use crate::models::keyspace::covers;
use crate::oracle::v3::V3Oracles;

/// The watch ID in responses that belong to no watch, or to all watches.
const NO_WATCH: i64 = -1;

/// What a client knows about its stream.
#[derive(Debug, Default)]
pub(super) struct WatchStream {
    /// The create and cancel requests that have no response yet.
    requests: VecDeque<Request>,
    watches: BTreeMap<i64, Watch>,
    /// The watches that a compaction has canceled, from the revision at which they can resume.
    compacted: Vec<WatchCreateRequest>,
    open_progress_requests: u64,
    /// The highest revision in any response.
    highest: i64,
}

#[derive(Debug)]
enum Request {
    Create(WatchCreateRequest, CallStart),
    Cancel(i64),
}

#[derive(Debug)]
struct Watch {
    request: WatchCreateRequest,
    start: CallStart,
    /// The client has all changes before this revision.
    next: i64,
    /// The compacted revisions that the member may have had when the watch began.
    compacted: RangeInclusive<i64>,
}

impl WatchStream {
    /// Records a request that the client sends.
    pub(super) fn on_request(&mut self, request: &WatchRequestUnion, start: CallStart) {
        match request {
            WatchRequestUnion::CreateRequest(create) => {
                // An empty key stands for the lowest one.
                let key = if create.key.is_empty() { "\0".into() } else { create.key.clone() };
                let create = WatchCreateRequest { key, ..create.clone() };
                self.requests.push_back(Request::Create(create, start));
            }
            WatchRequestUnion::CancelRequest(cancel) => {
                self.requests.push_back(Request::Cancel(cancel.watch_id));
            }
            WatchRequestUnion::ProgressRequest(_) => self.open_progress_requests += 1,
        }
    }

    /// Checks a response.
    ///
    /// # Errors
    /// What is wrong with it.
    pub(super) fn on_response(
        &mut self,
        response: &WatchResponse,
        headers: &Headers,
        oracles: &V3Oracles,
    ) -> Result<(), String> {
        let revision = response.header.map_or(0, |header| header.revision);
        let highest = self.highest;
        self.highest = highest.max(revision);
        let id = response.watch_id;
        let has_status = response.created || response.canceled || id == NO_WATCH;
        // No response is long enough for fragments.
        if response.fragment || has_status && !response.events.is_empty() {
            return Err("it is malformed".to_owned());
        }
        if response.created {
            return self.on_created(response, revision, headers);
        }
        if id == NO_WATCH {
            if self.open_progress_requests == 0 || revision < highest {
                return Err(format!("progress was not requested, or goes back from {highest}"));
            }
            self.open_progress_requests -= 1;
            return self.watches.values_mut().try_for_each(|it| it.advance(&[], revision, oracles));
        }
        if response.canceled {
            return self.on_canceled(response, headers);
        }
        let watch = self.watches.get_mut(&id).ok_or("there is no such watch")?;
        let is_progress = watch.request.progress_notify && revision >= watch.next - 1;
        if response.events.is_empty() && !is_progress {
            return Err(format!("{watch:?} expects no such progress notification"));
        }
        watch.advance(&response.events, revision, oracles)
    }

    fn on_created(
        &mut self,
        response: &WatchResponse,
        revision: i64,
        headers: &Headers,
    ) -> Result<(), String> {
        let Some(Request::Create(request, start)) = self.take_request() else {
            return Err("the next request does not create a watch".to_owned());
        };
        let id = response.watch_id;
        let is_empty = !matches!(*request.range_end, [] | [0]) && request.range_end <= request.key;
        let is_duplicate = request.watch_id != 0 && self.watches.contains_key(&request.watch_id);
        if is_empty || is_duplicate || request.start_revision < 0 {
            let is_refused =
                response.canceled && id == NO_WATCH && !response.cancel_reason.is_empty();
            return if is_refused { Ok(()) } else { Err(format!("{request:?} is invalid")) };
        }
        let has_right_id = id >= 0 && [0, id].contains(&request.watch_id);
        if response.canceled || !has_right_id || self.watches.contains_key(&id) {
            return Err(format!("the request is {request:?}"));
        }
        if revision < start.received_here {
            return Err(format!("the member had served revision {}", start.received_here));
        }
        let next = if request.start_revision == 0 { revision + 1 } else { request.start_revision };
        let compacted = headers.compacted(&start);
        self.watches.insert(id, Watch { request, start, next, compacted });
        Ok(())
    }

    fn on_canceled(&mut self, response: &WatchResponse, headers: &Headers) -> Result<(), String> {
        let WatchResponse { watch_id: id, compact_revision, .. } = *response;
        if compact_revision == 0 {
            let is_requested = matches!(self.take_request(), Some(Request::Cancel(it)) if it == id);
            self.watches.remove(&id);
            return if is_requested { Ok(()) } else { Err("that was not requested".to_owned()) };
        }
        let watch = self.watches.remove(&id).ok_or("there is no such watch")?;
        let compacted = headers.compacted(&watch.start);
        if watch.next >= compact_revision || !compacted.contains(&compact_revision) {
            return Err(format!("the member has compacted {compacted:?}; the watch is {watch:?}"));
        }
        self.compacted.push(watch.resumed_at(compact_revision));
        Ok(())
    }

    /// Removes the request that gets the next response. Canceling an unknown watch gets none.
    fn take_request(&mut self) -> Option<Request> {
        let is_ignored = |request: &mut Request| matches!(request, Request::Cancel(id) if !self.watches.contains_key(id));
        while self.requests.pop_front_if(is_ignored).is_some() {}
        self.requests.pop_front()
    }

    /// The IDs of the open watches.
    pub(super) fn ids(&self) -> Vec<i64> {
        self.watches.keys().copied().collect()
    }

    /// Whether the member owes the response to a request.
    pub(super) fn awaits_response(&self) -> bool {
        self.requests.iter().any(|request| match request {
            Request::Create(..) => true,
            Request::Cancel(id) => self.watches.contains_key(id),
        })
    }

    /// Removes the request that resumes a watch after a compaction has canceled it.
    pub(super) fn take_compacted(&mut self) -> Option<WatchCreateRequest> {
        self.compacted.pop()
    }

    /// The requests that resume the watches on another stream.
    pub(super) fn into_resumed(self) -> Vec<WatchCreateRequest> {
        let open = self.watches.into_values().map(|watch| watch.resumed_at(watch.next));
        let requested = self.requests.into_iter().filter_map(|request| match request {
            Request::Create(request, _) => Some(request),
            Request::Cancel(_) => None,
        });
        open.chain(self.compacted).chain(requested).collect()
    }

    /// Describes a change up to `revision` that a watch has not delivered.
    pub(super) fn missing_event(&self, revision: i64, oracles: &V3Oracles) -> Option<String> {
        self.watches.values().find_map(|watch| {
            let event = *watch.events(revision, oracles)?.first()?;
            Some(format!("{watch:?} has not delivered {event:?}"))
        })
    }
}

impl Watch {
    /// Checks that `received` has the changes that the client lacks up to `revision`.
    fn advance(
        &mut self,
        received: &[Event],
        revision: i64,
        oracles: &V3Oracles,
    ) -> Result<(), String> {
        if self.next < *self.compacted.start() {
            return Err(format!("{self:?} begins before a compaction"));
        }
        if let Some(expected) = self.events(revision, oracles) {
            let is_sent_as =
                |(event, received): (&&Event, &Event)| self.is_sent_as(event, received);
            if expected.len() != received.len() || !expected.iter().zip(received).all(is_sent_as) {
                return Err(format!("{self:?} must get {expected:?}"));
            }
        }
        self.next = self.next.max(revision + 1);
        Ok(())
    }

    /// The changes that the client lacks up to `revision`. `None` if some were compacted before the
    /// oracles saw them.
    fn events<'a>(&self, revision: i64, oracles: &'a V3Oracles) -> Option<Vec<&'a Event>> {
        let WatchCreateRequest { key, range_end, filters, .. } = &self.request;
        let is_watched = |event: &&Event| {
            // The numbers of filters are those of the kinds of events that they leave out.
            !filters.contains(&event.r#type)
                && event.kv.as_ref().is_some_and(|kv| covers(key, range_end, &kv.key))
        };
        let mut events = Vec::new();
        // The first revision has no changes.
        for at in self.next.max(2)..=revision {
            events.extend(oracles.changes_at(at)?.iter().filter(is_watched));
        }
        Some(events)
    }

    /// An event has a `prev_kv` on request, unless that was compacted before the watch began.
    fn is_sent_as(&self, event: &Event, received: &Event) -> bool {
        let revision = event.kv.as_ref().map_or(0, |kv| kv.mod_revision);
        let [may_have, must_have] = [self.compacted.start(), self.compacted.end()]
            .map(|compacted| self.request.prev_kv && revision > *compacted);
        (event.r#type, &event.kv) == (received.r#type, &received.kv)
            && match received.prev_kv {
                Some(_) => may_have && received.prev_kv == event.prev_kv,
                None => !must_have || event.prev_kv.is_none(),
            }
    }

    fn resumed_at(&self, start_revision: i64) -> WatchCreateRequest {
        WatchCreateRequest { start_revision, ..self.request.clone() }
    }
}
