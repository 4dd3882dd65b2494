//! The operations phase, which follows the liveness phase in some runs: an operator administers the
//! converged cluster, and finally recovers one member with
//! `-force-new-cluster`. In other runs, the operator watches the cluster survive sick disks,
//! and a member replace its deleted snapshots.
//!
//! Among faults, a member may refuse almost any request. Here it has no excuse, so each request has
//! exactly one correct response. The operator sends one request at a time, and runs the world's
//! events until the response arrives.

mod bridge;
mod http;
mod lost_majority;
mod lost_snapshots;
mod members;
mod moved_addresses;
mod neighbours;
mod recovery;
mod sick_disks;

use std::sync::Arc;

use quorate_core::base::time::Now;
use quorate_core::interface::{Input, Request, Response, View};

use super::{Event, MS, World};
use crate::report::Violation;
use crate::report::excuses::Excuse;
use crate::report::record::{Actor, Traced};
use crate::rng::{RngStream, SimRng};

const NAME: &str = "operations";

/// How long the cluster may take for anything that the operator waits for.
const TIMEOUT: u64 = 30_000 * MS;

/// Why the phase ends early.
enum Failure {
    /// The run has a violation of another oracle, or an excuse that is counted.
    Ended,
    /// The cluster did not behave as it must.
    Wrong(String),
}

/// Fails unless `actual` equals `expected`.
fn expect<T: PartialEq + std::fmt::Debug>(
    subject: impl std::fmt::Debug,
    actual: &T,
    expected: &T,
) -> Result<(), Failure> {
    if actual == expected {
        return Ok(());
    }
    Err(Failure::Wrong(format!("{subject:?}: got {actual:?}, but expected {expected:?}")))
}

struct Operator<'a> {
    world: &'a mut World,
    /// The hosts of the members that can reach each other.
    hosts: Vec<usize>,
    rng: SimRng,
    /// The boot number and the term of each of these hosts. If they change, a fault of the safety
    /// phase has had a late effect, and a failure proves nothing.
    epochs: Vec<Option<(u32, u64)>>,
    /// Whether the operator itself causes new terms.
    expects_elections: bool,
    /// Whether it also restarts members. Nothing counts as a disturbance then.
    expects_restarts: bool,
}

impl World {
    /// Runs the phase, if the options ask for it. Users and quotas of tenants would interfere.
    pub(super) fn run_operations(&mut self, healthy: &[usize]) {
        let is_open = |host: &usize| {
            self.hosts[*host].view().is_some_and(|view| {
                view.cluster.nonce.is_some()
                    && view.cluster.version.is_some()
                    && !view.store.is_migrating()
            })
        };
        let has_tenants = self.options.v3_tenants > 0;
        if !self.options.has_operations() && self.options.neighbours == 0
            || has_tenants
            || !healthy.iter().all(is_open)
        {
            return;
        }
        self.clients_paused = true;
        self.oracles.service.hasten_checkpoints(&self.options);
        let mut operator = Operator::new(self, healthy.to_vec());
        match operator.run() {
            Err(Failure::Wrong(detail))
                if !operator.expects_restarts && operator.was_disturbed() =>
            {
                self.recorder
                    .record(self.time, Actor::World, || Traced::Step(format!("excused: {detail}")));
                self.stats.excuse(Excuse::OperationsDisturbed);
            }
            Err(Failure::Wrong(detail)) => self.fail(Violation::global(NAME, detail)),
            Err(Failure::Ended) | Ok(()) => {}
        }
    }

    fn epochs(&self, hosts: &[usize]) -> Vec<Option<(u32, u64)>> {
        let epoch = |host: &usize| Some((self.hosts[*host].boot, self.hosts[*host].view()?.term));
        hosts.iter().map(epoch).collect()
    }
}

impl<'a> Operator<'a> {
    fn new(world: &'a mut World, hosts: Vec<usize>) -> Self {
        let rng = SimRng::new(world.seed, RngStream::Operations);
        let epochs = world.epochs(&hosts);
        Self { world, hosts, rng, epochs, expects_elections: false, expects_restarts: false }
    }

    fn run(&mut self) -> Result<(), Failure> {
        self.await_stalled_links()?;
        self.await_lost_requests()?;
        if self.world.options.neighbours > 0 {
            self.meet_neighbours()?;
        }
        if !self.world.options.has_operations() {
            return self.move_addresses();
        }
        if self.world.options.operations == 0 {
            self.survive_sick_disks()?;
            return self.lose_snapshots();
        }
        self.check_lazy_writes()?;
        self.promote_learners()?;
        self.check_health()?;
        self.change_members()?;
        if let Some(survivor) = self.pick_survivor() {
            return self.lose_majority(survivor);
        }
        // The forced start must keep this user.
        self.add_root_user()?;
        // The oracles assume that a quorum survives.
        self.world.oracles_ended = true;
        if self.duplicate_cluster()? { self.force_new_cluster() } else { Ok(()) }
    }

    /// A slow message of the safety phase holds up all later ones on its link. The cluster can
    /// converge without a link between followers, but it is not healthy until that link works.
    fn await_stalled_links(&mut self) -> Result<(), Failure> {
        let processes = self.hosts.iter().filter_map(|it| self.world.hosts[*it].running.as_ref());
        let last_arrival = processes.flat_map(|it| &it.peers).map(|link| link.last_at).max();
        let delay = last_arrival.unwrap_or(0).saturating_sub(self.world.time);
        if delay > self.world.options.election_ms * MS { self.sleep(delay) } else { Ok(()) }
    }

    /// A proposal that a fault has dropped waits until its timeout. With a limit of a few waiting
    /// requests, it leaves no room for the operator's.
    fn await_lost_requests(&mut self) -> Result<(), Failure> {
        let options = &self.world.options;
        let request_timeout_ms = 5000 + 2 * options.election_ms;
        if options.waiting_requests > 0 { self.sleep(request_timeout_ms * MS) } else { Ok(()) }
    }

    /// Whether a fault of the safety phase has had a late effect.
    fn was_disturbed(&self) -> bool {
        let relevant = |epoch: &Option<(u32, u64)>| {
            epoch.map(|(boot, term)| (boot, if self.expects_elections { 0 } else { term }))
        };
        self.world.epochs(&self.hosts).iter().map(relevant).ne(self.epochs.iter().map(relevant))
            || self.hosts.iter().any(|host| self.was_removed_late(*host))
    }

    /// Whether a removal that was pending at the end of the faults has taken effect.
    fn was_removed_late(&self, host: usize) -> bool {
        let configs = self.world.oracles.committed_log().configurations();
        self.world.host_states[host].was_removed_on_request(configs)
    }

    /// Whether a leader may retain only a few kilobytes of applied entries.
    const fn has_low_retention(&self) -> bool {
        self.world.options.catch_up_bytes + self.world.options.mixed_limits > 0
    }

    fn now(&self, host: usize) -> Now {
        self.world.hosts[host].clock.now(self.world.time)
    }

    fn view(&self, host: usize) -> Result<Arc<View>, Failure> {
        let view = self.world.hosts[host].running.as_ref().and_then(|it| it.view.clone());
        view.ok_or_else(|| Failure::Wrong(format!("node {host} has stopped")))
    }

    fn is_learner(&self, host: usize) -> bool {
        let member =
            self.world.hosts[host].view().and_then(|it| it.cluster.members.get(&it.member?));
        member.is_some_and(|member| member.learner)
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.index(choices.len())]
    }

    fn voters(&self) -> Vec<usize> {
        self.hosts.iter().copied().filter(|it| !self.is_learner(*it)).collect()
    }

    fn any_voter(&mut self) -> usize {
        self.pick(&self.voters())
    }

    /// Runs the world until `is_done` holds.
    fn wait_until(
        &mut self,
        subject: &str,
        is_done: impl Fn(&World) -> bool,
    ) -> Result<(), Failure> {
        let deadline = self.world.time + TIMEOUT;
        self.world.queue.push(deadline, Event::Timer);
        while !is_done(self.world) {
            if self.world.time >= deadline {
                return Err(Failure::Wrong(format!("timed out waiting for {subject}")));
            }
            if !self.world.run_event() {
                return Err(Failure::Ended);
            }
        }
        Ok(())
    }

    fn sleep(&mut self, duration: u64) -> Result<(), Failure> {
        let until = self.world.time + duration;
        self.world.queue.push(until, Event::Timer);
        self.wait_until("a timer", |world| world.time >= until)
    }

    /// Sends a request to a node, without waiting for the response.
    fn submit(&mut self, host: usize, request: Request) {
        let id = self.world.next_request_id();
        self.world.operator_request = Some((id, None));
        if let Some(process) = self.world.process_on(host) {
            self.world.deliver_input(process, Input::Client { id, request });
        }
    }

    /// Sends a request to a node, and returns the response.
    fn request(&mut self, host: usize, request: Request) -> Result<Response, Failure> {
        let installed = self.world.stats.snapshots_installed;
        self.submit(host, request);
        self.wait_until("a response", |world| {
            matches!(world.operator_request, Some((_, Some(_))))
        })?;
        let response = self.world.operator_request.take().and_then(|(_, it)| it);
        // A member that receives its own entry within a snapshot never learns the result.
        // The leader retains the entry, unless that exceeds its limit of bytes.
        let may_be_lost =
            self.has_low_retention() && self.world.stats.snapshots_installed > installed;
        match response {
            Some(Response::Failed(_) | Response::Members(Err(_))) if may_be_lost => {
                self.world.stats.excuse(Excuse::RequestOvertaken);
                None
            }
            response => response,
        }
        .ok_or(Failure::Ended)
    }

    /// Waits until all members have published what the member on `host` has.
    fn await_replication(&mut self, host: usize) -> Result<(), Failure> {
        let (applied, hosts) = (self.view(host)?.applied, self.hosts.clone());
        self.wait_until("all members to apply a change", |world| {
            hosts.iter().all(|it| world.hosts[*it].view().is_some_and(|it| it.applied >= applied))
        })
    }
}
