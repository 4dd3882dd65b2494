//! Runs command lines as a service manager does, and shows the processes to the oracle.

use std::convert::identity;
use std::sync::{Arc, Mutex, PoisonError};

use quorate_core::base::error::Refusal;
use quorate_core::base::time::{Instant, Now};
use quorate_core::base::timer::Timer;
use quorate_core::config::arguments::{self, Arguments};
use quorate_core::config::{Settings, flags};
use quorate_core::interface::{Exit, Input, Output, StopCause};
use quorate_core::node::succession::{AfterExit, Succession};
use quorate_core::storage::disk_state::{IDENTITY, WAL};
use quorate_core::{Config, Node};
use quorate_shell::{Driver, StateMachine};

use super::super::host::LiveProcess;
use super::super::platform::SimPlatform;
use super::super::{Event, MS, Process, World, WorldState};
use crate::environment::members;
use crate::oracles::guide::{Guide, NAME, Outcome};
use crate::report::Violation;
use crate::report::record::{Actor, Traced};
use crate::scenario::deployment::{Deployment, Flags};
use crate::worlds::hosts::{ExitReasons, HostEvent, Hosts as _, Lookups, fire_triggers};

/// The delay before a process that has failed starts again.
const RESTART_DELAY_US: u64 = 200_000;

/// The processes of a deployment.
pub(in super::super) struct Supervisor {
    pub(in super::super) guide: Guide,
    units: Vec<Unit>,
    /// The option of that name, until the routines choose the flags.
    pub(super) start_script: u64,
}

#[derive(Default)]
struct Unit {
    /// `None` if the host must stay without a process.
    flags: Option<Flags>,
    /// `None` until the first node of the process has halted.
    succession: Option<Succession>,
    /// The configuration of the node that follows a removed one in the same process.
    successor: Option<Box<Config>>,
}

impl Supervisor {
    pub(super) fn flags(&self, host: usize) -> Option<Flags> {
        self.units[host].flags.clone()
    }
}

impl World {
    /// Starts the process of a host, if it should have one.
    pub(in super::super) fn start_supervised(&self, process: Process) {
        let (state, host) = (&mut *self.lock(), process.host);
        let is_due = state.hosts[host].boot == process.boot && !state.is_running(host);
        let Some(flags) = state.supervisor().flags(host).filter(|_| is_due) else { return };
        let flags = state.run_start_script(host, flags);
        state.tcp.power_up(host);
        state.record(Actor::Node(host), || Traced::Start(process.boot));
        state.host_states.on_new_process(host);
        state.supervisor().guide.on_start(host, &flags);
        let config = match state.configure(host, &flags) {
            Ok(config) => config,
            Err(refusal) => return state.on_last_exit(host, &Exit::refused(refusal)),
        };
        let (time, machine) = (state.now(), &mut state.hosts[host]);
        machine.clock.restart(time, state.rngs.hosts.below(1 << 50));
        let node = Node::new(config.clone(), state.rngs.hosts.seed(), machine.clock.now(time));
        let node = Arc::new(Mutex::new(node));
        state.runtime.restart(machine.id);
        let spawner = state.runtime.get_node(machine.id).expect("the host exists");
        let platform = SimPlatform {
            is_member: true,
            ..SimPlatform::new(self.clone(), process, spawner.clone())
        };
        let observed = SupervisedNode { world: self.clone(), process, node: Arc::clone(&node) };
        let driver = Driver::from_config(platform, observed, &config, identity);
        let reasons = ExitReasons::new(&state.host_states[host], &machine.files);
        machine.running =
            Some(LiveProcess::new(node, driver.stopper(), driver.damage_reporter(), reasons));
        let (world, effective) = (self.clone(), driver.effective_config());
        drop(spawner.spawn(async move {
            let exit = driver.run().await;
            world.lock().on_supervised_exit(process, exit, effective.get());
        }));
    }
}

impl WorldState {
    /// Gives the hosts the names, the ports and the certificates of a deployment.
    pub(super) fn install(&mut self, deployment: &Arc<Deployment>) {
        self.dns = deployment.zone();
        for (host, machine) in deployment.machines.iter().enumerate() {
            self.ports.extend(machine.ports().map(|port| (port, host)));
            self.certificates.add_names(host, &machine.dns_names, &machine.addresses);
        }
        let units = deployment.machines.iter().map(|_| Unit::default()).collect();
        self.supervisor = Some(Supervisor {
            guide: Guide::new(Arc::clone(deployment)),
            units,
            start_script: deployment.options.start_script,
        });
    }

    pub(in super::super) const fn supervisor(&mut self) -> &mut Supervisor {
        self.supervisor.as_mut().expect("this is a bootstrap run")
    }

    /// Keeps a process with these flags running, until it exits as it should.
    pub(super) fn supervise(&mut self, host: usize, flags: Flags) {
        self.record(Actor::Node(host), || Traced::Step(flags.to_string()));
        self.supervisor().units[host].flags = Some(flags);
        let latest = self.rngs.hosts.pick(&[MS, 10 * MS, 100 * MS]);
        let delay = self.rngs.hosts.below(latest);
        self.schedule(delay, Event::Start(Process { host, boot: self.hosts[host].boot }));
    }

    /// Asks a process to stop for good, and returns its flags.
    pub(super) fn release(&mut self, host: usize) -> Option<Flags> {
        self.stop(host, 0);
        let unit = &mut self.supervisor().units[host];
        // The process may be between two of its nodes.
        unit.successor = None;
        unit.flags.take()
    }

    /// The hosts that have a process, or will have one again.
    pub(super) fn supervised(&mut self) -> Vec<usize> {
        let units = &self.supervisor().units;
        (0..units.len()).filter(|host| units[*host].flags.is_some()).collect()
    }

    pub(super) fn has_reached_outcome(&mut self, host: usize) -> bool {
        // A proxy that cannot update its file only warns.
        let is_proxy = self.supervisor().guide.outcomes[host] == Outcome::Proxy;
        let stays = |it: &LiveProcess| {
            it.downtime_after_stop_us.is_none() && (is_proxy || !it.exit_reasons.must_halt())
        };
        self.hosts[host].running.as_ref().is_some_and(stays)
            && self.supervisor().guide.is_reached(host)
    }

    /// Start scripts for etcd take a data directory for a finished bootstrap. This one waits for a
    /// durable identity, because no process can remember flags that it has crashed before saving.
    fn run_start_script(&mut self, host: usize, flags: Flags) -> Flags {
        let script = self.supervisor().start_script;
        let is_founder = (host as u64) < self.options().members;
        if script == 0
            || !is_founder
            || self.hosts[host].files.durable_copy().peek(IDENTITY).is_none()
        {
            return flags;
        }
        let resumes = self.hosts[host].files.list(WAL).is_empty();
        // A member with a log reads no saved flags, so omitting `-auto-join` would turn it off.
        if !resumes && flags.has("auto-join") {
            return flags;
        }
        self.stats.guide_resumed += u64::from(resumes);
        let flags = match script {
            1 => flags.without("initial-cluster").without("discovery").without("auto-join"),
            _ => flags.with("initial-cluster-state", "existing"),
        };
        self.record(Actor::Node(host), || Traced::Step(flags.to_string()));
        flags
    }

    /// Reads the command line and the environment, as the daemon does.
    fn configure(&mut self, host: usize, flags: &Flags) -> Result<Config, Refusal> {
        if let Some(successor) = self.supervisor().units[host].successor.take() {
            return Ok(*successor);
        }
        let (arguments, variables) = flags.spell(&mut self.rngs.hosts);
        let Arguments::Flags(given) = arguments::read(&arguments, flags::all())? else {
            unreachable!("no process asks for help")
        };
        let mut settings =
            given.into_iter().fold(Settings::new(), |all, (name, value)| all.flag(name, value));
        settings.take_environment(variables, |_| true);
        let config =
            members::plain_config(settings, &mut self.hosts[host].files, self.rngs.hosts.seed())?;
        self.supervisor().units[host].succession = None;
        Ok(config)
    }

    fn on_supervised_exit(&mut self, process: Process, exit: Exit, config: Config) {
        let Some(running) = self.running(process) else { return };
        let (host, reasons, downtime) =
            (process.host, running.exit_reasons, running.downtime_after_stop_us);
        self.kill_process(host, reasons.crash_kind(self.options()));
        let entropy = self.rngs.hosts.seed();
        let Supervisor { guide, units, .. } = self.supervisor();
        let succession = units[host].succession.get_or_insert_with(|| Succession::new(config));
        let down_us = match (succession.after_exit(exit, downtime.is_some(), entropy), downtime) {
            (AfterExit::Successor(config), _) => {
                units[host].successor = Some(config);
                0
            }
            (AfterExit::End(Exit::Stopped(StopCause::Requested)), Some(down_us)) => down_us,
            (AfterExit::End(Exit::Refused(refusal, _) | Exit::Fault(refusal)), _)
                if reasons.explains(&refusal) =>
            {
                RESTART_DELAY_US
            }
            (AfterExit::End(exit), _) => {
                let was_misled = reasons.lookups == Lookups::Misleading;
                if reasons.lookups == Lookups::Correct
                    || !guide.follows_from_lookup(&exit, was_misled)
                {
                    return self.on_last_exit(host, &exit);
                }
                self.stats.names_refused += 1;
                RESTART_DELAY_US
            }
        };
        self.schedule_start(host, down_us);
    }

    fn on_last_exit(&mut self, host: usize, exit: &Exit) {
        self.supervisor().units[host].flags = None;
        let verdict = self.supervisor().guide.on_exit(host, exit);
        self.check(verdict.map_err(|detail| Violation::safety(NAME, host, detail)));
    }

    fn on_supervised_input(&mut self, process: Process, input: &Input) {
        let host = process.host;
        self.record_input(host, input);
        // A call that fails before it reaches the network schedules no event, and may be retried for ever.
        self.stats.events += u64::from(matches!(input, Input::Http { .. }));
        self.host_states[host].boot.on_input(input, &mut self.stats.branches);
        fire_triggers(self, host, || HostEvent::of_input(input));
        if let Input::EndpointFailed { endpoint } = input {
            self.stats.guide_failovers += 1;
            self.supervisor().guide.on_failover(host, endpoint.to_string());
        }
        if let (Input::Disk(done), Some(running)) = (input, self.running(process)) {
            running.exit_reasons.on_disk_result(done);
        }
    }

    fn on_supervised_outputs(&mut self, process: Process, node: &Node, outputs: &[Output]) {
        let (host, now) = (process.host, self.now());
        self.host_states[host].boot.on_outputs(node, outputs, &mut self.stats.branches);
        for output in outputs {
            match (output, self.running(process)) {
                (Output::Publish(view), Some(running)) => {
                    running.view = Some(Arc::clone(view));
                    self.oracles.service.on_term(view.term, now);
                }
                (Output::Note(note), Some(running)) => {
                    running.exit_reasons.on_note(note);
                    self.stats.count_note(note);
                    self.host_states[host].on_note(note);
                }
                _ => {}
            }
            self.record_output(host, output);
            fire_triggers(self, host, || HostEvent::of_output(output));
        }
        let verdict = self.supervisor().guide.on_outputs(host, outputs, now);
        self.check(verdict.map_err(|detail| Violation::safety(NAME, host, detail)));
    }
}

/// A node whose inputs and outputs reach the trace, the triggers and the oracle.
struct SupervisedNode {
    world: World,
    process: Process,
    node: Arc<Mutex<Node>>,
}

impl StateMachine for SupervisedNode {
    fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        let before = out.len();
        if !matches!(input, Input::Wake) {
            self.world.lock().on_supervised_input(self.process, &input);
        }
        let mut node = self.node.lock().unwrap_or_else(PoisonError::into_inner);
        node.handle(now, input, out);
        if out.len() > before {
            self.world.lock().on_supervised_outputs(self.process, &node, &out[before..]);
        }
    }

    fn deadline(&self) -> Option<(Instant, Timer)> {
        self.node.lock().unwrap_or_else(PoisonError::into_inner).deadline()
    }
}
