//! Starts, pauses and stops the processes of hosts.

use std::collections::VecDeque;

use quorate_core::interface::Input;

use super::event::{Event, Process};
use super::host::LiveProcess;
use super::world::{MS, World};
use crate::hosts::{ExitReasons, RESTART_DELAY_US};
use crate::machine::Machine;
use crate::members::config;
use crate::record::{Actor, Traced};

impl<M: Machine> World<M> {
    /// Starts a process on a host.
    pub(super) fn start(&mut self, process: Process) {
        let host = &mut self.hosts[process.host];
        let vacant = self.host_states[process.host].is_vacant();
        if host.boot != process.boot || host.running.is_some() || vacant {
            return;
        }
        self.stats.restarts += u64::from(process.boot > 0);
        let origin = self.rngs.hosts.below(1 << 50);
        host.clock.restart(self.time, origin);
        let (entropy, seed) = (self.rngs.hosts.seed(), self.rngs.hosts.seed());
        let configs = self.oracles.ledger().configurations();
        let (of, first) = self.host_states.on_start(process.host, configs, &mut self.stats);
        let config = config(&self.options, (process.host, of), &first, entropy);
        let machine = M::new(config, seed, host.clock.now(self.time));
        let host_state = &self.host_states[process.host];
        let reasons = ExitReasons::new(host_state, host.disk.files());
        host.running = Some(LiveProcess::new(machine, reasons));
        self.oracles.on_start(process.host);
        self.recorder.record(self.time, Actor::Node(process.host), || Traced::Start(process.boot));
        self.end_batch(process);
    }

    /// How long a host stays down after its process ended by itself, in microseconds: at least
    /// [`RESTART_DELAY_US`], the pause of the supervisor.
    pub(super) fn restart_delay_us(&mut self) -> u64 {
        RESTART_DELAY_US + self.rngs.hosts.exp_delay(self.options.down_ms * 1000)
    }

    /// Schedules the next start of a host that is down.
    pub(super) fn schedule_start(&mut self, host: usize, down_us: u64) {
        if self.healthy.as_ref().is_some_and(|healthy| !healthy.contains(&host)) {
            return;
        }
        let delay = if self.healthy.is_some() { 500 * MS } else { down_us * 1000 };
        let process = Process { host, boot: self.hosts[host].boot };
        self.queue.push(self.time + delay, Event::Start(process));
    }

    /// The process that is running on a host.
    pub(super) fn process_on(&self, host: usize) -> Option<Process> {
        let here = &self.hosts[host];
        here.running.as_ref().map(|_| Process { host, boot: here.boot })
    }

    pub(super) fn pause(&mut self, host: usize, length_us: u64) {
        let Some(process) = self.process_on(host) else { return };
        let Some(running) = self.hosts[host].process(process) else { return };
        if running.paused.is_none() {
            running.paused = Some(VecDeque::new());
            self.stats.pauses += 1;
            self.recorder.record(self.time, Actor::Node(host), || Traced::Pause);
            self.queue.push(self.time + length_us * 1000, Event::Resume(process));
        }
    }

    /// Resumes a process. It gets all waiting inputs in one batch.
    pub(super) fn resume(&mut self, process: Process) {
        let Some(running) = self.hosts[process.host].process(process) else { return };
        let Some(waiting) = running.paused.take() else { return };
        self.oracles.on_resume(process.host);
        self.recorder.record(self.time, Actor::Node(process.host), || Traced::Resume);
        running.batch_open = true;
        running.deadline_at = None;
        for input in waiting {
            self.deliver_input(process, input);
        }
        self.end_batch(process);
    }

    pub(super) fn stop(&mut self, host: usize, down_us: u64) {
        let Some(process) = self.process_on(host) else { return };
        let Some(running) = self.hosts[host].process(process) else { return };
        if running.stopping.is_none() {
            running.stopping = Some(down_us);
            self.stats.stops += 1;
            self.queue.push(self.time + 20_000 * MS, Event::StopDeadline(process));
            self.deliver_input(process, Input::Stop);
        }
    }

    /// Kills a process that has taken too long for a graceful stop.
    pub(super) fn on_stop_timeout(&mut self, process: Process) {
        let Some(running) = self.hosts[process.host].process(process) else { return };
        let Some(down_us) = running.stopping else { return };
        self.kill_process(process.host, false);
        self.schedule_start(process.host, down_us);
    }
}
