//! The life cycle of processes in `world`: start, resume, exit and kill.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_core::Node;
use quorate_core::interface::Exit;
use quorate_shell::{Driver, DriverOptions, QueueSizes};

use super::host::LiveProcess;
use super::machine::ObservedNode;
use super::platform::SimPlatform;
use super::{Process, World, WorldState};
use crate::environment::members;
use crate::oracles::isolation::Isolation;
use crate::report::record::{Actor, Traced};
use crate::scenario::plan::Crash;
use crate::worlds::hosts::{
    ExitReasons, Hosts as _, ProcessExit, RESTART_DELAY_US, repairs, successors,
};

impl World {
    /// Starts a process on a host.
    pub(super) fn start(&self, process: Process) {
        let state = &mut *self.lock();
        let time = state.now();
        let host = &mut state.hosts[process.host];
        let vacant = state.host_states[process.host].is_unused();
        if host.boot != process.boot || host.running.is_some() || vacant {
            return;
        }
        state.stats.restarts += u64::from(process.boot > 0);
        state.tcp.power_up(process.host);
        let rng = &mut state.rngs.hosts;
        host.clock.restart(time, rng.below(1 << 50));
        let entropy = rng.seed();
        let seed = rng.seed();
        let configs = state.oracles.committed_log().configurations();
        let (identity_host, first_start) =
            state.host_states.on_start(process.host, configs, &mut state.stats);
        let options = &state.scenario.options;
        let flags = members::flags(options, process.host, identity_host, &first_start)
            .flag("force-new-cluster", state.host_states[process.host].has_force_flag.to_string());
        let config = members::config(flags, options, process.host, &mut host.files, entropy);
        let config = state.host_states[process.host].begin_node(config);
        state.stats.count_start(&config, &host.files);
        state.oracles.on_config(process.host, &config);
        let queues = match state.scenario.options.queue as usize {
            0 => QueueSizes::default(),
            queue => QueueSizes { inputs: queue, stream: queue, pipeline: queue },
        };
        let node = Arc::new(Mutex::new(Node::new(config.clone(), seed, host.clock.now(time))));
        state.runtime.restart(host.id);
        let Some(spawner) = state.runtime.get_node(host.id) else { return };
        let platform = SimPlatform::new(self.clone(), process, spawner.clone());
        let platform = SimPlatform { is_member: true, ..platform };
        let machine = ObservedNode { world: self.clone(), process, node: Arc::clone(&node) };
        let driver =
            Driver::from_config(platform, machine, &config, |it| DriverOptions { queues, ..it });
        let driver = driver.with_feed_limits(state.scenario.options.feed_limits());
        let host_state = &state.host_states[process.host];
        let reasons = ExitReasons::new(host_state, &host.files);
        host.running =
            Some(LiveProcess::new(node, driver.stopper(), driver.damage_reporter(), reasons));
        state.isolation.insert(process.host, Isolation::new(process.host, driver.budget()));
        state.oracles.on_start(process.host);
        state.record(Actor::Node(process.host), || Traced::Start(process.boot));
        let world = self.clone();
        drop(spawner.spawn(async move {
            match world.run_member_task(process, driver.run()).await {
                Ok(exit) => world.lock().on_exit(process, &exit),
                Err(value) => {
                    let state = &mut *world.lock();
                    repairs::on_loop_panic(state, process.host, value);
                    state.restart_for_repair(process);
                }
            }
        }));
    }
}

impl WorldState {
    /// Checks the exit of a process that has halted, and schedules its restart.
    fn on_exit(&mut self, process: Process, exit: &Exit) {
        let Some(&mut LiveProcess { exit_reasons: reasons, downtime_after_stop_us, .. }) =
            self.running(process)
        else {
            return;
        };
        let host = process.host;
        let verdict = self.oracles.on_exit(host, exit);
        self.check(verdict);
        self.kill_process(host, reasons.crash_kind(self.options()));
        let files = &self.hosts[host].files;
        let exited =
            ProcessExit { host, exit, stop_requested: downtime_after_stop_us.is_some(), files };
        let configs = self.oracles.committed_log().configurations();
        let action = match self.host_states.on_exit(&exited, &reasons, configs, &mut self.stats) {
            Ok(action) => action,
            Err(violation) => return self.fail(violation),
        };
        let action =
            successors::on_exit(self, host, exit, downtime_after_stop_us.is_some(), action);
        // A removed member may have been forced. Clients stay with it until the operator undoes that.
        if action.removed
            && let Some(healthy) = &mut self.healthy
            && healthy.len() > 1
        {
            healthy.retain(|other| *other != host);
        }
        let down_us = downtime_after_stop_us.unwrap_or_else(|| {
            RESTART_DELAY_US + self.rngs.hosts.exp_delay(self.scenario.options.down_ms * 1000)
        });
        if action.restart {
            self.schedule_start(host, down_us);
        }
    }

    /// Terminates the process of a host. Its connections close before its tasks are dropped, so
    /// that nothing that they send meanwhile arrives. The crash is applied to the disk last.
    pub(super) fn kill_process(&mut self, host: usize, by: Crash) {
        let boot = self.hosts[host].boot;
        let Some(running) = self.hosts[host].running.take() else { return };
        match by {
            Crash::Power => self.tcp.lose_power(host),
            Crash::Kill => {
                self.with_tcp(|tcp, wire| tcp.close_process(wire, Process { host, boot }));
            }
        }
        let sim_host = &mut self.hosts[host];
        sim_host.boot += 1;
        // If the tasks were still paused, `kill` would drop them at once, while the lock is held.
        self.runtime.resume(sim_host.id);
        self.runtime.kill(sim_host.id);
        match by {
            Crash::Power => self.crash_disk(host),
            Crash::Kill => sim_host.files.kill(),
        }
        self.stats.count_limits(&running.node());
        if self.supervisor.is_none() {
            let verdict = self.oracles.on_terminated(host, &*running.node());
            self.check(verdict);
        }
        let cause = if by == Crash::Power { "power loss" } else { "killed" };
        self.record(Actor::Node(host), || Traced::Terminated(cause));
    }

    /// Restarts a process as the daemon does.
    pub(super) fn restart_for_repair(&mut self, process: Process) {
        if self.running(process).is_some() {
            self.kill_process(process.host, Crash::Kill);
            self.schedule_start(process.host, 0);
        }
    }

    /// Cuts the power of a disk.
    pub(super) fn crash_disk(&mut self, host: usize) {
        self.stats.count_damage(self.hosts[host].files.lose_power(&mut self.rngs.disk));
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

    /// Kills a process that has taken too long for a graceful stop.
    pub(super) fn on_stop_timeout(&mut self, process: Process) {
        let Some(running) = self.running(process) else { return };
        let Some(down_us) = running.downtime_after_stop_us else { return };
        self.kill_process(process.host, Crash::Kill);
        self.schedule_start(process.host, down_us);
    }

    /// Converts a sleep of `duration` on the host's clock to simulation nanoseconds, and adds a
    /// random timer delay.
    pub(super) fn sleep_nanos(&mut self, host: usize, duration: Duration) -> u64 {
        let late = self.rngs.hosts.below(self.options().timer_late_us * 1000 + 1);
        let now = self.now();
        let clock = self.hosts[host].clock;
        clock.time_of(clock.now(now).mono + duration).saturating_sub(now) + late
    }
}
