//! The rule oracles: they check each decision of a member when it is made, long before it does harm.
//!
//! An [`Observer`] turns each input of a member into a [`Step`]: the Raft state before and after,
//! and the messages that the member has decided to send. Each oracle restates the rules of one
//! subject, in both directions: what a member may do, and what it must do.
//!
//! Times are those of the member's own monotonic clock, so pauses and drift need no tolerance.

/// Returns a violation of the calling file's oracle unless the condition holds.
macro_rules! ensure {
    ($at:expr, $condition:expr, $($detail:tt)+) => {
        let holds: bool = $condition;
        if !holds {
            return Err(Violation::safety(NAME, $at.host, format!($($detail)+)));
        }
    };
}

mod campaigns;
mod disturbance;
mod facts;
mod following;
mod leadership_transfer;
mod observer;
mod read_index;
mod replication;
mod responses;
mod step;

use facts::Settings;
use observer::Observer;
use quorate_core::base::time::Instant;
use quorate_core::interface::{Input, Output};
use quorate_core::{Config, Node};
use step::Step;

use super::Violation;

/// The rule oracles of all hosts.
#[derive(Debug)]
pub(super) struct Rules {
    /// `None` until a process starts.
    processes: Vec<Option<Process>>,
    disturbance: disturbance::Disturbance,
    /// How many steps have passed only because they were opaque.
    pub(super) excused: u64,
    /// How many appends were ignored by members that may have been waiting for a checkpoint.
    pub(super) ignored_appends: u64,
}

#[derive(Debug)]
struct Process {
    observer: Observer,
    oracles: ProcessOracles,
}

#[derive(Debug, Default)]
struct ProcessOracles {
    campaigns: campaigns::Campaigns,
    following: following::Following,
    reads: read_index::ReadIndex,
    replication: replication::Replication,
    responses: responses::Responses,
    transfer: leadership_transfer::LeadershipTransfer,
}

impl Rules {
    pub(super) fn new(hosts: usize) -> Self {
        let processes = (0..hosts).map(|_| None).collect();
        let disturbance = disturbance::Disturbance::new(hosts);
        Self { processes, disturbance, excused: 0, ignored_appends: 0 }
    }

    /// Begins to observe a new process.
    pub(super) fn on_start(&mut self, host: usize, config: &Config) {
        let observer = Observer::new(host, Settings::of(config));
        self.processes[host] = Some(Process { observer, oracles: ProcessOracles::default() });
        self.disturbance.on_start(host);
    }

    /// Stops observing the process on a host.
    pub(super) fn forget(&mut self, host: usize) {
        self.processes[host] = None;
        self.disturbance.on_start(host);
    }

    /// Records an input that `node` is about to handle. The cluster has `committed` so far.
    pub(super) fn on_input(
        &mut self,
        host: usize,
        node: &Node,
        now: Instant,
        input: &Input,
        committed: u64,
    ) {
        let Some(Process { observer, oracles }) = &mut self.processes[host] else { return };
        observer.on_input(node, now, input);
        oracles.responses.on_input(observer, input);
        oracles.reads.on_input(observer, input, committed);
        oracles.transfer.on_input(observer, input);
        oracles.campaigns.on_input(input);
        oracles.following.on_input(input);
    }

    /// Checks what `node` has done about the last input, at the true `time`.
    pub(super) fn on_outputs(
        &mut self,
        host: usize,
        node: &Node,
        outputs: &[Output],
        time: u64,
    ) -> Result<(), Violation> {
        let Some(Process { observer, oracles }) = &mut self.processes[host] else { return Ok(()) };
        let may_ignore = observer.allow_ignored_append(node);
        observer.on_outputs(outputs);
        oracles.responses.check(observer, node, outputs)?;
        oracles.transfer.check_stop(observer, node, outputs, &oracles.responses)?;
        let Some(step) = observer.step(node, outputs) else { return Ok(()) };
        if !step.is_idle() {
            self.disturbance.check(&step, time)?;
            oracles.check(&step)?;
        }
        self.excused += u64::from(step.is_excused.get());
        self.ignored_appends += u64::from(may_ignore && !step.has_effect);
        let summary = step.summary();
        observer.finish_step(node, summary);
        Ok(())
    }
}

impl ProcessOracles {
    fn check(&mut self, step: &Step<'_>) -> Result<(), Violation> {
        self.campaigns.check(step)?;
        self.following.check(step)?;
        self.replication.check(step)?;
        self.transfer.check(step)?;
        self.reads.check(step)
    }
}
