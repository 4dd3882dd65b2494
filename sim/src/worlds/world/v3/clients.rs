//! The v3 clients that run workloads. Each makes one call at a time, to a random member, with a
//! short timeout. Extra clients of the wide workload call only in bursts: all at once, at one member.

use std::ops::Range;
use std::sync::Arc;

use quorate_core::api::v3::{RpcRequest, RpcResponse};

use super::super::routines::Unserved;
use super::super::sleep::Sleep;
use super::super::{MS, World, WorldState};
use super::headers::CallStart;
use super::rpc::{Protocol, RpcClient};
use super::status::RpcFailure;
use super::{RpcOptions, V3Clients, gateway, outcome, status};
use crate::oracles::service::Reply;
use crate::report::Violation;
use crate::report::record::{OpStatus, Traced, brief};
use crate::rng::{RngStream, SimRng};
use crate::workloads::v3::{Outcome, V3Op};

/// How often a client without work checks whether the liveness phase needs it again.
const IDLE_INTERVAL: u64 = 200 * MS;

/// The time and the host of each burst in a run.
pub(super) type Bursts = [(u64, usize); 2];

#[derive(Debug)]
pub(super) struct Client {
    /// The index of the client's workload, and the client's number within it.
    workload: usize,
    number: usize,
    pending: Option<InFlight>,
}

#[derive(Debug)]
struct InFlight {
    called: u64,
    start: CallStart,
    op: V3Op,
    protocol: Protocol,
    requests: Vec<RpcRequest>,
}

struct NextCall {
    options: RpcOptions,
    requests: Vec<RpcRequest>,
    /// The client's timeout, in nanoseconds.
    timeout: u64,
    /// Whether the client cancels the call before the response can arrive, or just as it arrives.
    cancels_early: bool,
}

impl Client {
    /// Client `number` of a workload.
    pub(super) const fn new(workload: usize, number: usize) -> Self {
        Self { workload, number, pending: None }
    }

    pub(super) const fn is_waiting(&self) -> bool {
        self.pending.is_some()
    }
}

/// Runs a client.
pub(super) async fn run(world: World, mut client: RpcClient, number: usize) {
    let mut think_time = world.lock().v3.rng.below(3000 * MS);
    loop {
        Sleep::new(world.clone(), think_time).await;
        think_time = call(&world, &mut client, number, None).await;
    }
}

/// Runs a client that calls only in bursts.
pub(super) async fn run_bursts(world: World, mut client: RpcClient, number: usize, bursts: Bursts) {
    for (at, host) in bursts {
        let Some(delay) = at.checked_sub(world.lock().now()) else { continue };
        Sleep::new(world.clone(), delay).await;
        call(&world, &mut client, number, Some(host)).await;
    }
}

/// Makes a client's next call, at `host` or at a random one. Returns the delay before the next.
async fn call(world: &World, client: &mut RpcClient, number: usize, host: Option<usize>) -> u64 {
    let liveness = Arc::clone(&world.lock().liveness_began);
    let Some(call) = world.lock().next_call(number, host) else { return IDLE_INTERVAL };
    let since = world.lock().liveness_since;
    client.enter_phase(since);
    let result = tokio::select! {
        biased;
        () = liveness.notified() => None,
        result = client.call(&call.options, &call.requests) => Some(result),
        () = Sleep::new(world.clone(), call.timeout) => None,
    };
    if result.is_none() && !call.cancels_early && call.options.protocol == Protocol::Grpc {
        client.channels.forget(call.options.host);
    }
    world.lock().finish_call(number, result.unwrap_or(Err(RpcFailure::Lost)))
}

impl WorldState {
    /// Draws one burst in each half of the safety phase.
    pub(super) fn draw_bursts(&self) -> Bursts {
        let mut rng = SimRng::new(self.scenario.seed, RngStream::Bursts);
        let half = self.options().safety_ms * MS / 2;
        [0, half].map(|from| (from + rng.below(half), rng.index(self.member_hosts)))
    }

    /// Adds the clients for bursts, if a workload allows them. Returns their numbers.
    pub(super) fn add_burst_clients(&mut self) -> Range<usize> {
        let count = self.options().burst_size as usize;
        let V3Clients { clients, workloads, .. } = &mut self.v3;
        let first = clients.len();
        let last = clients.iter().rfind(|client| workloads[client.workload].allows_bursts());
        if let Some(&Client { workload, number, .. }) = last {
            clients.extend((1..=count).map(|extra| Client::new(workload, number + extra)));
        }
        first..clients.len()
    }

    /// Chooses a client's next call. Returns `None` while the liveness phase needs none.
    fn next_call(&mut self, number: usize, host: Option<usize>) -> Option<NextCall> {
        if !self.needs_requests() {
            return None;
        }
        let called = self.sync_time();
        let mut options = self.draw_rpc_options();
        if let Some(host) = host {
            options.host = self.host_states.next_occupied(host);
            self.stats.bursts += u64::from(number + 1 == self.v3.clients.len());
        }
        let v3 = &mut self.v3;
        let client = &mut v3.clients[number];
        let op = v3.workloads[client.workload].next(client.number, &mut v3.rng);
        let requests = outcome::requests(&op, options.protocol, &mut v3.rng);
        if gateway::path(requests[0].method()).is_none() {
            options.protocol = Protocol::Grpc;
        }
        if let V3Op::CallAs(token, _) = &op {
            options.token = Some(token.clone());
        }
        let settings = &self.scenario.options;
        let timeout_ms = self.oracles.service.timeout_v3_ms(&op, options.host, called, settings);
        options.deadline_ms = v3.rng.coin().then_some(timeout_ms * 3 / 4);
        let cancels_early = self.healthy.is_none() && v3.rng.hit_ppm(settings.client_loss_ppm);
        let timeout = if cancels_early { v3.rng.exp_delay(3 * MS) } else { timeout_ms * MS };
        let RpcOptions { host, protocol, .. } = options;
        self.oracles.v3().on_request(&op);
        self.oracles.service.on_request(&op, called);
        self.record(self.actor_v3(number), || Traced::Request {
            host,
            request: format!("{protocol:?} {}", brief(&op)),
            watch: false,
        });
        let start = self.v3.headers.start(host);
        self.v3.clients[number].pending =
            Some(InFlight { called, start, op, protocol, requests: requests.clone() });
        Some(NextCall { options, requests, timeout, cancels_early })
    }

    /// When the pending calls were made.
    pub(in super::super) fn pending_v3_calls(&self) -> impl Iterator<Item = u64> {
        self.v3.clients.iter().filter_map(|client| Some(client.pending.as_ref()?.called))
    }

    /// Completes the pending calls of all v3 clients with an unknown outcome.
    pub(in super::super) fn abort_v3_calls(&mut self) {
        for number in 0..self.v3.clients.len() {
            self.finish_call(number, Err(RpcFailure::Lost));
        }
    }

    /// Completes a client's call. Returns the delay before its next one.
    fn finish_call(&mut self, number: usize, result: Result<Vec<RpcResponse>, RpcFailure>) -> u64 {
        let Some(pending) = self.v3.clients[number].pending.take() else { return 0 };
        let now = self.sync_time();
        let failure = result.as_ref().err().cloned();
        let outcome = match self.interpret(&pending, result) {
            Ok(outcome) => outcome,
            Err(violation) => {
                self.check(Err(violation));
                Outcome::Unknown
            }
        };
        if let Some(failure) = &failure
            && let Some(unserved) = status::unserved(&pending.op, failure, &outcome)
        {
            let has_status = matches!(failure, RpcFailure::Status(_));
            self.stats.not_serving += u64::from(has_status && unserved == Unserved::Refused);
            let view = self.hosts[pending.start.host].view();
            let is_starting = view.is_some_and(|view| view.phase().is_starting());
            self.stats.sent_away += u64::from(is_starting && *failure == RpcFailure::SentAway);
            let describe =
                || format!("{failure:?} by {:?} for {}", pending.protocol, brief(&pending.op));
            self.check_unserved(pending.start.host, pending.called, unserved, describe);
        }
        self.record(self.actor_v3(number), || {
            let status = match outcome {
                Outcome::Refused(_) | Outcome::Failed(_) => OpStatus::Refused,
                Outcome::Unknown => OpStatus::Unknown,
                _ => OpStatus::Done,
            };
            let response = failure.map_or_else(|| brief(&outcome), |failure| brief(&failure));
            Traced::Response { status, response }
        });
        self.stats.count_v3(&pending.op, &outcome);
        let is_write = outcome.is_write();
        let is_demanded = self.healthy.is_some() && pending.called >= self.v3.writes_since;
        self.v3.writes += u64::from(is_write && is_demanded);
        let verdict = self.check_outcome(&pending, now, &outcome);
        let Client { workload, number, .. } = self.v3.clients[number];
        let workload = &mut self.v3.workloads[workload];
        let verdict =
            verdict.and_then(|()| workload.on_outcome(number, pending.called, now, &outcome));
        let skips_delay = is_write && workload.skips_delay(number);
        self.check(verdict);
        let mean = if self.healthy.is_some() { 50 } else { self.options().think_mean_ms };
        if skips_delay { 0 } else { self.v3.rng.exp_delay(mean * MS) }
    }

    /// Checks the form and the headers of a result, and converts it to an outcome.
    fn interpret(
        &mut self,
        pending: &InFlight,
        result: Result<Vec<RpcResponse>, RpcFailure>,
    ) -> Result<Outcome, Violation> {
        let InFlight { start, op, protocol, requests, .. } = pending;
        let not_understood = |detail| Violation::safety("understood", start.host, detail);
        let mut responses = match result {
            Ok(responses) => outcome::merge_batches(responses),
            Err(RpcFailure::Unsent | RpcFailure::SentAway) => return Ok(Outcome::Refused(None)),
            Err(RpcFailure::Lost) => return Ok(Outcome::Unknown),
            Err(RpcFailure::Status(status)) => return Ok(status::outcome(op, status)),
            Err(RpcFailure::Malformed(cause)) => {
                return Err(not_understood(format!("{protocol:?} {requests:?}: {cause}")));
            }
        };
        for (request, response) in requests.iter().zip(&mut responses) {
            let header = response.header_mut().map(|header| *header).unwrap_or_default();
            self.digest.add(header.revision.unsigned_abs());
            self.v3.headers.on_response(start, request, header)?;
        }
        self.stats.gateway_responses += u64::from(*protocol == Protocol::Json);
        outcome::outcome(op, requests, responses).map_err(not_understood)
    }

    fn check_outcome(
        &mut self,
        pending: &InFlight,
        now: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation> {
        let (host, reply) = (pending.start.host, Reply::of_v3(&pending.op, outcome));
        self.oracles.service.on_reply(host, (pending.called, now), reply, || brief(&pending.op))?;
        let oracles = self.oracles.v3();
        match (&pending.op, outcome) {
            (_, Outcome::Written { outcome, revision }) => {
                oracles.on_write(host, *revision, outcome::changed_keys(outcome))?;
            }
            (
                V3Op::Read(request) | V3Op::Serializable(request),
                Outcome::Read { response, revision },
            ) => oracles.on_concurrent_read(host, request, response, *revision)?,
            _ => {}
        }
        oracles.on_response(&pending.op, pending.called, now, outcome)
    }
}
