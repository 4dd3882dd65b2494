//! Carries the HTTP calls between members, and serves a node's peer port as the driver does.

use bytes::Bytes;
use quorate_core::api::peer::leases::{LeaseQuery, is_lease_path, read_batch};
use quorate_core::api::peer::promotion::PromotionQuery;
use quorate_core::api::peer::{self, HASH_PATH, HashQuery};
use quorate_core::base::http::{Call, CallResponse, Reply, RequestHead};
use quorate_core::base::id::{CallId, ClientId};
use quorate_core::interface::v3::NodeRequest;
use quorate_core::interface::{Request, Response, View};
use quorate_core::peer::leases::RENEWAL_BATCH_PATH;
use quorate_core::peer::members::PROMOTE_PREFIX;

use super::driver::Pending;
use super::host::{Implementation, Process};
use super::world::{Event, World};
use crate::etcd::EtcdInput;
use crate::lockstep::to_response;
use crate::renewal_batch::BatchedRenewal;
use crate::rng::Traffic;

/// A request to the peer port that waits for the node.
pub(super) enum PendingRoute {
    Members,
    /// A lease query, and its body.
    Lease(LeaseQuery, Bytes),
    Renewal(BatchedRenewal),
    /// A promotion waits for the latest users.
    Authorization(RequestHead),
    Promotion(RequestHead),
}

/// A member's call that has not returned yet.
#[derive(Debug)]
pub(super) struct OpenCall {
    caller: Process,
    call: CallId,
    path: String,
}

/// The next action for a request to the peer port.
enum RouteStep {
    Reply(Reply),
    Ask(Request, PendingRoute),
    /// Renew these leases.
    Renew(Vec<i64>),
    /// Other renewals of the batch are still pending.
    Wait,
}

fn not_found() -> Reply {
    Reply { status: 404, headers: Vec::new(), body: "404 page not found\n".into() }
}

/// Splits a call into the URL of its server and the head of its request.
fn parse_call(call: &Call) -> Option<(&str, RequestHead)> {
    let (server, target) = call.url.split_at(call.url.match_indices('/').nth(2)?.0);
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let headers = call.headers.iter().map(|(name, value)| (name.to_lowercase(), value.clone()));
    let (path, query) = (path.to_owned(), query.to_owned());
    Some((server, RequestHead { method: call.method, path, query, headers: headers.collect() }))
}

impl World {
    pub(super) fn send_call(&mut self, caller: Process, call: CallId, request: Call) {
        let Some((url, RequestHead { path, .. })) = parse_call(&request) else { return };
        let server = self.listener_at(url);
        let id = self.next_request_id();
        self.calls.insert(id, OpenCall { caller, call, path });
        let timeout = u64::try_from(request.timeout.as_nanos()).unwrap_or(u64::MAX / 4);
        self.schedule(timeout, Event::CallResult(id, Box::new(Err("timed out".to_owned()))));
        let rng = &mut self.rngs.network.next(caller.host, server, Traffic::Call);
        let (delay, _) = self.network.delay(rng);
        self.schedule(delay, Event::Call(id, Box::new(request)));
    }

    /// The host that listens at a peer URL.
    fn listener_at(&self, url: &str) -> Option<usize> {
        self.hosts.iter().position(|host| {
            let installation = host.installation.as_ref().filter(|_| host.is_listening());
            installation.is_some_and(|it| it.member.peer_urls[0].as_str() == url)
        })
    }

    fn is_call_lost(&mut self, from: usize, to: usize) -> bool {
        let rng = &mut self.rngs.network.next(from, to, Traffic::Failure);
        let is_lost = self.network.is_cut(from, to)
            || self.has_faults() && rng.hit_ppm(self.options.http_fail_ppm);
        self.stats.http_failed += u64::from(is_lost);
        is_lost
    }

    pub(super) fn deliver_call(&mut self, id: ClientId, request: &Call) {
        let Some(caller) = self.calls.get(&id).map(|open| open.caller) else { return };
        let Some((url, head)) = parse_call(request) else { return };
        let Some(to) = self.listener_at(url) else {
            return self.finish_call(id, Err("connection refused".to_owned()));
        };
        if !self.is_call_lost(caller.host, to) {
            let route = EtcdInput::Route { id, head, body: request.body.clone() };
            self.arrive(self.process_on(to), route.into());
        }
    }

    pub(super) fn respond_to_peer(
        &mut self,
        server: Process,
        id: ClientId,
        response: CallResponse,
    ) {
        let Some(OpenCall { caller, path, .. }) = self.calls.get(&id) else { return };
        let caller = caller.host;
        let is_for_etcd = self.runs(caller, Implementation::Etcd);
        if response.status == 200 && is_for_etcd != self.runs(server.host, Implementation::Etcd) {
            match (path.as_str(), is_for_etcd) {
                (path, true) if is_lease_path(path) => self.stats.leases_served_by_quorate += 1,
                (path, false) if is_lease_path(path) => self.stats.leases_served_by_etcd += 1,
                (path, true) if path.starts_with(PROMOTE_PREFIX) => {
                    self.stats.promotions_for_etcd += 1;
                }
                (HASH_PATH, true) => self.stats.hashes_for_etcd += 1,
                _ => {}
            }
        }
        if !self.is_call_lost(server.host, caller) {
            let rng = &mut self.rngs.network.next(server.host, caller, Traffic::Call);
            let (delay, _) = self.network.delay(rng);
            self.schedule(delay, Event::CallResult(id, Box::new(Ok(response))));
        }
    }

    /// Passes the first result of a call to the caller: the response, or the timeout.
    pub(super) fn finish_call(&mut self, id: ClientId, result: Result<CallResponse, String>) {
        if let Some(OpenCall { caller, call, .. }) = self.calls.remove(&id) {
            self.arrive(caller, EtcdInput::Http { call, result }.into());
        }
    }

    pub(super) fn serve_route(
        &mut self,
        process: Process,
        id: ClientId,
        head: RequestHead,
        body: Bytes,
    ) {
        let host = &self.hosts[process.host];
        let wall = host.clock.now(self.time).wall;
        let first_step = |view: &View| match head.path.as_str() {
            HASH_PATH => {
                let query = HashQuery::read(&head, &body, view)?;
                Ok(RouteStep::Reply(query.reply(view, &query.task(view).run())))
            }
            RENEWAL_BATCH_PATH => read_batch(&head, &body).map(RouteStep::Renew),
            path if is_lease_path(path) => {
                let query = LeaseQuery::read(&head, &body)?;
                let request = Request::V3(Box::new(query.node_request()));
                Ok(RouteStep::Ask(request, PendingRoute::Lease(query, body)))
            }
            path if path.starts_with(PROMOTE_PREFIX) => {
                PromotionQuery::read(&head, view)?;
                let request = Request::V3(Box::new(NodeRequest::Latest));
                Ok(RouteStep::Ask(request, PendingRoute::Authorization(head)))
            }
            _ if peer::requests_quorum_check(&head, view) => {
                Ok(RouteStep::Ask(Request::Confirm, PendingRoute::Members))
            }
            _ => peer::handle(&head, view, wall).map(RouteStep::Reply).ok_or_else(not_found),
        };
        let step = host.view().ok_or_else(not_found).and_then(first_step);
        self.take_route_step(process, id, step);
    }

    pub(super) fn continue_route(
        &mut self,
        process: Process,
        id: ClientId,
        route: PendingRoute,
        response: &Response,
    ) {
        let step = self.next_route_step(process, route, response);
        self.take_route_step(process, id, step);
    }

    fn next_route_step(
        &mut self,
        process: Process,
        route: PendingRoute,
        response: &Response,
    ) -> Result<RouteStep, Reply> {
        let view = self.quorate(process).and_then(|it| it.view.clone()).ok_or_else(not_found)?;
        Ok(RouteStep::Reply(match route {
            PendingRoute::Members => peer::quorum_check_reply(&view, response),
            PendingRoute::Lease(query, body) => query.reply_with_keys(&body, response, &view),
            PendingRoute::Renewal(renewal) => {
                return Ok(renewal.finish(response).map_or(RouteStep::Wait, RouteStep::Reply));
            }
            PendingRoute::Authorization(head) if !matches!(response, Response::Failed(_)) => {
                let query = PromotionQuery::read(&head, &view)?;
                let identified = self.identify(process, query.token()).ok_or_else(not_found)?;
                let request = query.node_request(&identified.caller, &view)?;
                return Ok(RouteStep::Ask(request, PendingRoute::Promotion(head)));
            }
            PendingRoute::Authorization(head) | PendingRoute::Promotion(head) => {
                PromotionQuery::read(&head, &view)?.reply(response, &view)
            }
        }))
    }

    fn take_route_step(&mut self, process: Process, id: ClientId, step: Result<RouteStep, Reply>) {
        match step.unwrap_or_else(RouteStep::Reply) {
            RouteStep::Reply(reply) => self.respond_to_peer(process, id, to_response(reply)),
            RouteStep::Ask(request, route) => {
                self.ask_node(process, request, Pending::Route(id, route));
            }
            RouteStep::Renew(leases) => {
                for (request, renewal) in BatchedRenewal::split(leases) {
                    let route = PendingRoute::Renewal(renewal);
                    self.ask_node(process, request, Pending::Route(id, route));
                }
            }
            RouteStep::Wait => {}
        }
    }
}
