//! `KeepAlive` and `TimeToLive`, from the member that takes them to the leader.
//!
//! Both may be repeated. So a request follows the leadership until its timeout: it waits during an
//! election, and goes to a new leader without waiting for the response of the old one.
//!
//! The leader responds as to a linearizable read: once a quorum has confirmed that it still leads, and
//! it has applied everything that was committed before. Otherwise it might not know of a new lease, or
//! renew one that a later leader revokes.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::mem;

use prost::Message as _;
use serde::{Deserialize, Serialize};

use super::seconds;
use crate::base::http::{Call, CallResponse, Method};
use crate::base::id::{CallId, ClientId};
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::interface::v3::{LeaseTtl, NodeError, NodeRequest, NodeResponse};
use crate::interface::{Effects, Output, RequestFailure, Response};
use crate::node::replica::reads::ReadKind;
use crate::node::replica::{Replica, request_timeout};
use crate::peer::leases::{self, LeaseInternalRequest, LeaseInternalResponse};
use crate::proto::lease::{LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseTimeToLiveRequest};

/// How long the leader may take to respond to a forwarded request.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(5);
/// The most forwarded requests in flight. Each takes a connection to the leader.
const MAX_FORWARDED: usize = 64;
/// Election timeouts without a leader after which requests are refused, so that clients try another
/// member. Streams that require a leader end after the same time.
const LEADERLESS_TIMEOUTS: u32 = 3;

/// A client's request about a lease.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(in crate::node::replica) struct LeaseRequest {
    client: ClientId,
    lease: i64,
    /// Whether it is a `KeepAlive`.
    is_renewal: bool,
    /// Whether another member has forwarded it. That member looks for the leader by itself.
    is_forwarded: bool,
    since: Instant,
}

/// The requests that wait at this member, except those that wait for a quorum among the reads.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct LeaseRequests {
    /// Those that wait for a leader, or to be forwarded.
    queued: Vec<LeaseRequest>,
    forwarded: BTreeMap<CallId, LeaseRequest>,
    /// The term of the leader to which they were forwarded.
    term: u64,
    /// When forwarding resumes after a failure.
    retry_at: Option<Instant>,
    /// Which of the leader's peer URLs is used. Each retry takes the next.
    url_index: usize,
    /// Renewals that wait for the next entry of checkpoints.
    unlogged: Vec<LeaseRequest>,
    /// Renewals in the entry that is not applied yet.
    logging: Vec<LeaseRequest>,
}

impl LeaseRequests {
    pub(super) fn len(&self) -> usize {
        self.queued.len() + self.forwarded.len() + self.unlogged.len() + self.logging.len()
    }

    /// Whether renewals wait for the next entry of checkpoints.
    pub(super) const fn has_unlogged(&self) -> bool {
        !self.unlogged.is_empty()
    }

    /// The leases of those renewals.
    pub(super) fn renewals_to_log(&self) -> impl Iterator<Item = i64> {
        self.unlogged.iter().map(|request| request.lease)
    }

    pub(super) fn renewals_proposed(&mut self) {
        self.logging.append(&mut self.unlogged);
    }

    fn iter(&self) -> impl Iterator<Item = &LeaseRequest> {
        let at_leader = self.unlogged.iter().chain(&self.logging);
        self.queued.iter().chain(self.forwarded.values()).chain(at_leader)
    }

    fn remove_if(&mut self, matches: impl Fn(&LeaseRequest) -> bool) -> Vec<LeaseRequest> {
        let forwarded = self.forwarded.extract_if(.., |_, request| matches(request));
        let mut removed: Vec<LeaseRequest> = forwarded.map(|(_, request)| request).collect();
        for list in [&mut self.queued, &mut self.unlogged, &mut self.logging] {
            removed.extend(list.extract_if(.., |request| matches(request)));
        }
        removed
    }
}

impl LeaseRequest {
    fn to_call(&self, leader: &Url) -> Call {
        let id = self.lease;
        let (path, body) = if self.is_renewal {
            (leases::KEEP_ALIVE_PATH, LeaseKeepAliveRequest { id }.encode_to_vec())
        } else {
            let request = Some(LeaseTimeToLiveRequest { id, keys: false });
            (leases::TIME_TO_LIVE_PATH, LeaseInternalRequest { request }.encode_to_vec())
        };
        Call {
            method: Method::Post,
            headers: Vec::from([("Content-Type".into(), "application/protobuf".into())]),
            body: body.into(),
            ..Call::get(format!("{leader}{path}"), TlsRole::Peer, FORWARD_TIMEOUT)
        }
    }

    /// What the leader's response says of the lease. `None` if it is a failure.
    fn decode(&self, response: &CallResponse) -> Option<NodeResponse> {
        let lease = match response.status {
            404 => None,
            200 if self.is_renewal => {
                let ttl = LeaseKeepAliveResponse::decode(&*response.body).ok()?.ttl;
                (ttl > 0).then_some(LeaseTtl { granted: ttl, left: ttl })
            }
            200 => {
                let lease = LeaseInternalResponse::decode(&*response.body).ok()?.response?;
                let remaining = LeaseTtl { granted: lease.granted_ttl, left: lease.ttl };
                (lease.ttl >= 0).then_some(remaining)
            }
            _ => return None,
        };
        Some(NodeResponse::Lease(lease))
    }
}

impl Replica {
    /// Takes a request about a lease.
    pub(in crate::node::replica) fn handle_lease_request(
        &mut self,
        now: Instant,
        client: ClientId,
        kind: &NodeRequest,
    ) {
        let (kind, is_forwarded) = match kind {
            NodeRequest::Forwarded(kind) => (&**kind, true),
            kind => (kind, false),
        };
        let (NodeRequest::KeepAlive(lease) | NodeRequest::TimeToLive(lease)) = *kind else {
            return;
        };
        let is_renewal = matches!(kind, NodeRequest::KeepAlive(_));
        let request = LeaseRequest { client, lease, is_renewal, is_forwarded, since: now };
        self.leases.requests.queued.push(request);
    }

    /// When requests are refused for the lack of a leader. `None` while there is one.
    fn leaderless_deadline(&self) -> Option<Instant> {
        let timeouts = if planted!(RefuseRenewalInElection) { 0 } else { LEADERLESS_TIMEOUTS };
        let deadline = self.leadership.since() + self.config.election_timeout * timeouts;
        self.raft.leader().is_none().then_some(deadline)
    }

    /// When a request times out, or is retried.
    pub(super) fn lease_requests_deadline(&self) -> Option<Instant> {
        let requests = &self.leases.requests;
        let oldest = requests.iter().map(|request| request.since).min()?;
        let timeout = Some(oldest + request_timeout(&self.config));
        [timeout, self.leaderless_deadline(), requests.retry_at].into_iter().flatten().min()
    }

    /// Takes back the requests that this member has accepted as the leader, because it no longer leads.
    pub(super) fn requeue_lease_requests(&mut self) {
        let LeaseRequests { queued, unlogged, logging, .. } = &mut self.leases.requests;
        queued.append(logging);
        queued.append(unlogged);
        queued.append(&mut self.reads.take_lease_requests());
    }

    /// Passes the queued requests to the leader, which may be this member.
    pub(super) fn route_lease_requests(&mut self, now: Instant, fx: &mut Effects<'_>) {
        if self.leases.requests.len() == 0 {
            return;
        }
        self.expire_lease_requests(now);
        let (term, requests) = (self.raft.term(), &mut self.leases.requests);
        requests.url_index += usize::from(requests.retry_at.take_if(|at| *at <= now).is_some());
        let is_new = self.raft.leader().is_some() && mem::replace(&mut requests.term, term) != term;
        if is_new && !planted!(RenewAtFormerLeader) {
            requests.queued.splice(..0, mem::take(&mut requests.forwarded).into_values());
            requests.retry_at = None;
        }
        if self.is_lease_primary() {
            for request in mem::take(&mut self.leases.requests.queued) {
                if planted!(AnswerForLeasesAlone) {
                    self.serve_lease_request(now, request);
                } else {
                    self.reads.add(request.since, request.client, ReadKind::Lease(request));
                }
            }
        } else if !self.raft.leads() {
            let from_peers = self.leases.requests.queued.extract_if(.., |it| it.is_forwarded);
            for request in from_peers.collect::<Vec<_>>() {
                self.reply_lease(request, NodeResponse::Refused(NodeError::NotLeader));
            }
            self.forward_lease_requests(fx);
        }
    }

    fn expire_lease_requests(&mut self, now: Instant) {
        // An entry that was applied in this turn may have removed the leader.
        self.view_dirty |= self.leadership.set_leader(now, self.raft.leader());
        if self.leaderless_deadline().is_some_and(|at| at <= now) {
            for request in self.leases.requests.remove_if(|_| true) {
                self.reply_lease(request, NodeResponse::Refused(NodeError::NoLeader));
            }
        }
        let timeout = request_timeout(&self.config);
        for request in self.leases.requests.remove_if(|request| request.since + timeout <= now) {
            let failure =
                self.leadership.timeout_error(request.since, self.config.election_timeout);
            self.reply(request.client, Response::Failed(failure), true);
        }
    }

    fn forward_lease_requests(&mut self, fx: &mut Effects<'_>) {
        let leader = self.raft.leader().and_then(|leader| self.members().members.get(&leader));
        let urls = leader.map_or(&[][..], |leader| &leader.peer_urls);
        let url = urls.get(self.leases.requests.url_index % urls.len().max(1)).cloned();
        let requests = &mut self.leases.requests;
        let Some(url) = url.filter(|_| requests.retry_at.is_none()) else { return };
        let capacity = MAX_FORWARDED.saturating_sub(requests.forwarded.len());
        for request in requests.queued.drain(..capacity.min(requests.queued.len())) {
            let call = fx.next_call();
            requests.forwarded.insert(call, request);
            fx.out.push(Output::Http { call, request: request.to_call(&url) });
        }
    }

    /// Handles the leader's response. Returns false if no request waits for this call.
    pub(in crate::node::replica) fn handle_lease_response(
        &mut self,
        now: Instant,
        call: CallId,
        result: &Result<CallResponse, String>,
    ) -> bool {
        let requests = &mut self.leases.requests;
        let Some(request) = requests.forwarded.remove(&call) else { return false };
        if let Some(reply) = result.as_ref().ok().and_then(|response| request.decode(response)) {
            self.reply_lease(request, reply);
        } else {
            requests.queued.insert(0, request);
            requests.retry_at.get_or_insert(now + self.config.heartbeat_interval);
        }
        true
    }

    /// Renews a lease, or tells its remaining TTL. A quorum has confirmed the leader since the request
    /// came in.
    pub(in crate::node::replica) fn serve_lease_request(
        &mut self,
        now: Instant,
        request: LeaseRequest,
    ) {
        let id = request.lease;
        let remaining = self.lease_ttl(id, (!request.is_renewal).then_some(now));
        if let Some(lease) = remaining.filter(|_| request.is_renewal) {
            if !planted!(IgnoreRenewal) {
                self.leases.renew(now, id, seconds(lease.granted));
            }
            // A later leader must learn of the renewal, or the lease would expire early.
            if self.has_checkpoint(id) && !planted!(RenewInMemory) {
                return self.leases.requests.unlogged.push(request);
            }
        }
        self.reply_lease(request, NodeResponse::Lease(remaining));
    }

    pub(super) fn finish_logged_renewals(&mut self) {
        for request in mem::take(&mut self.leases.requests.logging) {
            self.reply_lease(request, NodeResponse::Lease(self.lease_ttl(request.lease, None)));
        }
    }

    /// Responds to all requests, because the member stops.
    pub(in crate::node::replica) fn reject_lease_requests(&mut self) {
        for request in self.leases.requests.remove_if(|_| true) {
            self.reply(request.client, Response::Failed(RequestFailure::Stopping), true);
        }
    }

    fn reply_lease(&mut self, request: LeaseRequest, reply: NodeResponse) {
        self.reply(request.client, Response::V3(reply), true);
    }
}
