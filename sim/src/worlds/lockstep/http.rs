//! The HTTP calls and DNS lookups of nodes in the `lockstep` world.

use bytes::Bytes;
use quorate_core::api::peer::join::JoinStep;
use quorate_core::api::peer::leases::is_lease_path;
use quorate_core::api::peer::refusal::refusal_inputs;
use quorate_core::api::peer::{self, secret};
use quorate_core::base::dns::DnsQuery;
use quorate_core::base::http::call_error::{CallError, CallErrorKind};
use quorate_core::base::http::{Call, CallResponse, Reply, RequestHead};
use quorate_core::base::id::{CallId, ClientId};
use quorate_core::base::links::StreamDirection;
use quorate_core::base::time::{Duration, WallTime};
use quorate_core::base::url::Url;
use quorate_core::interface::{Input, Request, Response};
use quorate_core::peer::headers::STREAM_PREFIX;
use quorate_core::peer::join::JOIN_PATH;
use quorate_core::peer::leases::RENEWAL_BATCH_PATH;
use quorate_core::peer::members::PROMOTE_PREFIX;
use quorate_core::peer::transfer::FILE_PREFIX;
use quorate_core::proto::call::GrpcCall;

use super::host::{PeerCall, PeerQuery};
use crate::environment::etcd::EtcdInput;

use super::{Event, Process, World};
use crate::environment::machine::Machine;
use crate::environment::mapped::as_member;
use crate::environment::members::{has_host_name, host_number};
use crate::rng::{MessageRng, Traffic};
use crate::worlds::hosts::Hosts as _;
use crate::worlds::lease_calls::{lease_query, renewal_batch, renewed_leases};
use crate::worlds::renewal_batch::BatchedRenewal;

/// Whether the call requests the list of members.
fn is_members_call(request: &Call) -> bool {
    request.url.split('?').next().is_some_and(|url| url.ends_with("/members"))
}

/// Whether a route reads or changes keys, the log or the members.
fn needs_secret(path: &str) -> bool {
    [FILE_PREFIX, PROMOTE_PREFIX, peer::HASH_PATH, RENEWAL_BATCH_PATH]
        .iter()
        .any(|it| path.starts_with(it))
        || is_lease_path(path)
}

fn origin(request: &Call) -> Option<Url> {
    Url::parse(&request.url.splitn(4, '/').take(3).collect::<Vec<_>>().join("/")).ok()
}

/// The next action for a request to the peer port of a node.
pub(super) enum RouteStep {
    Reply(Reply),
    Ask(Request, PeerQuery),
}

impl RouteStep {
    fn of_join(step: Result<JoinStep, Reply>) -> Self {
        match step {
            Ok(step) => Self::Ask(step.request, PeerQuery::Join(Box::new(step.admission))),
            Err(reply) => Self::Reply(reply),
        }
    }
}

pub(super) fn not_found() -> Reply {
    Reply { status: 404, headers: Vec::new(), body: Bytes::new() }
}

/// Converts a reply to the form in which the caller receives it.
pub(super) fn to_response(reply: Reply) -> CallResponse {
    let headers = reply.headers.into_iter();
    let headers = headers.map(|(name, value)| (name.to_ascii_lowercase(), value));
    CallResponse { status: reply.status, headers: headers.collect(), body: reply.body }
}

pub(super) fn request_head(call: &Call) -> RequestHead {
    let target = call.url.splitn(4, '/').nth(3).unwrap_or_default();
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let headers = call.headers.iter().map(|(name, value)| (name.to_lowercase(), value.clone()));
    let (path, query) = (format!("/{path}"), query.to_owned());
    RequestHead { method: call.method, path, query, headers: headers.collect() }
}

impl World {
    /// Sends a node's call.
    pub(super) fn send_call(&mut self, process: Process, call: CallId, mut request: Call) {
        if let Some(view) = self.hosts[process.host].view() {
            secret::add_to_call(view, &mut request);
        }
        let Some(request) = self.border.divert(process, call, request) else { return };
        let host_count = self.hosts.len();
        let to = origin(&request).and_then(|url| {
            let base = url.to_string();
            let host = host_number(url.host(), host_count)?;
            // Each member of a migration has a port of its own.
            let installation = self.hosts[host].installation.as_ref();
            let is_open = installation.is_none_or(|it| {
                it.member.peer_urls.contains(&url) || it.member.client_urls.contains(&base)
            });
            (is_open && self.host_states[host].is_addressable(has_host_name(&url))).then_some(host)
        });
        let rng = &mut self.rngs.network.next(process.host, to, Traffic::Call);
        let (delay, _) = self.network.delay(rng);
        if is_members_call(&request) {
            self.oracles.on_members_call(process.host, call);
        } else if request.url.ends_with("/version") {
            self.oracles.on_version_call(process.host);
        } else if let Some(leases) = renewed_leases(&request)
            && let Some(status) = self.hosts[process.host].node().and_then(Machine::raft_status)
        {
            for lease in leases {
                self.oracles.v3().renewals.on_forward(process.host, lease, call, status.term);
            }
        }
        let setup = to.map_or(0, |to| self.connect_time(process.host, to));
        // The server's side applies what is left of the timeout.
        let distance = to.map_or(0, |to| self.network.round_trip(process.host, to) / 2);
        let timeout = request.timeout.saturating_sub(Duration::from_nanos(setup + distance));
        let request = Box::new(Call { timeout, ..request });
        self.queue
            .push(self.time + setup + delay, Event::Call { from: process, to, call, request });
    }

    /// How long the handshakes of a call take. It needs none while the caller has a stream.
    fn connect_time(&self, from: usize, to: usize) -> u64 {
        let stream = self.host_states[to].member.map(|peer| (peer, StreamDirection::Outgoing));
        let running = self.hosts[from].running.as_ref();
        let is_linked =
            running.zip(stream).is_some_and(|(it, stream)| it.streams.contains(&stream));
        if is_linked { 0 } else { (1 + self.options.tls) * self.network.round_trip(from, to) }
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
            || to.is_some_and(|to| {
                self.network.is_cut(to, from.host) || self.is_dial_blocked(from.host, to)
            });
        let url = origin(request);
        let is_silent =
            url.as_ref().is_some_and(|url| self.network.is_silent(url.port(), self.time));
        let (result, delay) = if lost || cut || is_silent || delay > timeout {
            self.stats.http_failed += 1;
            (Err("timed out".to_owned()), timeout)
        } else if url.is_some_and(|url| self.is_dead(&url)) {
            (Err("connection refused".to_owned()), delay)
        } else {
            match self.serve_at(from, to, call, request) {
                Err(cause) => (Err(cause), delay),
                Ok(Some(response)) => (Ok(response), delay),
                // If the deferred response arrives first, the caller ignores this timeout.
                Ok(None) => (Err("timed out".to_owned()), timeout),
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
        let result = result.map_err(|message| match &*message {
            "connection refused" => CallError::new(CallErrorKind::Refused, message),
            "timed out" => CallError::new(CallErrorKind::TimedOut, message),
            _ => message.into(),
        });
        let input = Box::new(Input::Http { call, result });
        self.queue.push(self.time + delay, Event::Input(caller, input));
    }

    pub(super) fn is_call_lost(&self, rng: &mut MessageRng) -> bool {
        self.healthy.is_none() && rng.hit_ppm(self.options.http_fail_ppm)
    }

    /// Serves a call at the peer port of a host. Returns `None` if the response comes later.
    fn serve_at(
        &mut self,
        from: Process,
        to: Option<usize>,
        call: CallId,
        request: &Call,
    ) -> Result<Option<CallResponse>, String> {
        let to = to.ok_or("no such host")?;
        match self.hosts[to].running.as_ref().filter(|running| running.listening) {
            None => return Err("connection refused".to_owned()),
            Some(running) if running.paused.is_some() => return Err("timed out".to_owned()),
            Some(_) => self.handshake(from.host, to)?,
        }
        let process = self.process_on(to).ok_or("connection reset")?;
        let new_call = |query| {
            let (head, body) = (request_head(request), request.body.clone());
            PeerCall { from, call, head, body, query }
        };
        let direct = new_call(PeerQuery::Direct);
        if let Some(rpc) = self.mixed.as_ref().and_then(|_| GrpcCall::from_call(request)) {
            self.serve_join_call(process, direct, rpc);
            return Ok(None);
        }
        if self.hosts[to].etcd().is_some() {
            let (head, body) = (direct.head.clone(), direct.body.clone());
            let id = self.suspend_peer_call(process, direct);
            self.deliver_to_etcd(process, EtcdInput::Route { id, head, body });
            return Ok(None);
        }
        let verdict = self.check_secret(to, &direct.head);
        self.lend_secret(to, &direct.head);
        if let Err(refusal) = verdict
            && needs_secret(&direct.head.path)
        {
            return Ok(Some(to_response(refusal)));
        }
        if let Some(view) = self.hosts[to].running.as_mut().and_then(|it| it.view.as_mut()) {
            self.oracles.releases.upgrade(view, self.time);
        }
        let view = self.hosts[to].view().ok_or("connection reset")?;
        // Only a dial of absent founders is a call for a stream, and every process refuses that.
        if direct.head.path.starts_with(STREAM_PREFIX) {
            for input in refusal_inputs(view, &direct.head) {
                self.deliver_input(process, input);
            }
            return Ok(Some(to_response(not_found())));
        }
        if let Some(leases) = renewal_batch(request) {
            self.stats.renewal_batches += u64::from(leases.len() > 1);
            for (request, renewal) in BatchedRenewal::split(leases) {
                self.submit_peer_call(process, new_call(PeerQuery::Renewal(renewal)), request);
            }
            return Ok(None);
        }
        let step = if let Some(lease) = lease_query(request) {
            RouteStep::Ask(Request::V3(Box::new(lease.node_request())), PeerQuery::Lease(lease))
        } else if let Some(step) = self.serve_mixed(&direct.head, request, view) {
            step
        } else if direct.head.path == JOIN_PATH {
            let certificate = match self.options.tls {
                0 => None,
                _ => self.certificates.accept(from.host, to).ok(),
            };
            let policy = &self.hosts[to].join_policy;
            RouteStep::of_join(policy.begin(&direct.head, certificate.as_ref(), view))
        } else if peer::requests_quorum_check(&direct.head, view) {
            RouteStep::Ask(Request::Confirm, PeerQuery::Members)
        } else {
            if is_members_call(request) && self.process_on(from.host) == Some(from) {
                self.oracles.on_members_reply(from.host, call, view);
            }
            let reply = as_member(|| peer::handle(&direct.head, view, WallTime::default()));
            let reply = reply.map_err(|value| {
                self.report_damage(to, value);
                "connection reset"
            })?;
            RouteStep::Reply(reply.unwrap_or_else(not_found))
        };
        match step {
            RouteStep::Reply(reply) => {
                self.count_mixed_call(&direct, to, reply.status);
                Ok(Some(to_response(reply)))
            }
            RouteStep::Ask(request, query) => {
                self.submit_peer_call(process, PeerCall { query, ..direct }, request);
                Ok(None)
            }
        }
    }

    /// Keeps a peer's call until the process responds to the returned ID.
    fn suspend_peer_call(&mut self, process: Process, peer_call: PeerCall) -> ClientId {
        let id = self.next_request_id();
        if let Some(running) = self.hosts[process.host].process(process) {
            running.peer_calls.insert(id, peer_call);
        }
        id
    }

    /// Passes a peer's call to the node of a member.
    fn submit_peer_call(&mut self, process: Process, peer_call: PeerCall, request: Request) {
        let id = self.suspend_peer_call(process, peer_call);
        self.deliver_input(process, Input::Client { id, request });
    }

    /// Continues a peer's call with the node's response.
    pub(super) fn reply_to_peer(
        &mut self,
        mut call: PeerCall,
        responder: Process,
        response: &Response,
    ) {
        let Some(view) = self.hosts[responder.host].process(responder).and_then(|r| r.view.clone())
        else {
            return;
        };
        let step = match std::mem::replace(&mut call.query, PeerQuery::Direct) {
            PeerQuery::Lease(lease) => {
                RouteStep::Reply(lease.reply_with_keys(&call.body, response, &view))
            }
            PeerQuery::Renewal(renewal) => {
                let Some(reply) = renewal.finish(response) else { return };
                RouteStep::Reply(reply)
            }
            PeerQuery::Members => {
                if self.process_on(call.from.host) == Some(call.from) {
                    self.oracles.on_members_reply(call.from.host, call.call, &view);
                }
                RouteStep::Reply(peer::quorum_check_reply(&view, response))
            }
            query @ (PeerQuery::Authorization | PeerQuery::Promotion) => {
                let is_authorized = matches!(query, PeerQuery::Promotion);
                self.continue_promotion(responder, &call, is_authorized, response, &view)
                    .unwrap_or_else(RouteStep::Reply)
            }
            PeerQuery::Join(admission) => RouteStep::of_join(admission.resume(response, &view)),
            PeerQuery::Direct => unreachable!("the node has not got this call"),
        };
        match step {
            RouteStep::Reply(reply) => {
                self.respond_to_peer(&call, responder.host, to_response(reply));
            }
            RouteStep::Ask(request, query) => {
                // The node is still handing over its outputs, so the request is queued.
                let id = self.suspend_peer_call(responder, PeerCall { query, ..call });
                let input = Box::new(Input::Client { id, request });
                self.queue.push(self.time, Event::Input(responder, input));
            }
        }
    }

    /// Sends the deferred response to a peer's call.
    pub(super) fn respond_to_peer(
        &mut self,
        call: &PeerCall,
        server: usize,
        response: CallResponse,
    ) {
        self.count_mixed_call(call, server, response.status);
        let rng = &mut self.rngs.network.next(server, call.from.host, Traffic::Call);
        let (delay, _) = self.network.delay(rng);
        if !self.is_call_lost(rng) && !self.network.is_cut(server, call.from.host) {
            self.finish_call(call.from, call.call, Ok(response), delay);
        }
    }

    /// Resolves a node's DNS query.
    pub(super) fn resolve(&mut self, process: Process, call: CallId, query: &DnsQuery) {
        let (answer, wrong) = self.dns.resolve(process.host, query);
        if let Some(running) = self.hosts[process.host].process(process) {
            running.exit_reasons.on_lookup(&answer, wrong);
        }
        self.stats.names_wrong += u64::from(wrong);
        let rng = &mut self.rngs.network.next(process.host, None, Traffic::Lookup);
        let (delay, _) = self.network.delay(rng);
        let latency = self.dns.latency(process.host, delay);
        let input = Box::new(Input::Dns { call, answer });
        self.queue.push(self.time + latency, Event::Input(process, input));
    }
}
