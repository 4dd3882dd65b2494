//! The v2 clients of `world`. Each sends one HTTP request at a time, to a random member, with a
//! short timeout.

use std::sync::Arc;

use super::http::{HttpClient, WatchItem};
use super::platform::SimPlatform;
use super::routines::Unserved;
use super::sleep::Sleep;
use super::{MS, WorldState};
use crate::environment::machine::{Machine as _, ReadResponse};
use crate::oracles::service::Reply;
use crate::report::Violation;
use crate::report::record::{Actor, OpStatus, Traced, brief};
use crate::workloads::{Outcome, V2Op};

#[derive(Debug)]
pub(super) struct Client {
    /// The index of the client's workload, and the client's number within it.
    workload: usize,
    number: usize,
    pending: Option<InFlight>,
}

#[derive(Clone, Debug)]
struct InFlight {
    called: u64,
    host: usize,
    op: V2Op,
    /// The last store index that the member had served to any client before the request.
    last_read: u64,
}

struct NextRequest {
    host: usize,
    op: V2Op,
    /// The client's timeout, in nanoseconds.
    timeout: u64,
}

impl Client {
    /// Client `number` of a workload.
    pub(super) const fn new(workload: usize, number: usize) -> Self {
        Self { workload, number, pending: None }
    }

    /// Whether the client has a pending request other than a watch.
    pub(super) fn is_waiting(&self) -> bool {
        self.pending.as_ref().is_some_and(|pending| !pending.is_watch())
    }
}

impl InFlight {
    const fn is_watch(&self) -> bool {
        matches!(self.op, V2Op::Watch(_))
    }
}

/// Runs a client.
pub(super) async fn run_client(platform: SimPlatform, number: usize) {
    let world = platform.world.clone();
    let liveness = Arc::clone(&world.lock().liveness_began);
    let mut client = HttpClient::new(platform);
    let mut think_time = world.lock().rngs.clients.below(3000 * MS);
    loop {
        Sleep::new(world.clone(), think_time).await;
        let Some(NextRequest { host, op, timeout }) = world.lock().next_request(number) else {
            // The liveness phase begins again after the operator's work.
            liveness.notified().await;
            continue;
        };
        let on_item = |item: WatchItem| world.lock().on_watch_item(number, item);
        let outcome = tokio::select! {
            biased;
            () = liveness.notified() => Ok(Outcome::Unknown),
            outcome = client.send(host, &op, on_item) => outcome,
            () = Sleep::new(world.clone(), timeout) => Ok(Outcome::Unknown),
        };
        think_time = world.lock().finish_request(number, outcome);
    }
}

impl WorldState {
    /// Chooses a client's next request. Returns `None` once its work is done.
    fn next_request(&mut self, number: usize) -> Option<NextRequest> {
        if !self.needs_v2_requests() {
            return None;
        }
        let called = self.now();
        let rng = &mut self.rngs.clients;
        let host = match &self.healthy {
            Some(healthy) => healthy[rng.index(healthy.len())],
            None => self.host_states.next_occupied(rng.index(self.member_hosts)),
        };
        let client = &mut self.clients[number];
        let op = self.workloads[client.workload].next(client.number, rng);
        let options = &self.scenario.options;
        let mut timeout = self.oracles.service.timeout_ms(host, called, options) * MS;
        if let V2Op::Watch(request) = &op {
            timeout = 4 * options.client_timeout_ms * MS;
            self.oracles.on_watch(number, request);
        }
        if self.healthy.is_none() && rng.hit_ppm(options.client_loss_ppm) {
            // The client disconnects before the response can arrive, or just as it arrives.
            timeout = rng.exp_delay(3 * MS);
        }
        let last_read = self.oracles.last_read_index(host);
        client.pending = Some(InFlight { called, host, op: op.clone(), last_read });
        self.record(Actor::Client(number), || Traced::request(host, &op));
        Some(NextRequest { host, op, timeout })
    }

    /// Checks an item of a client's watch stream.
    fn on_watch_item(&mut self, number: usize, item: WatchItem) {
        self.sync_time();
        self.record(Actor::Client(number), || Traced::Output(brief(&item)));
        let event = match item {
            WatchItem::Began(index) => return self.oracles.on_watch_begin(number, index),
            WatchItem::Event(event) => event,
        };
        self.stats.watched += 1;
        self.digest.add(event.index);
        let client = &self.clients[number];
        let workload = &mut self.workloads[client.workload];
        let verdict = (self.oracles.on_event(&event))
            .and_then(|()| self.oracles.on_watch_event(number, &event))
            .and_then(|()| workload.on_event(client.number, &event));
        self.check(verdict);
    }

    /// Completes a client's pending request with an unknown outcome.
    pub(super) fn abort_request(&mut self, number: usize) {
        if self.clients[number].pending.is_some() {
            self.finish_request(number, Ok(Outcome::Unknown));
        }
    }

    /// Completes a client's request, with its response or with an unknown outcome. Returns the
    /// delay before the next request.
    fn finish_request(&mut self, number: usize, outcome: Result<Outcome, String>) -> u64 {
        let now = self.sync_time();
        self.record(Actor::Client(number), || match &outcome {
            Ok(outcome) => Traced::response(outcome),
            Err(message) => {
                Traced::Response { status: OpStatus::Unknown, response: message.clone() }
            }
        });
        if let Some(pending) = self.clients[number].pending.take() {
            let verdict = match outcome {
                Ok(outcome) => self.verify(number, &pending, &outcome).and_then(|()| {
                    let Client { workload, number, .. } = self.clients[number];
                    self.workloads[workload].on_outcome(number, pending.called, now, &outcome)
                }),
                Err(detail) => Err(Violation::safety("understood", pending.host, detail)),
            };
            self.check(verdict);
            if pending.is_watch() {
                self.oracles.on_watch_end(number);
            }
        }
        let mean = if self.healthy.is_some() { 50 } else { self.options().think_mean_ms };
        self.rngs.clients.exp_delay(mean * MS)
    }

    fn verify(
        &mut self,
        client: usize,
        pending: &InFlight,
        outcome: &Outcome,
    ) -> Result<(), Violation> {
        let answered = matches!(outcome, Outcome::Answered { .. });
        // A watch has no end of its own, so its client resumes it.
        let is_refused = matches!(outcome, Outcome::Refused);
        if is_refused || !answered && !pending.is_watch() {
            let unserved = if is_refused { Unserved::Refused } else { Unserved::Failed };
            self.check_unserved(pending.host, pending.called, unserved, || brief(&pending.op));
        }
        let (times, reply) =
            ((pending.called, self.now()), Reply::of_v2(pending.is_watch(), outcome));
        self.oracles.service.on_reply(pending.host, times, reply, || brief(&pending.op))?;
        match pending.op {
            V2Op::Watch(_) => self.stats.cleared += u64::from(answered),
            V2Op::Read(_) => self.stats.plain_reads += u64::from(answered),
            V2Op::Keys(_) => {
                let liveness = self.healthy.is_some() && pending.called >= self.liveness_since;
                self.write_acknowledged |= self.stats.count_v2(outcome) && liveness;
            }
        }
        let Outcome::Answered { result, stamp } = outcome else { return Ok(()) };
        self.digest.add(stamp.store_index);
        let host = pending.host;
        let oracles = &mut self.oracles;
        match (&pending.op, result) {
            (V2Op::Watch(_), Err(error)) => oracles.on_watch_error(client, error)?,
            (V2Op::Watch(_), Ok(_)) => {}
            (V2Op::Read(request), _) => {
                let response = ReadResponse { result: result.clone(), stamp: *stamp };
                oracles.on_concurrent_read(host, pending.last_read, request, &response)?;
                oracles.on_response(client, false, stamp)?;
            }
            (V2Op::Keys(request), _) => {
                oracles.on_ack(host, stamp);
                oracles.on_response(client, true, stamp)?;
                if let Ok(event) = result {
                    oracles.on_write(host, request.expiry.seconds(), pending.called, event)?;
                }
            }
        }
        result.as_ref().map_or(Ok(()), |event| oracles.on_event(event))?;
        let checked = oracles.on_v2_outcome(&pending.op, pending.called, outcome)?;
        self.stats.checked_v2 += u64::from(checked);
        Ok(())
    }

    /// When the pending requests other than watches were sent.
    pub(super) fn pending_v2_calls(&self) -> impl Iterator<Item = u64> {
        let pending = self.clients.iter().filter_map(|client| client.pending.as_ref());
        pending.filter(|pending| !pending.is_watch()).map(|pending| pending.called)
    }

    /// Describes a watch that has not received an event that its member has applied.
    pub(super) fn missing_event(&self) -> Option<String> {
        self.clients.iter().enumerate().find_map(|(number, client)| {
            let pending = client.pending.as_ref().filter(|pending| pending.is_watch())?;
            let node = self.hosts[pending.host].running.as_ref()?.node();
            self.oracles.missing_event(number, node.history()?.last())
        })
    }
}
