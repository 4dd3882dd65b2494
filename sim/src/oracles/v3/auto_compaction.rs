//! The `auto_compaction` oracle: a leader compacts the history that is older than the retention,
//! and no other history.
//!
//! Each compaction is checked in the loop iteration in which the leader proposes it.

use std::collections::BTreeMap;

use quorate_core::proto::log::Proposal;
use quorate_core::state::entry::request::EntryRequest;

use super::Violation;
use crate::environment::machine::Machine;
use crate::options::Options;
use crate::oracles::proposals::LogCursor;

const NAME: &str = "auto_compaction";
const SECOND: u64 = 1_000_000_000;

/// A leader that was silent for longer, as in a pause, does not count as working.
const MAX_GAP: u64 = SECOND / 2;

/// How long a new leader may take to compact by revisions: twice the interval of its checks.
const FIRST_COMPACTION: u64 = 10 * SECOND;

#[derive(Debug, Default)]
pub(in crate::oracles) struct AutoCompaction {
    /// The retention in nanoseconds, or else in revisions; both are 0 if all history is retained.
    period: u64,
    revisions: i64,
    /// Whether a working leader accepts every proposal.
    is_reliable: bool,
    processes: Vec<Process>,
    /// The true time at which a member has first reached each revision. Samples outlive a process.
    reached: BTreeMap<i64, u64>,
    proposed: u64,
}

#[derive(Clone, Debug, Default)]
struct Process {
    cursor: LogCursor,
    has_led: bool,
    wait: Option<Wait>,
}

/// A time in which a leader has worked without proposing a compaction.
#[derive(Clone, Copy, Debug)]
struct Wait {
    since: u64,
    until: u64,
    /// The revision up to which the leader must compact, at least, if it continues to work.
    due: i64,
}

impl AutoCompaction {
    pub(super) fn new(options: &Options) -> Self {
        Self {
            period: options.compaction_ms * 1_000_000,
            revisions: options.compaction_revisions.cast_signed(),
            // A leader with a full disk transfers leadership, and meanwhile drops proposals.
            is_reliable: options.uncommitted_bytes
                + options.full_mean_ms
                + options.no_files_mean_ms
                + options.v3_tenants
                == 0,
            processes: vec![Process::default(); options.hosts()],
            reached: BTreeMap::new(),
            proposed: 0,
        }
    }

    /// How many automatic compactions were proposed.
    pub(super) const fn proposed(&self) -> u64 {
        self.proposed
    }

    pub(super) fn on_start(&mut self, node: usize) {
        if let Some(process) = self.processes.get_mut(node) {
            *process = Process::default();
        }
    }

    /// Checks a member after a loop iteration, at the true time `now`.
    ///
    /// # Errors
    /// If it has proposed a wrong compaction, or has missed one.
    pub(in crate::oracles) fn on_loop_iteration<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        now: u64,
    ) -> Result<(), Violation> {
        if self.period == 0 && self.revisions == 0 {
            return Ok(());
        }
        let (Some(keys), Some(raft)) = (machine.keys(), machine.raft_status()) else {
            return Ok(());
        };
        let fail = |detail| Err(Violation::safety(NAME, node, detail));
        let revision = keys.revision();
        let process = &mut self.processes[node];
        self.reached.entry(revision).or_insert(now);
        let is_new_leader = raft.is_leader && !std::mem::replace(&mut process.has_led, true);
        process.wait.take_if(|wait| !raft.is_leader || now > wait.until + MAX_GAP);
        // By revisions, only the first compaction of a process falls within a run.
        if is_new_leader || raft.is_leader && self.period > 0 && process.wait.is_none() {
            let due = if self.period > 0 { revision } else { revision - self.revisions };
            process.wait = (revision > 1).then_some(Wait { since: now, until: now, due });
        }
        for target in process.cursor.take_appended(machine).filter_map(automatic_target) {
            self.proposed += 1;
            // Clocks drift by up to 2 %.
            let is_old = |at: &u64| at + self.period / 100 * 97 <= now;
            if self.period > 0 && !self.reached.get(&target).is_some_and(is_old) {
                return fail(format!("compacts to {target}, a revision within the retention"));
            }
            if self.period == 0 && target != revision - self.revisions {
                return fail(format!("compacts to {target} at revision {revision}"));
            }
            process.wait.take_if(|wait| target >= wait.due);
        }
        process.wait.take_if(|wait| keys.compacted() >= wait.due);
        let Some(wait) = &mut process.wait else { return Ok(()) };
        wait.until = now;
        // A revision is sampled within one period, and compacted one or two periods later. A leader
        // that is stopping drops proposals, so one of them may be lost.
        let limit = if self.period > 0 { 5 * self.period + 5 * SECOND } else { FIRST_COMPACTION };
        if self.is_reliable && now > wait.since + limit {
            return fail(format!("has not compacted in time: {wait:?}"));
        }
        Ok(())
    }
}

/// The revision of a compaction that a member has proposed on its own initiative.
fn automatic_target(request: EntryRequest) -> Option<i64> {
    let EntryRequest::V3(request) = request else { return None };
    let Proposal::Compaction(compaction) = request.proposal? else { return None };
    super::admission::is_internal(&request.header?).then_some(compaction.revision)
}
