//! The state and the event loop of a `lockstep` run.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use quorate_core::base::id::{CallId, ClientId};
use quorate_core::interface::{Output, Response};

use super::clients::Client;
use super::divergence::DivergencePhase;
use super::event::{Event, Process};
use super::host::Host;
use super::lease_seeds::LeaseSeeds;
use super::queue::EventQueue;
use super::script::ScriptRun;
use super::v3;
use crate::clock::Clock;
use crate::external::certificates::Certificates;
use crate::external::discovery::Discovery;
use crate::external::dns::Dns;
use crate::hosts::{HostStates, Injector as _};
use crate::machine::Machine;
use crate::network::Network;
use crate::options::Options;
use crate::oracle::{Oracles, Violation};
use crate::plan::Plan;
use crate::record::Recorder;
use crate::report::{Report, panic_violation};
use crate::rng::Rngs;
use crate::scenario::Scenario;
use crate::script::Script;
use crate::stats::Stats;
use crate::workload::{self, Workload};
use quorate_core::base::digest::Digest;

/// A millisecond in nanoseconds, the unit of simulated time.
pub(super) const MS: u64 = 1_000_000;

/// Far more events than any simulated second needs. More indicate a livelock: a member that keeps
/// asking to be woken, or two members that keep replying to each other.
const MAX_EVENTS_PER_SECOND: u64 = 250_000;

/// The state of one `lockstep` run.
#[derive(Debug)]
pub struct World<M> {
    pub(super) seed: u64,
    pub(super) options: Options,
    pub(super) plan: Plan,
    /// The script that replaces the plan, until it has ended.
    pub(super) script: Option<ScriptRun>,
    pub(super) time: u64,
    pub(super) lease_seeds: LeaseSeeds,
    pub(super) queue: EventQueue<Event>,
    pub(super) hosts: Vec<Host<M>>,
    pub(super) host_states: HostStates,
    pub(super) network: Network,
    pub(super) dns: Dns,
    pub(super) certificates: Certificates,
    pub(super) discovery: Discovery,
    /// The pending long polls at the discovery service, by the number that the service assigned.
    pub(super) long_polls: BTreeMap<u64, (Process, CallId)>,
    pub(super) clients: Vec<Client>,
    pub(super) workloads: Vec<Box<dyn Workload>>,
    pub(super) v3: v3::V3Clients,
    pub(super) oracles: Oracles,
    pub(super) rngs: Rngs,
    pub(super) stats: Stats,
    pub(super) recorder: Recorder,
    /// The members that stay healthy in the liveness phase, once it has begun.
    pub(super) healthy: Option<Vec<usize>>,
    pub(super) liveness_since: u64,
    /// Whether the clients wait until the quorum has a leader.
    pub(super) clients_paused: bool,
    /// Whether a write was both requested and acknowledged in the liveness phase.
    pub(super) write_acknowledged: bool,
    /// The last phase of some runs, once it has begun.
    pub(super) divergence: Option<DivergencePhase>,
    /// The operator's last request, and its response once that has arrived.
    pub(super) operator_request: Option<(ClientId, Option<Response>)>,
    /// Whether the run has broken an assumption of the oracles on purpose, in its last phase.
    pub(super) oracles_ended: bool,
    pub(super) violation: Option<Violation>,
    pub(super) done: bool,
    /// The current simulated second, and the number of its events so far.
    event_rate: (u64, u64),
    pub(super) last_request_id: u64,
    /// Empty between inputs; kept to reuse its memory.
    pub(super) outputs: Vec<Output>,
    digest: Digest,
}

impl<M: Machine> World<M> {
    /// Creates the world of a scenario at time 0. Events are recorded in `recorder`.
    pub fn new(scenario: Scenario, recorder: Recorder) -> Self {
        let mut world = Self::create(scenario, recorder);
        world.schedule_faults();
        world.queue.push(world.options.safety_ms * MS, Event::BeginLiveness);
        world
    }

    /// Creates a world in which a script replaces the plan and the v2 clients of the safety phase.
    pub(crate) fn with_script(scenario: Scenario, script: Script, recorder: Recorder) -> Self {
        let mut world = Self::create(scenario, recorder);
        world.script = Some(ScriptRun::new(script, world.seed));
        world.clients_paused = true;
        world.recorder.observe(true);
        world.advance_script();
        world
    }

    fn create(scenario: Scenario, recorder: Recorder) -> Self {
        let Scenario { seed, options, plan } = scenario;
        let host_count = options.hosts();
        let mut rngs = Rngs::new(seed);
        let host = |_| Host::new(Clock::random(&options, &mut rngs.hosts));
        let hosts = (0..host_count).map(host).collect();
        let (workloads, mut clients) = workload::all(&options, Client::new);
        Client::add_for_bursts(&mut clients, &workloads, options.burst_size);
        let mut world = Self {
            script: None,
            time: 0,
            lease_seeds: LeaseSeeds::default(),
            queue: EventQueue::new(),
            hosts,
            host_states: HostStates::new(&options),
            network: Network::new(host_count, &options),
            dns: Dns::new(options.members as usize, host_count, options.tls > 0),
            certificates: Certificates::default(),
            discovery: Discovery::for_run(&options),
            long_polls: BTreeMap::new(),
            clients,
            workloads,
            v3: v3::V3Clients::new(&options, seed),
            oracles: Oracles::new(host_count),
            rngs,
            stats: Stats::default(),
            recorder,
            healthy: None,
            liveness_since: 0,
            clients_paused: false,
            write_acknowledged: false,
            divergence: None,
            operator_request: None,
            oracles_ended: false,
            violation: None,
            done: false,
            event_rate: (0, 0),
            last_request_id: 0,
            outputs: Vec::new(),
            digest: Digest::default(),
            seed,
            options,
            plan,
        };
        world.begin();
        world
    }

    fn begin(&mut self) {
        self.oracles.set_options(&self.options);
        for host in 0..self.hosts.len() {
            let at = self.rngs.hosts.below(1000 * MS);
            self.queue.push(at, Event::Start(Process { host, boot: 0 }));
        }
        for client in 0..self.clients.len() {
            let at = self.rngs.clients.below(3000 * MS);
            self.queue.push(at, Event::ClientSend(client));
        }
        self.begin_v3();
        self.schedule_bursts(self.seed);
    }

    /// Runs to the end, or to the first violation. A panic of a member counts as a violation.
    pub fn run(mut self) -> Report {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| while self.run_event() {})) {
            self.violation.get_or_insert_with(|| panic_violation(panic.as_ref()));
        }
        self.report()
    }

    /// Handles the next event. Returns false if the run has ended.
    pub(super) fn run_event(&mut self) -> bool {
        if self.done || self.violation.is_some() {
            return false;
        }
        let Some((time, event)) = self.queue.pop() else { return false };
        self.time = time;
        self.oracles.set_time(time);
        self.stats.events += 1;
        self.digest.add(time);
        event.add_to_digest(&mut self.digest);
        self.dispatch(event);
        if self.script.is_some() {
            self.advance_script();
        }
        if self.is_livelocked() {
            let detail = "too many events: the run does not end".to_owned();
            self.fail(Violation::liveness("progress", detail));
        }
        true
    }

    fn report(mut self) -> Report {
        self.stats.simulated_ms = self.time / MS;
        for running in self.hosts.iter().filter_map(|host| host.running.as_ref()) {
            self.stats.count_limits(&running.machine.limits_reached());
        }
        self.stats.count_commits(self.oracles.committed_log(), self.options.members);
        self.stats.misreads = self.hosts.iter_mut().map(|h| h.disk.files().misreads()).sum();
        self.stats.no_space = self.hosts.iter().map(|h| h.disk.no_space_count()).sum();
        self.stats.unopened = self.hosts.iter().map(|h| h.disk.failed_open_count()).sum();
        Report {
            scenario: Scenario { seed: self.seed, options: self.options, plan: self.plan },
            stats: self.stats,
            digest: self.digest.value(),
            violation: self.violation.map(|v| (self.time, v)),
            excused: self.oracles.excused(),
            recording: self.recorder.take(),
        }
    }

    fn dispatch(&mut self, event: Event) {
        if let Some(held) = self.script.as_mut().and_then(|script| script.hold_for(&event)) {
            return held.push(event);
        }
        match event {
            Event::Deadline(process) => self.check_deadline(process),
            Event::BatchEnd(process) => self.end_batch(process),
            Event::Deliver { from, to, sent, message, intro } => {
                self.deliver(from, to, sent, message, *intro);
            }
            Event::DiskDone(process) => self.complete_disk_ops(process),
            Event::Input(process, input) => self.deliver_input(process, *input),
            Event::Link { process, to, event } => self.report_link_event(process, to, event),
            Event::Connect { process, to } => self.connect(process, to),
            Event::Call { from, to, call, request } => self.serve_call(from, to, call, &request),
            Event::ClientSend(client) => self.send_request(client),
            Event::Request { client, seq, host, op } => {
                self.deliver_request(client, seq, host, *op);
            }
            Event::Response { client, seq, outcome } => self.finish_request(client, seq, &outcome),
            Event::WatchItem { client, seq, event } => self.deliver_event(client, seq, &event),
            Event::Timeout { client, seq } => self.time_out(client, seq),
            Event::Burst(host) => self.send_burst(host),
            Event::V3(event) => self.dispatch_v3(event),
            Event::Crash(process, crash) => self.fire_crash(process, crash),
            Event::Start(process) => self.start(process),
            Event::Resume(process) => self.resume(process),
            Event::StopDeadline(process) => self.on_stop_timeout(process),
            Event::Fault(event) => self.handle_fault_event(event),
            Event::Timer => {}
            Event::BeginLiveness => self.begin_liveness(),
            Event::CheckLiveness if self.divergence.is_some() => self.check_divergence(),
            Event::CheckLiveness => self.check_liveness(),
        }
    }

    /// Counts an event. Returns whether this second has had too many.
    const fn is_livelocked(&mut self) -> bool {
        let second = self.time / (1000 * MS);
        if self.event_rate.0 != second {
            self.event_rate = (second, 0);
        }
        self.event_rate.1 += 1;
        self.event_rate.1 > MAX_EVENTS_PER_SECOND
    }

    /// Records a violation; only the first one is reported. If a member runs on an older copy of
    /// its data and could not have detected that, the run ends without a verdict instead.
    pub(super) fn fail(&mut self, violation: Violation) {
        if self.oracles.excuses(&violation) {
            self.stats.untold = 1;
            self.done = true;
        } else {
            self.violation.get_or_insert(violation);
        }
    }

    pub(super) fn check(&mut self, result: Result<(), Violation>) {
        if let (Err(violation), false) = (result, self.oracles_ended) {
            self.fail(violation);
        }
    }
}
