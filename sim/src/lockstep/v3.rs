//! Clients of the v3 API. They send one request after the other, each to a member of their choice,
//! and give up soon. Watchers follow the views of one member.

mod calls;
mod forwarded;
mod watchers;

use quorate_core::base::id::ClientId;
use quorate_core::interface::v3::{self, NodeError, NodeRequest, NodeResponse, WriteRequest};
use quorate_core::interface::{Input, Request, RequestFailure, Response};
use quorate_core::proto::kv::{self, RangeRequest};

use super::event::Event;
use super::world::{MS, World};
use crate::machine::Machine;
use crate::options::Options;
use crate::oracle::v3::V3Oracles;
use crate::record::{Actor, OpStatus, Traced, brief};
use crate::rng::{RngStream, SimRng};
use crate::workload::v3::{self as workload, Outcome, V3Op, Workload};

pub(super) use calls::PendingCall;
pub(super) use forwarded::{PeerCall, lease_query};

/// The clients of the v3 API in a run.
#[derive(Debug)]
pub(super) struct V3Clients {
    clients: Vec<Client>,
    workloads: Vec<Box<dyn Workload>>,
    watchers: Vec<watchers::Watcher>,
    rng: SimRng,
    /// Whether a write was both requested and acknowledged in the liveness phase.
    progress: bool,
    /// Whether a client has ended its work in the liveness phase.
    idle: bool,
}

/// One client.
#[derive(Debug)]
struct Client {
    /// The number of its workload, and its own number there.
    workload: usize,
    number: usize,
    /// How many requests it has made.
    seq: u64,
    /// The request whose answer it is waiting for.
    pending: Option<InFlight>,
}

#[derive(Clone, Debug)]
struct InFlight {
    called: u64,
    host: usize,
    id: ClientId,
    op: V3Op,
}

/// What happens to a client or watcher with this number.
#[derive(Debug)]
pub(super) enum V3Event {
    /// The client sends its next request.
    ClientSend(usize),
    /// The client's request reaches its host.
    Request { client: usize, seq: u64 },
    /// The client receives an answer, or learns that none will come.
    Response { client: usize, seq: u64, outcome: Box<Outcome> },
    /// The client's timeout.
    Timeout { client: usize, seq: u64 },
    /// The watcher is ready for more.
    PollWatcher(usize),
    /// A call that waits for a key looks at it again.
    Wake(Box<PendingCall>),
}

impl V3Event {
    /// A number that distinguishes it from others, for the digest of the run.
    pub(super) const fn digest_key(&self) -> usize {
        match self {
            Self::ClientSend(client) => *client,
            Self::Request { client, .. } => 1000 + *client,
            Self::Response { client, .. } => 2000 + *client,
            Self::Timeout { client, .. } => 3000 + *client,
            Self::PollWatcher(watcher) => 4000 + *watcher,
            Self::Wake(_) => 5000,
        }
    }
}

impl V3Clients {
    pub(super) fn new(options: &Options, seed: u64) -> Self {
        let (workloads, counts): (Vec<_>, Vec<_>) = workload::all(options).into_iter().unzip();
        let all = counts.into_iter().enumerate();
        let all = all.flat_map(|(work, count)| (0..count as usize).map(move |n| (work, n)));
        let new = |(workload, number)| Client { workload, number, seq: 0, pending: None };
        Self {
            clients: all.map(new).collect(),
            workloads,
            watchers: (0..options.v3_watchers).map(|_| watchers::Watcher::default()).collect(),
            rng: SimRng::new(seed, RngStream::V3),
            progress: false,
            idle: false,
        }
    }
}

impl<M: Machine> World<M> {
    pub(super) fn begin_v3(&mut self) {
        for client in 0..self.v3.clients.len() {
            let at = self.v3.rng.below(3000 * MS);
            self.queue.push(at, Event::V3(V3Event::ClientSend(client)));
        }
        for watcher in 0..self.v3.watchers.len() {
            let at = self.v3.rng.below(3000 * MS);
            self.queue.push(at, Event::V3(V3Event::PollWatcher(watcher)));
        }
    }

    pub(super) fn dispatch_v3(&mut self, event: V3Event) {
        match event {
            V3Event::ClientSend(client) => self.send_v3(client),
            V3Event::Request { client, seq } => self.deliver_v3(client, seq),
            V3Event::Response { client, seq, outcome } => self.complete_v3(client, seq, &outcome),
            V3Event::Timeout { client, seq } => self.time_out_v3(client, seq),
            V3Event::PollWatcher(watcher) => self.poll_watcher(watcher),
            V3Event::Wake(call) => self.wake_call(*call),
        }
    }

    /// Sends the next request of each client that waits for nothing.
    pub(super) fn send_all_v3(&mut self) {
        (0..self.v3.clients.len()).for_each(|client| self.send_v3(client));
    }

    fn send_v3(&mut self, number: usize) {
        let done = self.progress && self.healthy.is_some() && !self.needs_v3_write();
        self.v3.idle |= done;
        if self.clients_paused || done || self.v3.clients[number].pending.is_some() {
            return;
        }
        let host = self.choose_host_v3();
        let id = self.next_request_id();
        let V3Clients { clients, workloads, rng, .. } = &mut self.v3;
        let client = &mut clients[number];
        let op = workloads[client.workload].next(client.number, rng);
        client.seq += 1;
        let seq = client.seq;
        self.oracles.v3().on_request(&op);
        self.recorder.record(self.time, self.actor_v3(number), || Traced::Ask {
            host,
            request: brief(&op),
            watch: false,
        });
        self.v3.clients[number].pending = Some(InFlight { called: self.time, host, id, op });
        let deadline = self.time + self.options.client_timeout_ms * MS;
        self.queue.push(deadline, Event::V3(V3Event::Timeout { client: number, seq }));
        let at = self.time + self.delay_v3();
        self.queue.push(at, Event::V3(V3Event::Request { client: number, seq }));
    }

    fn choose_host_v3(&mut self) -> usize {
        let index = self.v3.rng.index(self.candidate_count());
        self.candidate(index)
    }

    fn delay_v3(&mut self) -> u64 {
        MS / 10 + self.v3.rng.exp_delay(MS / 2)
    }

    /// How the recording names a client.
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
            V3Op::Read(_) => NodeRequest::Latest,
            V3Op::KeepAlive(lease) => {
                self.oracles.v3().on_renewal(host, id, lease, self.time);
                NodeRequest::KeepAlive(lease)
            }
            V3Op::TimeToLive(id) => NodeRequest::TimeToLive(id),
            V3Op::Serializable(_) | V3Op::Call(_) if running.paused.is_some() => return,
            V3Op::Call(request) => {
                let Some(process) = self.process_on(host) else { return };
                return self
                    .begin_call(calls::CallOrigin { process, client: number, seq }, request);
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
            self.deliver_input(
                process,
                Input::Client { id, request: Request::V3(Box::new(node_request)) },
            );
        }
    }

    /// Reads from the last published view of a member.
    fn read_v3(&mut self, host: usize, request: &RangeRequest) -> Outcome {
        let view = self.hosts[host].running.as_ref().and_then(|running| running.view.clone());
        let Some(view) = view else { return Outcome::Unknown };
        let revision = view.keys.revision();
        match view.keys.range(request) {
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

    /// Sends a node's answer to a client. If it is lost, the client waits in vain.
    pub(super) fn respond_v3(
        &mut self,
        host: usize,
        (number, seq): (usize, u64),
        response: Response,
    ) {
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
            Response::Failed(
                RequestFailure::TooManyRequests
                | RequestFailure::NoSpace
                | RequestFailure::NoFiles
                | RequestFailure::StoreFull
                | RequestFailure::UnknownMethod,
            ) => Outcome::Refused(None),
            _ => Outcome::Unknown,
        };
        let lost = self.healthy.is_none() && self.v3.rng.hit_ppm(self.options.client_loss_ppm);
        if !lost {
            self.finish_later_v3(number, seq, outcome);
        }
    }

    /// Ends a client's request, with its answer or with an unknown outcome.
    pub(super) fn complete_v3(&mut self, number: usize, seq: u64, outcome: &Outcome) {
        let client = &mut self.v3.clients[number];
        if client.seq != seq {
            return;
        }
        let (workload, index) = (client.workload, client.number);
        let Some(InFlight { called, op, .. }) = client.pending.take() else { return };
        self.recorder.record(self.time, self.actor_v3(number), || {
            let end = match outcome {
                Outcome::Refused(_) => OpStatus::Refused,
                Outcome::Unknown => OpStatus::Unknown,
                _ => OpStatus::Done,
            };
            Traced::Answer { status: end, response: brief(outcome) }
        });
        self.stats.count_v3(&op, outcome);
        let is_write = matches!(outcome, Outcome::Written { .. });
        self.v3.progress |= is_write && self.healthy.is_some() && called >= self.liveness_since;
        let now = self.time;
        let verdict = self.oracles.v3().on_response(&op, called, now, outcome);
        let work = &mut self.v3.workloads[workload];
        let verdict = verdict.and_then(|()| work.on_outcome(index, called, now, outcome));
        let skips_delay = is_write && work.skips_delay(index);
        self.check(verdict);
        let think_ms = if self.healthy.is_some() { 50 } else { self.options.think_mean_ms };
        let delay = if skips_delay { 0 } else { self.v3.rng.exp_delay(think_ms * MS) };
        self.queue.push(self.time + delay, Event::V3(V3Event::ClientSend(number)));
    }

    fn time_out_v3(&mut self, number: usize, seq: u64) {
        let client = &self.v3.clients[number];
        let pending = client.pending.as_ref().filter(|_| client.seq == seq);
        let Some((host, id)) = pending.map(|pending| (pending.host, pending.id)) else { return };
        if let Some(process) = self.process_on(host) {
            let running = self.hosts[host].process(process);
            if running.is_some_and(|r| r.requests_v3.remove(&id).is_some()) {
                self.deliver_input(process, Input::Gone { id });
            }
        }
        self.complete_v3(number, seq, &Outcome::Unknown);
    }

    /// Ends the requests of all clients.
    pub(super) fn abort_v3_requests(&mut self) {
        for number in 0..self.v3.clients.len() {
            self.time_out_v3(number, self.v3.clients[number].seq);
        }
    }

    /// Whether a write must still be acknowledged in the liveness phase. The cluster switches to the
    /// v3 API only once all members were seen.
    fn needs_v3_write(&self) -> bool {
        let Some(healthy) = self.healthy.as_ref().filter(|_| !self.v3.progress) else {
            return false;
        };
        let mut views = healthy.iter().filter_map(|host| self.hosts[*host].view());
        self.options.writes_v3()
            && views.any(|view| view.has_v3 || view.cluster.members.len() == healthy.len())
    }

    /// Lets the clients go on that had nothing left to do, if the cluster has switched since.
    pub(super) fn wake_idle_v3(&mut self) {
        if self.v3.idle && self.needs_v3_write() {
            self.v3.idle = false;
            self.send_all_v3();
        }
    }

    /// Describes what the v3 API still lacks in the liveness phase.
    pub(super) fn unmet_v3(&self, healthy: &[usize]) -> Option<String> {
        if self.needs_v3_write() {
            return Some("no write of the v3 API was acknowledged".to_owned());
        }
        if self.v3.clients.iter().any(|client| client.pending.is_some()) {
            return Some("a client of the v3 API is waiting for an answer".to_owned());
        }
        let mut views = healthy.iter().filter_map(|host| self.hosts[*host].view());
        views.find_map(|view| V3Oracles::overdue(&view.keys))
    }

    /// Judges the answers, and the final state of the healthy members, once they have converged.
    pub(super) fn finish_v3(&mut self, healthy: &[usize]) {
        self.stats.leases_expired = self.oracles.v3().expired_leases();
        if !healthy.is_empty() {
            self.drain_all_watches();
        }
        let view = healthy.first().and_then(|host| self.hosts[*host].view());
        let keys = view.map(|view| view.keys.clone());
        let mut verdict = Ok(());
        for work in &mut self.v3.workloads {
            verdict = verdict.and_then(|()| work.finish(&mut self.stats, keys.as_ref()));
        }
        self.check(verdict);
    }
}

/// Whether a request has changed keys, by its answer. That of a revoked lease does not tell.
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
