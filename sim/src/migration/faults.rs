//! Injects the faults of a plan into the `migration` world: those of networks, processes and
//! clocks. Faults of data and of bootstrapping have no effect here.

use quorate_core::interface::Input;

use super::driver::Arrival;
use super::host::{Implementation, Process};
use super::world::{Event, MS, World};
use crate::plan::{Crash, Fault, Moment};
use crate::record::{Actor, Traced};

impl World {
    pub(super) fn inject(&mut self, fault: &Fault) {
        if !self.has_faults() || fault.host().is_some_and(|host| host >= self.hosts.len()) {
            return;
        }
        self.recorder.record(self.time, Actor::World, || Traced::Fault(fault.clone()));
        match *fault {
            Fault::Partition { length_us, .. }
            | Fault::OneWay { length_us, .. }
            | Fault::Isolate { length_us, .. } => {
                let directions = fault.directions(self.hosts.len());
                self.stats.count_cut(fault, directions.len());
                let cut = self.network.cut(directions);
                self.schedule(length_us * 1000, Event::Heal(cut));
            }
            Fault::Crash { host, by, moment, down_us } => {
                let process = self.process_on(host);
                let at_sync = moment != Moment::Now && self.runs(host, Implementation::Quorate);
                match self.live(process) {
                    Some(running) if at_sync => running.armed_crash = Some((by, down_us)),
                    _ => self.crash(process, by, down_us),
                }
            }
            Fault::CrashAll { by, ref down_us } => {
                self.stats.all_down += 1;
                for (host, down_us) in down_us.iter().enumerate().take(self.hosts.len()) {
                    self.crash(self.process_on(host), by, *down_us);
                }
            }
            Fault::Stop { host, down_us } => self.stop(self.process_on(host), down_us),
            Fault::Pause { host, length_us } => {
                let until = self.time + length_us * 1000;
                if let Some(running) = &mut self.hosts[host].running {
                    running.paused_until = running.paused_until.max(until);
                    self.stats.pauses += 1;
                }
            }
            Fault::Jump { host, by_ms } => {
                self.stats.jumps += 1;
                self.hosts[host].clock.jump(by_ms * MS.cast_signed());
            }
            _ => {}
        }
    }

    pub(super) fn crash(&mut self, process: Process, by: Crash, down_us: u64) {
        if !self.has_faults() || self.live(process).is_none() {
            return;
        }
        match by {
            Crash::Kill => self.stats.kills += 1,
            Crash::Power => self.stats.power_losses += 1,
        }
        self.kill(process.host, by);
        self.schedule(down_us * 1000, Event::Start(self.process_on(process.host)));
    }

    /// The model of etcd has no graceful stop.
    fn stop(&mut self, process: Process, down_us: u64) {
        if self.runs(process.host, Implementation::Etcd) {
            return self.crash(process, Crash::Kill, down_us);
        }
        let Some(running) = self.live(process) else { return };
        if running.downtime_after_stop_us.replace(down_us).is_none() {
            self.stats.stops += 1;
            self.arrive(process, Arrival::Node(Input::Stop));
        }
    }

    /// Heals the network, and starts the members that are down.
    pub(super) fn end_faults(&mut self) {
        self.network.end_faults();
        for host in 0..self.hosts.len() {
            self.start(self.process_on(host));
        }
    }
}
