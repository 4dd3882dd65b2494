//! Starts, pauses and ends the processes of hosts.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_core::Node;
use quorate_core::interface::Exit;
use quorate_shell::{Driver, DriverOptions, QueueSizes};

use super::event::Event;
use super::host::LiveProcess;
use super::machine::ObservedNode;
use super::platform::SimPlatform;
use super::process::Process;
use super::state::{MS, World, WorldState};
use crate::disk::CrashDamage;
use crate::hosts::{ExitReasons, ProcessExit, RESTART_DELAY_US};
use crate::machine::Machine as _;
use crate::members::config;
use crate::plan::Crash;
use crate::record::{Actor, Traced};

/// How long an operator waits for a graceful stop.
const STOP_TIMEOUT: u64 = 20_000 * MS;

impl World {
    /// Starts a process on a host.
    pub(super) fn start(&self, process: Process) {
        let state = &mut *self.lock();
        let time = state.now();
        let host = &mut state.hosts[process.host];
        let vacant = state.host_states[process.host].is_vacant();
        if host.boot != process.boot || host.running.is_some() || vacant {
            return;
        }
        state.stats.restarts += u64::from(process.boot > 0);
        state.tcp.power_up(process.host);
        let rng = &mut state.rngs.hosts;
        host.clock.restart(time, rng.below(1 << 50));
        let (entropy, seed) = (rng.seed(), rng.seed());
        let configs = state.oracles.ledger().configurations();
        let (of, first) = state.host_states.on_start(process.host, configs, &mut state.stats);
        let config = config(&state.scenario.options, (process.host, of), &first, entropy);
        let queues = match state.scenario.options.queue as usize {
            0 => QueueSizes::default(),
            queue => QueueSizes { inputs: queue, stream: queue, pipeline: queue },
        };
        let options = DriverOptions { queues, ..DriverOptions::of(&config) };
        let node = Arc::new(Mutex::new(Node::new(config, seed, host.clock.now(time))));
        state.runtime.restart(host.id);
        let Some(spawner) = state.runtime.get_node(host.id) else { return };
        let platform = SimPlatform::new(self.clone(), process, spawner.clone());
        let machine = ObservedNode { world: self.clone(), process, node: Arc::clone(&node) };
        let driver = Driver::new(platform, machine, options);
        let host_state = &state.host_states[process.host];
        let reasons = ExitReasons::new(host_state, &host.files);
        host.running = Some(LiveProcess::new(node, driver.stopper(), reasons));
        state.oracles.on_start(process.host);
        state.record(Actor::Node(process.host), || Traced::Start(process.boot));
        let world = self.clone();
        drop(spawner.spawn(async move {
            let exit = driver.run().await;
            world.lock().on_exit(process, &exit);
        }));
    }
}

impl WorldState {
    /// Schedules the next start of a host that is down.
    pub(super) fn schedule_start(&mut self, host: usize, down_us: u64) {
        if self.healthy.as_ref().is_some_and(|healthy| !healthy.contains(&host)) {
            return;
        }
        let delay = if self.healthy.is_some() { 100 * MS } else { down_us * 1000 };
        let process = Process { host, boot: self.hosts[host].boot };
        // The machine is up some time before the process.
        self.schedule(delay / 2, Event::PowerOn(host));
        self.schedule(delay, Event::Start(process));
    }

    /// How long a host stays down after its process ended by itself, in microseconds.
    fn restart_delay_us(&mut self) -> u64 {
        let down_ms = self.options().down_ms;
        RESTART_DELAY_US + self.rngs.hosts.exp_delay(down_ms * 1000)
    }

    /// Judges a process that has ended by itself, and schedules its next start.
    fn on_exit(&mut self, process: Process, exit: &Exit) {
        let Some(running) = self.running(process) else { return };
        let (reasons, stopping) = (running.reasons, running.stopping);
        let host = process.host;
        let verdict = self.oracles.on_halt(host, exit);
        self.check(verdict);
        let loses_power = reasons.must_halt() && self.options().sync_error_kills == 0;
        let by = if loses_power { Crash::Power } else { Crash::Kill };
        self.kill_process(host, by);
        let (stop_requested, files) = (stopping.is_some(), &self.hosts[host].files);
        let exited = ProcessExit { host, exit, stop_requested, files };
        let configs = self.oracles.ledger().configurations();
        match self.host_states.on_exit(&exited, &reasons, configs, &mut self.stats) {
            Err(violation) => self.fail(violation),
            Ok(action) => {
                if let Some(healthy) = self.healthy.as_mut().filter(|_| action.removed) {
                    healthy.retain(|other| *other != host);
                }
                let down_us = stopping.unwrap_or_else(|| self.restart_delay_us());
                if action.restart {
                    self.schedule_start(host, down_us);
                }
            }
        }
    }

    /// Ends the process of a host. It loses its connections before its tasks end, so that nothing
    /// that the tasks send while they are dropped arrives. The disk comes last.
    pub(super) fn kill_process(&mut self, host: usize, by: Crash) {
        let boot = self.hosts[host].boot;
        let Some(running) = self.hosts[host].running.take() else { return };
        match by {
            Crash::Power => self.tcp.lose_power(host),
            Crash::Kill => {
                self.with_tcp(|tcp, wire| tcp.close_process(wire, Process { host, boot }))
            }
        }
        let here = &mut self.hosts[host];
        here.boot += 1;
        // If the tasks were still paused, `kill` would drop them at once, while the lock is held.
        self.runtime.resume(here.id);
        self.runtime.kill(here.id);
        match by {
            Crash::Power => self.crash_disk(host),
            Crash::Kill => here.files.kill(),
        }
        self.stats.count_limits(&running.node().limits_reached());
        let verdict = self.oracles.on_exit(host, &*running.node());
        self.check(verdict);
        let cause = if by == Crash::Power { "power loss" } else { "killed" };
        self.record(Actor::Node(host), || Traced::OpStatus(cause));
    }

    /// Cuts the power of a disk.
    pub(super) fn crash_disk(&mut self, host: usize) {
        let CrashDamage { writes_dropped, writes_torn, entries_dropped } =
            self.hosts[host].files.lose_power(&mut self.rngs.disk);
        self.stats.writes_dropped += writes_dropped;
        self.stats.writes_torn += writes_torn;
        self.stats.entries_dropped += entries_dropped;
    }

    pub(super) fn pause(&mut self, host: usize, length_us: u64) {
        let Some(process) = self.process_on(host) else { return };
        let id = self.hosts[host].id;
        let Some(running) = self.running(process) else { return };
        if !std::mem::replace(&mut running.paused, true) {
            self.stats.pauses += 1;
            self.runtime.pause(id);
            self.record(Actor::Node(host), || Traced::Pause);
            self.schedule(length_us * 1000, Event::Resume(process));
        }
    }

    pub(super) fn resume(&mut self, process: Process) {
        let id = self.hosts[process.host].id;
        let Some(running) = self.running(process) else { return };
        if std::mem::take(&mut running.paused) {
            self.runtime.resume(id);
            self.sync_time();
            self.oracles.on_resume(process.host);
            self.record(Actor::Node(process.host), || Traced::Resume);
        }
    }

    pub(super) fn stop(&mut self, host: usize, down_us: u64) {
        let Some(process) = self.process_on(host) else { return };
        let Some(running) = self.running(process) else { return };
        if running.stopping.is_none() {
            running.stopping = Some(down_us);
            running.stopper.stop();
            self.stats.stops += 1;
            self.schedule(STOP_TIMEOUT, Event::StopDeadline(process));
        }
    }

    /// Kills a process that has taken too long for a graceful stop.
    pub(super) fn on_stop_timeout(&mut self, process: Process) {
        let Some(running) = self.running(process) else { return };
        let Some(down_us) = running.stopping else { return };
        self.kill_process(process.host, Crash::Kill);
        self.schedule_start(process.host, down_us);
    }

    /// How long a process really sleeps that sleeps for `duration` by its own clock, in
    /// nanoseconds.
    pub(super) fn sleep_nanos(&mut self, host: usize, duration: Duration) -> u64 {
        let late = self.rngs.hosts.below(self.options().timer_late_us * 1000 + 1);
        let (now, clock) = (self.now(), self.hosts[host].clock);
        clock.time_of(clock.now(now).mono + duration).saturating_sub(now) + late
    }
}
