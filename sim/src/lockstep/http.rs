//! The HTTP calls and DNS lookups of nodes in the `lockstep` world.

use quorate_core::base::dns::DnsQuery;
use quorate_core::base::http::{Call, CallResponse};
use quorate_core::base::id::CallId;
use quorate_core::base::url::Url;
use quorate_core::interface::{Input, Request, Response};

use super::event::{Event, Process};
use super::host::{PeerCall, PeerQuery};
use super::node::to_response;
use super::world::{MS, World};
use crate::external::discovery::Handled;
use crate::lease_calls::{lease_query, renewal_batch, renewed_leases};
use crate::machine::{Machine, PeerReply};
use crate::members::{DISCOVERY_HOST, has_host_name, host_number};
use crate::renewal_batch::BatchedRenewal;
use crate::rng::{MessageRng, Traffic};

fn is_discovery(request: &Call) -> bool {
    request.url.split('/').nth(2).is_some_and(|address| address.starts_with(DISCOVERY_HOST))
}

/// Whether the call requests the list of members.
fn is_members_call(request: &Call) -> bool {
    request.url.split('?').next().is_some_and(|url| url.ends_with("/members"))
}

impl<M: Machine> World<M> {
    /// Sends a node's call.
    pub(super) fn send_call(&mut self, process: Process, call: CallId, request: Call) {
        let host_count = self.hosts.len();
        let base = request.url.splitn(4, '/').take(3).collect::<Vec<_>>().join("/");
        let to = Url::parse(&base).ok().and_then(|url| {
            let host = host_number(url.host(), host_count);
            host.filter(|host| self.host_states[*host].is_addressable(has_host_name(&url)))
        });
        let rng = &mut self.rngs.network.next(process.host, to, Traffic::Call);
        let (delay, _) = self.network.delay(rng);
        if is_members_call(&request) {
            self.oracles.on_members_call(process.host, call);
        } else if request.url.ends_with("/version") {
            self.oracles.on_version_call(process.host);
        } else if let Some(leases) = renewed_leases(&request)
            && let Some(running) = &self.hosts[process.host].running
            && let Some(status) = running.machine.raft_status()
        {
            for lease in leases {
                self.oracles.v3().renewals.on_forward(process.host, lease, call, status.term);
            }
        }
        let request = Box::new(request);
        self.queue.push(self.time + delay, Event::Call { from: process, to, call, request });
    }

    /// Delivers a call to its server, unless it fails on the way there or back.
    pub(super) fn serve_call(
        &mut self,
        from: Process,
        to: Option<usize>,
        call: CallId,
        request: &Call,
    ) {
        let rng = &mut self.rngs.network.next(to, from.host, Traffic::Call);
        let (delay, _) = self.network.delay(rng);
        let timeout = u64::try_from(request.timeout.as_nanos()).unwrap_or(u64::MAX / 4);
        let lost = self.is_call_lost(rng);
        let cut = to.is_some_and(|to| self.network.is_cut(from.host, to))
            || to.is_some_and(|to| self.network.is_cut(to, from.host));
        let resets = lost && is_discovery(request) && delay <= timeout;
        let (result, delay) = if resets && rng.coin() {
            self.stats.http_failed += 1;
            (Err("connection reset".to_owned()), delay)
        } else if lost || cut || delay > timeout {
            self.stats.http_failed += 1;
            (Err("timed out".to_owned()), timeout)
        } else if is_discovery(request) {
            let is_response_lost = self.is_call_lost(rng);
            return self.serve_discovery(from, call, request, delay, is_response_lost);
        } else {
            match self.serve_at(from, to, call, request) {
                Err(cause) => (Err(cause), delay),
                Ok(PeerReply::Ready(response)) => (Ok(response), delay),
                // If the deferred response arrives first, the caller ignores this timeout.
                Ok(PeerReply::Deferred) => (Err("timed out".to_owned()), timeout),
            }
        };
        self.finish_call(from, call, result, delay);
    }

    /// Schedules the result of a call for the node that made it.
    pub(super) fn finish_call(
        &mut self,
        caller: Process,
        call: CallId,
        result: Result<CallResponse, String>,
        delay: u64,
    ) {
        let input = Box::new(Input::Http { call, result });
        self.queue.push(self.time + delay, Event::Input(caller, input));
    }

    fn is_call_lost(&self, rng: &mut MessageRng) -> bool {
        self.healthy.is_none() && rng.hit_ppm(self.options.http_fail_ppm)
    }

    /// Delivers a call to the discovery service. If `lost`, the response does not arrive.
    fn serve_discovery(
        &mut self,
        from: Process,
        call: CallId,
        request: &Call,
        delay: u64,
        lost: bool,
    ) {
        let timeout = u64::try_from(request.timeout.as_nanos()).unwrap_or(u64::MAX / 4);
        let (result, result_delay) = match self.discovery.serve(request) {
            Handled::Ready(response, late_ms) if !lost && delay + late_ms * MS <= timeout => {
                (Ok(response), delay + late_ms * MS)
            }
            Handled::Ready(..) | Handled::Lost => (Err("timed out".to_owned()), timeout),
            Handled::Pending(number) => {
                self.long_polls.insert(number, (from, call));
                // If a response arrives first, the node ignores this timeout.
                (Err("timed out".to_owned()), timeout)
            }
        };
        for (number, response) in self.discovery.take_ready() {
            if let Some((poller, poll)) = self.long_polls.remove(&number) {
                self.finish_call(poller, poll, Ok(response), delay);
            }
        }
        self.finish_call(from, call, result, result_delay);
    }

    fn serve_at(
        &mut self,
        from: Process,
        to: Option<usize>,
        call: CallId,
        request: &Call,
    ) -> Result<PeerReply, String> {
        let to = to.ok_or("no such host")?;
        match self.hosts[to].running.as_ref().filter(|running| running.listening) {
            None => return Err("connection refused".to_owned()),
            Some(running) if running.paused.is_some() => return Err("timed out".to_owned()),
            Some(_) => self.handshake(from.host, to)?,
        }
        let running = self.hosts[to].running.as_ref();
        let view = running.and_then(|running| running.view.as_ref()).ok_or("connection reset")?;
        if let Some(lease) = lease_query(request) {
            let peer_call = PeerCall { from, call, query: PeerQuery::Lease(lease) };
            self.submit_peer_call(to, peer_call, Request::V3(Box::new(lease.node_request())));
            return Ok(PeerReply::Deferred);
        }
        if let Some(leases) = renewal_batch(request) {
            self.stats.renewal_batches += u64::from(leases.len() > 1);
            for (request, renewal) in BatchedRenewal::split(leases) {
                let query = PeerQuery::Renewal(renewal);
                self.submit_peer_call(to, PeerCall { from, call, query }, request);
            }
            return Ok(PeerReply::Deferred);
        }
        let not_found =
            CallResponse { status: 404, headers: Vec::new(), body: bytes::Bytes::new() };
        let served = M::serve(view, request).unwrap_or(PeerReply::Ready(not_found));
        if matches!(served, PeerReply::Deferred) {
            // The node must first confirm its member list with a quorum.
            let query = PeerQuery::Members;
            self.submit_peer_call(to, PeerCall { from, call, query }, Request::Confirm);
        } else if is_members_call(request) && self.process_on(from.host) == Some(from) {
            self.oracles.on_members_reply(from.host, call, view);
        }
        Ok(served)
    }

    /// Passes a peer's call to the node of a member.
    fn submit_peer_call(&mut self, to: usize, peer_call: PeerCall, request: Request) {
        let id = self.next_request_id();
        if let Some(process) = self.process_on(to)
            && let Some(running) = self.hosts[to].process(process)
        {
            running.peer_calls.insert(id, peer_call);
            self.deliver_input(process, Input::Client { id, request });
        }
    }

    /// Completes a peer's call with the node's response.
    pub(super) fn reply_to_peer(
        &mut self,
        peer_call: PeerCall,
        responder: Process,
        response: &Response,
    ) {
        let PeerCall { from, call, query } = peer_call;
        let Some(view) = self.hosts[responder.host].process(responder).and_then(|r| r.view.clone())
        else {
            return;
        };
        let reply = match query {
            PeerQuery::Lease(lease) => to_response(lease.reply(response)),
            PeerQuery::Renewal(renewal) => {
                let Some(reply) = renewal.finish(response) else { return };
                to_response(reply)
            }
            PeerQuery::Members => {
                if self.process_on(from.host) == Some(from) {
                    self.oracles.on_members_reply(from.host, call, &view);
                }
                M::serve_confirmed(&view, response)
            }
        };
        let rng = &mut self.rngs.network.next(responder.host, from.host, Traffic::Call);
        let (delay, _) = self.network.delay(rng);
        if !self.is_call_lost(rng) && !self.network.is_cut(responder.host, from.host) {
            self.finish_call(from, call, Ok(reply), delay);
        }
    }

    /// Resolves a node's DNS query.
    pub(super) fn resolve(&mut self, process: Process, call: CallId, query: &DnsQuery) {
        let (answer, wrong) = self.dns.resolve(process.host, query);
        if let Some(running) = self.hosts[process.host].process(process) {
            running.exit_reasons.on_lookup(wrong);
        }
        self.stats.names_wrong += u64::from(wrong);
        let rng = &mut self.rngs.network.next(process.host, None, Traffic::Lookup);
        let (delay, _) = self.network.delay(rng);
        let latency = self.dns.latency(process.host, delay);
        let input = Box::new(Input::Dns { call, answer });
        self.queue.push(self.time + latency, Event::Input(process, input));
    }
}
