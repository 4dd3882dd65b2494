//! The liveness phase of this world. At first the clients send nothing: the leader must find out by
//! itself what is committed.

use quorate_core::base::time::Now;
use quorate_core::interface::View;

use super::event::Event;
use super::world::{MS, World};
use crate::hosts::calm::{self, Settles};
use crate::machine::Machine;
use crate::oracle::Violation;
use crate::record::{What, Who};
use crate::workload::Workload;

/// The time between two checks whether the quorum has converged.
const LOOK: u64 = 50 * MS;

impl<M: Machine> Settles for World<M> {
    type Node = M;

    fn go_on(&mut self, host: usize) {
        if let Some(process) = self.current(host) {
            self.resume(process);
        }
    }

    fn let_go(&mut self) {
        self.drop_requests();
        self.drop_requests_v3();
    }

    fn inspect<T>(&self, host: usize, look: impl FnOnce(&M, Option<&View>) -> T) -> Option<T> {
        let running = self.hosts[host].running.as_ref()?;
        Some(look(&running.machine, running.view.as_deref()))
    }

    fn now(&self, host: usize) -> Now {
        self.hosts[host].clock.now(self.time)
    }

    fn judge(&mut self, host: usize) -> Result<(), Violation> {
        let Some(running) = &self.hosts[host].running else { return Ok(()) };
        self.oracles.settled(host, &running.machine)
    }

    fn workloads(&mut self) -> &mut Vec<Box<dyn Workload>> {
        &mut self.workloads
    }

    fn progress(&self) -> (bool, bool) {
        (self.progress, self.clients_wait())
    }

    fn watch_due(&self) -> Option<String> {
        self.watch_due()
    }
}

impl<M: Machine> World<M> {
    /// Ends the faults.
    pub(super) fn calm(&mut self) {
        let Some(healthy) = calm::begin(self) else {
            self.finish_v3(&[]);
            self.over = true;
            return;
        };
        self.recorder.add(self.time, Who::World, || What::Calm(healthy.clone()));
        self.calm_since = self.time;
        self.healthy = Some(healthy.clone());
        self.quiet = true;
        // Without writers of the v2 API, only `missing_v3` demands a write.
        self.progress |= !self.options.writes_v2() && self.options.writes_v3();
        calm::put_right(self, &healthy);
        self.drop_requests();
        self.drop_requests_v3();
        self.queue.push(self.time + LOOK, Event::Settled);
    }

    /// Ends the run if the quorum has converged, or has run out of time.
    pub(super) fn settled(&mut self) {
        if let Some(healthy) = self.healthy.as_mut().filter(|_| self.options.extra > 0) {
            self.host_states.retain_members(healthy, &self.oracles);
        }
        let Some(healthy) = self.healthy.clone() else { return };
        if self.quiet && self.leader_has_committed(&healthy) {
            self.quiet = false;
            (0..self.clients.len()).for_each(|client| self.act(client));
            self.act_all_v3();
        }
        self.rouse_v3();
        match self.missing(&healthy) {
            None => {
                self.over = true;
                calm::finish(self, &healthy);
                self.finish_v3(&healthy);
            }
            Some(why) if self.time > self.calm_since + self.options.liveness_ms * MS => {
                self.violate(calm::too_late(&healthy, &why));
            }
            Some(_) => self.queue.push(self.time + LOOK, Event::Settled),
        }
    }

    /// Whether one of these hosts is the leader and has committed an entry of its own term.
    fn leader_has_committed(&self, healthy: &[usize]) -> bool {
        let ledger = self.oracles.ledger();
        let last = ledger.get(ledger.last_index()).map(|entry| entry.term);
        let running = |host: &usize| self.hosts[*host].running.as_ref();
        last.is_some() && healthy.iter().filter_map(running).any(|running| running.leads_in == last)
    }

    /// Describes what the quorum still lacks.
    fn missing(&mut self, healthy: &[usize]) -> Option<String> {
        if !self.quiet {
            return calm::missing(self, healthy).or_else(|| self.missing_v3(healthy));
        }
        let quorum = calm::standings(self, healthy);
        Some(format!("no leader has committed an entry without requests of clients: {quorum:?}"))
    }
}
