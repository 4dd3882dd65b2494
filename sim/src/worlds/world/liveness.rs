//! The liveness phase of `world`.

use quorate_core::Node;
use quorate_core::base::time::Now;
use quorate_core::interface::View;

use super::{Event, MS, WorldState};
use crate::report::Violation;
use crate::report::record::{Actor, Traced};
use crate::workloads::Workload;
use crate::worlds::hosts::liveness::{self, Liveness};
use crate::worlds::hosts::operator::{self, NextStep};
use crate::worlds::hosts::service;

/// The interval between convergence checks.
const POLL_INTERVAL: u64 = 50 * MS;

/// How long it may take to replace a stream whose writer has lost power: the default read timeout, and a
/// new connection. Until then, each message is a request of its own, which is slow between distant sites.
const STREAM_REPLACEMENT_TIME: u64 = 6000 * MS;

impl Liveness for WorldState {
    type Node = Node;

    fn has_pending_change(&self, host: usize) -> bool {
        let host = &self.hosts[host];
        host.pending_changes > 0
            || host.running.as_ref().is_some_and(|it| it.downtime_after_stop_us.is_some())
    }

    fn resume_host(&mut self, host: usize) {
        if let Some(process) = self.process_on(host) {
            self.resume(process);
        }
    }

    fn cancel_start(&mut self, host: usize) {
        self.hosts[host].boot += 1;
    }

    fn set_healthy(&mut self, healthy: &[usize]) {
        self.record(Actor::World, || Traced::LivenessBegin(healthy.to_vec()));
        self.liveness_since = Self::now(self);
        self.healthy = Some(healthy.to_vec());
    }

    fn restart_clients(&mut self) {
        self.write_acknowledged = false;
        self.begin_liveness_v3();
        self.liveness_began.notify_waiters();
    }

    fn check_v3_histories(&mut self) {
        self.finish_v3(&[]);
    }

    fn abort_requests(&mut self) {
        for client in 0..self.clients.len() {
            self.abort_request(client);
        }
        self.abort_v3_calls();
    }

    fn inspect<T>(&self, host: usize, f: impl FnOnce(&Node, Option<&View>) -> T) -> Option<T> {
        let running = self.hosts[host].running.as_ref()?;
        Some(f(&running.node(), running.view.as_deref()))
    }

    fn now(&self, host: usize) -> Now {
        self.hosts[host].clock.now(Self::now(self))
    }

    fn check_converged(&mut self, host: usize) -> Result<(), Violation> {
        let Some(running) = &self.hosts[host].running else { return Ok(()) };
        self.oracles.on_converged(host, &*running.node())
    }

    fn workloads(&mut self) -> &mut Vec<Box<dyn Workload>> {
        &mut self.workloads
    }

    fn progress(&self) -> (bool, bool) {
        (self.write_acknowledged, self.clients.iter().any(|client| client.is_waiting()))
    }

    fn missing_event(&self) -> Option<String> {
        self.missing_event()
    }
}

impl WorldState {
    /// Ends the faults, and starts the liveness phase.
    pub(super) fn begin_liveness(&mut self) {
        // A forced start may have ended them early.
        if self.healthy.is_none() {
            operator::end_faults(self);
            self.schedule(POLL_INTERVAL, Event::CheckLiveness);
        }
    }

    /// Ends the run if the quorum has converged, or has run out of time.
    pub(super) fn check_liveness(&mut self) {
        match operator::poll(self) {
            NextStep::CheckConvergence => self.check_convergence(),
            NextStep::Wait => self.schedule(POLL_INTERVAL, Event::CheckLiveness),
            NextStep::EndRun => self.done = true,
        }
    }

    fn check_convergence(&mut self) {
        let Some(healthy) = self.healthy.clone() else { return };
        let has_load = self.needs_requests();
        let limit_ms = operator::time_limit_ms(self, &healthy, has_load);
        let healed_at = self.liveness_since;
        match liveness::unmet_condition(self, &healthy).or_else(|| self.unmet_v3(&healthy)) {
            // A short queue drops messages, and a forwarded write is not sent twice in a term.
            None if self.options().queue == 0 && service::begin(self, &healthy) => {
                self.tcp.cancel_resets();
                self.oracles.service.postpone(healed_at + STREAM_REPLACEMENT_TIME);
                self.schedule(POLL_INTERVAL, Event::CheckLiveness);
            }
            None => {
                self.done = true;
                liveness::finish(self, &healthy);
                self.finish_v3(&healthy);
            }
            Some(why) if self.now() > self.liveness_since + limit_ms * MS => {
                let continues = operator::time_out(self, &healthy, &why);
                self.done |= !continues;
                self.schedule(POLL_INTERVAL, Event::CheckLiveness);
            }
            Some(_) => self.schedule(POLL_INTERVAL, Event::CheckLiveness),
        }
    }
}
