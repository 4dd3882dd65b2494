//! Forwards the lease requests of a follower to the leader's peer port.
//!
//! A call costs far more than a renewal, so renewals share calls. As in Nagle's algorithm, those
//! that arrive while a batch is in flight form the next batch. TTL queries take a call each, in
//! etcd's format. So do renewals, if the leader runs etcd or an earlier release.

#[cfg(test)]
mod tests;

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;
use core::mem;

use prost::Message as _;
use serde::{Deserialize, Serialize};

use crate::base::http::call_error::CallError;
use crate::base::http::{Call, CallResponse, Method};
use crate::base::id::{CallId, ClientId};
use crate::base::retry::Retry;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::interface::v3::LeaseTtl;
use crate::node::replica::serving::clients::reads::LeaseRequest;
use crate::peer::leases::{
    KEEP_ALIVE_PATH, LeaseInternalRequest, LeaseInternalResponse, MAX_BATCH_RENEWALS,
    RENEWAL_BATCH_PATH, RenewalBatchRequest, RenewalBatchResponse, TIME_TO_LIVE_PATH,
};
use crate::proto::lease::{LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseTimeToLiveRequest};

/// How long the leader may take to respond to a call.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// The same for a first attempt. Its connection may have died unnoticed, and a short lease cannot wait.
const FIRST_CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// The most calls in flight. Each takes a connection to the leader.
const MAX_CALLS: usize = 64;
/// The most requests in flight. They count towards the leader's limit of pending requests.
const MAX_REQUESTS: usize = 1024;
/// The longest that a batch delays the next one, so that a slow or lost call blocks no renewal.
const MAX_BATCH_DELAY: Duration = Duration::from_millis(10);

/// What the leader has reported, by lease ID. `None` if there is no such lease.
type LeaseResults = BTreeMap<i64, Option<LeaseTtl>>;

/// The calls to the leader of one term.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Forwarder {
    calls: BTreeMap<CallId, LeaseCall>,
    term: u64,
    /// Whether the leader has refused a batch.
    lacks_batches: bool,
    /// When forwarding resumes after a failure.
    retry: Retry,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct LeaseCall {
    kind: CallKind,
    requests: Vec<LeaseRequest>,
    sent_at: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum CallKind {
    Batch,
    Renewal(i64),
    TimeToLive(i64),
}

impl Forwarder {
    pub(super) fn len(&self) -> usize {
        self.calls.values().map(|call| call.requests.len()).sum()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &LeaseRequest> {
        self.calls.values().flat_map(|call| &call.requests)
    }

    pub(super) fn remove_if(
        &mut self,
        matches: impl Fn(&LeaseRequest) -> bool,
    ) -> Vec<LeaseRequest> {
        let mut removed = Vec::new();
        self.calls.retain(|_, call| {
            removed.extend(call.requests.extract_if(.., |request| matches(request)));
            !call.requests.is_empty()
        });
        removed
    }

    /// Records that `term` has a leader. The requests to an earlier leader return to `queued`.
    pub(super) fn set_term(&mut self, term: u64, queued: &mut Vec<LeaseRequest>) {
        plant!(RenewAtFormerLeader, self.term = term);
        if mem::replace(&mut self.term, term) == term {
            return;
        }
        queued.splice(..0, mem::take(&mut self.calls).into_values().flat_map(|call| call.requests));
        self.lacks_batches = false;
        self.retry.cancel();
    }

    /// Resumes forwarding if the pause after a failure is over.
    pub(super) fn tick(&mut self, now: Instant) {
        self.retry.take_due(now);
    }

    /// When a pause is over, or the delay of the `queued` requests.
    pub(super) fn deadline(&self, now: Instant, queued: &[LeaseRequest]) -> Option<Instant> {
        if self.retry.is_scheduled() || queued.is_empty() {
            return self.retry.deadline();
        }
        self.next_batch_at(now)
    }

    /// When the next batch is sent at the latest. `None` if it need not wait.
    fn next_batch_at(&self, now: Instant) -> Option<Instant> {
        let batches = self.calls.values().filter(|call| call.kind == CallKind::Batch);
        batches.map(|call| call.sent_at + MAX_BATCH_DELAY).max().filter(|at| now < *at)
    }

    /// Moves requests from `queued` into calls to the leader's `url`, which `send` starts.
    ///
    /// A batch is as slow as its slowest renewal. So the leases for which `needs_log` holds have
    /// their own batches, and the others do not wait for a disk.
    pub(super) fn forward(
        &mut self,
        now: Instant,
        url: &Url,
        queued: &mut Vec<LeaseRequest>,
        needs_log: impl Fn(i64) -> bool,
        mut send: impl FnMut(Call) -> CallId,
    ) {
        if self.retry.is_scheduled() {
            return;
        }
        let lacks_batches = self.lacks_batches;
        let kind_of = |request: &LeaseRequest| match request.is_renewal {
            true if lacks_batches => CallKind::Renewal(request.lease),
            true => CallKind::Batch,
            false => CallKind::TimeToLive(request.lease),
        };
        let is_batch_due = self.next_batch_at(now).is_none();
        let is_due = |request: &LeaseRequest| is_batch_due || kind_of(request) != CallKind::Batch;
        while self.calls.len() < MAX_CALLS
            && let capacity @ 1.. = MAX_REQUESTS.saturating_sub(self.len())
            && let Some(first) = queued.iter().position(is_due)
        {
            let kind = kind_of(&queued[first]);
            let requests = if kind == CallKind::Batch {
                let is_logged = needs_log(queued[first].lease);
                let batch =
                    queued.extract_if(.., |it| it.is_renewal && needs_log(it.lease) == is_logged);
                batch.take(capacity.min(MAX_BATCH_RENEWALS)).collect()
            } else {
                Vec::from([queued.remove(first)])
            };
            let call = LeaseCall { kind, requests, sent_at: now };
            self.calls.insert(send(call.encode(url)), call);
        }
    }

    /// Handles the result of a call, unless it was abandoned. Returns the responses for
    /// clients. The other requests return to `queued`, and are sent again at `retry_at`.
    pub(super) fn handle_response(
        &mut self,
        call: CallId,
        result: &Result<CallResponse, CallError>,
        retry_at: Instant,
        queued: &mut Vec<LeaseRequest>,
    ) -> Vec<(ClientId, Option<LeaseTtl>)> {
        let Some(LeaseCall { kind, mut requests, .. }) = self.calls.remove(&call) else {
            return Vec::new();
        };
        let response = result.as_ref().ok();
        let results = response.and_then(|response| kind.decode(response)).unwrap_or_default();
        let mut responses = Vec::with_capacity(results.len());
        requests.retain(|request| {
            let result = results.get(&request.lease);
            responses.extend(result.map(|ttl| (request.client, *ttl)));
            result.is_none()
        });
        if kind == CallKind::Batch && response.is_some_and(|it| matches!(it.status, 400..500)) {
            self.lacks_batches = true;
        } else if !requests.is_empty() && !self.retry.is_scheduled() {
            self.retry.schedule_at(retry_at);
        }
        queued.splice(..0, requests);
        responses
    }
}

impl LeaseCall {
    fn encode(&self, leader: &Url) -> Call {
        let mut headers = Vec::from([("Content-Type".into(), "application/protobuf".into())]);
        let (path, body) = match self.kind {
            CallKind::Batch => {
                // The next batch can use the same connection.
                headers.push(("Connection".into(), "keep-alive".into()));
                let leases = self.requests.iter().map(|request| request.lease).collect();
                (RENEWAL_BATCH_PATH, RenewalBatchRequest { leases }.encode_to_vec())
            }
            CallKind::Renewal(id) => {
                (KEEP_ALIVE_PATH, LeaseKeepAliveRequest { id }.encode_to_vec())
            }
            CallKind::TimeToLive(id) => {
                let request = Some(LeaseTimeToLiveRequest { id, keys: false });
                (TIME_TO_LIVE_PATH, LeaseInternalRequest { request }.encode_to_vec())
            }
        };
        let is_first = self.requests.iter().all(|it| self.sent_at < it.since + FIRST_CALL_TIMEOUT);
        let timeout = if is_first { FIRST_CALL_TIMEOUT } else { CALL_TIMEOUT };
        Call {
            method: Method::Post,
            headers,
            body: body.into(),
            ..Call::get(format!("{leader}{path}"), TlsRole::Peer, timeout)
        }
    }
}

impl CallKind {
    /// Decodes the leader's response. Returns `None` if the call has failed.
    fn decode(self, response: &CallResponse) -> Option<LeaseResults> {
        let renewed = |ttl| (ttl > 0).then_some(LeaseTtl { granted: ttl, left: ttl });
        let body = &*response.body;
        let result = match (self, response.status) {
            (Self::Batch, 200) => {
                let ttls = RenewalBatchResponse::decode(body).ok()?.ttls;
                return Some(ttls.into_iter().map(|(id, ttl)| (id, renewed(ttl))).collect());
            }
            (Self::Renewal(id), 200) => {
                (id, renewed(LeaseKeepAliveResponse::decode(body).ok()?.ttl))
            }
            (Self::TimeToLive(id), 200) => {
                let lease = LeaseInternalResponse::decode(body).ok()?.response?;
                let remaining = LeaseTtl { granted: lease.granted_ttl, left: lease.ttl };
                (id, (lease.ttl >= 0).then_some(remaining))
            }
            (Self::Renewal(id) | Self::TimeToLive(id), 404) => (id, None),
            _ => return None,
        };
        Some(LeaseResults::from([result]))
    }
}
