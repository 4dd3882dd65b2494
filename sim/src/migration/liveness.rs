//! The phases of a `migration` run. Once the faults have ended, the operator must complete the
//! route, a write must succeed, all leases must expire, and all members must converge.

use super::host::Server;
use super::world::{MS, World};
use crate::oracle::Violation;
use crate::oracle::health::stale_problem;
use crate::oracle::migration::Observed;
use crate::record::{Actor, Traced};

/// A phase of a run. `since` is the time at which it began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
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
    Done,
}

impl World {
    pub(super) const fn has_faults(&self) -> bool {
        matches!(self.phase, Phase::Safety)
    }

    pub(super) fn on_write_acknowledged(&mut self, called: u64) {
        if matches!(self.phase, Phase::Writing { since } if called >= since) {
            self.phase = Phase::Converging { since: self.time };
        }
    }

    pub(super) fn advance_phase(&mut self) {
        let (since, unmet) = match self.phase {
            Phase::Safety if self.time >= self.options.safety_ms * MS => {
                let all = (0..self.hosts.len()).collect();
                self.recorder.record(self.time, Actor::World, || Traced::LivenessBegin(all));
                self.phase = Phase::Operating { since: self.time };
                return self.end_faults();
            }
            Phase::Safety | Phase::Done => return,
            Phase::Operating { since } => {
                let Some(step) = self.operator.route.front() else {
                    return self.phase = Phase::Writing { since: self.time };
                };
                (since.max(self.operator.since), format!("the operator is stuck at {step:?}"))
            }
            Phase::Writing { since } => (since, "no write was acknowledged".to_owned()),
            Phase::Converging { since } => match self.converge() {
                Ok(()) => return self.phase = Phase::Done,
                Err(unmet) => (since, unmet),
            },
        };
        if self.time > since + self.options.liveness_ms * MS {
            let down = self.hosts.iter().filter(|host| host.raft().is_none());
            let exits: Vec<&String> = down.filter_map(|host| host.last_exit.as_ref()).collect();
            self.check(Err(Violation::liveness("liveness", format!("{unmet}; exits: {exits:?}"))));
        }
    }

    /// Makes the last checks, if all members have applied the whole log.
    ///
    /// # Errors
    /// Describes a condition that is not met yet.
    fn converge(&mut self) -> Result<(), String> {
        let commit = self.oracles.commit_index();
        let mut states = Vec::new();
        for (number, host) in self.hosts.iter().enumerate() {
            let state = match host.running.as_ref().map(|running| &running.server) {
                _ if host.installation.is_none() => continue,
                Some(Server::Etcd(member)) => Some(Observed::Etcd(member.state())),
                _ => host.view().filter(|view| view.ready).map(Observed::Quorate),
            };
            let state = state.filter(|state| state.applied() == commit);
            let state = state.ok_or_else(|| format!("n{number} has not applied entry {commit}"))?;
            if let Some(lease) = state.keys().leases().next() {
                return Err(format!("lease {} has not expired", lease.id()));
            }
            if let Some(problem) = host.view().and_then(|view| stale_problem(number, view)) {
                return Err(problem);
            }
            states.push((number, state));
        }
        let verdict = self.oracles.on_converged(&states);
        self.check(verdict);
        Ok(())
    }
}
