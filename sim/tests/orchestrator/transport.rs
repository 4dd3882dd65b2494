//! DNS and the peer ports of pods. Requests pass the same checks as in the driver.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_core::api::peer::{self, join::JoinStep};
use quorate_core::base::dns::{DnsError, DnsQuery, DnsRecords, DnsResult, SrvRecord};
use quorate_core::base::http::{Call, CallResponse, Method, Reply, RequestHead};
use quorate_core::base::id::{CallId, MemberId};
use quorate_core::base::time::WallTime;
use quorate_core::interface::{LinkEvent, Request, View};
use quorate_core::internal::Input;
use quorate_core::peer::headers::{KNOWN_INCARNATION, PIPELINE_PATH, StreamKind, sender_peer_urls};
use quorate_core::peer::join::JOIN_PATH;
use quorate_core::raft::{Body, Message};

use super::pods::{World, name_of};

/// A call that waits for its reply.
#[derive(Clone, Copy)]
struct PendingCall {
    client: u64,
    server: u64,
    call: CallId,
    deadline: u64,
}

fn request_head(method: Method, target: &str, headers: Vec<(String, String)>) -> RequestHead {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let headers = headers.into_iter().map(|(name, value)| (name.to_lowercase(), value)).collect();
    RequestHead { method, path: path.into(), query: query.into(), headers }
}

fn link_event(refusal: &Reply) -> LinkEvent {
    match refusal.status {
        403 | 410 => LinkEvent::SaysRemoved,
        _ if refusal.headers.iter().any(|it| it.0 == KNOWN_INCARNATION) => LinkEvent::SaysReplaced,
        _ => LinkEvent::Unreachable,
    }
}

impl World {
    fn resolve(&self, pod: usize, name: usize) -> Option<usize> {
        let own = self.pods[pod].name;
        if own == name && self.has_hosts_file { Some(pod) } else { self.dns[own][name] }
    }

    pub(super) fn look_up(&self, pod: usize, query: &DnsQuery) -> DnsResult {
        let record =
            |it| SrvRecord { target: format!("q{it}"), port: 2380, priority: 0, weight: 0 };
        match query {
            DnsQuery::Services(name) if name.contains("ssl") => Err(DnsError::Absent),
            DnsQuery::Services(_) => {
                Ok(DnsRecords::Services((0..self.replicas).map(record).collect()))
            }
            DnsQuery::Addresses(host) => {
                let address = self.resolve(pod, name_of(host)).ok_or(DnsError::Absent)?;
                Ok(DnsRecords::Addresses(vec![IpAddr::from([10, 0, 0, address as u8])]))
            }
        }
    }

    /// The view of a process that the network reaches.
    fn online(&self, id: u64) -> Option<Arc<View>> {
        let process = self.processes.get(&id)?;
        process.view.clone().filter(|_| self.pods[process.pod].isolated_until <= self.time)
    }

    fn connect(&self, from: u64, name: usize) -> Option<(u64, Arc<View>)> {
        self.online(from)?;
        let to = self.pods[self.resolve(self.processes[&from].pod, name)?].process?;
        Some((to, self.online(to).filter(|_| self.processes[&to].is_listening)?))
    }

    pub(super) fn dial_peers(&mut self, id: u64) {
        let Some(process) = self.processes.get(&id) else { return };
        for (peer, name) in process.peers.clone() {
            self.dial(id, peer, name);
        }
        self.after(100, move |world| world.dial_peers(id));
    }

    fn dial(&mut self, id: u64, peer: MemberId, name: usize) -> Option<()> {
        let (own, (to, view)) = (self.online(id)?, self.connect(id, name)?);
        let (local, remote) = (own.local_member()?, view.local_member()?);
        let server = self.processes.get_mut(&to)?;
        if server.streams.get(&local.member) == Some(&id) {
            return None;
        }
        let path = StreamKind::Message.path(local.member);
        let head = request_head(Method::Get, &path, local.stream_headers(peer));
        if let Err(refusal) = remote.check_stream(&head) {
            self.deliver(1, id, Input::Link { peer, event: link_event(&refusal) });
            let from = remote.unlisted_sender(&head)?;
            self.deliver(1, to, Input::UnlistedAt { from, urls: sender_peer_urls(&head) });
            return None;
        }
        if server.peers.contains_key(&local.member) {
            server.streams.insert(local.member, id);
            self.deliver(1, id, Input::Met { peer, said: view.intro_for(local.member) });
            self.deliver(1, id, Input::Link { peer, event: LinkEvent::Connected });
        }
        self.deliver(1, to, Input::Met { peer: local.member, said: own.intro_for(peer) });
        Some(())
    }

    pub(super) fn send(&mut self, id: u64, message: Message) {
        let (peer, is_snapshot) = (message.to, matches!(message.body, Body::Snapshot(_)));
        let result = self.try_send(id, message).unwrap_or(Err(LinkEvent::Unreachable));
        let snapshot = result.map_or(LinkEvent::SnapshotFailed, |()| LinkEvent::SnapshotDelivered);
        for event in result.err().into_iter().chain(is_snapshot.then_some(snapshot)) {
            self.deliver(20, id, Input::Link { peer, event });
        }
    }

    /// Uses the stream that the receiver has dialed, or else its URL.
    fn try_send(&mut self, id: u64, message: Message) -> Option<Result<(), LinkEvent>> {
        let own = self.online(id)?;
        let stream = self.processes[&id].streams.get(&message.to).copied();
        let to = if let Some(to) = stream.filter(|to| self.online(*to).is_some()) {
            to
        } else {
            let (to, view) = self.connect(id, *self.names.get(&message.to)?)?;
            let (remote, headers) =
                (view.local_member()?, own.local_member()?.pipeline_headers(message.to));
            let checked =
                remote.check_pipeline(&request_head(Method::Post, PIPELINE_PATH, headers));
            if let Err(refusal) = checked.and_then(|()| remote.check_sender(message.from)) {
                return Some(Err(link_event(&refusal)));
            }
            (remote.member == message.to).then_some(to)?
        };
        self.deliver(2, to, Input::Peer { said: own.intro_for(message.to), message });
        Some(Ok(()))
    }

    pub(super) fn send_call(&mut self, client: u64, call: CallId, request: Call) {
        let timeout = request.timeout.as_millis() as u64;
        let deadline = self.time + timeout;
        let failure = move |cause: &str| Input::Http { call, result: Err(cause.into()) };
        // If a response arrives first, the node ignores this.
        self.deliver(timeout, client, failure("timed out"));
        let Some((server, _)) = self.connect(client, name_of(&request.url)) else {
            if self.rng.coin() {
                self.deliver(1, client, failure("connection refused"));
            }
            return;
        };
        // A slow request may outlive its sender.
        let delay = if self.rng.below(20) == 0 { self.rng.below(3000) } else { 1 };
        let pending = PendingCall { client, server, call, deadline };
        self.after(delay, move |world| world.serve(pending, request));
    }

    fn serve(&mut self, pending: PendingCall, request: Call) {
        let Some(view) = self.online(pending.server) else { return };
        let (_, target) = request.url.split_once(":2380").expect("a peer URL");
        let head = request_head(request.method, target, request.headers);
        if head.path == JOIN_PATH {
            self.admit(pending, self.processes[&pending.server].policy.begin(&head, None, &view));
        } else if peer::requests_quorum_check(&head, &view) {
            self.request(pending.server, Request::Confirm, move |world, response| {
                if let Some(view) = world.online(pending.server) {
                    world.reply(pending, peer::quorum_check_reply(&view, &response));
                }
            });
        } else if let Some(reply) = peer::handle(&head, &view, WallTime::default()) {
            self.reply(pending, reply);
        }
    }

    fn admit(&mut self, pending: PendingCall, step: Result<JoinStep, Reply>) {
        match step {
            Err(reply) => self.reply(pending, reply),
            Ok(JoinStep { request, admission, .. }) => {
                self.request(pending.server, request, move |world, response| {
                    if let Some(view) = world.online(pending.server) {
                        world.admit(pending, admission.resume(&response, &view));
                    }
                });
            }
        }
    }

    fn reply(&mut self, pending: PendingCall, reply: Reply) {
        if self.time + 1 < pending.deadline && self.online(pending.client).is_some() {
            let headers = reply.headers.into_iter().map(|(name, it)| (name.to_lowercase(), it));
            let response =
                CallResponse { status: reply.status, headers: headers.collect(), body: reply.body };
            self.deliver(
                1,
                pending.client,
                Input::Http { call: pending.call, result: Ok(response) },
            );
        }
    }
}
