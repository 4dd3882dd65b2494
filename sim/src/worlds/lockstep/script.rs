//! Executes a [`Script`] in place of the safety phase.
//!
//! The script advances between two events of the world. So an action follows its trigger at once:
//! the messages and disk operations that the host has just issued are still in flight.

mod actions;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use super::{Event, MS, World};
use crate::environment::machine::Machine;
use crate::environment::members::host_name;
use crate::report::excuses::Excuse;
use crate::report::record::{Actor, Recorder, TraceEntry, Traced};
use crate::report::time::Seconds;
use crate::report::{Report, Violation};
use crate::scenario::Scenario;
use crate::scenario::plan::{LivenessPlan, Plan};
use crate::worlds::script::{Line, Role, STUCK, Script, Step};

/// How long a step may wait.
const STEP_TIMEOUT: u64 = 30_000 * MS;

/// The progress of a script.
#[derive(Debug)]
pub(super) struct ScriptRun {
    script: Script,
    /// The host of each role. An initial member gets its host when a step first needs it.
    hosts: Vec<Option<usize>>,
    /// The host from which the search for a free one begins. It varies with the seed.
    first_host: usize,
    /// The position of the current step.
    next: usize,
    /// When the current step began; `None` until it has.
    since: Option<u64>,
    /// The roles that have fired the trigger of the current step.
    fired: Vec<Role>,
    /// The number of keys that `load` has sent.
    loaded: u64,
    /// The hosts that the script keeps down.
    down: BTreeSet<usize>,
    /// The links that hold their messages, by sender and receiver, with the deliveries that wait.
    held: BTreeMap<(usize, usize), Vec<Event>>,
}

impl ScriptRun {
    pub(super) fn new(script: Script, seed: u64) -> Self {
        let members = script.options.members;
        let spare = |role| (role >= members as usize).then_some(role);
        Self {
            hosts: (0..script.roles.len()).map(spare).collect(),
            first_host: (seed % members) as usize,
            next: 0,
            since: None,
            fired: Vec::new(),
            loaded: 0,
            down: BTreeSet::new(),
            held: BTreeMap::new(),
            script,
        }
    }

    /// The host of a role. A role without one gets a free host.
    fn host(&mut self, role: Role) -> usize {
        let mut candidates = (self.first_host..self.hosts.len()).chain(0..self.first_host);
        let host = self.hosts[role.0].or_else(|| candidates.find(|host| self.is_free(*host)));
        *self.hosts[role.0].insert(host.expect("there is a host for each role"))
    }

    fn hosts_of(&mut self, roles: &[Role]) -> Vec<usize> {
        roles.iter().map(|role| self.host(*role)).collect()
    }

    /// The directed links from one group to another.
    fn links(&mut self, senders: &[Role], receivers: &[Role]) -> Vec<(usize, usize)> {
        let receivers = self.hosts_of(receivers);
        let to_each = |from| receivers.iter().map(move |to| (from, *to));
        self.hosts_of(senders).into_iter().flat_map(to_each).collect()
    }

    /// Where an event must wait, if it delivers a message over a held link.
    pub(super) fn hold_for(&mut self, event: &Event) -> Option<&mut Vec<Event>> {
        let Event::Deliver(packet) = event else { return None };
        self.held.get_mut(&(packet.from.host, packet.to))
    }

    fn is_free(&self, host: usize) -> bool {
        !self.hosts.contains(&Some(host))
    }

    /// Records that a host has fired the trigger for which `roles` wait. A free host takes the
    /// first of them that has no host.
    fn record_fired(&mut self, roles: &[Role], host: usize) {
        let wanted = (!self.is_free(host)).then_some(host);
        if let Some(role) = roles.iter().find(|role| self.hosts[role.0] == wanted) {
            self.hosts[role.0] = Some(host);
            self.fired.push(*role);
        }
    }

    /// The text of a line, with the hosts of its roles.
    fn describe(&self, line: &Line) -> String {
        let with_host = |word: &str| match self.script.role(word).and_then(|r| self.hosts[r.0]) {
            Some(host) => format!("{word}={}", host_name(host)),
            None => word.to_owned(),
        };
        line.text.split(' ').map(with_host).collect::<Vec<_>>().join(" ")
    }
}

impl World {
    /// Executes all steps that can complete now. After the last one, begins the liveness phase.
    pub(super) fn advance_script(&mut self) {
        let Some(mut run) = self.script.take() else { return };
        let mut events = self.recorder.take_observed().into_iter();
        while let Some(line) = run.script.lines.get(run.next).cloned() {
            match self.try_step(&mut run, &line.step, &mut events) {
                Ok(true) => {}
                Ok(false) => return self.script = Some(run),
                Err((oracle, cause)) => {
                    let detail = format!("line {}, `{}`: {cause}", line.number, line.text);
                    return self.fail(Violation::liveness(oracle, detail));
                }
            }
            self.recorder.record(self.time, Actor::World, || Traced::Step(run.describe(&line)));
            run.next += 1;
            run.since = None;
            run.fired.clear();
        }
        self.finish_script(run);
    }

    /// Returns whether the step is complete. Consumes the `events` up to that moment.
    ///
    /// # Errors
    /// The oracle that fires, and the cause.
    fn try_step(
        &mut self,
        run: &mut ScriptRun,
        step: &Step,
        events: &mut impl Iterator<Item = TraceEntry>,
    ) -> Result<bool, (&'static str, &'static str)> {
        let (is_complete, oracle) = match step {
            Step::Wait { roles, trigger, oracle } => {
                let trigger = trigger
                    .replace_words(|word| run.script.role(word).map(|r| host_name(run.host(r))));
                let is_complete = events.any(|TraceEntry { actor, event, .. }| {
                    if let (Actor::Node(host), true) = (actor, trigger.matches(&event)) {
                        run.record_fired(roles, host);
                    }
                    roles.iter().all(|role| run.fired.contains(role))
                });
                if is_complete {
                    // The next step may wait for another event of the same loop iteration.
                    return Ok(true);
                }
                (false, *oracle)
            }
            Step::Settle(roles) => (self.has_settled(run.hosts_of(roles)), STUCK),
            Step::Sleep(millis) => {
                events.for_each(drop);
                return Ok(self.has_waited(run, millis * MS));
            }
            Step::Act(action) if self.act(run, action) => (true, STUCK),
            Step::Act(_) => return Err((STUCK, "the action is impossible, or not allowed now")),
        };
        events.for_each(drop);
        if !is_complete && self.has_waited(run, STEP_TIMEOUT) {
            return Err((oracle, "this never happens"));
        }
        Ok(is_complete)
    }

    /// Whether the current step has lasted this long. The first call sets a timer for that moment.
    fn has_waited(&mut self, run: &mut ScriptRun, duration: u64) -> bool {
        let since = *run.since.get_or_insert_with(|| {
            self.queue.push(self.time + duration, Event::Timer);
            self.time
        });
        self.time >= since + duration
    }

    /// Whether these hosts are ready, owe the script no response, and have applied the whole log of
    /// a leader among them. No hosts stand for all on which a process runs.
    fn has_settled(&self, mut hosts: Vec<usize>) -> bool {
        if hosts.is_empty() {
            hosts.extend((0..self.hosts.len()).filter(|host| self.process_on(*host).is_some()));
        }
        let mut processes = hosts.iter().map(|host| self.hosts[*host].running.as_ref());
        let Some(leader) = processes.clone().flatten().find(|running| running.is_leader()) else {
            return false;
        };
        let last = leader.node().map_or(0, |node| node.last().index);
        processes.all(|running| {
            running.is_some_and(|running| {
                running.script_requests.is_empty()
                    && running.member_changes.is_empty()
                    && running.view.as_ref().is_some_and(|view| view.ready && view.applied == last)
            })
        })
    }

    /// Begins the liveness phase. The hosts that the script has left down stay down.
    fn finish_script(&mut self, run: ScriptRun) {
        self.recorder.observe(false);
        for event in run.held.into_values().flatten() {
            self.queue.push(self.time, event);
        }
        let up: Vec<usize> = (0..self.hosts.len()).filter(|h| !run.down.contains(h)).collect();
        for host in &up {
            self.unstall_disk(*host);
        }
        let down = run.down.iter().copied().collect();
        let is_member = |host: &&usize| self.host_states[**host].has_member();
        let healthy = up.iter().filter(is_member).count();
        self.plan.liveness = LivenessPlan { healthy, order: up, down };
        self.begin_liveness();
    }
}

impl Script {
    /// Runs the script in `lockstep`, followed by a liveness phase. Records the run if `record`.
    pub fn run(&self, seed: u64, record: bool) -> Report {
        self.world(seed, record).run()
    }

    /// The world of a run, before its first event.
    pub(crate) fn world(&self, seed: u64, record: bool) -> World {
        let scenario = Scenario { seed, options: self.options.clone(), plan: Plan::default() };
        World::with_script(scenario, self.clone(), Recorder::new(record))
    }

    /// Checks that `oracle` fires in the run of a seed. With `None`, checks that the run is clean.
    ///
    /// # Errors
    /// What happened instead.
    pub fn check(&self, seed: u64, oracle: Option<&str>) -> Result<(), String> {
        let Report { violation, stats, .. } = self.run(seed, false);
        match (violation, oracle) {
            (Some((_, violation)), _) if Some(violation.oracle) == oracle => Ok(()),
            (Some((time, violation)), _) => Err(format!("at {}, {violation}", Seconds(time))),
            (None, _)
                if stats.forks > 0
                    || stats.has_excuse(Excuse::LastCopyLost)
                    || stats.has_excuse(Excuse::UndetectedLoss) =>
            {
                Err("the run ends without a verdict".to_owned())
            }
            (None, Some(oracle)) => Err(format!("{oracle} does not fire")),
            (None, None) => Ok(()),
        }
    }
}
