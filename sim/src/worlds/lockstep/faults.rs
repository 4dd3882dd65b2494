//! The `lockstep` side of fault injection. Both worlds share the rest, in `crate::worlds::hosts`.

use std::collections::VecDeque;
use std::sync::Arc;

use quorate_core::base::damage::DamagedValue;
use quorate_core::interface::{Input, MembersRequest, Request, View};
use quorate_core::state::cluster::record::VERSION_KEY;
use quorate_core::state::v2::store::{Command, Verb};

use super::{Event, MS, Process, World};
use crate::environment::disk::FileSystem;
use crate::report::Violation;
use crate::report::record::{Actor, Traced};
use crate::scenario::plan::{Crash, Moment};
use crate::worlds::hosts::{
    ELECTION_WINDOW_US, FaultEvent, Hosts, Injector as _, PendingCrash, WorldParts,
};

impl Hosts for World {
    fn parts(&mut self) -> WorldParts<'_> {
        WorldParts {
            options: &self.options,
            plan: &self.plan,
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
        self.recorder.record(self.time, Actor::World, event);
    }

    fn schedule_fault(&mut self, after_us: u64, event: FaultEvent) {
        self.queue.push(self.time + after_us * 1000, Event::Fault(event));
    }

    fn files(&mut self, host: usize) -> &mut FileSystem {
        self.hosts[host].disk.files()
    }

    fn is_running(&self, host: usize) -> bool {
        self.hosts[host].running.is_some()
    }

    fn is_paused(&self, host: usize) -> bool {
        self.hosts[host].is_paused()
    }

    fn end_safety_phase(&mut self) {
        self.queue.push(self.time, Event::BeginLiveness);
    }

    fn view(&self, host: usize) -> Option<Arc<View>> {
        self.hosts[host].running.as_ref()?.view.clone()
    }

    fn report_damage(&mut self, host: usize, value: DamagedValue) {
        if let Some(process) = self.process_on(host) {
            self.stats.damaged_reads += 1;
            self.queue.push(self.time, Event::Input(process, Box::new(Input::DamagedValue(value))));
        }
    }

    fn is_leader(&self, host: usize) -> bool {
        self.hosts[host].running.as_ref().is_some_and(|running| running.is_leader())
    }

    fn kill_process(&mut self, host: usize, by: Crash) {
        self.kill_process(host, by);
    }

    fn lose_power(&mut self, host: usize) {
        self.hosts[host].disk.lose_power(&mut self.rngs.disk);
    }

    fn schedule_start(&mut self, host: usize, down_us: u64) {
        if self.healthy.as_ref().is_some_and(|healthy| !healthy.contains(&host)) {
            return;
        }
        let delay = if self.healthy.is_some() { 500 * MS } else { down_us * 1000 };
        let process = Process { host, boot: self.hosts[host].boot };
        self.queue.push(self.time + delay, Event::Start(process));
    }

    fn arm_crash(&mut self, host: usize, moment: Moment, crash: PendingCrash) -> bool {
        let running = self.hosts[host].running.as_mut();
        running.map(|running| running.armed_crash = Some((moment, crash))).is_some()
    }

    fn stop(&mut self, host: usize, down_us: u64) {
        let Some(process) = self.process_on(host) else { return };
        let Some(running) = self.hosts[host].process(process) else { return };
        if running.downtime_after_stop_us.is_none() {
            running.downtime_after_stop_us = Some(down_us);
            self.stats.stops += 1;
            self.queue.push(self.time + 20_000 * MS, Event::StopDeadline(process));
            self.deliver_input(process, Input::Stop);
        }
    }

    fn pause(&mut self, host: usize, length_us: u64) {
        let Some(process) = self.process_on(host) else { return };
        let Some(running) = self.hosts[host].process(process) else { return };
        if running.paused.is_none() {
            running.paused = Some(VecDeque::new());
            running.resume_at = self.time + length_us * 1000;
            self.stats.pauses += 1;
            self.recorder.record(self.time, Actor::Node(host), || Traced::Pause);
            self.queue.push(self.time + length_us * 1000, Event::Resume(process));
        }
    }

    fn stall(&mut self, host: usize, length_us: u64) {
        let Some(process) = self.process_on(host) else { return };
        let end = self.time + length_us * 1000;
        let running = self.hosts[host].process(process);
        if running.is_some_and(|running| running.disk_free_at < end) {
            self.stats.stalls += 1;
            self.complete_disk_at(process, end);
        }
    }

    fn jump_clock(&mut self, host: usize, by_ms: i64) {
        self.hosts[host].clock.jump(by_ms * MS as i64);
    }

    fn set_full(&mut self, host: usize, full: bool) -> bool {
        let sim_host = &mut self.hosts[host];
        sim_host.disk.set_full(full);
        std::mem::replace(&mut sim_host.full, full) != full
    }

    fn may_lose_data(&mut self, host: usize) -> bool {
        match &mut self.mixed {
            Some(mixed) => std::mem::take(&mut mixed.expendable).contains(&host),
            None => self.host_states.may_lose_data(host, &self.oracles),
        }
    }

    fn on_corruption(&mut self, host: usize) {
        let sim_host = &mut self.hosts[host];
        if let Some(running) = &mut sim_host.running {
            running.exit_reasons.on_corruption(sim_host.disk.files());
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
        let Some(process) = self.process_on(host) else { return };
        let delay = self.client_delay();
        let id = self.next_request_id();
        if let Some(running) = self.hosts[host].process(process) {
            running.member_changes.insert(id, number);
        }
        let input = Input::Client { id, request: Request::Members(request) };
        self.queue.push(self.time + delay, Event::Input(process, Box::new(input)));
    }

    fn check(&mut self, verdict: Result<(), Violation>) {
        self.check(verdict);
    }
}

impl World {
    /// Lets the queued disk operations of a process complete at `end`, and later ones after that.
    pub(super) fn complete_disk_at(&mut self, process: Process, end: u64) {
        let Some(running) = self.hosts[process.host].process(process) else { return };
        running.disk_free_at = end;
        for queued in &mut running.disk_queue {
            queued.end = end;
        }
        self.queue.push(end, Event::DiskDone(process));
    }

    /// Schedules a crash that was armed for the member's next vote or election.
    pub(super) fn on_election(&mut self, process: Process) {
        let Some(running) = self.hosts[process.host].process(process) else { return };
        let armed_crash =
            running.armed_crash.take_if(|(moment, _)| *moment == Moment::NextElection);
        if let Some((_, crash)) = armed_crash {
            let at = self.time + self.rngs.hosts.below(ELECTION_WINDOW_US * 1000);
            self.queue.push(at, Event::Crash(process, crash));
        }
    }

    /// Kills the first member that has formed the cluster, before its peers learn of that.
    pub(super) fn crash_first_member(&mut self, process: Process) {
        if self.options.first_death_ms > 0 && self.stats.first_deaths == 0 {
            self.stats.first_deaths = 1;
            let crash =
                PendingCrash { by: Crash::Kill, down_us: self.options.first_death_ms * 1000 };
            self.queue.push(self.time, Event::Crash(process, crash));
        }
    }

    /// Overwrites the cluster version with 3.5.0, as an import from etcd 3.5 does. A real client
    /// cannot write this key.
    pub(super) fn import_version(&mut self, process: Process) {
        if self.options.imported > 0 && self.stats.imports == 0 && self.healthy.is_none() {
            self.stats.imports = 1;
            let command = Command { value: "3.5.0".into(), ..Command::new(Verb::Put, VERSION_KEY) };
            let input =
                Input::Client { id: self.next_request_id(), request: Request::Keys(command) };
            self.queue.push(self.time, Event::Input(process, Box::new(input)));
        }
    }

    /// Executes a crash that was armed for a sync or an election.
    pub(super) fn fire_crash(&mut self, process: Process, crash: PendingCrash) {
        if self.healthy.is_none() && self.process_on(process.host) == Some(process) {
            self.crash(process.host, crash);
        }
    }
}
