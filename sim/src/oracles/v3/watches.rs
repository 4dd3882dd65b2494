//! The `v3_watch` oracle: a watch stream has exactly the responses that its requests and the
//! changes of the keyspace call for.
//!
//! - Create and cancel requests get their responses in order. Only invalid watches are refused.
//! - A watch delivers the changes in its range exactly once and in order, whole revisions at a time.
//!   The member cancels it only on request, or if its next changes are compacted.
//! - Progress notifications skip no event, never go back, and are sent when they are due.
//! - Only large responses are fragmented, and only if the client allows that.

use std::collections::{BTreeMap, VecDeque};

use prost::Message as _;
use quorate_core::proto::kv::Event;
use quorate_core::proto::watch::{WatchCreateRequest, WatchRequestUnion, WatchResponse};
use quorate_core::state::v3::keyspace::KeyspaceImage;

use super::Violation;
use super::changes::Revisions;
use crate::models::keyspace::{KeyspaceModel, covers, revision_of};
use crate::options::Options;
use crate::report::Subject;

const NAME: &str = "v3_watch";

/// The watch ID of a response that concerns no watch, or all of them.
const NO_WATCH: i64 = -1;

/// The bytes that a member counts for an event besides its encoding.
const EVENT_OVERHEAD: usize = 8;

/// The same at most for a deferred event. The member has not read it yet, so it overestimates.
const DEFERRED_EVENT_OVERHEAD: usize = 128;

/// The reference changes of a run: those of the model, or else those of the first member.
#[derive(Clone, Copy, Debug)]
pub struct Changes<'a> {
    pub(super) model: Option<&'a KeyspaceModel>,
    pub(super) revisions: &'a Revisions,
}

/// What a client knows about its stream.
#[derive(Debug, Default)]
pub struct StreamOracle {
    host: usize,
    /// Whether requests cross a network, so that a watch may begin at a later view.
    is_remote: bool,
    max_fragment_bytes: usize,
    /// The highest revision that the member has published.
    published: i64,
    /// The compacted revisions that the member has published, in order.
    compactions: Vec<i64>,
    watches: BTreeMap<i64, Watch>,
    /// The requests to create or cancel a watch that have no response yet.
    pending: VecDeque<Request>,
    /// The watches that a compaction has canceled, from the revision at which they can resume.
    resumable: Vec<WatchCreateRequest>,
    /// The next candidate for a watch ID that the member chooses.
    next_id: i64,
    /// The highest revision in any response.
    highest: i64,
    /// How many progress requests have no response.
    progress_requests: u64,
    /// Whether one of them must get a response. A watch that starts in the future prevents that.
    is_progress_due: bool,
}

#[derive(Debug)]
enum Request {
    Create { request: WatchCreateRequest, served: i64, first_compaction: usize },
    Cancel(i64),
}

#[derive(Debug)]
struct Watch {
    request: WatchCreateRequest,
    /// The client has all changes before this revision, and the member knows that.
    next: i64,
    /// The position of the member's latest compaction when the client sent the request.
    first_compaction: usize,
    /// The bounds of the compacted revision when the watch began.
    compacted: (i64, i64),
    /// The events of the fragments so far.
    fragments: Vec<Event>,
    /// Whether the watch has had no event in the current progress interval.
    is_idle: bool,
    is_progress_due: bool,
}

impl StreamOracle {
    /// Creates the oracle of a stream whose requests take effect at once.
    pub fn local(host: usize, options: &Options) -> Self {
        Self { host, max_fragment_bytes: options.max_fragment_bytes(), ..Self::default() }
    }

    /// Creates the oracle of a stream whose requests cross a network.
    pub fn remote(host: usize, options: &Options) -> Self {
        Self { is_remote: true, ..Self::local(host, options) }
    }

    /// Records a keyspace of the member, before the stream can read it.
    pub fn on_view(&mut self, keys: &KeyspaceImage) {
        self.published = self.published.max(keys.revision());
        if self.compactions.last() != Some(&keys.compacted()) {
            self.compactions.push(keys.compacted());
        }
    }

    /// Records a request that the client sends, when the member has `served` this revision.
    pub fn on_request(&mut self, request: &WatchRequestUnion, served: i64) {
        self.is_progress_due = false;
        match request {
            WatchRequestUnion::CreateRequest(create) => {
                // An empty key stands for the lowest one.
                let key = if create.key.is_empty() { "\0".into() } else { create.key.clone() };
                let request = WatchCreateRequest { key, ..create.clone() };
                let first_compaction = self.compactions.len().saturating_sub(1);
                self.pending.push_back(Request::Create { request, served, first_compaction });
            }
            WatchRequestUnion::CancelRequest(cancel) => {
                self.pending.push_back(Request::Cancel(cancel.watch_id));
            }
            WatchRequestUnion::ProgressRequest(_) => {
                self.progress_requests += 1;
                self.is_progress_due = self.pending.is_empty()
                    && !self.watches.is_empty()
                    && self.watches.values().all(|it| it.request.start_revision <= self.highest);
            }
        }
    }

    /// Records that the member's progress interval has ended, if the world knows that.
    pub fn on_progress_interval(&mut self) {
        for watch in self.watches.values_mut().filter(|watch| watch.request.progress_notify) {
            watch.is_progress_due |= watch.is_idle && watch.request.start_revision <= self.highest;
            watch.is_idle = true;
        }
    }

    /// Checks a response.
    ///
    /// # Errors
    /// It is not the one that the client must get next.
    pub fn on_response(
        &mut self,
        response: &WatchResponse,
        changes: Changes<'_>,
    ) -> Result<(), Violation> {
        let revision = response.header.map_or(0, |header| header.revision);
        let verdict = if revision > self.published {
            Err("its revision is in the future".to_owned())
        } else if response.created {
            self.on_created(response, revision)
        } else if response.canceled {
            self.on_canceled(response, revision)
        } else if response.events.is_empty() {
            self.on_progress(response, revision, changes)
        } else {
            self.on_events(response, revision, changes)
        };
        self.highest = self.highest.max(revision);
        verdict.map_err(|why| {
            let watch = self.watches.get(&response.watch_id);
            Violation::safety(NAME, self.host, format!("got {response:?}, but {why}"))
                .about(watch.map(|watch| Subject::key(&watch.request.key)))
        })
    }

    /// Checks a stream that has nothing more to send. It `has_read` the member's latest view, unless
    /// nothing has woken it.
    ///
    /// # Errors
    /// The client lacks a response or an event.
    pub fn on_idle(&mut self, has_read: bool, changes: Changes<'_>) -> Result<(), Violation> {
        let revision = self.published;
        let missing = if let Some(request) = self.take_request() {
            Some(format!("{request:?} has no response"))
        } else if self.is_progress_due || self.watches.values().any(|it| it.is_progress_due) {
            Some(format!("a progress notification is due: {self:?}"))
        } else {
            let advance = |watch: &mut Watch| watch.advance(&[], revision, changes).err();
            match has_read {
                true => self.watches.values_mut().find_map(advance),
                false => self.missing_event(revision, changes),
            }
        };
        let Some(missing) = missing else { return Ok(()) };
        let detail = format!("the stream is idle at revision {revision}, but {missing}");
        Err(Violation::safety(NAME, self.host, detail))
    }

    /// Describes a change up to `revision` that a watch has not delivered.
    pub fn missing_event(&self, revision: i64, changes: Changes<'_>) -> Option<String> {
        self.watches.values().find_map(|watch| {
            let event = *watch.events(revision, changes)?.first()?;
            Some(format!("{watch:?} has not delivered {event:?}"))
        })
    }

    /// The IDs of the open watches.
    pub fn watch_ids(&self) -> Vec<i64> {
        self.watches.keys().copied().collect()
    }

    /// Whether the member owes the response to a create or cancel request.
    pub fn awaits_response(&self) -> bool {
        self.pending.iter().any(|request| request.needs_response(&self.watches))
    }

    /// Removes the request that resumes a watch after a compaction has canceled it.
    pub fn take_compacted(&mut self) -> Option<WatchCreateRequest> {
        self.resumable.pop()
    }

    /// The requests that resume the watches on another stream.
    pub fn into_resumed(self) -> Vec<WatchCreateRequest> {
        let open = self.watches.into_values();
        let open = open.map(|it| WatchCreateRequest { start_revision: it.next, ..it.request });
        let requested = self.pending.into_iter().filter_map(|request| match request {
            Request::Create { request, .. } => Some(request),
            Request::Cancel(_) => None,
        });
        open.chain(self.resumable).chain(requested).collect()
    }

    /// Removes the request that gets the next response.
    fn take_request(&mut self) -> Option<Request> {
        std::iter::from_fn(|| self.pending.pop_front()).find(|it| it.needs_response(&self.watches))
    }

    fn on_created(&mut self, response: &WatchResponse, revision: i64) -> Result<(), String> {
        let (request, served, first_compaction) = match self.take_request() {
            Some(Request::Create { request, served, first_compaction }) => {
                (request, served, first_compaction)
            }
            other => return Err(format!("the next request is {other:?}")),
        };
        let created = |id| WatchResponse { created: true, ..plain(response, id) };
        if let Some(reason) = self.refusal(&request) {
            let cancel_reason = reason.to_owned();
            let refused = WatchResponse { canceled: true, cancel_reason, ..created(NO_WATCH) };
            return expect(response, &refused);
        }
        if revision < served || revision > served && !self.is_remote {
            return Err(format!("the member was at revision {served}"));
        }
        let mut id = request.watch_id;
        if id == 0 {
            id = (self.next_id..i64::MAX).find(|id| !self.watches.contains_key(id)).unwrap_or(0);
            self.next_id = id + 1;
        }
        let count = if self.is_remote { usize::MAX } else { 1 };
        let candidates = self.compactions[first_compaction..].iter().take(count).copied();
        let watch = Watch {
            next: if request.start_revision == 0 { revision + 1 } else { request.start_revision },
            request,
            first_compaction,
            compacted: (candidates.clone().min().unwrap_or(0), candidates.max().unwrap_or(0)),
            fragments: Vec::new(),
            is_idle: true,
            is_progress_due: false,
        };
        self.watches.insert(id, watch);
        expect(response, &created(id))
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

    fn on_canceled(&mut self, response: &WatchResponse, revision: i64) -> Result<(), String> {
        let WatchResponse { watch_id, compact_revision, .. } = *response;
        if compact_revision == 0 {
            match self.take_request() {
                Some(Request::Cancel(id)) if id == watch_id => {}
                other => return Err(format!("the next request is {other:?}")),
            }
        }
        self.is_progress_due = false;
        let watch = self.watches.remove(&watch_id).ok_or("there is no such watch")?;
        if compact_revision != 0 {
            let known = &self.compactions[watch.first_compaction..];
            if watch.next >= compact_revision || !known.contains(&compact_revision) || revision != 0
            {
                return Err(format!("the member has compacted {known:?}; the watch is {watch:?}"));
            }
            let resumed = WatchCreateRequest { start_revision: compact_revision, ..watch.request };
            self.resumable.push(resumed);
        }
        let expected =
            WatchResponse { canceled: true, compact_revision, ..plain(response, watch_id) };
        expect(response, &expected)
    }

    fn on_progress(
        &mut self,
        response: &WatchResponse,
        revision: i64,
        changes: Changes<'_>,
    ) -> Result<(), String> {
        if revision < self.highest {
            return Err(format!("the stream has already sent revision {}", self.highest));
        }
        let id = response.watch_id;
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
            watch.advance(&[], revision, changes)?;
        }
        expect(response, &plain(response, id))
    }

    fn on_events(
        &mut self,
        response: &WatchResponse,
        revision: i64,
        changes: Changes<'_>,
    ) -> Result<(), String> {
        let watch = self.watches.get_mut(&response.watch_id).ok_or("there is no such watch")?;
        if response.compact_revision != 0 || !response.cancel_reason.is_empty() {
            return Err("the watch is not canceled".to_owned());
        }
        let bytes = || response.events.iter().map(Event::encoded_len).sum::<usize>();
        let is_oversized = || response.events.len() > 1 && bytes() > self.max_fragment_bytes;
        if if watch.request.fragment { is_oversized() } else { response.fragment } {
            return Err(format!("the watch has `fragment: {}`", watch.request.fragment));
        }
        (watch.is_idle, watch.is_progress_due) = (false, false);
        watch.fragments.extend_from_slice(&response.events);
        if response.fragment {
            return Ok(());
        }
        let events = std::mem::take(&mut watch.fragments);
        // Only the driver defers events.
        let overhead = if self.is_remote { DEFERRED_EVENT_OVERHEAD } else { EVENT_OVERHEAD };
        let framed_bytes =
            || events.iter().map(|event| event.encoded_len() + overhead).sum::<usize>();
        if events.len() > response.events.len() && framed_bytes() <= self.max_fragment_bytes {
            return Err("the events fit into one response".to_owned());
        }
        watch.advance(&events, revision, changes)
    }
}

impl Request {
    /// The cancellation of an unknown watch gets no response.
    fn needs_response(&self, watches: &BTreeMap<i64, Watch>) -> bool {
        !matches!(self, Self::Cancel(id) if !watches.contains_key(id))
    }
}

impl Watch {
    /// Checks that `received` has the changes that the client lacks up to `revision`.
    fn advance(
        &mut self,
        received: &[Event],
        revision: i64,
        changes: Changes<'_>,
    ) -> Result<(), String> {
        if self.next < self.compacted.0 {
            return Err(format!("{self:?} begins before a compaction"));
        }
        if let Some(expected) = self.events(revision, changes)
            && (expected.len() != received.len()
                || !expected.iter().zip(received).all(|(event, sent)| {
                    self.is_sent_as(event, sent) || changes.revisions.is_purged(event, sent)
                }))
        {
            return Err(format!("{self:?} must get {expected:?}"));
        }
        self.next = self.next.max(revision + 1);
        Ok(())
    }

    /// The changes that the client lacks up to `revision`. `None` if some were compacted before the
    /// oracles saw them.
    fn events<'a>(&self, revision: i64, changes: Changes<'a>) -> Option<Vec<&'a Event>> {
        let WatchCreateRequest { key, range_end, filters, .. } = &self.request;
        let is_watched = |event: &&Event| {
            // The number of a filter is that of the event type that it removes.
            !filters.contains(&event.r#type)
                && event.kv.as_ref().is_some_and(|kv| covers(key, range_end, &kv.key))
        };
        if let Some(model) = changes.model {
            return Some(model.events(self.next, revision).iter().filter(is_watched).collect());
        }
        let mut events = Vec::new();
        // The first revision has no changes.
        for at in self.next.max(2)..=revision {
            events.extend(changes.revisions.at(at)?.iter().filter(is_watched));
        }
        Some(events)
    }

    /// An event has a `prev_kv` on request, unless that was compacted before the watch began.
    fn is_sent_as(&self, change: &Event, sent: &Event) -> bool {
        let (lowest, highest) = self.compacted;
        let has_prev_kv = self.request.prev_kv
            && revision_of(change) > if sent.prev_kv.is_some() { lowest } else { highest };
        (sent.r#type, &sent.kv) == (change.r#type, &change.kv)
            && sent.prev_kv.as_ref() == change.prev_kv.as_ref().filter(|_| has_prev_kv)
    }
}

/// A response with only the header of `response`, and a watch ID.
fn plain(response: &WatchResponse, watch_id: i64) -> WatchResponse {
    WatchResponse { header: response.header, watch_id, ..WatchResponse::default() }
}

fn expect(response: &WatchResponse, expected: &WatchResponse) -> Result<(), String> {
    if response == expected { Ok(()) } else { Err(format!("expected {expected:?}")) }
}

#[cfg(test)]
mod tests {
    use quorate_core::proto::ResponseHeader;
    use quorate_core::proto::kv::PutRequest;
    use quorate_core::state::v3::keyspace::Keyspace;

    use super::*;

    /// The verdict if a watch from revision 2 gets the changes at `received`, out of three.
    fn check_watch(received: &[i64]) -> Result<(), Violation> {
        let mut keys = Keyspace::new();
        for key in ["a", "b", "a"] {
            keys.put(&PutRequest { key: key.into(), ..PutRequest::default() }).expect("written");
        }
        let mut revisions = Revisions::new(1);
        revisions.on_apply(0, keys.as_image())?;
        let changes = Changes { model: None, revisions: &revisions };
        let mut stream = StreamOracle::local(0, &Options::default());
        stream.on_view(keys.as_image());
        let watch = WatchCreateRequest { key: "a".into(), start_revision: 2, ..Default::default() };
        stream.on_request(&WatchRequestUnion::CreateRequest(watch), 4);
        let at = |revision| {
            let header = Some(ResponseHeader { revision, ..ResponseHeader::default() });
            WatchResponse { header, ..WatchResponse::default() }
        };
        stream.on_response(&WatchResponse { created: true, ..at(4) }, changes)?;
        for revision in received {
            let events = keys.as_image().changes(*revision).take(1).map(|it| it.event(false));
            stream.on_response(
                &WatchResponse { events: events.collect(), ..at(*revision) },
                changes,
            )?;
        }
        stream.on_idle(true, changes)
    }

    #[test]
    fn missing_repeated_or_unwatched_events_are_detected() {
        assert_eq!(check_watch(&[2, 4]), Ok(()));
        assert!(check_watch(&[4]).is_err());
        assert!(check_watch(&[2]).is_err());
        assert!(check_watch(&[2, 2, 4]).is_err());
        assert!(check_watch(&[2, 3, 4]).is_err());
    }
}
