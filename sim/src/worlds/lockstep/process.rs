//! The life cycle of processes in the `lockstep` world: start, resume and exit.

use quorate_core::api::peer::join::JoinPolicy;
use quorate_core::interface::Exit;
use quorate_core::{Config, Node};

use super::host::{LiveProcess, Server};
use super::v3::CallServer;
use super::{Process, World};
use crate::environment::members::{self, FirstStart};
use crate::report::record::{Actor, Traced};
use crate::scenario::plan::Crash;
use crate::worlds::hosts::{ExitReasons, Hosts as _, ProcessExit, RESTART_DELAY_US, successors};

impl World {
    /// Starts a process on a host.
    pub(super) fn start(&mut self, process: Process) {
        let host = &self.hosts[process.host];
        let vacant = self.host_states[process.host].is_unused() && host.flags.is_none();
        if host.boot != process.boot || host.running.is_some() || vacant {
            return;
        }
        if self.roll_back_to_etcd(process.host) {
            return;
        }
        let host = &mut self.hosts[process.host];
        self.stats.restarts += u64::from(process.boot > 0);
        let origin = self.rngs.hosts.below(1 << 50);
        host.clock.restart(self.time, origin);
        let entropy = self.rngs.hosts.seed();
        let seed = self.rngs.hosts.seed();
        let configs = self.oracles.committed_log().configurations();
        let identity = self.host_states.on_start(process.host, configs, &mut self.stats);
        let (server, call_server) = match self.start_etcd(process.host, seed) {
            Some(etcd) => (etcd, CallServer::default()),
            None => {
                let config = self.config(process.host, &identity, entropy);
                let host = &mut self.hosts[process.host];
                let config = self.host_states[process.host].begin_node(config);
                host.join_policy = JoinPolicy::of(&config);
                self.stats.count_start(&config, self.hosts[process.host].disk.files());
                self.oracles.on_config(process.host, &config);
                let call_server = CallServer::new(&config);
                let now = self.hosts[process.host].clock.now(self.time);
                (Server::Quorate(Box::new(Node::new(config, seed, now))), call_server)
            }
        };
        let host = &mut self.hosts[process.host];
        let reasons = ExitReasons::new(&self.host_states[process.host], host.disk.files());
        let wrapper = self.new_wrapper.map(|new| new());
        host.running =
            Some(LiveProcess { wrapper, ..LiveProcess::new(server, reasons, call_server) });
        if let Some(mixed) = &mut self.mixed {
            mixed.oracles.on_start(process.host);
        }
        self.oracles.on_start(process.host);
        self.recorder.record(self.time, Actor::Node(process.host), || Traced::Start(process.boot));
        self.end_batch(process);
    }

    /// The configuration of a node on a host. `identity` is the host whose member it runs as, and
    /// how it starts without data.
    fn config(
        &mut self,
        number: usize,
        identity: &(usize, FirstStart),
        entropy: [u8; 32],
    ) -> Config {
        let host = &mut self.hosts[number];
        if let Some(installation) = &host.installation {
            return installation.config(&self.options, number, host.disk.files(), entropy);
        }
        let is_forced = host.forces_new_cluster || self.host_states[number].has_force_flag;
        let mut flags = members::flags(&self.options, number, identity.0, &identity.1)
            .flag("force-new-cluster", is_forced.to_string());
        if let Some(other) = host.named_after {
            flags = flags.flag("name", format!("m{other}"));
        }
        let flags = host.flags.clone().unwrap_or(flags);
        members::config(flags, &self.options, number, host.disk.files(), entropy)
    }

    /// Terminates the process of a node that has halted, and schedules its restart.
    pub(super) fn halt(&mut self, process: Process, exit: &Exit) {
        let host = process.host;
        let verdict = self.oracles.on_exit(host, exit);
        let Some(&mut LiveProcess { exit_reasons: reasons, downtime_after_stop_us, .. }) =
            self.hosts[host].process(process)
        else {
            return;
        };
        self.kill_process(host, reasons.crash_kind(&self.options));
        self.check(verdict);
        self.hosts[host].last_exit = Some(exit.clone());
        if self.border.is_neighbour || self.restart_etcd_after_refusal(host, exit) {
            return;
        }
        let files = self.hosts[host].disk.files();
        let exited =
            ProcessExit { host, exit, stop_requested: downtime_after_stop_us.is_some(), files };
        let configs = match &self.mixed {
            Some(mixed) => mixed.oracles.configurations(),
            None => self.oracles.committed_log().configurations(),
        };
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
            RESTART_DELAY_US + self.rngs.hosts.exp_delay(self.options.down_ms * 1000)
        });
        if action.restart {
            self.schedule_start(host, down_us);
        }
    }

    /// The process that is running on a host.
    pub(crate) fn process_on(&self, host: usize) -> Option<Process> {
        let sim_host = &self.hosts[host];
        sim_host.running.as_ref().map(|_| Process { host, boot: sim_host.boot })
    }

    pub(super) fn resume_if_due(&mut self, process: Process) {
        if self.hosts[process.host].process(process).is_some_and(|it| it.resume_at <= self.time) {
            self.resume(process);
        }
    }

    /// Resumes a paused process, which gets all queued inputs in one batch.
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

    /// Kills a process that has taken too long for a graceful stop.
    pub(super) fn on_stop_timeout(&mut self, process: Process) {
        let Some(running) = self.hosts[process.host].process(process) else { return };
        let Some(down_us) = running.downtime_after_stop_us else { return };
        self.kill_process(process.host, Crash::Kill);
        self.schedule_start(process.host, down_us);
    }
}
