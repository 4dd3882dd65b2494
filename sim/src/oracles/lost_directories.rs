//! The `lost_directories` oracle: a member without its directory soon makes no more entries durable.
//! Once it reports the loss, it sends nothing. No other member reports one.
//!
//! A stalled disk delays the member's check. So the limit applies to the time at which an entry
//! arrives, not to its sync.

use quorate_core::base::disk::{DiskErrorKind, OpOutput};
use quorate_core::base::note::Note;
use quorate_core::interface::{Input, Output, View};

use super::Violation;
use crate::environment::machine::Machine;

const NAME: &str = "lost_directories";

/// How long a member may accept entries after the loss, in nanoseconds.
const GRACE_PERIOD: u64 = 2_000_000_000;

#[derive(Debug)]
pub(crate) struct LostDirectories {
    processes: Vec<Process>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Process {
    was_ready: bool,
    /// The end of the grace period, if the directory is lost.
    deadline: Option<u64>,
    /// The end of the log at that time.
    last_allowed: Option<u64>,
    /// Whether a log file is gone. That counts as a lost directory only if the member writes to it.
    has_lost_log_file: bool,
    has_noticed: bool,
    has_reported: bool,
}

impl LostDirectories {
    pub(super) fn new(hosts: usize) -> Self {
        Self { processes: vec![Process::default(); hosts] }
    }

    /// Whether the last process on a host has become ready, and has its directory.
    pub(crate) fn is_serving(&self, node: usize) -> bool {
        self.processes[node].was_ready && !self.is_lost(node)
    }

    /// Whether a disk result has shown the loss to the process. It then takes no part in Raft.
    pub(crate) fn has_noticed(&self, node: usize) -> bool {
        self.processes[node].has_noticed
    }

    pub(super) fn on_input(&mut self, node: usize, input: &Input) {
        if let Input::Disk(done) = input
            && self.is_lost(node)
        {
            self.processes[node].has_noticed |= match &done.result {
                Ok(output) => *output == OpOutput::Entries(Vec::new()),
                Err(error) => error.kind == DiskErrorKind::NotFound,
            };
        }
    }

    pub(crate) fn on_log_loss(&mut self, node: usize) {
        self.processes[node].has_lost_log_file = true;
    }

    /// A member that misses its log file closes its connections at once.
    pub(super) fn on_outputs(&mut self, node: usize, outputs: &[Output]) {
        let process = &mut self.processes[node];
        let closes = |output: &Output| matches!(output, Output::Peers(peers) if peers.is_empty());
        process.has_noticed |= process.has_lost_log_file && outputs.iter().any(closes);
    }

    fn is_lost(&self, node: usize) -> bool {
        self.processes[node].deadline.is_some()
    }

    pub(super) fn on_start(&mut self, node: usize) {
        self.processes[node] = Process::default();
    }

    pub(super) fn on_note(&mut self, node: usize, note: &Note) {
        self.processes[node].was_ready |= matches!(note, Note::Ready);
    }

    pub(super) fn on_loss(&mut self, node: usize, now: u64) {
        self.processes[node].deadline = Some(now + GRACE_PERIOD);
    }

    /// Restarts the grace period, because a paused process cannot notice anything.
    pub(super) fn on_resume(&mut self, node: usize, now: u64) {
        if self.is_lost(node) {
            self.on_loss(node, now);
        }
    }

    pub(super) fn on_publish(&mut self, node: usize, view: &View) -> Result<(), Violation> {
        self.processes[node].has_reported = view.status.activity.is_directory_lost;
        if view.status.activity.is_directory_lost && !self.is_lost(node) && !self.has_noticed(node)
        {
            let detail = "reports a lost directory, but has it".to_owned();
            return Err(Violation::safety(NAME, node, detail));
        }
        Ok(())
    }

    pub(super) fn on_send(&self, node: usize) -> Result<(), Violation> {
        if self.processes[node].has_reported {
            let detail = "sends a message after it has reported a lost directory".to_owned();
            return Err(Violation::safety(NAME, node, detail));
        }
        Ok(())
    }

    pub(super) fn on_handled<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        now: u64,
    ) -> Result<(), Violation> {
        let Process { deadline, last_allowed, .. } = &mut self.processes[node];
        if deadline.is_none_or(|deadline| now < deadline) {
            return Ok(());
        }
        let allowed = *last_allowed.get_or_insert_with(|| machine.last().index);
        if machine.raft_status().is_none_or(|raft| raft.durable <= allowed) {
            return Ok(());
        }
        let detail = "counts an entry as durable that came long after its directory was lost";
        Err(Violation::safety(NAME, node, detail.to_owned()).at(allowed + 1))
    }
}
