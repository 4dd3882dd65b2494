//! The whole state of a run in `world`, behind one lock.
//!
//! The members' tasks and the world share one thread, so no task ever waits for the lock.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use madsim::runtime::Handle;
use madsim::time::TimeHandle;
use tokio::sync::Notify;

use super::clients::Client;
use super::discovery::DiscoveryService;
use super::event::Event;
use super::host::Host;
use super::scheduler::Scheduler;
use super::tcp::{Tcp, Wire};
use super::v3::V3Clients;
use crate::clock::Clock;
use crate::external::certificates::Certificates;
use crate::external::dns::Dns;
use crate::hosts::HostStates;
use crate::members::{DISCOVERY_HOST, host_name};
use crate::network::Network;
use crate::options::Options;
use crate::oracle::{Oracles, Violation};
use crate::record::{Actor, Recorder, Traced};
use crate::rng::Rngs;
use crate::scenario::Scenario;
use crate::stats::Stats;
use crate::workload::{self, Workload};
use quorate_core::base::digest::Digest;

/// A millisecond in nanoseconds, the unit of simulated time.
pub(super) const MS: u64 = 1_000_000;

/// The shared handle to the state of a run.
#[derive(Clone)]
pub(super) struct World(Arc<Mutex<WorldState>>);

/// The state of a run.
pub(super) struct WorldState {
    pub(super) scenario: Scenario,
    pub(super) runtime: Handle,
    time: TimeHandle,
    pub(super) scheduler: Scheduler,
    pub(super) network: Network,
    pub(super) tcp: Tcp,
    pub(super) dns: Dns,
    pub(super) certificates: Certificates,
    pub(super) discovery: DiscoveryService,
    /// The hosts of the members, then the clients' host, then the host of the discovery service.
    pub(super) hosts: Vec<Host>,
    /// The simulator's records of the members' hosts.
    pub(super) host_states: HostStates,
    /// The number of hosts for members, including the spares. Also the index of the clients' host.
    pub(super) member_hosts: usize,
    pub(super) clients: Vec<Client>,
    pub(super) workloads: Vec<Box<dyn Workload>>,
    pub(super) v3: V3Clients,
    pub(super) oracles: Oracles,
    pub(super) rngs: Rngs,
    pub(super) stats: Stats,
    pub(super) recorder: Recorder,
    pub(super) digest: Digest,
    /// The members that stay healthy in the liveness phase, once it has begun.
    pub(super) healthy: Option<Vec<usize>>,
    pub(super) liveness_since: u64,
    /// Notified when the liveness phase begins.
    pub(super) liveness_began: Arc<Notify>,
    /// Whether a write was both requested and acknowledged in the liveness phase.
    pub(super) write_acknowledged: bool,
    pub(super) violation: Option<(u64, Violation)>,
    pub(super) done: bool,
}

impl World {
    /// Creates the world of a scenario at time 0. Events are recorded in `recorder`. Must be called
    /// inside a runtime.
    pub(super) fn new(scenario: Scenario, recorder: Recorder) -> Self {
        let Scenario { seed, options, .. } = &scenario;
        let members = options.hosts();
        let mut rngs = Rngs::new(*seed);
        let runtime = Handle::current();
        let mut new_host =
            |name: &str| Host::new(&runtime, name, Clock::random(options, &mut rngs.hosts));
        let mut hosts: Vec<Host> = (0..members).map(|host| new_host(&host_name(host))).collect();
        // Faults never affect the host of the clients.
        hosts.push(Host::new(&runtime, "clients", Clock::new(0, 0)));
        if options.has_real_service() {
            hosts.push(new_host(DISCOVERY_HOST));
        }
        let (workloads, clients) = workload::all(options, Client::new);
        let state = WorldState {
            time: TimeHandle::current(),
            scheduler: Scheduler::default(),
            network: Network::new(hosts.len(), options),
            tcp: Tcp::new(hosts.len()),
            dns: Dns::new(options.members as usize, members, options.tls > 0),
            certificates: Certificates::default(),
            discovery: DiscoveryService::new(options),
            hosts,
            host_states: HostStates::new(options),
            member_hosts: members,
            clients,
            workloads,
            v3: V3Clients::new(options, *seed),
            oracles: Oracles::new(members),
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
    pub(super) fn lock(&self) -> MutexGuard<'_, WorldState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl WorldState {
    /// Nanoseconds since the start of the run.
    pub(super) fn now(&self) -> u64 {
        u64::try_from(self.time.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    /// Passes the current time to the oracles, and returns it.
    pub(super) fn sync_time(&mut self) -> u64 {
        let now = self.now();
        self.oracles.set_time(now);
        now
    }

    pub(super) const fn options(&self) -> &Options {
        &self.scenario.options
    }

    /// Schedules an event after a delay in nanoseconds.
    pub(super) fn schedule(&mut self, after: u64, event: Event) {
        let at = self.now().saturating_add(after);
        self.scheduler.push(at, event);
    }

    /// Passes the TCP state and the network below it to `work`.
    pub(super) fn with_tcp<T>(&mut self, work: impl FnOnce(&mut Tcp, &mut Wire<'_>) -> T) -> T {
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
    pub(super) fn record(&self, actor: Actor, event: impl FnOnce() -> Traced) {
        self.recorder.record(self.now(), actor, event);
    }

    /// Records a violation and ends the run; only the first one is reported. If a member runs on an
    /// older copy of its data and could not have detected that, the run has no verdict instead.
    pub(super) fn fail(&mut self, violation: Violation) {
        let now = self.now();
        if self.oracles.excuses(&violation) {
            self.stats.untold = 1;
            self.done = true;
        } else {
            self.violation.get_or_insert((now, violation));
        }
        self.scheduler.wake();
    }

    pub(super) fn check(&mut self, result: Result<(), Violation>) {
        if let Err(violation) = result {
            self.fail(violation);
        }
    }
}
