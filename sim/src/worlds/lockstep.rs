//! The `lockstep` world: a discrete-event simulation of the core, without the driver.
//!
//! It has no threads, tasks or real clocks. Events are handled one at a time, ordered by simulated
//! time and then by creation. A run is a function of its seed and options.
//!
//! The `migration` world runs on the same event loop; `mixed` has what it adds.

mod backup;
mod border;
mod bursts;
mod call_steps;
mod clients;
mod divergence;
mod driver;
mod faults;
mod host;
mod http;
mod lease_seeds;
mod liveness;
mod mixed;
mod node;
mod operations;
mod peer_secret;
mod pipelines;
mod process;
mod queue;
mod script;
mod status;
mod streams;
mod tasks;
mod transport;
mod v3;

use std::panic::{AssertUnwindSafe, catch_unwind};

use clients::Client;
use divergence::DivergencePhase;
use host::Host;
pub use host::NodeWrapper;
pub(super) use host::{Installation, TakeoverAttempt};
use lease_seeds::LeaseSeeds;
pub(super) use mixed::MixedCluster;
pub(super) use queue::EventQueue;
use quorate_core::base::digest::Digest;
use quorate_core::base::disk::Op;
use quorate_core::base::http::Call;
use quorate_core::base::id::{CallId, ClientId, MemberId};
use quorate_core::interface::{Input, LinkEvent, Output, Response};
use quorate_core::raft::{Body, Message};
use quorate_core::state::cluster::identity::Introduction;
use script::ScriptRun;
use v3::V3Event;

use crate::environment::certificates::Certificates;
use crate::environment::clock::Clock;
use crate::environment::dns::Dns;
use crate::environment::mapped;
use crate::environment::network::Network;
use crate::options::Options;
use crate::oracles::{Oracles, Violation};
use crate::report::excuses::Excuse;
use crate::report::record::Recorder;
use crate::report::stats::Stats;
use crate::report::{Report, panic_violation};
use crate::rng::Rngs;
use crate::scenario::Scenario;
use crate::scenario::plan::Plan;
use crate::workloads::{self, Outcome, V2Op, Workload};
use crate::worlds::hosts::{FaultEvent, HostStates, Injector as _, PendingCrash};
use crate::worlds::script::Script;

/// A millisecond in nanoseconds, the unit of simulated time.
pub(super) const MS: u64 = 1_000_000;

/// Far more events than any simulated second needs. More indicate a livelock: a member that keeps
/// asking to be woken, or two members that keep replying to each other.
const MAX_EVENTS_PER_SECOND: u64 = 250_000;

/// The state of one `lockstep` run.
pub(crate) struct World {
    seed: u64,
    pub(super) options: Options,
    plan: Plan,
    /// The script that replaces the plan, until it has ended.
    script: Option<ScriptRun>,
    pub(super) time: u64,
    lease_seeds: LeaseSeeds,
    queue: EventQueue<Event>,
    pub(super) hosts: Vec<Host>,
    pub(super) host_states: HostStates,
    network: Network,
    border: border::Border,
    dns: Dns,
    certificates: Certificates,
    clients: Vec<Client>,
    workloads: Vec<Box<dyn Workload>>,
    v3: v3::V3Clients,
    backups: backup::Backups,
    pipelines: Vec<pipelines::Pipeline>,
    pub(super) oracles: Oracles,
    /// Only in the `migration` world.
    pub(super) mixed: Option<MixedCluster>,
    /// Creates the wrapper of each node, in tests that observe nodes.
    new_wrapper: Option<fn() -> Box<dyn NodeWrapper>>,
    pub(super) rngs: Rngs,
    pub(super) stats: Stats,
    pub(super) recorder: Recorder,
    /// The members that stay healthy in the liveness phase, once it has begun.
    healthy: Option<Vec<usize>>,
    liveness_since: u64,
    /// Whether the clients wait until the quorum has a leader.
    clients_paused: bool,
    /// Whether a write was both requested and acknowledged in the liveness phase.
    write_acknowledged: bool,
    /// The last phase of some runs, once it has begun.
    divergence: Option<DivergencePhase>,
    /// The operator's last request, and its response once that has arrived.
    operator_request: Option<(ClientId, Option<Response>)>,
    /// Whether the run has broken an assumption of the oracles on purpose: in its last phase, or
    /// with members of etcd.
    oracles_ended: bool,
    /// If set, the verdicts of the other oracles are ignored.
    only_oracle: Option<&'static str>,
    violation: Option<Violation>,
    done: bool,
    /// The current simulated second, and the number of its events so far.
    event_rate: (u64, u64),
    last_request_id: u64,
    blocked_dials: streams::BlockedDials,
    /// Empty between inputs; kept to reuse its memory.
    outputs: Vec<Output>,
    digest: Digest,
}

impl World {
    /// Creates the world of a scenario at time 0. Events are recorded in `recorder`.
    fn new(scenario: Scenario, recorder: Recorder) -> Self {
        let mut world = Self::create(scenario, recorder);
        world.schedule_faults();
        world.schedule_status_sample();
        world.schedule_stream_update();
        world.schedule_pipeline();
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
        mapped::begin_run();
        Self::create_in_run(scenario, recorder)
    }

    /// Creates a world, and keeps what the thread knows about the current run.
    fn create_in_run(scenario: Scenario, recorder: Recorder) -> Self {
        let Scenario { seed, options, plan } = scenario;
        let host_count = options.hosts();
        let mut rngs = Rngs::new(seed);
        let host = |_| Host::new(Clock::random(&options, &mut rngs.hosts));
        let hosts = (0..host_count).map(host).collect();
        let (workloads, mut clients) = workloads::all(&options, Client::new);
        Client::add_for_bursts(&mut clients, &workloads, options.burst_size);
        let mut world = Self {
            script: None,
            time: 0,
            lease_seeds: LeaseSeeds::default(),
            queue: EventQueue::new(),
            hosts,
            host_states: HostStates::new(&options),
            network: Network::new(host_count, &options),
            border: border::Border::default(),
            dns: Dns::new(options.members as usize, host_count, options.tls > 0),
            certificates: Certificates::default(),
            clients,
            workloads,
            v3: v3::V3Clients::new(&options, seed),
            backups: backup::Backups::new(&options, seed),
            pipelines: Vec::new(),
            oracles: Oracles::new(host_count),
            mixed: None,
            new_wrapper: None,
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
            only_oracle: None,
            violation: None,
            done: false,
            event_rate: (0, 0),
            last_request_id: 0,
            blocked_dials: streams::BlockedDials::default(),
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
        self.begin_backup();
        self.schedule_bursts(self.seed);
    }

    /// Makes each node get its inputs through a `W`.
    pub(super) fn wrapped<W: NodeWrapper + Default + 'static>(self) -> Self {
        Self { new_wrapper: Some(|| Box::new(W::default())), ..self }
    }

    /// Runs to the end, or to the first violation. A panic of a member counts as a violation.
    pub(crate) fn run(self) -> Report {
        self.run_with(|world| while world.run_event() {})
    }

    /// Like [`run`](Self::run), but `drive` decides when the run ends.
    pub(super) fn run_with(mut self, drive: impl FnOnce(&mut Self)) -> Report {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| drive(&mut self))) {
            self.violation.get_or_insert_with(|| panic_violation(panic.as_ref()));
        }
        self.report()
    }

    /// Makes sure that the world has an event after this time.
    pub(super) fn set_timer(&mut self, after: u64) {
        self.queue.push(self.time + after, Event::Timer);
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
        for node in self.hosts.iter().filter_map(Host::node) {
            self.stats.count_limits(node);
        }
        self.stats.count_commits(self.oracles.committed_log(), self.options.members);
        self.oracles.count_excuses(&mut self.stats);
        self.oracles.count_checks(&mut self.stats);
        if let Some(mixed) = &self.mixed {
            mixed.oracles.count(&mut self.stats);
        }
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
            Event::Deliver(packet) => self.deliver(*packet),
            Event::DiskDone(process) => self.complete_disk_ops(process),
            Event::Input(process, input) => self.deliver_input(process, *input),
            Event::RetryTask(process, call) => self.retry_task(process, call),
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
            Event::SendPipeline => self.send_pipeline(),
            Event::V3(event) => self.dispatch_v3(event),
            Event::Backup(event) => self.dispatch_backup(event),
            Event::Crash(process, crash) => self.fire_crash(process, crash),
            Event::Start(process) => self.start(process),
            Event::Resume(process) => self.resume_if_due(process),
            Event::StopDeadline(process) => self.on_stop_timeout(process),
            Event::Fault(event) => self.handle_fault_event(event),
            Event::SampleStatus => self.sample_status(),
            Event::UpdateStreams => self.update_streams(),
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
            self.stats.excuse(Excuse::UndetectedLoss);
            self.done = true;
        } else {
            self.violation.get_or_insert(violation);
        }
    }

    fn check(&mut self, result: Result<(), Violation>) {
        if let (Err(violation), false) = (result, self.oracles_ended)
            && self.only_oracle.is_none_or(|only| only == violation.oracle)
            && !self.oracles.follows_from_fork(&violation)
        {
            self.fail(violation);
        }
    }
}

/// Runs a scenario in the `lockstep` world, and records it if `record`. A panic of a member is a
/// violation.
pub fn run(scenario: &Scenario, record: bool) -> Report {
    World::new(scenario.clone(), Recorder::new(record)).run()
}

/// Like [`run`], but ignores the other oracles, which would detect a planted bug before `oracle`.
pub fn run_with_oracle(scenario: &Scenario, oracle: &'static str) -> Report {
    World { only_oracle: Some(oracle), ..World::new(scenario.clone(), Recorder::new(false)) }.run()
}

/// Like [`run`], with each node inside a `W`.
pub fn run_wrapped<W: NodeWrapper + Default + 'static>(
    scenario: &Scenario,
    record: bool,
) -> Report {
    World::new(scenario.clone(), Recorder::new(record)).wrapped::<W>().run()
}

/// Identifies a process by its host and boot count, so that its events never reach a successor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Process {
    pub(crate) host: usize,
    boot: u32,
}

/// A peer, and the host of its URL. Two members may be listed at the same host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct PeerAddr {
    peer: MemberId,
    host: usize,
}

/// A message on its way to the host `to`.
#[derive(Clone, Debug)]
struct Packet {
    from: Process,
    to: usize,
    /// The time at which it was sent.
    sent: u64,
    message: Message,
    /// Identifies the sender's data directory and cluster.
    intro: Introduction,
    secret: peer_secret::SecretHeader,
    attachment: Option<mixed::Attachment>,
}

/// A scheduled event.
#[derive(Debug)]
enum Event {
    /// Time to check the node's deadline.
    Deadline(Process),
    /// The end of a batch of inputs.
    BatchEnd(Process),
    /// A message reaches a host.
    Deliver(Box<Packet>),
    /// The first operations in a disk's queue complete.
    DiskDone(Process),
    /// An input reaches the node: anything except messages and results of disk operations.
    Input(Process, Box<Input>),
    /// A failed task runs again.
    RetryTask(Process, CallId),
    /// The state of a connection changes.
    Link {
        process: Process,
        to: PeerAddr,
        event: LinkEvent,
    },
    /// A process first tries to connect to a peer.
    Connect {
        process: Process,
        to: PeerAddr,
    },
    /// A node's call reaches its server.
    Call {
        from: Process,
        to: Option<usize>,
        call: CallId,
        request: Box<Call>,
    },
    /// A client sends its next request.
    ClientSend(usize),
    /// A client's request reaches a host.
    Request {
        client: usize,
        seq: u64,
        host: usize,
        op: Box<V2Op>,
    },
    /// A client receives a response, or learns that none will come.
    Response {
        client: usize,
        seq: u64,
        outcome: Box<Outcome>,
    },
    /// A client receives an event of its watch.
    WatchItem {
        client: usize,
        seq: u64,
        event: Box<quorate_core::state::v2::store::StoreEvent>,
    },
    /// A client's request times out.
    Timeout {
        client: usize,
        seq: u64,
    },
    /// Clients send a burst of requests to a host.
    Burst(usize),
    /// A client sends a put and a deletion, without waiting between them.
    SendPipeline,
    /// An event of a v3 client.
    V3(V3Event),
    /// An event of the continuous backup.
    Backup(backup::BackupEvent),
    /// A crash that was delayed until a sync or an election.
    Crash(Process, PendingCrash),
    /// A process starts.
    Start(Process),
    /// A process resumes after a pause.
    Resume(Process),
    /// A graceful stop times out.
    StopDeadline(Process),
    /// A fault starts or ends.
    Fault(FaultEvent),
    /// Time to read the status among faults.
    SampleStatus,
    UpdateStreams,
    /// The script, an operator or a client of a migration may have waited long enough.
    Timer,
    /// The faults end.
    BeginLiveness,
    /// Time to check whether the healthy quorum has converged.
    CheckLiveness,
}

impl Event {
    /// Adds the event to the digest of the run.
    fn add_to_digest(&self, digest: &mut Digest) {
        match self {
            Self::Deadline(p) => add_event(digest, 1, p.host),
            Self::BatchEnd(p) => add_event(digest, 2, p.host),
            Self::Deliver(packet) => {
                let Packet { from, to, message, .. } = &**packet;
                add_event(digest, 3, from.host * 64 + to);
                digest.add(message.term);
                digest.add(body_digest(&message.body));
            }
            Self::DiskDone(p) => add_event(digest, 4, p.host),
            Self::Input(p, _) => add_event(digest, 5, p.host),
            Self::RetryTask(p, _) => add_event(digest, 60, p.host),
            Self::Link { process, to, event } => {
                add_event(digest, 6, process.host * 64 + to.host);
                digest.add(*event as u64);
            }
            Self::Connect { process, to } => add_event(digest, 7, process.host * 64 + to.host),
            Self::Call { from, .. } => add_event(digest, 8, from.host),
            Self::ClientSend(client) => add_event(digest, 9, *client),
            Self::Request { client, host, .. } => add_event(digest, 10, client * 64 + host),
            Self::Response { client, outcome, .. } => {
                add_event(digest, 11, *client);
                if let Outcome::Answered { stamp, .. } = &**outcome {
                    digest.add(stamp.store_index);
                }
            }
            Self::WatchItem { client, event, .. } => {
                add_event(digest, 12, *client);
                digest.add(event.index);
            }
            Self::Timeout { client, .. } => add_event(digest, 13, *client),
            Self::Burst(host) => add_event(digest, 46, *host),
            Self::SendPipeline => add_event(digest, 47, 0),
            Self::Backup(_) => add_event(digest, 201, 0),
            Self::Fault(event) => {
                let (kind, subject) = event.digest_key();
                add_event(digest, kind, subject);
            }
            Self::Start(p) => add_event(digest, 16, p.host),
            Self::Resume(p) => add_event(digest, 17, p.host),
            Self::StopDeadline(p) => add_event(digest, 18, p.host),
            Self::SampleStatus => add_event(digest, 74, 0),
            Self::UpdateStreams => add_event(digest, 90, 0),
            Self::Timer => add_event(digest, 31, 0),
            Self::BeginLiveness => add_event(digest, 20, 0),
            Self::CheckLiveness => add_event(digest, 21, 0),
            Self::Crash(process, _) => add_event(digest, 22, process.host),
            Self::V3(event) => add_event(digest, 23, event.digest_key()),
        }
    }
}

fn add_event(digest: &mut Digest, kind: u64, subject: usize) {
    digest.add(kind << 32 | subject as u64);
}

/// A number that distinguishes messages of the same term.
const fn body_digest(body: &Body) -> u64 {
    match body {
        Body::Propose { entries } => entries.len() as u64,
        Body::Append { prev, entries, commit } => {
            (1 << 60) + (prev.index << 40) + ((entries.len() as u64) << 24) + *commit
        }
        Body::Appended { index } => (2 << 60) + *index,
        Body::AppendRejected { index, .. } => (3 << 60) + *index,
        Body::Vote { pre, last, .. } => (4 << 60) + (last.index << 1) + *pre as u64,
        Body::VoteResponse { pre, granted, .. } => {
            (5 << 60) + ((*pre as u64) << 1) + *granted as u64
        }
        Body::Snapshot(snapshot) => (6 << 60) + snapshot.last.index,
        Body::Heartbeat { commit, .. } => (7 << 60) + *commit,
        Body::HeartbeatResponse { .. } => 8 << 60,
        Body::TransferLeader => 9 << 60,
        Body::TimeoutNow => 10 << 60,
        Body::ReadIndex { .. } => 11 << 60,
        Body::ReadIndexResponse { index, .. } => (12 << 60) + *index,
        Body::Held { index } => (13 << 60) + *index,
    }
}

/// A queued disk operation, and the time at which it completes.
#[derive(Debug)]
struct QueuedOp {
    end: u64,
    op: Op,
}
