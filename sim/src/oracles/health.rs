//! The `health` oracle: a member's health verdict matches what the simulator has done to it.
//!
//! The truth comes from the disk results and messages that reach a process, never from its state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_core::api::health::{HealthProblem, HealthQuery, HealthVerdict};
use quorate_core::base::disk::{FileId, Op, Ticket};
use quorate_core::interface::{Input, Output, View};
use quorate_core::storage::wal;

use super::Violation;

const NAME: &str = "health";

/// After how many election timeouts a member must report a stall or a partition. It needs up to two.
/// A third one allows for clock drift and late timers.
const MAX_TIMEOUTS: u64 = 3;

/// What has happened to one process. All times are true times, in nanoseconds.
#[derive(Clone, Debug, Default)]
pub(super) struct ProcessHealth {
    view: Option<Arc<View>>,
    /// The open files of the log, and whether each was written to.
    log_files: BTreeMap<FileId, bool>,
    /// The unfinished syncs of log records, and when each began.
    syncs: BTreeMap<Ticket, u64>,
    /// The unfinished allocations of log segments.
    allocations: BTreeSet<Ticket>,
    /// Whether the last allocation has found no space or file descriptor.
    is_full: bool,
    /// When the member last had a reason to believe in its leader or its quorum.
    last_contact: u64,
}

impl ProcessHealth {
    /// A paused process could not notice a partition.
    pub(super) const fn on_resume(&mut self, now: u64) {
        self.last_contact = now;
    }

    pub(super) fn on_input(&mut self, input: &Input, now: u64) {
        match input {
            Input::Peer { .. } => self.last_contact = now,
            Input::Disk(done) => {
                self.syncs.remove(&done.ticket);
                if self.allocations.remove(&done.ticket) {
                    self.is_full =
                        done.result.as_ref().is_err_and(|e| e.kind.is_resource_exhausted());
                }
            }
            _ => {}
        }
    }

    pub(super) fn on_outputs(&mut self, outputs: &[Output], now: u64) {
        for output in outputs {
            match output {
                Output::Disk(op) => self.on_disk_op(op, now),
                Output::Publish(view) => {
                    // Messages and votes take effect late if they wait for the disk. A new
                    // membership has a new quorum.
                    let is_same = |last: &Arc<View>| {
                        (last.term, last.leader) == (view.term, view.leader)
                            && Arc::ptr_eq(&last.cluster, &view.cluster)
                            && last.peers.len() == view.peers.len()
                    };
                    if !self.view.as_ref().is_some_and(is_same) {
                        self.last_contact = now;
                    }
                    self.view = Some(Arc::clone(view));
                }
                Output::Halt(_) => self.view = None,
                _ => {}
            }
        }
    }

    fn on_disk_op(&mut self, op: &Op, now: u64) {
        match op {
            Op::Create { file, path } | Op::Open { file, path } if path.starts_with(wal::DIR) => {
                self.log_files.insert(*file, false);
            }
            Op::Write { file, .. } => {
                self.log_files.entry(*file).and_modify(|is_written| *is_written = true);
            }
            Op::Close { file } => {
                self.log_files.remove(file);
            }
            Op::Sync { file, ticket } if self.log_files.get(file) == Some(&true) => {
                self.syncs.insert(*ticket, now);
            }
            Op::Preallocate { file, ticket, .. } if self.log_files.contains_key(file) => {
                self.allocations.insert(*ticket);
            }
            _ => {}
        }
    }

    /// Checks the published view after a loop iteration.
    ///
    /// # Errors
    /// If the verdict omits a lasting fault, or `/health` passes despite it.
    pub(super) fn check(
        &mut self,
        node: usize,
        now: u64,
        election_timeout: u64,
    ) -> Result<(), Violation> {
        // A starting member is unhealthy anyway, and may be unable to publish a view.
        let Some(view) = self.view.as_deref().filter(|view| view.ready) else { return Ok(()) };
        // Without its directory, a member takes no part in the cluster, and has no other symptoms.
        if HealthVerdict::of(view).has(HealthProblem::DirectoryLost) {
            return Ok(());
        }
        let is_long_ago = |time: &u64| now - time > MAX_TIMEOUTS * election_timeout;
        let needs_peers =
            || view.cluster.iter().any(|it| !it.learner && Some(it.id) != view.member);
        let is_stalled = self.syncs.values().any(is_long_ago);
        let is_cut_off = is_long_ago(&self.last_contact) && needs_peers();
        for (is_true, problem, truth) in [
            (is_stalled, HealthProblem::DiskStalled, "a sync of its log has long been pending"),
            (self.is_full, HealthProblem::DiskFull, "its last allocation of a log segment failed"),
            (is_cut_off, HealthProblem::NoLeader, "no peer has reached it for a long time"),
        ] {
            if !is_true {
                continue;
            }
            let (verdict, status) =
                (HealthVerdict::of(view), HealthQuery::default().reply(view).status);
            if !verdict.has(problem) || status == 200 {
                let reported: Vec<_> = verdict.problems().collect();
                let detail = format!(
                    "{truth}, so it must report {problem:?}; it reports {reported:?}, and /health \
                     returns {status}"
                );
                return Err(Violation::safety(NAME, node, detail));
            }
        }
        Ok(())
    }
}

/// Describes a problem that a member still reports, although its faults have ended and it has
/// converged. Alarms are replicated state, which `admission` checks.
pub(crate) fn stale_problem(node: usize, view: &View) -> Option<String> {
    let mut problems = HealthVerdict::of(view).problems();
    let problem = problems
        .find(|it| !matches!(it, HealthProblem::AlarmCorrupt | HealthProblem::AlarmNospace))?;
    Some(format!("n{node} has converged, but its health verdict still has {problem:?}"))
}
