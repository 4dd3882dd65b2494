//! The `watch_streams` oracle: each message on a stream with several watches is the one that the
//! model of the keyspace predicts.
//!
//! Requests get their responses in order. A watch gets exactly the model's events, until the client
//! cancels it or its next events are compacted. Progress notifications skip no event, and are sent
//! when they are due. Only large messages are fragmented, and only if the client allows that.

use std::collections::{BTreeMap, VecDeque};

use prost::Message as _;
use quorate_core::proto::kv::Event;
use quorate_core::proto::watch::{WatchCreateRequest, WatchRequestUnion, WatchResponse};

use super::Violation;
use super::keyspace_model::KeyspaceOracle;
use crate::models::keyspace::{KeyspaceModel, covers, revision_of};

const NAME: &str = "watch_streams";

/// The watch ID of a message that concerns no watch, or all of them.
const NO_WATCH: i64 = -1;

const MAX_FRAGMENT_BYTES: usize = 2 << 20;

/// What a client knows about its stream.
#[derive(Debug, Default)]
pub struct StreamOracle {
    watches: BTreeMap<i64, Watch>,
    /// The requests to create or cancel a watch that have no response yet.
    pending: VecDeque<WatchRequestUnion>,
    /// The next candidate for a watch ID that the member chooses.
    next_id: i64,
    /// The highest revision in any message.
    highest: i64,
    /// How many progress requests have no response.
    progress_requests: u64,
    /// Whether one of them must get a response. A watch that starts in the future prevents that.
    is_progress_due: bool,
    /// Whether the model has missed a message, so that later ones cannot be checked.
    is_unchecked: bool,
}

#[derive(Debug)]
struct Watch {
    request: WatchCreateRequest,
    /// The messages have told the client about all revisions before this one.
    next: i64,
    /// No event before this revision is outstanding; at least `next`.
    scanned: i64,
    /// The bounds of the compacted revision when the watch was created.
    compacted: (i64, i64),
    /// The events of the fragments so far.
    fragments: Vec<Event>,
    /// Whether the watch has had no event in the current progress interval.
    is_idle: bool,
    is_progress_due: bool,
}

impl StreamOracle {
    /// The IDs of the watches that the client knows of.
    pub fn watch_ids(&self) -> impl ExactSizeIterator<Item = i64> {
        self.watches.keys().copied()
    }

    /// Records a request of the client.
    pub fn on_request(&mut self, request: &WatchRequestUnion) {
        if let WatchRequestUnion::ProgressRequest(_) = request {
            self.progress_requests += 1;
            self.is_progress_due = self.pending.is_empty()
                && !self.watches.is_empty()
                && self.watches.values().all(|it| it.request.start_revision <= self.highest);
        } else {
            self.is_progress_due = false;
            self.pending.push_back(request.clone());
        }
    }

    /// Records that the member's progress interval has ended, if the world knows that.
    pub fn on_progress_interval(&mut self) {
        for watch in self.watches.values_mut().filter(|watch| watch.request.progress_notify) {
            watch.is_progress_due |= watch.is_idle && watch.request.start_revision <= self.highest;
            watch.is_idle = true;
        }
    }

    pub(super) fn on_message(
        &mut self,
        message: &WatchResponse,
        keyspace: &KeyspaceOracle,
    ) -> Result<(), Violation> {
        self.is_unchecked |= !keyspace.log.is_current();
        if self.is_unchecked {
            return Ok(());
        }
        let revision = message.header.map_or(0, |header| header.revision);
        let verdict = if revision > keyspace.model.now().revision {
            Err("its revision is in the future".to_owned())
        } else if message.created {
            self.on_created(message, revision, keyspace)
        } else if message.canceled {
            self.on_canceled(message, revision, keyspace)
        } else if message.events.is_empty() {
            self.on_progress(message, revision, &keyspace.model)
        } else {
            self.on_events(message, revision, &keyspace.model)
        };
        self.highest = self.highest.max(revision);
        verdict.map_err(|why| Violation::global(NAME, format!("got {message:?}, but {why}")))
    }

    /// Takes the first pending request that needs a response. The cancellation of an unknown watch
    /// needs none.
    fn take_request(&mut self) -> Option<WatchRequestUnion> {
        std::iter::from_fn(|| self.pending.pop_front()).find(|request| match request {
            WatchRequestUnion::CancelRequest(it) => self.watches.contains_key(&it.watch_id),
            _ => true,
        })
    }

    fn on_created(
        &mut self,
        message: &WatchResponse,
        revision: i64,
        keyspace: &KeyspaceOracle,
    ) -> Result<(), String> {
        let mut request = match self.take_request() {
            Some(WatchRequestUnion::CreateRequest(request)) => request,
            other => return Err(format!("the next request is {other:?}")),
        };
        if request.key.is_empty() {
            request.key = "\0".into();
        }
        if let Some(reason) = self.refusal(&request) {
            let cancel_reason = reason.to_owned();
            let refused =
                WatchResponse { created: true, canceled: true, ..plain(message, NO_WATCH) };
            return expect(message, &WatchResponse { cancel_reason, ..refused });
        }
        let mut id = request.watch_id;
        if id == 0 {
            id = (self.next_id..i64::MAX).find(|id| !self.watches.contains_key(id)).unwrap_or(0);
            self.next_id = id + 1;
        }
        let next = if request.start_revision == 0 { revision + 1 } else { request.start_revision };
        let watch = Watch {
            request,
            next,
            scanned: next,
            compacted: keyspace.compacted_at(revision).ok_or("there is no such revision")?,
            fragments: Vec::new(),
            is_idle: true,
            is_progress_due: false,
        };
        self.watches.insert(id, watch);
        expect(message, &WatchResponse { created: true, ..plain(message, id) })
    }

    fn refusal(&self, request: &WatchCreateRequest) -> Option<&'static str> {
        if request.start_revision < 0 {
            Some("etcdserver: mvcc: required revision has been compacted")
        } else if !covers(&request.key, &request.range_end, &request.key) {
            Some("mvcc: watcher range is empty")
        } else if request.watch_id != 0 && self.watches.contains_key(&request.watch_id) {
            Some("mvcc: duplicate watch ID provided on the WatchStream")
        } else {
            None
        }
    }

    fn on_canceled(
        &mut self,
        message: &WatchResponse,
        revision: i64,
        keyspace: &KeyspaceOracle,
    ) -> Result<(), String> {
        let WatchResponse { watch_id, compact_revision, .. } = *message;
        if compact_revision == 0 {
            match self.take_request() {
                Some(WatchRequestUnion::CancelRequest(it)) if it.watch_id == watch_id => {}
                other => return Err(format!("the next request is {other:?}")),
            }
        }
        self.is_progress_due = false;
        let watch = self.watches.remove(&watch_id).ok_or("there is no such watch")?;
        let is_compacted =
            watch.next < compact_revision && keyspace.has_compaction(compact_revision);
        if compact_revision != 0 && (!is_compacted || revision != 0) {
            return Err(format!("the watch is {watch:?}"));
        }
        let expected =
            WatchResponse { canceled: true, compact_revision, ..plain(message, watch_id) };
        expect(message, &expected)
    }

    fn on_progress(
        &mut self,
        message: &WatchResponse,
        revision: i64,
        model: &KeyspaceModel,
    ) -> Result<(), String> {
        if revision < self.highest {
            return Err(format!("the stream has already sent revision {}", self.highest));
        }
        let id = message.watch_id;
        if id == NO_WATCH {
            self.progress_requests =
                self.progress_requests.checked_sub(1).ok_or("the client has not asked")?;
            self.is_progress_due = false;
        } else {
            let watch = self.watches.get_mut(&id).filter(|watch| watch.request.progress_notify);
            watch.ok_or("the client has not asked")?.is_progress_due = false;
        }
        for (_, watch) in self.watches.iter_mut().filter(|(it, _)| id == NO_WATCH || id == **it) {
            if watch.request.start_revision > revision {
                return Err(format!("a watch starts later: {watch:?}"));
            }
            watch.check_events(&[], revision, model)?;
            watch.next = watch.next.max(revision + 1);
        }
        expect(message, &plain(message, id))
    }

    fn on_events(
        &mut self,
        message: &WatchResponse,
        revision: i64,
        model: &KeyspaceModel,
    ) -> Result<(), String> {
        let watch = self.watches.get_mut(&message.watch_id).ok_or("there is no such watch")?;
        if message.compact_revision != 0 || !message.cancel_reason.is_empty() {
            return Err("the watch is not canceled".to_owned());
        }
        let bytes = || message.events.iter().map(Event::encoded_len).sum::<usize>();
        let is_oversized = || message.events.len() > 1 && bytes() > MAX_FRAGMENT_BYTES;
        if if watch.request.fragment { is_oversized() } else { message.fragment } {
            return Err(format!("the watch has `fragment: {}`", watch.request.fragment));
        }
        (watch.is_idle, watch.is_progress_due) = (false, false);
        watch.fragments.extend_from_slice(&message.events);
        if message.fragment {
            return Ok(());
        }
        let events = std::mem::take(&mut watch.fragments);
        let framed_bytes = || events.iter().map(|event| event.encoded_len() + 8).sum::<usize>();
        if events.len() > message.events.len() && framed_bytes() <= MAX_FRAGMENT_BYTES {
            return Err("the events fit into one message".to_owned());
        }
        watch.check_events(&events, revision, model)?;
        watch.next = revision + 1;
        Ok(())
    }

    pub(super) fn on_idle(
        &mut self,
        revision: i64,
        keyspace: &KeyspaceOracle,
    ) -> Result<(), Violation> {
        if self.is_unchecked || !keyspace.log.is_current() {
            return Ok(());
        }
        let verdict = if let Some(request) = self.take_request() {
            Err(format!("{request:?} has no response"))
        } else if self.is_progress_due || self.watches.values().any(|it| it.is_progress_due) {
            Err(format!("a progress notification is due: {self:?}"))
        } else {
            let mut watches = self.watches.values_mut();
            watches.try_for_each(|watch| watch.check_events(&[], revision, &keyspace.model))
        };
        verdict.map_err(|why| {
            Violation::global(NAME, format!("the stream is idle at revision {revision}, but {why}"))
        })
    }
}

impl Watch {
    /// Checks that `received` are the outstanding events up to `revision`.
    fn check_events(
        &mut self,
        received: &[Event],
        revision: i64,
        model: &KeyspaceModel,
    ) -> Result<(), String> {
        if self.next < self.compacted.0 {
            return Err(format!("this watch starts at a compacted revision: {self:?}"));
        }
        let WatchCreateRequest { key, range_end, filters, .. } = &self.request;
        let expected = model.events(self.scanned, revision).iter().filter(|event| {
            // The number of a filter is that of the event type that it removes.
            !filters.contains(&event.r#type)
                && event.kv.as_ref().is_some_and(|kv| covers(key, range_end, &kv.key))
        });
        let mut pairs = expected.clone().zip(received);
        if expected.clone().count() != received.len() || !pairs.all(|(a, b)| self.is_sent_as(a, b))
        {
            let expected: Vec<_> = expected.collect();
            return Err(format!("the model has {expected:?} for {self:?}"));
        }
        self.scanned = self.scanned.max(revision + 1);
        Ok(())
    }

    /// An event lacks its `prev_kv` if that was compacted before the watch began.
    fn is_sent_as(&self, change: &Event, sent: &Event) -> bool {
        let (lowest, highest) = self.compacted;
        let has_prev_kv = self.request.prev_kv
            && revision_of(change) > if sent.prev_kv.is_some() { lowest } else { highest };
        (sent.r#type, &sent.kv) == (change.r#type, &change.kv)
            && sent.prev_kv.as_ref() == change.prev_kv.as_ref().filter(|_| has_prev_kv)
    }
}

/// A message with only the header of `message`, and a watch ID.
fn plain(message: &WatchResponse, watch_id: i64) -> WatchResponse {
    WatchResponse { header: message.header, watch_id, ..WatchResponse::default() }
}

fn expect(message: &WatchResponse, expected: &WatchResponse) -> Result<(), String> {
    if message == expected { Ok(()) } else { Err(format!("expected {expected:?}")) }
}
