//! The phases of a `migration` run. Once the faults have ended, the operator must complete the
//! route, a write must succeed, all leases must expire, and all members must converge.

use super::{Migration, Phase};
use crate::environment::etcd::Implementation;
use crate::oracles::health::stale_problem;
use crate::oracles::migration::Observed;
use crate::report::Violation;
use crate::worlds::hosts::liveness::Liveness as _;
use crate::worlds::hosts::service;
use crate::worlds::lockstep::MS;

impl Migration<'_> {
    pub(super) fn on_write_acknowledged(&mut self, called: u64) {
        if matches!(self.phase, Phase::Writing { since } if called >= since) {
            self.phase = Phase::Converging { since: self.world.time };
        }
    }

    pub(super) fn advance_phase(&mut self) {
        let (since, unmet) = match self.phase {
            Phase::Safety if self.world.time >= self.world.options.safety_ms * MS => {
                self.phase = Phase::Operating { since: self.world.time };
                return self.world.end_all_faults();
            }
            Phase::Safety | Phase::Done => return,
            Phase::Operating { since } => {
                let Some(step) = self.operator.route.front() else {
                    return self.phase = Phase::Writing { since: self.world.time };
                };
                (since.max(self.operator.since), format!("the operator is stuck at {step:?}"))
            }
            Phase::Writing { since } => (since, "no write was acknowledged".to_owned()),
            Phase::Converging { since } => match self.converge() {
                Ok(()) => return self.begin_service(),
                Err(unmet) => (since, unmet),
            },
            Phase::Serving { since } => {
                let is_waiting = self.clients.iter().any(|it| it.is_waiting());
                if !is_waiting && !self.world.oracles.service.needs_requests(self.world.time) {
                    return self.phase = Phase::Done;
                }
                (since, "the elections do not end".to_owned())
            }
        };
        if self.world.time > since + self.world.options.liveness_ms * MS {
            let down = self.world.hosts.iter().filter(|host| host.raft().is_none());
            let exits: Vec<_> = down.filter_map(|host| host.last_exit.as_ref()).collect();
            let detail = format!("{unmet}; exits: {exits:?}");
            self.world.fail(Violation::liveness("liveness", detail));
        }
    }

    /// Lets one member fail for good, if the options ask for it. Only Quorate's service is checked.
    fn begin_service(&mut self) {
        let mut hosts = self.world.hosts_with(Implementation::Quorate);
        let all = [self.world.hosts_with(Implementation::Etcd), hosts.clone()].concat();
        if self.world.options.service_fault == 0 || hosts.is_empty() || all.len() < 3 {
            return self.phase = Phase::Done;
        }
        let victim = service::choose_victim(self.world, &all);
        hosts.retain(|host| Some(*host) != victim);
        service::demand(self.world, hosts, victim, &[]);
        self.phase = Phase::Serving { since: self.world.time };
    }

    /// Makes the last checks, if all members have applied the whole log.
    ///
    /// # Errors
    /// Describes a condition that is not met yet.
    fn converge(&mut self) -> Result<(), String> {
        let commit = self.oracles().commit_index();
        let mut states = Vec::new();
        for (number, host) in self.world.hosts.iter().enumerate() {
            let state = match host.etcd() {
                _ if host.installation.is_none() => continue,
                Some(member) => Some(Observed::Etcd(member.state())),
                _ => host.view().filter(|view| view.ready).map(Observed::Quorate),
            };
            // A stop can take the request timeout, and would be a fault in the next phase.
            if self.world.has_pending_change(number) {
                return Err(format!("n{number} has a pending stop or membership change"));
            }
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
        if let Err(violation) = self.oracles().on_converged(&states) {
            self.world.fail(violation);
        }
        Ok(())
    }
}
