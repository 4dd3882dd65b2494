//! The `migration` world: a cluster of etcd members with v3 data moves to Quorate, and back.
//!
//! It runs on the driver, hosts, transport and faults of [`lockstep`](super::lockstep), where a
//! process is either a Quorate node or the model of an etcd member. This module adds the operator,
//! and clients that speak the v3 API to both.
//!
//! Three members of etcd form a cluster. The operator then follows a route that the seed selects:
//!
//! 1. Replace one to three members with Quorate: by a learner, a voter, `quorate join` or a takeover.
//!    A careless operator forgets its flag or the mount, or to stop etcd. After a refusal, etcd runs
//!    again. It also tries to start at each step of a takeover, and after it.
//! 2. Replace some of them with etcd again.
//! 3. In half of the runs, move all members and finish. One request to finish comes too early.
//!
//! The leader moves after each replacement. The clients aim at the cases in which Quorate's rules
//! differ from etcd's. Faults last for 30 seconds, and hit the network, all processes, all
//! disks, and each step of a takeover. A file is damaged only while the cluster can spare its
//! member, which the operator then replaces. Watchers move between the implementations. At the end, one
//! member may fail for good.

mod clients;
mod liveness;
mod operator;
mod watchers;
mod workload;

use quorate_core::api::v3::{RpcRequest, RpcResponse, Status};
use quorate_core::base::id::ClientId;

use super::lockstep::{EventQueue, MS, MixedCluster, Process, World};
use crate::oracles::migration::MigrationOracles;
use crate::report::Report;
use crate::report::record::Recorder;
use crate::scenario::Scenario;
use crate::worlds::lockstep::NodeWrapper;
use clients::Client;
use operator::Operator;
use watchers::Watcher;

/// How often the operator looks at the cluster.
const TICK: u64 = 100 * MS;

/// A scheduled event of the operator or a client.
enum Event {
    Tick,
    /// A client sends its next request.
    Send(usize),
    /// A request reaches a process, with the client's token.
    Request(Process, ClientId, Option<String>, Box<RpcRequest>),
    /// A client receives the response to a request, or times out.
    Response(ClientId, Box<Result<RpcResponse, Status>>),
}

/// A phase of a run. `since` is the time at which it began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// Faults are injected.
    Safety,
    /// The operator completes the route.
    Operating {
        since: u64,
    },
    /// A client must see a new write acknowledged.
    Writing {
        since: u64,
    },
    /// The clients are idle.
    Converging {
        since: u64,
    },
    /// The clients use the members that remain after a last fault.
    Serving {
        since: u64,
    },
    Done,
}

/// The operator and the clients of one run.
struct Migration<'a> {
    world: &'a mut World,
    queue: EventQueue<Event>,
    clients: Vec<Client>,
    watchers: [Watcher; 2],
    operator: Operator,
    phase: Phase,
}

/// Runs a scenario to its end, or to the first violation, and records it if `record`.
pub(crate) fn run(scenario: &Scenario, record: bool) -> Report {
    run_in(World::with_etcd(scenario.clone(), Recorder::new(record)), scenario)
}

/// Runs a scenario in which each Quorate node gets its inputs through a `W`.
pub fn run_wrapped<W: NodeWrapper + Default + 'static>(scenario: &Scenario) -> Report {
    run_in(World::with_etcd(scenario.clone(), Recorder::new(false)).wrapped::<W>(), scenario)
}

fn run_in(world: World, scenario: &Scenario) -> Report {
    let Scenario { seed, options, .. } = scenario;
    let (clients, operator) = (Client::all(options), Operator::new(options, *seed));
    world.run_with(|world| {
        let (queue, phase) = (EventQueue::new(), Phase::Safety);
        Migration { world, queue, clients, watchers: Default::default(), operator, phase }.run();
    })
}

impl Migration<'_> {
    fn run(&mut self) {
        self.found_cluster();
        self.start_clients();
        self.schedule(0, Event::Tick);
        while self.phase != Phase::Done && self.world.run_event() {
            while let Some(event) = self.queue.pop_due(self.world.time) {
                self.dispatch(event);
            }
            for (id, result) in std::mem::take(&mut self.mixed().results) {
                self.respond_to_client(id, result);
            }
        }
    }

    fn dispatch(&mut self, event: Event) {
        match event {
            Event::Tick => {
                self.schedule(TICK, Event::Tick);
                self.poll_watchers();
                self.operate();
                self.advance_phase();
            }
            Event::Send(client) => self.send_next_request(client),
            Event::Request(process, ..) if self.world.hosts[process.host].is_paused() => {
                self.schedule(10 * MS, event);
            }
            Event::Request(process, id, token, request) => {
                self.world.deliver_rpc(process, id, token, *request);
            }
            Event::Response(id, result) => self.finish_request(id, &result),
        }
    }

    fn schedule(&mut self, after: u64, event: Event) {
        self.queue.push(self.world.time + after, event);
        self.world.set_timer(after);
    }

    const fn mixed(&mut self) -> &mut MixedCluster {
        self.world.mixed.as_mut().expect("the world has members of etcd")
    }

    const fn oracles(&self) -> &MigrationOracles {
        &self.world.mixed.as_ref().expect("the world has members of etcd").oracles
    }

    const fn has_faults(&self) -> bool {
        matches!(self.phase, Phase::Safety)
    }
}
