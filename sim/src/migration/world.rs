//! The state and the event loop of a `migration` run.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use quorate_core::api::v3::{RpcResponse, Status};
use quorate_core::base::digest::Digest;
use quorate_core::base::disk::Op;
use quorate_core::base::http::{Call, CallResponse};
use quorate_core::base::id::{ClientId, ClusterId};

use super::clients::Client;
use super::driver::Arrival;
use super::host::{Host, Process};
use super::liveness::Phase;
use super::operator::Operator;
use super::peer_port::OpenCall;
use super::transport::Packet;
use crate::clock::Clock;
use crate::external::dns::Dns;
use crate::lockstep::EventQueue;
use crate::network::Network;
use crate::options::Options;
use crate::oracle::Violation;
use crate::oracle::migration::MigrationOracles;
use crate::plan::{Crash, Fault};
use crate::record::Recorder;
use crate::report::{Report, panic_violation};
use crate::rng::Rngs;
use crate::scenario::Scenario;
use crate::stats::Stats;

/// A millisecond in nanoseconds, the unit of simulated time.
pub(super) const MS: u64 = 1_000_000;

/// How often members dial their peers, and the operator looks at the cluster.
const TICK: u64 = 100 * MS;

/// Far more events than the time between two ticks needs. More indicate a livelock.
const MAX_EVENTS_PER_TICK: u64 = 50_000;

/// A scheduled event.
#[derive(Debug)]
pub(super) enum Event {
    Tick,
    Start(Process),
    /// The end of a batch of inputs, or a deadline.
    Wake(Process),
    Arrive(Process, Box<Arrival>),
    /// A disk operation completes.
    Disk(Process, Op),
    /// A Raft message reaches a host.
    Packet(Box<Packet>),
    /// A member's call reaches its server.
    Call(ClientId, Box<Call>),
    /// A member receives the response to a call, or times out.
    CallResult(ClientId, Box<Result<CallResponse, String>>),
    /// A client sends its next request.
    Send(usize),
    /// A client receives the response to a request, or times out.
    Response(ClientId, Box<Result<RpcResponse, Status>>),
    Fault(Fault),
    /// A crash that waited for a sync, with the downtime in microseconds.
    Crash(Process, Crash, u64),
    /// The cut with this number heals.
    Heal(u64),
}

/// The state of one run.
pub(super) struct World {
    pub(super) options: Options,
    pub(super) time: u64,
    pub(super) queue: EventQueue<Event>,
    pub(super) hosts: Vec<Host>,
    pub(super) cluster_id: ClusterId,
    pub(super) network: Network,
    pub(super) dns: Dns,
    pub(super) clients: Vec<Client>,
    pub(super) operator: Operator,
    pub(super) calls: BTreeMap<ClientId, OpenCall>,
    pub(super) oracles: MigrationOracles,
    pub(super) phase: Phase,
    pub(super) rngs: Rngs,
    pub(super) stats: Stats,
    pub(super) recorder: Recorder,
    violation: Option<Violation>,
    last_request_id: u64,
    digest: Digest,
}

/// Runs a scenario to its end, or to the first violation, and records it if `record`.
pub(crate) fn run(scenario: &Scenario, record: bool) -> Report {
    let mut world = World::new(scenario, Recorder::new(record));
    if let Err(panic) = catch_unwind(AssertUnwindSafe(|| world.run_events())) {
        world.violation.get_or_insert_with(|| panic_violation(panic.as_ref()));
    }
    world.stats.simulated_ms = world.time / MS;
    world.oracles.count(&mut world.stats);
    Report {
        scenario: scenario.clone(),
        stats: world.stats,
        digest: world.digest.value(),
        violation: world.violation.map(|violation| (world.time, violation)),
        excused: None,
        recording: world.recorder.take(),
    }
}

impl World {
    fn new(Scenario { seed, options, plan }: &Scenario, recorder: Recorder) -> Self {
        let mut rngs = Rngs::new(*seed);
        let new_host = |_| Host::new(Clock::random(options, &mut rngs.hosts));
        let mut world = Self {
            options: options.clone(),
            time: 0,
            queue: EventQueue::new(),
            hosts: (0..options.hosts()).map(new_host).collect(),
            cluster_id: ClusterId::default(),
            network: Network::new(options.hosts(), options),
            dns: Dns::new(options.members as usize, options.hosts(), false),
            clients: Client::all(options),
            operator: Operator::new(options, *seed),
            calls: BTreeMap::new(),
            oracles: MigrationOracles::new(options),
            phase: Phase::Safety,
            rngs,
            stats: Stats::default(),
            recorder,
            violation: None,
            last_request_id: 0,
            digest: Digest::default(),
        };
        world.found_cluster();
        world.start_clients();
        for planned in &plan.faults {
            world.queue.push(planned.at_us * 1000, Event::Fault(planned.fault.clone()));
        }
        world.queue.push(0, Event::Tick);
        world
    }

    fn run_events(&mut self) {
        let mut last_tick = 0;
        while self.phase != Phase::Done
            && self.violation.is_none()
            && let Some((time, event)) = self.queue.pop()
        {
            self.time = time;
            self.stats.events += 1;
            self.digest.add(time);
            self.digest.add(self.oracles.commit_index());
            if matches!(event, Event::Tick) {
                last_tick = self.stats.events;
            } else if self.stats.events - last_tick > MAX_EVENTS_PER_TICK {
                let detail = "too many events: the run does not end".to_owned();
                self.check(Err(Violation::liveness("progress", detail)));
            }
            self.dispatch(event);
        }
    }

    fn dispatch(&mut self, event: Event) {
        match event {
            Event::Tick => {
                self.schedule(TICK, Event::Tick);
                self.dial_peers();
                self.operate();
                self.advance_phase();
            }
            Event::Start(process) => self.start(process),
            Event::Wake(process) => self.wake(process),
            Event::Arrive(process, arrival) => self.arrive(process, *arrival),
            Event::Disk(process, op) => self.complete_disk_op(process, op),
            Event::Packet(packet) => self.deliver(*packet),
            Event::Call(id, request) => self.deliver_call(id, &request),
            Event::CallResult(id, result) => self.finish_call(id, *result),
            Event::Send(client) => self.send_next_request(client),
            Event::Response(id, result) => self.finish_request(id, &result),
            Event::Fault(fault) => self.inject(&fault),
            Event::Crash(process, by, down_us) => self.crash(process, by, down_us),
            Event::Heal(cut) => self.network.heal(cut),
        }
    }

    pub(super) fn schedule(&mut self, after: u64, event: Event) {
        self.queue.push(self.time + after, event);
    }

    pub(super) fn schedule_arrival(&mut self, after: u64, process: Process, arrival: Arrival) {
        self.schedule(after, Event::Arrive(process, Box::new(arrival)));
    }

    pub(super) const fn next_request_id(&mut self) -> ClientId {
        self.last_request_id += 1;
        ClientId(self.last_request_id)
    }

    /// Records a violation. Only the first one is reported.
    pub(super) fn check(&mut self, verdict: Result<(), Violation>) {
        if let Err(violation) = verdict {
            self.violation.get_or_insert(violation);
        }
    }
}
