//! The v3 clients of the `lockstep` world. Each sends one request at a time, to a random member,
//! with a short timeout. Watchers follow the views of one member.

mod calls;
mod streams;
mod watchers;

pub(super) use calls::{CallOrigin, CallServer, PendingCall, RpcClient};
use quorate_core::base::id::ClientId;
use quorate_core::interface::v3::{self, NodeError, NodeRequest, NodeResponse, WriteRequest};
use quorate_core::interface::{Input, Request, Response};
use quorate_core::proto::kv::{self, RangeRequest};

use super::bursts::BURST_DELAY;
use super::clients::has_no_effect;
use super::{Event, MS, World};
use crate::options::Options;
use crate::oracles::service::Reply;
use crate::oracles::v3::V3Oracles;
use crate::report::record::{Actor, OpStatus, Traced, brief};
use crate::rng::{RngStream, SimRng};
use crate::workloads::v3::{self as workload, Outcome, V3Op, Workload};

/// The clients of the v3 API in a run.
#[derive(Debug)]
pub(super) struct V3Clients {
    clients: Vec<Client>,
    workloads: Vec<Box<dyn Workload>>,
    watchers: Vec<watchers::Watcher>,
    streams: streams::Streams,
    rng: SimRng,
    /// Whether a write was both requested and acknowledged in the liveness phase.
    write_acknowledged: bool,
    /// Whether a client has stopped sending in the liveness phase.
    idle: bool,
}

#[derive(Debug)]
struct Client {
    /// The index of the client's workload, and the client's number within it.
    workload: usize,
    number: usize,
    /// How many requests the client has sent.
    seq: u64,
    pending: Option<InFlight>,
    /// Whether the client sends only in bursts.
    is_bursty: bool,
}

#[derive(Clone, Debug)]
struct InFlight {
    called: u64,
    host: usize,
    id: ClientId,
    op: V3Op,
}

impl V3Clients {
    pub(super) fn new(options: &Options, seed: u64) -> Self {
        let new =
            |workload, number| Client { workload, number, seq: 0, pending: None, is_bursty: false };
        let (workloads, mut clients) = workload::all(options, new);
        let last = clients.iter().rfind(|client| workloads[client.workload].allows_bursts());
        if let Some(&Client { workload, number, .. }) = last {
            let bursty = |extra| Client { is_bursty: true, ..new(workload, number + extra) };
            clients.extend((1..=options.burst_size as usize).map(bursty));
        }
        Self {
            clients,
            workloads,
            watchers: (0..options.v3_watchers).map(|_| watchers::Watcher::default()).collect(),
            streams: streams::Streams::new(options, seed),
            rng: SimRng::new(seed, RngStream::V3),
            write_acknowledged: false,
            idle: false,
        }
    }
}

/// An event of the client or watcher with the given number.
#[derive(Debug)]
pub(super) enum V3Event {
    /// The client sends its next request.
    ClientSend(usize),
    /// The client's request reaches its host.
    Request { client: usize, seq: u64 },
    /// The client receives a response, or learns that none will come.
    Response { client: usize, seq: u64, outcome: Box<Outcome> },
    /// The client's request times out.
    Timeout { client: usize, seq: u64 },
    /// The watcher is ready for more messages.
    PollWatcher(usize),
    /// The client of a stream with several watches is ready for more messages.
    PollStream(usize),
    /// A call that waits for a key checks it again.
    Wake(Box<PendingCall>),
}

impl V3Event {
    /// Identifies the event in the digest of the run.
    pub(super) const fn digest_key(&self) -> usize {
        match self {
            Self::ClientSend(client) => *client,
            Self::Request { client, .. } => 1000 + *client,
            Self::Response { client, .. } => 2000 + *client,
            Self::Timeout { client, .. } => 3000 + *client,
            Self::PollWatcher(watcher) => 4000 + *watcher,
            Self::PollStream(stream) => 4500 + *stream,
            Self::Wake(_) => 5000,
        }
    }
}

impl World {
    pub(super) fn begin_v3(&mut self) {
        for client in 0..self.v3.clients.len() {
            let at = self.v3.rng.below(3000 * MS);
            self.queue.push(at, Event::V3(V3Event::ClientSend(client)));
        }
        for watcher in 0..self.v3.watchers.len() {
            let at = self.v3.rng.below(3000 * MS);
            self.queue.push(at, Event::V3(V3Event::PollWatcher(watcher)));
        }
        self.begin_streams();
    }

    pub(super) fn dispatch_v3(&mut self, event: V3Event) {
        match event {
            V3Event::ClientSend(client) => self.send_v3(client),
            V3Event::Request { client, seq } => self.deliver_v3(client, seq),
            V3Event::Response { client, seq, outcome } => self.complete_v3(client, seq, &outcome),
            V3Event::Timeout { client, seq } => self.time_out_v3(client, seq),
            V3Event::PollWatcher(watcher) => self.poll_watcher(watcher),
            V3Event::PollStream(stream) => self.poll_stream(stream),
            V3Event::Wake(call) => self.wake_call(*call),
        }
    }

    /// Sends the next request of each client that has none pending.
    pub(super) fn send_all_v3(&mut self) {
        for client in 0..self.v3.clients.len() {
            self.send_v3(client);
        }
    }

    fn send_v3(&mut self, number: usize) {
        let done = self.has_enough_requests() && !self.needs_v3_write();
        self.v3.idle |= done;
        let client = &self.v3.clients[number];
        if self.clients_paused || done || client.pending.is_some() || client.is_bursty {
            return;
        }
        let host = self.choose_host_v3();
        self.send_v3_to(number, host);
    }

    pub(super) fn send_v3_burst(&mut self, host: usize) {
        for number in 0..self.v3.clients.len() {
            if self.v3.clients[number].is_bursty && self.v3.clients[number].pending.is_none() {
                self.send_v3_to(number, host);
            }
        }
    }

    fn send_v3_to(&mut self, number: usize, host: usize) {
        let id = self.next_request_id();
        let V3Clients { clients, workloads, rng, .. } = &mut self.v3;
        let client = &mut clients[number];
        let op = workloads[client.workload].next(client.number, rng);
        client.seq += 1;
        let seq = client.seq;
        self.oracles.v3().on_request(&op);
        self.oracles.service.on_request(&op, self.time);
        self.recorder.record(self.time, self.actor_v3(number), || Traced::Request {
            host,
            request: brief(&op),
            watch: false,
        });
        let deadline = self.time
            + self.oracles.service.timeout_v3_ms(&op, host, self.time, &self.options) * MS;
        self.v3.clients[number].pending = Some(InFlight { called: self.time, host, id, op });
        self.queue.push(deadline, Event::V3(V3Event::Timeout { client: number, seq }));
        let delay = if self.v3.clients[number].is_bursty { BURST_DELAY } else { self.delay_v3() };
        self.queue.push(self.time + delay, Event::V3(V3Event::Request { client: number, seq }));
    }

    fn choose_host_v3(&mut self) -> usize {
        let index = self.v3.rng.index(self.candidate_count());
        self.candidate(index)
    }

    fn delay_v3(&mut self) -> u64 {
        MS / 10 + self.v3.rng.exp_delay(MS / 2)
    }

    /// The actor of a v3 client in the trace.
    const fn actor_v3(&self, number: usize) -> Actor {
        Actor::Client(self.clients.len() + number)
    }

    fn deliver_v3(&mut self, number: usize, seq: u64) {
        let client = &self.v3.clients[number];
        let pending = client.pending.clone().filter(|_| client.seq == seq);
        let Some(InFlight { host, id, op, .. }) = pending else { return };
        let Some(running) = self.hosts[host].running.as_mut().filter(|r| r.listening) else {
            return self.finish_later_v3(number, seq, Outcome::Refused(None));
        };
        let node_request = match op {
            V3Op::Write(proposal) => {
                NodeRequest::Write(WriteRequest { proposal, user: String::new(), auth_revision: 0 })
            }
            // A linearizable read waits until the member is up to date, and then reads its view.
            V3Op::Read(_) => NodeRequest::Latest,
            V3Op::KeepAlive(lease) => {
                self.oracles.v3().renewals.on_renewal(host, id, lease, self.time);
                NodeRequest::KeepAlive(lease)
            }
            V3Op::TimeToLive(id) => NodeRequest::TimeToLive(id),
            V3Op::Serializable(_) | V3Op::Call(_) | V3Op::CallAs(..)
                if running.paused.is_some() =>
            {
                return;
            }
            V3Op::Call(request) => {
                let Some(process) = self.process_on(host) else { return };
                let origin = CallOrigin { process, client: RpcClient::V3 { number, seq } };
                return self.begin_call(origin, request);
            }
            V3Op::CallAs(token, request) => {
                let Some(process) = self.process_on(host) else { return };
                let origin = CallOrigin { process, client: RpcClient::V3 { number, seq } };
                return self.begin_call_as(origin, Some(token), request);
            }
            V3Op::Serializable(request) => {
                let ready = running.view.as_ref().is_some_and(|view| view.ready);
                let outcome =
                    if ready { self.read_v3(host, &request) } else { Outcome::Refused(None) };
                return self.finish_later_v3(number, seq, outcome);
            }
        };
        running.requests_v3.insert(id, (number, seq));
        if let Some(process) = self.process_on(host) {
            let request = Request::V3(Box::new(node_request));
            self.deliver_input(process, Input::Client { id, request });
        }
    }

    /// Reads from the last published view of a member.
    fn read_v3(&mut self, host: usize, request: &RangeRequest) -> Outcome {
        let view = self.hosts[host].running.as_ref().and_then(|running| running.view.clone());
        let Some(view) = view else { return Outcome::Unknown };
        let revision = view.keys.revision();
        let Some(result) = self.read_values(host, |_| view.keys.range(request)) else {
            return Outcome::Unknown;
        };
        match result {
            Ok(response) => {
                let verdict = self.oracles.v3().on_read(host, request, &response, revision);
                self.check(verdict);
                Outcome::Read { response, revision }
            }
            Err(error) => Outcome::Refused(Some(NodeError::Keys(error))),
        }
    }

    pub(super) fn finish_later_v3(&mut self, client: usize, seq: u64, outcome: Outcome) {
        let at = self.time + self.delay_v3();
        let outcome = Box::new(outcome);
        self.queue.push(at, Event::V3(V3Event::Response { client, seq, outcome }));
    }

    /// Sends a node's response to a client. If it is lost, the client times out.
    pub(super) fn respond_v3(&mut self, host: usize, number: usize, seq: u64, response: Response) {
        let client = &self.v3.clients[number];
        let op = client.pending.as_ref().filter(|_| client.seq == seq).map(|w| w.op.clone());
        let outcome = match response {
            Response::V3(NodeResponse::Written { outcome, revision }) => {
                let wrote = changed_keys(&outcome);
                let verdict = self.oracles.v3().on_write(host, revision, wrote);
                self.check(verdict);
                Outcome::Written { outcome, revision }
            }
            Response::V3(NodeResponse::Latest) => match op {
                Some(V3Op::Read(request)) => self.read_v3(host, &request),
                _ => return,
            },
            Response::V3(NodeResponse::Lease(remaining)) => Outcome::Lease(remaining),
            Response::V3(NodeResponse::Refused(refused)) => Outcome::Refused(Some(refused)),
            Response::Failed(failure) if has_no_effect(&failure) => Outcome::Refused(None),
            _ => Outcome::Unknown,
        };
        let lost = self.healthy.is_none() && self.v3.rng.hit_ppm(self.options.client_loss_ppm);
        if !lost {
            self.finish_later_v3(number, seq, outcome);
        }
    }

    /// Completes a client's request, with its response or with an unknown outcome.
    pub(super) fn complete_v3(&mut self, number: usize, seq: u64, outcome: &Outcome) {
        let client = &mut self.v3.clients[number];
        if client.seq != seq {
            return;
        }
        let Client { workload, number: index, .. } = *client;
        let Some(InFlight { called, host, op, .. }) = client.pending.take() else { return };
        self.recorder.record(self.time, self.actor_v3(number), || {
            let status = match outcome {
                Outcome::Refused(_) | Outcome::Failed(_) => OpStatus::Refused,
                Outcome::Unknown => OpStatus::Unknown,
                _ => OpStatus::Done,
            };
            Traced::Response { status, response: brief(outcome) }
        });
        self.stats.count_v3(&op, outcome);
        let is_write = outcome.is_write();
        self.v3.write_acknowledged |=
            is_write && self.healthy.is_some() && called >= self.liveness_since;
        let now = self.time;
        let reply = Reply::of_v3(&op, outcome);
        let verdict = self.oracles.service.on_reply(host, (called, now), reply, || brief(&op));
        self.check(verdict);
        let verdict = self.oracles.v3().on_response(&op, called, now, outcome);
        let client_workload = &mut self.v3.workloads[workload];
        let verdict =
            verdict.and_then(|()| client_workload.on_outcome(index, called, now, outcome));
        let skips_delay = is_write && client_workload.skips_delay(index);
        self.check(verdict);
        let think_ms = if self.healthy.is_some() { 50 } else { self.options.think_mean_ms };
        let delay = if skips_delay { 0 } else { self.v3.rng.exp_delay(think_ms * MS) };
        self.queue.push(self.time + delay, Event::V3(V3Event::ClientSend(number)));
    }

    fn time_out_v3(&mut self, number: usize, seq: u64) {
        let client = &self.v3.clients[number];
        let pending = client.pending.as_ref().filter(|_| client.seq == seq);
        let Some(&InFlight { host, id, .. }) = pending else { return };
        if let Some(process) = self.process_on(host) {
            let running = self.hosts[host].process(process);
            if running.is_some_and(|r| r.requests_v3.remove(&id).is_some()) {
                self.deliver_input(process, Input::Gone { id });
            }
        }
        self.complete_v3(number, seq, &Outcome::Unknown);
    }

    /// Times out the pending requests of all v3 clients.
    pub(super) fn abort_v3_requests(&mut self) {
        for number in 0..self.v3.clients.len() {
            self.time_out_v3(number, self.v3.clients[number].seq);
        }
    }

    /// Whether a v3 write must still be acknowledged in the liveness phase. The cluster enables v3
    /// only once the leader has heard from all members.
    pub(super) fn needs_v3_write(&self) -> bool {
        let Some(healthy) = self.healthy.as_ref().filter(|_| !self.v3.write_acknowledged) else {
            return false;
        };
        let mut views = healthy.iter().filter_map(|host| self.hosts[*host].view());
        self.options.writes_v3()
            && views.any(|view| view.has_v3 || view.cluster.members.len() == healthy.len())
    }

    /// Wakes the idle clients if the cluster has enabled v3 since they stopped.
    pub(super) fn wake_idle_v3(&mut self) {
        if self.v3.idle && self.needs_v3_write() {
            self.v3.idle = false;
            self.send_all_v3();
        }
    }

    /// Describes the first v3 liveness condition that is not met yet.
    pub(super) fn unmet_v3(&self, healthy: &[usize]) -> Option<String> {
        if self.needs_v3_write() {
            return Some("no write of the v3 API was acknowledged".to_owned());
        }
        if self.v3.clients.iter().any(|client| client.pending.is_some()) {
            return Some("a v3 client is waiting for a response".to_owned());
        }
        let mut views = healthy.iter().filter_map(|host| self.hosts[*host].view());
        views.find_map(|view| V3Oracles::overdue(&view.keys))
    }

    /// Checks the client histories, and the final state of the healthy members once they converge.
    pub(super) fn finish_v3(&mut self, healthy: &[usize]) {
        self.stats.auto_compactions = self.oracles.v3().auto_compactions();
        self.stats.leases_expired = self.oracles.v3().expired_leases();
        self.stats.checked_v3 = self.oracles.v3().checked_responses();
        if !healthy.is_empty() {
            self.drain_all_watches();
        }
        let view = healthy.first().and_then(|host| self.hosts[*host].view());
        let keys = view.map(|view| view.keys.clone());
        let mut verdict = Ok(());
        for client_workload in &mut self.v3.workloads {
            verdict = verdict.and_then(|()| client_workload.finish(&mut self.stats, keys.as_ref()));
        }
        self.check(verdict);
    }
}

/// Whether a write changed keys, judging by its response. The response to a lease revocation does
/// not show that.
fn changed_keys(outcome: &v3::WriteOutcome) -> bool {
    match outcome {
        v3::WriteOutcome::Put(_) => true,
        v3::WriteOutcome::DeleteRange(response) => response.deleted > 0,
        v3::WriteOutcome::Txn(response) => {
            let mut parts = response.responses.iter().filter_map(|part| part.response.as_ref());
            parts.any(|part| matches!(part, kv::OpResponse::Put(_)))
        }
        _ => false,
    }
}
