//! Routes `KeepAlive` and `TimeToLive` requests to the leader, and serves them there.
//!
//! Both are safe to retry. So a request waits during an election, and goes to a new leader without
//! waiting for the response of the old one.
//!
//! The leader serves them like linearizable reads. Otherwise it might miss a new lease, or renew
//! one that a later leader revokes. A recent round of heartbeats is no substitute: its age is
//! unknown, because the monotonic clock stops while the machine is suspended.

use alloc::vec::Vec;
use core::mem;

use serde::{Deserialize, Serialize};

use super::forwarder::Forwarder;
use super::{Leases, seconds};
use crate::base::fitness::Impairment;
use crate::base::http::CallResponse;
use crate::base::http::call_error::CallError;
use crate::base::id::{CallId, ClientId};
use crate::base::owner::Owner;
use crate::base::time::Instant;
use crate::interface::v3::{NodeError, NodeRequest, NodeResponse};
use crate::interface::{Effects, Response};
use crate::node::replica::context::Context;
use crate::node::replica::serving::clients::reads::{LeaseRequest, ReadKind, ReadQueue};

/// Election timeouts without a leader after which requests are refused, so that clients try another
/// member. Streams that require a leader are closed after the same time.
const LEADERLESS_TIMEOUTS: u32 = 3;

/// The waiting requests, apart from those in the read queue.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct LeaseRequests {
    /// Requests that wait for a leader, or to be forwarded.
    queued: Vec<LeaseRequest>,
    forwarder: Forwarder,
    /// Renewals that wait for the next checkpoint entry.
    unlogged: Vec<LeaseRequest>,
    /// Renewals in the checkpoint entry that is in flight.
    logging: Vec<LeaseRequest>,
}

impl LeaseRequests {
    pub(super) fn len(&self) -> usize {
        self.queued.len() + self.forwarder.len() + self.unlogged.len() + self.logging.len()
    }

    pub(super) const fn has_unlogged(&self) -> bool {
        !self.unlogged.is_empty()
    }

    pub(super) fn renewals_to_log(&self) -> impl Iterator<Item = i64> {
        self.unlogged.iter().map(|request| request.lease)
    }

    pub(super) fn renewals_proposed(&mut self) {
        self.logging.append(&mut self.unlogged);
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &LeaseRequest> {
        let at_leader = self.unlogged.iter().chain(&self.logging);
        self.queued.iter().chain(self.forwarder.iter()).chain(at_leader)
    }

    fn remove_if(&mut self, matches: impl Fn(&LeaseRequest) -> bool) -> Vec<LeaseRequest> {
        let mut removed = self.forwarder.remove_if(&matches);
        for list in [&mut self.queued, &mut self.unlogged, &mut self.logging] {
            removed.extend(list.extract_if(.., |request| matches(request)));
        }
        removed
    }
}

impl Leases {
    pub(crate) fn add_request(&mut self, cx: &Context, client: ClientId, kind: &NodeRequest) {
        let (kind, is_forwarded) = match kind {
            NodeRequest::Forwarded(kind) => (&**kind, true),
            kind => (kind, false),
        };
        let (NodeRequest::KeepAlive(lease) | NodeRequest::TimeToLive(lease)) = *kind else {
            return;
        };
        let is_renewal = matches!(kind, NodeRequest::KeepAlive(_));
        let request = LeaseRequest { client, lease, is_renewal, is_forwarded, since: cx.now };
        self.requests.queued.push(request);
        // The request may time out before the disk responds.
        if cx.fitness.has(Impairment::DiskStalled)
            && let Some(timers) = &mut self.timers
        {
            timers.extend(cx, &request);
        }
    }

    /// When requests are refused for lack of a leader. `None` while there is one.
    fn leaderless_deadline(&self, cx: &Context) -> Option<Instant> {
        let deadline = cx.leadership.since() + cx.config.election_timeout * LEADERLESS_TIMEOUTS;
        plant!(RefuseRenewalInElection, let deadline = cx.leadership.since());
        cx.raft.leader().is_none().then_some(deadline)
    }

    /// When a request times out, or is forwarded.
    pub(super) fn requests_deadline(&self, cx: &Context) -> Option<Instant> {
        let requests = &self.requests;
        let oldest = requests.iter().map(|request| request.since).min()?;
        let timeout = Some(oldest + cx.request_timeout());
        let forward_at = requests.forwarder.deadline(cx.now, &requests.queued);
        [timeout, self.leaderless_deadline(cx), forward_at].into_iter().flatten().min()
    }

    /// Queues again the requests that this member accepted before it lost leadership.
    pub(super) fn requeue_requests(&mut self, reads: &mut ReadQueue) {
        let LeaseRequests { queued, unlogged, logging, .. } = &mut self.requests;
        queued.append(logging);
        queued.append(unlogged);
        queued.append(&mut reads.take_lease_requests());
    }

    /// Passes the queued requests to the leader, which may be this member.
    pub(super) fn route_requests(
        &mut self,
        cx: &mut Context,
        reads: &mut ReadQueue,
        fx: &mut Effects<'_>,
    ) {
        if self.requests.len() == 0 {
            return;
        }
        self.expire_requests(cx);
        let LeaseRequests { queued, forwarder, .. } = &mut self.requests;
        forwarder.tick(cx.now);
        if cx.raft.leader().is_some() {
            forwarder.set_term(cx.raft.term(), queued);
        }
        if self.is_primary(cx) {
            for request in mem::take(&mut self.requests.queued) {
                plant!(AnswerForLeasesAlone, {
                    self.respond(cx, request);
                    continue;
                });
                reads.add(request.since, request.client, ReadKind::Lease(request));
            }
        } else if !cx.raft.leads() {
            for request in self.requests.queued.extract_if(.., |request| request.is_forwarded) {
                cx.reply(request.client, Response::V3(NodeResponse::Refused(NodeError::NotLeader)));
            }
            self.forward_requests(cx, fx);
        }
    }

    fn expire_requests(&mut self, cx: &mut Context) {
        // An entry that was applied in this loop iteration may have removed the leader.
        cx.observe_leader();
        if self.leaderless_deadline(cx).is_some_and(|at| at <= cx.now) {
            for request in self.requests.remove_if(|_| true) {
                cx.reply(request.client, Response::V3(NodeResponse::Refused(NodeError::NoLeader)));
            }
        }
        let timeout = cx.request_timeout();
        for request in self.requests.remove_if(|request| request.since + timeout <= cx.now) {
            cx.time_out(request.client, request.since);
        }
    }

    fn forward_requests(&mut self, cx: &Context, fx: &mut Effects<'_>) {
        let Some(url) = cx.raft.leader().and_then(|leader| cx.current_url(leader)) else { return };
        let keys = cx.state.keys.as_image();
        let needs_log = |id| keys.lease(id).is_some_and(|lease| lease.remaining_ttl() > 0);
        let LeaseRequests { queued, forwarder, .. } = &mut self.requests;
        forwarder
            .forward(cx.now, url, queued, needs_log, |request| fx.http_for(Owner::Leases, request));
    }

    /// Handles the leader's response, if the call belongs to forwarded requests.
    pub(crate) fn handle_response(
        &mut self,
        cx: &mut Context,
        call: CallId,
        result: &Result<CallResponse, CallError>,
    ) {
        let LeaseRequests { queued, forwarder, .. } = &mut self.requests;
        let retry_at = cx.now + cx.config.heartbeat_interval;
        for (client, ttl) in forwarder.handle_response(call, result, retry_at, queued) {
            cx.reply(client, Response::V3(NodeResponse::Lease(ttl)));
        }
    }

    fn renew_for_client(&mut self, now: Instant, id: i64, granted_ttl: i64) {
        plant!(IgnoreRenewal, return);
        self.renew(now, id, seconds(granted_ttl));
    }

    /// Renews a lease or reports its TTL, after a quorum has confirmed this member's leadership.
    pub(crate) fn respond(&mut self, cx: &mut Context, request: LeaseRequest) {
        let id = request.lease;
        let remaining = self.lease_ttl(cx, id, (!request.is_renewal).then_some(cx.now));
        if let Some(lease) = remaining.filter(|_| request.is_renewal) {
            self.renew_for_client(cx.now, id, lease.granted);
            // A later leader must learn of the renewal, or the lease would expire early.
            if self.has_checkpoint(cx, id) {
                return self.requests.unlogged.push(request);
            }
        }
        cx.reply(request.client, Response::V3(NodeResponse::Lease(remaining)));
    }

    pub(super) fn finish_logged_renewals(&mut self, cx: &mut Context) {
        for request in mem::take(&mut self.requests.logging) {
            // The client counts the TTL from the response.
            if let Some(timers) = &mut self.timers {
                timers.restart_at(cx, &request, cx.now);
            }
            let ttl = self.lease_ttl(cx, request.lease, None);
            cx.reply(request.client, Response::V3(NodeResponse::Lease(ttl)));
        }
    }

    pub(crate) fn take_clients(&mut self) -> Vec<ClientId> {
        self.requests.remove_if(|_| true).iter().map(|request| request.client).collect()
    }
}
