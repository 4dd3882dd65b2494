//! The whole state of a run, behind one lock.
//!
//! The members' tasks and the world take turns on one thread, so no task ever waits for the lock.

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
use crate::clock::Clock;
use crate::external::certificates::Certificates;
use crate::external::dns::Dns;
use crate::hosts::HostStates;
use crate::network::Network;
use crate::options::Options;
use crate::oracle::{Oracles, Violation};
use crate::record::{Actor, Recorder, Traced};
use crate::rng::{RngStream, SimRng};
use crate::scenario::Scenario;
use crate::stats::Stats;
use crate::workload::{self, Workload};
use quorate_core::base::digest::Digest;

/// A millisecond in nanoseconds, the unit of simulated time.
pub(super) const MS: u64 = 1_000_000;

/// The state of a run, as tasks share it.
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
    /// What the simulator knows of the members' hosts from outside.
    pub(super) host_states: HostStates,
    pub(super) members: usize,
    pub(super) clients: Vec<Client>,
    pub(super) workloads: Vec<Box<dyn Workload>>,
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
    pub(super) progress: bool,
    pub(super) violation: Option<(u64, Violation)>,
    pub(super) done: bool,
}

/// The random numbers of a run, one stream for each subsystem.
#[derive(Debug)]
pub(super) struct Rngs {
    pub(super) network: SimRng,
    pub(super) disk: SimRng,
    pub(super) clients: SimRng,
    pub(super) hosts: SimRng,
}

impl World {
    /// The world of a scenario at time 0. Events are recorded in `recorder`. Must be called inside
    /// a runtime.
    pub(super) fn new(scenario: Scenario, recorder: Recorder) -> Self {
        let Scenario { seed, options, .. } = &scenario;
        let (seed, members) = (*seed, options.hosts());
        let stream_rng = |stream| SimRng::new(seed, stream);
        let mut rngs = Rngs {
            network: stream_rng(RngStream::Network),
            disk: stream_rng(RngStream::Disk),
            clients: stream_rng(RngStream::Clients),
            hosts: stream_rng(RngStream::Hosts),
        };
        let runtime = Handle::current();
        let mut hosts: Vec<Host> = (0..members)
            .map(|host| Host::member(&runtime, host, Clock::random(options, &mut rngs.hosts)))
            .collect();
        hosts.push(Host::for_clients(&runtime));
        if options.has_real_service() {
            hosts.push(Host::for_discovery(&runtime, Clock::random(options, &mut rngs.hosts)));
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
            members,
            clients,
            workloads,
            oracles: Oracles::new(members),
            rngs,
            stats: Stats::default(),
            recorder,
            digest: Digest::default(),
            healthy: None,
            liveness_since: 0,
            liveness_began: Arc::default(),
            progress: false,
            violation: None,
            done: false,
            runtime,
            scenario,
        };
        Self(Arc::new(Mutex::new(state)))
    }

    /// Locks the state. A poisoned lock does no harm, because a panic ends the run and its state is
    /// not judged.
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

    /// Schedules an event in so many nanoseconds.
    pub(super) fn schedule(&mut self, after: u64, event: Event) {
        let at = self.now().saturating_add(after);
        self.scheduler.push(at, event);
    }

    /// Passes the connections to `work`, with everything that they run over.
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

    /// Records a broken promise; the first one counts, and ends the run. The run ends without a
    /// verdict if a member on an older copy of its data has broken a promise that it could not know
    /// of.
    pub(super) fn fail(&mut self, violation: Violation) {
        let now = self.now();
        if self.oracles.has_undetected_loss() {
            (self.stats.untold, self.done) = (1, true);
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
