//! The operator of a run without faults, and the `routines` oracle: planned operations fail no request.
//!
//! The operator restarts, adds and removes members, and moves the leader. After a start, it waits
//! only for the signal that a service manager gets. Meanwhile:
//!
//! - Each accepted request gets its response, and so does each request of the operator.
//! - Only a member that is starting, draining or down refuses a request.
//! - A member that signals its start is a voter, because the operator may now stop another.

use quorate_core::api::readiness::{LastReport, has_started};

use super::sleep::Sleep;
use super::{MS, World, WorldState};
use crate::report::Violation;
use crate::report::excuses::Excuse;
use crate::report::record::Traced;
use crate::rng::{RngStream, SimRng};
use crate::scenario::plan::{AddUrl, Change, Fault};
use crate::worlds::hosts::liveness::Liveness as _;
use crate::worlds::hosts::{Hosts as _, Injector as _};

const NAME: &str = "routines";

const POLL_INTERVAL: u64 = 5 * MS;

/// How long the operator waits for one step.
const STEP_TIMEOUT: u64 = 10_000 * MS;

/// The time in which the peers redial a member that has started.
const REDIAL_TIME: u64 = 100 * MS;

/// How a request has ended without its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unserved {
    /// The client knows that the member has not accepted it, and can try another member.
    Refused,
    Failed,
}

struct Operator {
    world: World,
    rng: SimRng,
    /// The hosts of the current members.
    members: Vec<usize>,
}

impl World {
    /// Starts the operator, if the run has planned operations.
    pub(super) fn begin_routines(&self) {
        let Some(platform) = self.client_platform() else { return };
        let state = self.lock();
        if state.has_only_routines() {
            let rng = SimRng::new(state.scenario.seed, RngStream::Routines);
            let members = (0..state.options().members as usize).collect();
            let operator = Operator { world: self.clone(), rng, members };
            drop(platform.spawner.spawn(operator.run(state.options().routines)));
        }
    }
}

impl Operator {
    async fn run(mut self, count: u64) {
        // A founder signals its start before the cluster has formed. And until the nonce is logged, a
        // peer may run etcd, so no write is repeated at the next leader.
        self.wait_for("the cluster to form", |state| {
            let has_formed = |host: &usize| {
                state.hosts[*host].view().is_some_and(|it| it.ready && it.said.nonce.is_some())
            };
            self.members.iter().all(has_formed).then_some(())
        })
        .await;
        self.wait_for_responses().await;
        for _ in 0..count {
            let spare = (0..self.world.lock().member_hosts).find(|it| !self.members.contains(it));
            // Two members cannot spare one, so they grow first.
            let choice = if self.members.len() < 3 { 0 } else { self.rng.below(5) };
            match (choice, spare) {
                (0, Some(host)) => self.add(host).await,
                (0 | 1, _) => self.remove().await,
                (2, _) => self.move_leader().await,
                _ => self.restart_all().await,
            }
            self.world.lock().stats.routines += 1;
        }
        // The liveness phase aborts the pending requests, which would hide one that hangs.
        self.wait_for_responses().await;
        self.world.lock().end_safety_phase();
    }

    async fn wait_for_responses(&self) {
        let end = self.world.lock().now();
        self.wait_for("the pending responses", |state| {
            let mut calls = state.pending_v2_calls().chain(state.pending_v3_calls());
            calls.all(|called| called > end).then_some(())
        })
        .await;
    }

    async fn restart_all(&mut self) {
        self.rng.shuffle(&mut self.members);
        for host in self.members.clone() {
            let down_us = self.rng.below(self.world.lock().options().down_ms * 1000 + 1);
            let process = self.world.lock().process_on(host);
            self.world.lock().apply_fault(Fault::Stop { host, down_us });
            self.wait_for("an exit", |state| (state.process_on(host) != process).then_some(()))
                .await;
            self.wait_for_start(host).await;
        }
    }

    async fn add(&mut self, host: usize) {
        let auto = self.rng.coin();
        self.world.lock().hosts[host].was_removed_at_start = false;
        self.request(Change::Add { host, at: AddUrl::Home, auto });
        self.wait_for_start(host).await;
        self.members.push(host);
    }

    async fn remove(&mut self) {
        let host = if self.rng.below(3) == 0 { self.leader().await } else { self.any_member() };
        {
            let mut state = self.world.lock();
            let is_new = state.serving_since(host).is_some_and(|at| state.now() < at + REDIAL_TIME);
            state.hosts[host].was_removed_at_start = is_new;
        }
        self.request(Change::Remove { host });
        self.members.retain(|member| *member != host);
        self.wait_for("an exit", |state| (!state.is_running(host)).then_some(())).await;
        self.world.lock().cancel_start(host);
    }

    async fn move_leader(&mut self) {
        let (leader, target) = (self.leader().await, self.any_member());
        self.world.lock().record_fault(|| Traced::Step(format!("move the leader to n{target}")));
        if let Err(cause) = self.world.move_leader(leader, target).await {
            self.world.lock().fail_routine(leader, format!("does not hand over: {cause}"));
        }
    }

    fn request(&mut self, change: Change) {
        let via = self.any_member();
        let mut state = self.world.lock();
        state.record_fault(|| Traced::Step(format!("{change:?} through n{via}")));
        state.change_via(change, via);
    }

    fn any_member(&mut self) -> usize {
        self.members[self.rng.index(self.members.len())]
    }

    async fn leader(&self) -> usize {
        let leader =
            |state: &WorldState| self.members.iter().copied().find(|it| state.is_leader(*it));
        self.wait_for("a leader", leader).await
    }

    async fn wait_for_start(&self, host: usize) {
        let started = |state: &WorldState| {
            let view = state.hosts[host].view()?;
            has_started(view, LastReport::None).then_some(view.member)
        };
        let member = self.wait_for("a start", started).await;
        let mut state = self.world.lock();
        if !member.is_some_and(|id| state.oracles.committed_log().configurations().is_voter(id)) {
            state.fail_routine(host, "signals its start, but is no voter".to_owned());
        }
    }

    /// Polls until `find` has a result. Never returns once the run has failed, or has left its safety
    /// phase.
    async fn wait_for<T>(&self, subject: &str, find: impl Fn(&WorldState) -> Option<T>) -> T {
        for _ in 0..STEP_TIMEOUT / POLL_INTERVAL {
            Sleep::new(self.world.clone(), POLL_INTERVAL).await;
            let state = self.world.lock();
            if let Some(found) = find(&state).filter(|_| state.has_only_routines()) {
                return found;
            }
        }
        if self.world.lock().has_only_routines() {
            let detail = format!("the operator waits in vain for {subject}");
            self.world.lock().fail(Violation::liveness(NAME, detail));
        }
        std::future::pending().await
    }
}

impl WorldState {
    /// Whether planned operations are all that has happened. The liveness phase cuts off a minority.
    pub(super) const fn has_only_routines(&self) -> bool {
        self.options().routines > 0 && self.healthy.is_none()
    }

    /// Checks a request that was sent to `host` at the time `called`, and has no result.
    pub(super) fn check_unserved(
        &mut self,
        host: usize,
        called: u64,
        unserved: Unserved,
        describe: impl FnOnce() -> String,
    ) {
        let was_serving = self.serving_since(host).is_some_and(|since| since < called);
        if !self.has_only_routines() {
            return;
        }
        if unserved == Unserved::Failed && self.hosts[host].was_removed_at_start {
            self.stats.excuse(Excuse::RemovedAtStart);
        } else if was_serving || unserved == Unserved::Failed {
            self.fail_routine(host, format!("{unserved:?}: {}", describe()));
        }
    }

    /// Reports a violation, unless the run has faults.
    pub(super) fn fail_routine(&mut self, host: usize, detail: String) {
        if self.has_only_routines() {
            self.fail(Violation::safety(NAME, host, detail));
        }
    }

    fn serving_since(&self, host: usize) -> Option<u64> {
        self.hosts[host].running.as_ref()?.serving_since
    }
}
