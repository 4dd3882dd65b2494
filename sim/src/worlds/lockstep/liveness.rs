//! The liveness phase of the `lockstep` world. At first the clients send nothing: the leader must
//! establish the commit index by itself.

use quorate_core::Node;
use quorate_core::base::time::Now;
use quorate_core::interface::View;

use super::{Event, MS, World};
use crate::oracles::open_peer_port;
use crate::report::Violation;
use crate::report::record::{Actor, Traced};
use crate::workloads::Workload;
use crate::worlds::hosts::liveness::{self, Liveness};
use crate::worlds::hosts::operator::{self, NextStep};
use crate::worlds::hosts::service;

/// The interval between convergence checks.
const POLL_INTERVAL: u64 = 50 * MS;

impl Liveness for World {
    type Node = Node;

    fn has_pending_change(&self, host: usize) -> bool {
        let Some(running) = &self.hosts[host].running else { return false };
        !running.member_changes.is_empty() || running.downtime_after_stop_us.is_some()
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
        self.recorder.record(self.time, Actor::World, || Traced::LivenessBegin(healthy.to_vec()));
        self.liveness_since = self.time;
        self.healthy = Some(healthy.to_vec());
        self.clients_paused = true;
    }

    fn restart_clients(&mut self) {
        // Without writers of the v2 API, only `unmet_v3` demands a write.
        self.write_acknowledged = !self.options.writes_v2() && self.options.writes_v3();
        self.abort_requests();
    }

    fn check_v3_histories(&mut self) {
        self.finish_v3(&[]);
    }

    fn abort_requests(&mut self) {
        self.abort_v2_requests();
        self.abort_v3_requests();
    }

    fn inspect<T>(&self, host: usize, f: impl FnOnce(&Node, Option<&View>) -> T) -> Option<T> {
        Some(f(self.hosts[host].node()?, self.hosts[host].view()))
    }

    fn now(&self, host: usize) -> Now {
        self.hosts[host].clock.now(self.time)
    }

    fn check_converged(&mut self, host: usize) -> Result<(), Violation> {
        self.hosts[host].node().map_or(Ok(()), |node| self.oracles.on_converged(host, node))
    }

    fn workloads(&mut self) -> &mut Vec<Box<dyn Workload>> {
        &mut self.workloads
    }

    fn progress(&self) -> (bool, bool) {
        (self.write_acknowledged, self.has_pending_request())
    }

    fn missing_event(&self) -> Option<String> {
        self.missing_event()
    }
}

impl World {
    /// Ends the faults, and starts the liveness phase.
    pub(super) fn begin_liveness(&mut self) {
        // A forced start may have ended them early.
        if self.healthy.is_none() {
            operator::end_faults(self);
            self.queue.push(self.time + POLL_INTERVAL, Event::CheckLiveness);
        }
    }

    /// Ends the run if the quorum has converged, or has run out of time.
    pub(super) fn check_liveness(&mut self) {
        match operator::poll(self) {
            NextStep::CheckConvergence => self.check_convergence(),
            NextStep::Wait => self.queue.push(self.time + POLL_INTERVAL, Event::CheckLiveness),
            NextStep::EndRun => self.done = true,
        }
    }

    fn check_convergence(&mut self) {
        let Some(healthy) = self.healthy.clone() else { return };
        // A leader with a hung disk resigns sooner if it has to write.
        let may_hang = self.stats.lasting_faults > 0;
        let may_write = may_hang
            || self.oracles.service.was_demanded()
            || self.oracles.has_forked()
            || self.leader_has_committed(&healthy);
        if self.clients_paused && may_write {
            self.clients_paused = false;
            for client in 0..self.clients.len() {
                self.send_request(client);
            }
            self.send_all_v3();
        }
        self.wake_idle_v3();
        let has_load = !self.has_enough_requests() || self.needs_v3_write();
        let limit_ms = operator::time_limit_ms(self, &healthy, has_load);
        match self.unmet_condition(&healthy) {
            None if !self.options.has_last_phase() && service::begin(self, &healthy) => {
                self.queue.push(self.time + POLL_INTERVAL, Event::CheckLiveness);
            }
            None => {
                liveness::finish(self, &healthy);
                self.finish_v3(&healthy);
                // The last phases begin with the members and the flags of an ordinary cluster.
                self.done |= self.host_states.was_forced();
                if !self.done && !self.begin_divergence(&healthy) {
                    self.run_operations(&healthy);
                    self.done = true;
                }
            }
            Some(why) if self.time > self.liveness_since + limit_ms * MS => {
                let continues = operator::time_out(self, &healthy, &why);
                self.done |= !continues;
                self.queue.push(self.time + POLL_INTERVAL, Event::CheckLiveness);
            }
            Some(_) => self.queue.push(self.time + POLL_INTERVAL, Event::CheckLiveness),
        }
    }

    /// Whether the liveness phase has its v2 write, and needs no further requests.
    pub(super) fn has_enough_requests(&self) -> bool {
        self.healthy.is_some()
            && self.write_acknowledged
            && !self.oracles.service.needs_requests(self.time)
    }

    /// Whether one of these hosts is the leader and has committed an entry of its own term.
    fn leader_has_committed(&self, healthy: &[usize]) -> bool {
        let committed_log = self.oracles.committed_log();
        let last = committed_log.get(committed_log.last_index()).map(|entry| entry.term);
        let running = |host: &usize| self.hosts[*host].running.as_ref();
        last.is_some()
            && healthy.iter().filter_map(running).any(|running| running.leader_term == last)
    }

    /// Describes the first liveness condition that the quorum does not meet yet.
    fn unmet_condition(&mut self, healthy: &[usize]) -> Option<String> {
        if !self.clients_paused {
            let unmet = liveness::unmet_condition(self, healthy).or_else(|| self.unmet_v3(healthy));
            let overdue = |host: &usize| {
                let view = self.hosts[*host].view()?;
                let task = self.oracles.overdue_task(*host, view, healthy.len());
                task.or_else(|| open_peer_port(view, healthy.len()))
            };
            // A removed member first finishes its calls. A last phase must not count on it.
            let leaving = |host: &usize| {
                let view = self.hosts[*host].view()?;
                view.cluster
                    .removed
                    .contains(&view.member?)
                    .then(|| format!("n{host} was removed, but still runs"))
            };
            return unmet
                .or_else(|| healthy.iter().find_map(overdue))
                .or_else(|| healthy.iter().find_map(leaving));
        }
        let quorum = liveness::statuses(self, healthy);
        Some(format!("no leader has committed an entry without requests of clients: {quorum:?}"))
    }
}
