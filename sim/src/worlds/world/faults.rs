//! The `world` side of fault injection. Both worlds share the rest, in `crate::worlds::hosts`.

use std::sync::Arc;

use quorate_core::base::damage::DamagedValue;
use quorate_core::base::disk::DiskError;
use quorate_core::interface::{MembersRequest, View};

use super::{Event, MS, Process, WorldState};
use crate::environment::discovery::DiscoveryFault;
use crate::environment::disk::{FileSystem, Inode};
use crate::report::Violation;
use crate::report::record::{Actor, Traced};
use crate::scenario::plan::{Crash, Moment};
use crate::worlds::hosts::{
    ELECTION_WINDOW_US, FaultEvent, Hosts, Injector as _, PendingCrash, WorldParts,
};

/// How long an operator waits for a graceful stop.
const STOP_TIMEOUT: u64 = 20_000 * MS;

impl Hosts for WorldState {
    fn parts(&mut self) -> WorldParts<'_> {
        self.sync_time();
        WorldParts {
            options: &self.scenario.options,
            plan: &self.scenario.plan,
            host_states: &mut self.host_states,
            oracles: &mut self.oracles,
            network: &mut self.network,
            dns: &mut self.dns,
            certificates: &mut self.certificates,
            stats: &mut self.stats,
            in_liveness: self.healthy.is_some(),
        }
    }

    fn record_fault(&self, event: impl FnOnce() -> Traced) {
        self.record(Actor::World, event);
    }

    fn schedule_fault(&mut self, after_us: u64, event: FaultEvent) {
        self.schedule(after_us * 1000, Event::Fault(event));
    }

    fn files(&mut self, host: usize) -> &mut FileSystem {
        &mut self.hosts[host].files
    }

    fn is_running(&self, host: usize) -> bool {
        self.hosts[host].running.is_some()
    }

    fn is_paused(&self, host: usize) -> bool {
        self.hosts[host].running.as_ref().is_some_and(|running| running.paused)
    }

    fn end_safety_phase(&mut self) {
        self.schedule(0, Event::BeginLiveness);
    }

    fn view(&self, host: usize) -> Option<Arc<View>> {
        self.hosts[host].view().cloned()
    }

    fn report_damage(&mut self, host: usize, value: DamagedValue) {
        if let Some(running) = &self.hosts[host].running {
            self.stats.damaged_reads += 1;
            running.damage_reporter.report_value(value);
        }
    }

    fn is_leader(&self, host: usize) -> bool {
        self.hosts[host].running.as_ref().is_some_and(|running| running.is_leader)
    }

    fn kill_process(&mut self, host: usize, by: Crash) {
        self.kill_process(host, by);
    }

    fn lose_power(&mut self, host: usize) {
        self.tcp.lose_power(host);
        self.crash_disk(host);
    }

    fn schedule_start(&mut self, host: usize, down_us: u64) {
        if self.healthy.as_ref().is_some_and(|healthy| !healthy.contains(&host)) {
            return;
        }
        let delay = if self.healthy.is_some() { 100 * MS } else { down_us * 1000 };
        let process = Process { host, boot: self.hosts[host].boot };
        // The machine is up some time before the process.
        self.schedule(delay / 2, Event::PowerOn(host));
        self.schedule(delay, Event::Start(process));
    }

    fn arm_crash(&mut self, host: usize, moment: Moment, crash: PendingCrash) -> bool {
        let moment = if self.options().exact_moments > 0 { moment } else { Moment::NextSync };
        let running = self.hosts[host].running.as_mut();
        running.map(|running| running.armed_crash = Some((moment, crash))).is_some()
    }

    fn stop(&mut self, host: usize, down_us: u64) {
        let Some(process) = self.process_on(host) else { return };
        let Some(running) = self.running(process) else { return };
        if running.downtime_after_stop_us.is_none() {
            running.downtime_after_stop_us = Some(down_us);
            running.stopper.stop();
            self.stats.stops += 1;
            self.schedule(STOP_TIMEOUT, Event::StopDeadline(process));
        }
    }

    fn pause(&mut self, host: usize, length_us: u64) {
        let Some(process) = self.process_on(host) else { return };
        let now = self.now();
        let Some(running) = self.running(process) else { return };
        if !std::mem::replace(&mut running.paused, true) {
            running.resume_at = now + length_us * 1000;
            self.stats.pauses += 1;
            self.runtime.pause(self.hosts[host].id);
            self.record(Actor::Node(host), || Traced::Pause);
            self.schedule(length_us * 1000, Event::Resume(process));
        }
    }

    fn stall(&mut self, host: usize, length_us: u64) {
        let end = self.now() + length_us * 1000;
        if let Some(running) = &mut self.hosts[host].running {
            running.stalled_until = running.stalled_until.max(end);
            self.stats.stalls += 1;
        }
    }

    fn jump_clock(&mut self, host: usize, by_ms: i64) {
        self.hosts[host].clock.jump(by_ms * MS as i64);
    }

    fn set_full(&mut self, host: usize, full: bool) -> bool {
        let sim_host = &mut self.hosts[host];
        sim_host.files.set_full(full);
        std::mem::replace(&mut sim_host.full, full) != full
    }

    fn on_corruption(&mut self, host: usize) {
        let sim_host = &mut self.hosts[host];
        if let Some(running) = &mut sim_host.running {
            running.exit_reasons.on_corruption(&sim_host.files);
        }
    }

    fn has_wrong_list(&self, host: usize) -> bool {
        let running = self.hosts[host].running.as_ref();
        running.is_some_and(|running| running.exit_reasons.has_wrong_list())
    }

    fn random_index(&mut self, bound: usize) -> usize {
        self.rngs.hosts.index(bound)
    }

    fn request_change(&mut self, host: usize, number: usize, request: MembersRequest) {
        self.schedule(0, Event::MemberChange { host, number, request });
    }

    fn check(&mut self, verdict: Result<(), Violation>) {
        self.check(verdict);
    }

    fn set_discovery_fault(&mut self, fault: Option<DiscoveryFault>) {
        self.discovery.set_fault(fault);
    }
}

impl WorldState {
    /// Schedules a crash that was armed for the member's next vote or election.
    pub(super) fn on_election(&mut self, process: Process) {
        let Some(running) = self.running(process) else { return };
        let armed_crash =
            running.armed_crash.take_if(|(moment, _)| *moment == Moment::NextElection);
        if let Some((_, crash)) = armed_crash {
            let delay = self.rngs.hosts.below(ELECTION_WINDOW_US * 1000);
            self.schedule(delay, Event::Crash(process, crash));
        }
    }

    /// Executes a crash that was armed for a sync or an election.
    pub(super) fn fire_crash(&mut self, process: Process, crash: PendingCrash) {
        if self.healthy.is_none() && self.process_on(process.host) == Some(process) {
            self.crash(process.host, crash);
        }
    }

    /// Draws the latency of the next disk step, in nanoseconds.
    pub(super) fn disk_latency(&mut self, process: Process, sync: bool) -> u64 {
        let options = &self.scenario.options;
        let mean = if sync { self.oracles.service.sync_us(options) } else { options.disk_op_us };
        let mut latency = self.rngs.disk.exp_delay(mean * 1000);
        if self.healthy.is_none() && self.rngs.disk.hit_ppm(options.stall_ppm) {
            self.stats.stalls += 1;
            latency += self.rngs.disk.exp_delay(options.stall_ms * MS);
        }
        let now = self.now();
        latency +=
            self.running(process).map_or(0, |running| running.stalled_until.saturating_sub(now));
        let armed_crash = self.running(process).and_then(|running| {
            let is_leader = running.is_leader;
            running.armed_crash.take_if(|(moment, _)| sync && moment.is_at_sync(is_leader))
        });
        if let Some((_, crash)) = armed_crash {
            // The crash comes during the sync, when there is data to lose.
            let delay = self.rngs.disk.below(latency + 1);
            self.schedule(delay, Event::Crash(process, crash));
        }
        latency
    }

    /// Draws whether a sync fails, and returns its error.
    pub(super) fn sync_error(&mut self, process: Process, file: Inode) -> Option<DiskError> {
        if !self.should_fail(self.options().sync_error_ppm) {
            return None;
        }
        self.stats.sync_errors += 1;
        let files = &mut self.hosts[process.host].files;
        Some(files.fail_sync(Some(file), &mut self.rngs.disk))
    }

    /// Draws whether the sync of a directory fails, and returns its error.
    pub(super) fn dir_sync_error(&mut self, process: Process, path: &str) -> Option<DiskError> {
        if !self.should_fail(self.options().dir_sync_error_ppm) {
            return None;
        }
        self.stats.dir_sync_errors += 1;
        let files = &mut self.hosts[process.host].files;
        Some(files.fail_sync_dir(path, &mut self.rngs.disk))
    }

    fn should_fail(&mut self, ppm: u64) -> bool {
        self.healthy.is_none() && self.rngs.disk.hit_ppm(ppm)
    }
}
