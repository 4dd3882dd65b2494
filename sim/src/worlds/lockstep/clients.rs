//! The v2 clients of the `lockstep` world. Each sends one request at a time, to a random member,
//! with a short timeout.

use quorate_core::base::id::ClientId;
use quorate_core::interface::{self, IndexStamp, Input, RequestFailure, Response};
use quorate_core::state::v2::store;

use super::bursts::BURST_DELAY;
use super::{Event, MS, World};
use crate::environment::machine::Machine;
use crate::oracles::service::Reply;
use crate::report::record::{Actor, Traced, brief};
use crate::workloads::{Outcome, V2Op, Workload};

#[derive(Debug)]
pub(super) struct Client {
    /// The index of the client's workload, and the client's number within it.
    workload: usize,
    number: usize,
    /// How many requests the client has sent.
    seq: u64,
    pending: Option<InFlight>,
    /// The last request, in runs whose responses are compared with the model.
    op: Option<V2Op>,
    /// Whether the client sends only in bursts.
    is_bursty: bool,
}

#[derive(Clone, Copy, Debug)]
struct InFlight {
    called: u64,
    host: usize,
    id: ClientId,
    watch: bool,
    /// Whether the request goes through the log.
    quorum: bool,
    /// The requested TTL, in seconds.
    ttl_s: Option<u64>,
    /// Whether a message of the response was lost. The client then gets no later message either.
    lost: bool,
    /// When the last message of the response arrives. The messages keep their order.
    last_at: u64,
}

impl Client {
    /// Client `number` of a workload.
    pub(super) const fn new(workload: usize, number: usize) -> Self {
        Self { workload, number, seq: 0, pending: None, op: None, is_bursty: false }
    }

    /// Adds `count` clients for bursts, if the run has a workload that allows them.
    pub(super) fn add_for_bursts(all: &mut Vec<Self>, workloads: &[Box<dyn Workload>], count: u64) {
        let last = all.iter().rfind(|client| workloads[client.workload].allows_bursts());
        let Some(&Self { workload, number, .. }) = last else { return };
        let new = |extra| Self { is_bursty: true, ..Self::new(workload, number + extra) };
        all.extend((1..=count as usize).map(new));
    }
}

impl World {
    /// Sends a client's next request.
    pub(super) fn send_request(&mut self, number: usize) {
        let done = self.has_enough_requests();
        let client = &self.clients[number];
        if self.clients_paused || done || client.pending.is_some() || client.is_bursty {
            return;
        }
        let index = self.rngs.clients.index(self.candidate_count());
        self.send_request_to(number, self.candidate(index));
    }

    pub(super) fn send_v2_burst(&mut self, host: usize) {
        for number in 0..self.clients.len() {
            if self.clients[number].is_bursty && self.clients[number].pending.is_none() {
                self.send_request_to(number, host);
            }
        }
    }

    fn send_request_to(&mut self, number: usize, host: usize) {
        let id = self.next_request_id();
        let client = &mut self.clients[number];
        let rng = &mut self.rngs.clients;
        let op = self.workloads[client.workload].next(client.number, rng);
        client.seq += 1;
        client.op = (self.options.v2_wide > 0).then(|| op.clone());
        let seq = client.seq;
        let (watch, quorum, ttl_s) = match &op {
            V2Op::Keys(request) => (false, true, request.expiry.seconds()),
            V2Op::Read(_) => (false, false, None),
            V2Op::Watch(_) => (true, false, None),
        };
        let called = self.time;
        client.pending =
            Some(InFlight { called, host, id, watch, quorum, ttl_s, lost: false, last_at: 0 });
        if let V2Op::Watch(request) = &op {
            self.oracles.on_watch(number, request);
        }
        self.recorder.record(self.time, Actor::Client(number), || Traced::request(host, &op));
        let timeout = match watch {
            true => 4 * self.options.client_timeout_ms,
            false => self.oracles.service.timeout_ms(host, called, &self.options),
        };
        self.queue.push(self.time + timeout * MS, Event::Timeout { client: number, seq });
        let delay = if self.clients[number].is_bursty { BURST_DELAY } else { self.client_delay() };
        let op = Box::new(op);
        self.queue.push(self.time + delay, Event::Request { client: number, seq, host, op });
    }

    /// How many hosts a client can choose from.
    pub(super) fn candidate_count(&self) -> usize {
        self.healthy.as_ref().map_or(self.hosts.len(), Vec::len)
    }

    /// The host for an index below [`candidate_count`](Self::candidate_count).
    pub(super) fn candidate(&self, index: usize) -> usize {
        match &self.healthy {
            Some(healthy) => healthy[index],
            None => self.host_states.next_occupied(index),
        }
    }

    pub(crate) const fn next_request_id(&mut self) -> ClientId {
        self.last_request_id += 1;
        ClientId(self.last_request_id)
    }

    pub(crate) fn client_delay(&mut self) -> u64 {
        MS / 10 + self.rngs.clients.exp_delay(MS / 2)
    }

    /// Delivers a request to a host.
    pub(super) fn deliver_request(&mut self, number: usize, seq: u64, host: usize, op: V2Op) {
        let client = &self.clients[number];
        let Some(pending) = client.pending.filter(|_| client.seq == seq) else { return };
        let Some(running) = self.hosts[host].running.as_mut().filter(|r| r.listening) else {
            return self.finish_later(number, seq, Outcome::Refused);
        };
        if running.paused.is_some() && matches!(op, V2Op::Read(_)) {
            return;
        }
        let request = match op {
            V2Op::Read(request) => {
                let read = running.node().and_then(|it| it.read(running.view.as_deref(), &request));
                let outcome = match read {
                    None => Outcome::Refused,
                    Some(read) => {
                        self.stats.plain_reads += 1;
                        let verdict = self.oracles.on_read(host, &request, &read);
                        self.check(verdict);
                        Outcome::Answered { result: read.result, stamp: read.stamp }
                    }
                };
                return self.finish_later(number, seq, outcome);
            }
            V2Op::Keys(request) => interface::Request::Keys(request),
            V2Op::Watch(request) => interface::Request::Watch(request),
        };
        running.requests.insert(pending.id, (number, seq));
        if let Some(process) = self.process_on(host) {
            self.deliver_input(process, Input::Client { id: pending.id, request });
        }
    }

    fn finish_later(&mut self, client: usize, seq: u64, outcome: Outcome) {
        let delay = self.client_delay();
        let outcome = Box::new(outcome);
        self.queue.push(self.time + delay, Event::Response { client, seq, outcome });
    }

    /// Sends a node's response to a client. If it is lost, the client times out.
    pub(super) fn send_response(
        &mut self,
        host: usize,
        client: usize,
        seq: u64,
        response: Response,
        last: bool,
    ) {
        if let Response::Keys { stamp, .. } = &response {
            self.oracles.on_ack(host, stamp);
        }
        if self.is_lost(client, seq) {
            return;
        }
        let outcome = match response {
            Response::Keys { result, stamp } => Outcome::Answered { result, stamp },
            Response::Event(event) => {
                let at = self.arrival_time(client);
                let event = Box::new(event);
                self.queue.push(at, Event::WatchItem { client, seq, event });
                if !last {
                    return;
                }
                Outcome::Unknown
            }
            Response::WatchRefused(error) => {
                Outcome::Answered { result: Err(error), stamp: IndexStamp::default() }
            }
            Response::Watching { stamp } if !last => {
                self.oracles.on_watch_begin(client, stamp.store_index);
                return;
            }
            Response::Failed(failure) if has_no_effect(&failure) => Outcome::Refused,
            _ => Outcome::Unknown,
        };
        let at = self.arrival_time(client);
        let outcome = Box::new(outcome);
        self.queue.push(at, Event::Response { client, seq, outcome });
    }

    /// Whether a response message is lost, or its client no longer waits for it.
    fn is_lost(&mut self, client: usize, seq: u64) -> bool {
        let hit = self.healthy.is_none() && self.rngs.clients.hit_ppm(self.options.client_loss_ppm);
        let client = &mut self.clients[client];
        match &mut client.pending {
            Some(pending) if client.seq == seq => {
                pending.lost |= hit;
                pending.lost
            }
            _ => true,
        }
    }

    /// When the next response message reaches a client.
    fn arrival_time(&mut self, client: usize) -> u64 {
        let at = self.time + self.client_delay();
        self.clients[client].pending.as_mut().map_or(at, |pending| {
            pending.last_at = at.max(pending.last_at + 1);
            pending.last_at
        })
    }

    /// Delivers a watch event to a client.
    pub(super) fn deliver_event(&mut self, number: usize, seq: u64, event: &store::StoreEvent) {
        let client = &self.clients[number];
        if client.seq != seq || client.pending.is_none() {
            return;
        }
        self.stats.watched += 1;
        let verdict = (self.oracles.on_event(event))
            .and_then(|()| self.oracles.on_watch_event(number, event))
            .and_then(|()| self.workloads[client.workload].on_event(client.number, event));
        self.check(verdict);
    }

    /// Completes a client's request, with its response or with an unknown outcome.
    pub(super) fn finish_request(&mut self, number: usize, seq: u64, outcome: &Outcome) {
        let client = &mut self.clients[number];
        if client.seq != seq {
            return;
        }
        let Some(pending) = client.pending.take() else { return };
        self.recorder.record(self.time, Actor::Client(number), || Traced::response(outcome));
        self.count_outcome(pending, outcome);
        let (times, reply) = ((pending.called, self.time), Reply::of_v2(pending.watch, outcome));
        let verdict = self.oracles.service.on_reply(pending.host, times, reply, || brief(outcome));
        self.check(verdict);
        let client = &self.clients[number];
        let mut verdict = Ok(());
        if let Outcome::Answered { result, stamp } = outcome {
            verdict = match result {
                Err(error) if pending.watch => self.oracles.on_watch_error(number, error),
                _ => self.oracles.on_response(number, pending.quorum, stamp),
            };
            if let Ok(event) = result {
                verdict = verdict.and_then(|()| self.oracles.on_event(event));
                if pending.quorum {
                    let InFlight { host, ttl_s, called, .. } = pending;
                    verdict =
                        verdict.and_then(|()| self.oracles.on_write(host, ttl_s, called, event));
                }
            }
        }
        if pending.watch {
            self.oracles.on_watch_end(number);
        }
        let workload = &mut self.workloads[client.workload];
        let verdict = verdict
            .and_then(|()| workload.on_outcome(client.number, pending.called, self.time, outcome));
        let checked = verdict.and_then(|()| match &client.op {
            Some(op) => self.oracles.on_v2_outcome(op, pending.called, outcome),
            None => Ok(false),
        });
        self.stats.checked_v2 += u64::from(checked == Ok(true));
        self.check(checked.map(drop));
        let think_ms = if self.healthy.is_some() { 50 } else { self.options.think_mean_ms };
        let delay = self.rngs.clients.exp_delay(think_ms * MS);
        self.queue.push(self.time + delay, Event::ClientSend(number));
    }

    fn count_outcome(&mut self, pending: InFlight, outcome: &Outcome) {
        if pending.watch {
            self.stats.cleared += u64::from(matches!(outcome, Outcome::Answered { .. }));
        } else if self.stats.count_v2(outcome) {
            self.write_acknowledged |=
                self.healthy.is_some() && pending.called >= self.liveness_since;
        }
    }

    /// Completes a request with an unknown outcome, and tells the node that the client is gone.
    pub(super) fn time_out(&mut self, number: usize, seq: u64) {
        let client = &self.clients[number];
        let Some(pending) = client.pending.filter(|_| client.seq == seq) else { return };
        if let Some(process) = self.process_on(pending.host) {
            let running = self.hosts[pending.host].process(process);
            if running.is_some_and(|r| r.requests.remove(&pending.id).is_some()) {
                // The driver reports either, depending on whether the request keeps its turn.
                let (id, keeps_turn) = (pending.id, !pending.watch && !seq.is_multiple_of(4));
                let input = if keeps_turn { Input::Abandoned { id } } else { Input::Gone { id } };
                self.deliver_input(process, input);
            }
        }
        self.finish_request(number, seq, &Outcome::Unknown);
    }

    /// Times out the pending requests of all v2 clients.
    pub(super) fn abort_v2_requests(&mut self) {
        for number in 0..self.clients.len() {
            self.time_out(number, self.clients[number].seq);
        }
    }

    /// Describes a watch that has not received an event that its member has applied.
    pub(super) fn missing_event(&self) -> Option<String> {
        self.clients.iter().enumerate().find_map(|(number, client)| {
            let pending = client.pending.filter(|pending| pending.watch)?;
            self.oracles.missing_event(number, self.hosts[pending.host].node()?.history()?.last())
        })
    }

    /// Whether a client has a pending request other than a watch.
    pub(super) fn has_pending_request(&self) -> bool {
        self.clients.iter().any(|client| client.pending.is_some_and(|pending| !pending.watch))
    }
}

/// Whether a request that failed in this way was certainly not applied.
pub(super) const fn has_no_effect(failure: &RequestFailure) -> bool {
    use RequestFailure::{NoFiles, NoSpace, StoreFull, TooManyRequests, UnknownMethod};
    matches!(failure, TooManyRequests | NoSpace | NoFiles | StoreFull | UnknownMethod)
}
