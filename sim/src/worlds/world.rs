//! The `world` simulation: runs the production driver, with its HTTP, streams and tasks. The clock
//! and the order of tasks come from the seed.
//!
//! madsim provides the executor, the clock and the randomness of its scheduler. The network and the
//! disks are implemented here, because madsim's omit what matters most: half-open connections,
//! resets, windows, hanging connections, and unsynced writes. All future events are in one queue,
//! which the main task executes. Members and clients are separate tasks.
//!
//! The options, the plan, the workloads and the oracles are shared with the `lockstep` world.

mod backup;
mod bootstrap;
mod clients;
pub mod contention;
mod discovery;
mod disk;
mod faults;
mod host;
mod hosts;
mod http;
mod isolation;
mod liveness;
mod machine;
mod member_tasks;
mod platform;
mod routines;
mod run;
mod scheduler;
mod sleep;
mod status;
mod tcp;
mod v3;
mod work_clock;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;

use clients::Client;
use discovery::DiscoveryService;
use host::Host;
use madsim::runtime::Handle;
use madsim::time::TimeHandle;
use quorate_core::base::digest::Digest;
use quorate_core::interface::MembersRequest;
pub use run::run;
use scheduler::Scheduler;
use tcp::{Tcp, TcpEvent, Wire};
use tokio::sync::Notify;
use v3::V3Clients;

use crate::environment::certificates::Certificates;
use crate::environment::clock::Clock;
use crate::environment::dns::Dns;
use crate::environment::members::host_name;
use crate::environment::network::Network;
use crate::options::Options;
use crate::oracles::isolation::Isolation;
use crate::oracles::{Oracles, Violation};
use crate::report::excuses::Excuse;
use crate::report::record::{Actor, Recorder, Traced};
use crate::report::stats::Stats;
use crate::rng::Rngs;
use crate::scenario::Scenario;
use crate::workloads::backup::BackupClient;
use crate::workloads::{self, Workload};
use crate::worlds::hosts::status::StatusReading;
use crate::worlds::hosts::{FaultEvent, HostStates, PendingCrash};

/// Identifies a process by its host and boot count, so that its events never reach a successor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Process {
    host: usize,
    boot: u32,
}

/// A millisecond in nanoseconds, the unit of simulated time.
const MS: u64 = 1_000_000;

/// The shared handle to the state of a run.
#[derive(Clone)]
struct World(Arc<Mutex<WorldState>>);

/// The state of a run.
struct WorldState {
    scenario: Scenario,
    runtime: Handle,
    time: TimeHandle,
    scheduler: Scheduler,
    network: Network,
    tcp: Tcp,
    dns: Dns,
    certificates: Certificates,
    discovery: DiscoveryService,
    /// Only in a bootstrap run.
    supervisor: Option<bootstrap::Supervisor>,
    /// The host behind each name or address of a deployment, and each port.
    ports: BTreeMap<(String, u16), usize>,
    /// The hosts of the members, then the clients' host.
    hosts: Vec<Host>,
    /// The simulator's records of the members' hosts.
    host_states: HostStates,
    /// The number of hosts for members, including the spares. Also the index of the clients' host.
    member_hosts: usize,
    clients: Vec<Client>,
    workloads: Vec<Box<dyn Workload>>,
    v3: V3Clients,
    backup: Option<BackupClient>,
    oracles: Oracles,
    /// The oracle of the last driver on each host.
    isolation: BTreeMap<usize, Isolation>,
    rngs: Rngs,
    stats: Stats,
    recorder: Recorder,
    digest: Digest,
    /// The members that stay healthy in the liveness phase, once it has begun.
    healthy: Option<Vec<usize>>,
    liveness_since: u64,
    /// Notified when the liveness phase begins.
    liveness_began: Arc<Notify>,
    /// Whether a write was both requested and acknowledged in the liveness phase.
    write_acknowledged: bool,
    violation: Option<(u64, Violation)>,
    done: bool,
}

impl World {
    /// Creates the world of a scenario at time 0. Events are recorded in `recorder`. Must be called
    /// inside a runtime.
    fn new(scenario: Scenario, recorder: Recorder) -> Self {
        let Scenario { seed, options, .. } = &scenario;
        let members = options.hosts();
        let mut rngs = Rngs::new(*seed);
        let runtime = Handle::current();
        let mut new_host =
            |name: &str| Host::new(&runtime, name, Clock::random(options, &mut rngs.hosts));
        let mut hosts: Vec<Host> = (0..members).map(|host| new_host(&host_name(host))).collect();
        // Faults never affect the host of the clients.
        hosts.push(Host::new(&runtime, "clients", Clock::new(0, 0)));
        let (workloads, clients) = workloads::all(options, Client::new);
        let state = WorldState {
            time: TimeHandle::current(),
            scheduler: Scheduler::default(),
            network: Network::new(hosts.len(), options),
            tcp: Tcp::new(hosts.len()),
            dns: Dns::new(options.members as usize, members, options.tls > 0),
            certificates: Certificates::default(),
            discovery: DiscoveryService::default(),
            supervisor: None,
            ports: BTreeMap::new(),
            hosts,
            host_states: HostStates::new(options),
            member_hosts: members,
            clients,
            workloads,
            v3: V3Clients::new(options, *seed),
            backup: BackupClient::new(options, *seed),
            oracles: Oracles::new(members),
            isolation: BTreeMap::new(),
            rngs,
            stats: Stats::default(),
            recorder,
            digest: Digest::default(),
            healthy: None,
            liveness_since: 0,
            liveness_began: Arc::default(),
            write_acknowledged: false,
            violation: None,
            done: false,
            runtime,
            scenario,
        };
        Self(Arc::new(Mutex::new(state)))
    }

    /// Locks the state. Poisoning does no harm: a panic ends the run, and its state is not checked.
    fn lock(&self) -> MutexGuard<'_, WorldState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl WorldState {
    /// Nanoseconds since the start of the run.
    fn now(&self) -> u64 {
        u64::try_from(self.time.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    /// Passes the current time to the oracles, and returns it.
    fn sync_time(&mut self) -> u64 {
        let now = self.now();
        self.oracles.set_time(now);
        now
    }

    const fn options(&self) -> &Options {
        &self.scenario.options
    }

    /// Schedules an event after a delay in nanoseconds.
    fn schedule(&mut self, after: u64, event: Event) {
        let at = self.now().saturating_add(after);
        self.scheduler.push(at, event);
    }

    /// Passes the TCP state and the network below it to `work`.
    fn with_tcp<T>(&mut self, work: impl FnOnce(&mut Tcp, &mut Wire<'_>) -> T) -> T {
        let now = self.now();
        let in_liveness = self.healthy.is_some();
        let reset_ppm = if in_liveness { 0 } else { self.options().http_fail_ppm };
        let mut wire = Wire {
            now,
            scheduler: &mut self.scheduler,
            network: &self.network,
            rng: &mut self.rngs.network,
            stats: &mut self.stats,
            reset_ppm,
        };
        work(&mut self.tcp, &mut wire)
    }

    /// Records an event, if the run is recorded.
    fn record(&self, actor: Actor, event: impl FnOnce() -> Traced) {
        self.recorder.record(self.now(), actor, event);
    }

    /// Records a violation and ends the run; only the first one is reported. If a member runs on an
    /// older copy of its data and could not have detected that, the run has no verdict instead.
    fn fail(&mut self, violation: Violation) {
        let now = self.now();
        if self.oracles.excuses(&violation) {
            self.stats.excuse(Excuse::UndetectedLoss);
            self.done = true;
        } else {
            self.violation.get_or_insert((now, violation));
        }
        self.scheduler.wake();
    }

    fn check(&mut self, result: Result<(), Violation>) {
        if let Err(violation) = result
            && !self.oracles.follows_from_fork(&violation)
        {
            self.fail(violation);
        }
    }
}

/// A scheduled event.
#[derive(Debug)]
enum Event {
    /// The end of a task's sleep.
    Wake(Waker),
    /// An event of a connection.
    Tcp(TcpEvent),
    /// A fault starts or ends.
    Fault(FaultEvent),
    /// An operator sends a membership change to a member.
    MemberChange { host: usize, number: usize, request: MembersRequest },
    /// A crash that was delayed until a sync or an election.
    Crash(Process, PendingCrash),
    /// A machine has power again.
    PowerOn(usize),
    /// A process starts.
    Start(Process),
    /// A process restarts in place, as its node has asked.
    Restart(Process),
    /// A process resumes after a pause.
    Resume(Process),
    /// A graceful stop times out.
    StopDeadline(Process),
    /// Time to read the status among faults.
    SampleStatus,
    /// A reading of the status begins.
    Survey(Box<StatusReading>),
    /// The faults end.
    BeginLiveness,
    /// Time to check whether the healthy quorum has converged.
    CheckLiveness,
}

impl Event {
    /// Identifies the event in the digest of the run.
    const fn digest_key(&self) -> u64 {
        match self {
            Self::Wake(_) => 1,
            Self::Tcp(TcpEvent::Syn(_)) => 2,
            Self::Tcp(TcpEvent::SynAck(_)) => 3,
            Self::Tcp(TcpEvent::Segment(_)) => 4,
            Self::Tcp(TcpEvent::Window(_)) => 5,
            Self::Tcp(TcpEvent::Reset(_)) => 6,
            Self::Fault(event) => {
                let (kind, subject) = event.digest_key();
                7 + (kind << 32) + ((subject as u64) << 8)
            }
            Self::Crash(process, ..) => 9 + ((process.host as u64) << 8),
            Self::PowerOn(host) => 10 + ((*host as u64) << 8),
            Self::Start(process) => 11 + ((process.host as u64) << 8),
            Self::Restart(process) => 40 + ((process.host as u64) << 8),
            Self::Resume(process) => 12 + ((process.host as u64) << 8),
            Self::StopDeadline(process) => 13 + ((process.host as u64) << 8),
            Self::MemberChange { host, .. } => 17 + ((*host as u64) << 8),
            Self::SampleStatus => 74,
            Self::Survey(_) => 75,
            Self::BeginLiveness => 15,
            Self::CheckLiveness => 16,
        }
    }
}
