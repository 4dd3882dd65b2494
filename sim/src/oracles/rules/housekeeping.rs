//! The `housekeeping` oracle: a member applies, compacts and saves its log in time.
//!
//! - A wake applies committed entries if there are any, but no more than one batch, or a task does.
//! - A wake changes and sweeps a bounded number of keys. A task applies larger writes, and brings
//!   no swept record back. Each new change lets the next sweep free three more records.
//! - Compaction retains the last applied entries for lagging followers, unless they are too large.
//!   A member that has never led retains no more than those, and compacts at each `-snapshot-count`.
//! - While snapshots are small, a member saves one at each `-snapshot-count`.

use quorate_core::base::id::CallId;
use quorate_core::base::note::Note;
use quorate_core::interface::{Task, TaskResult};
use quorate_core::internal::{Input, NodeTask, NodeTaskResult, Output};
use quorate_core::raft::EntryKind;
use quorate_core::state::v3::keyspace::KeyChange;

use super::Violation;
use super::step::Step;

const NAME: &str = "housekeeping";

#[derive(Debug, Default)]
pub(super) struct Housekeeping {
    /// The applied index at the start.
    first_applied: u64,
    has_led: bool,
    /// The bytes of the largest committed entry so far.
    largest_entry: usize,
    /// The computations that are running.
    tasks: Vec<CallId>,
    /// The running task that applies entries.
    applying: Option<CallId>,
    /// Whether such a task has results that the member has not adopted yet.
    has_results: bool,
    /// The oldest revision in the history and the latest one, after the last wake.
    revisions: Option<(i64, i64)>,
    /// The changes since the sweep last had a turn, and the revision up to which they are counted.
    new_changes: usize,
    counted_revision: i64,
    /// The size of the last snapshot that was encoded, unless another kind of job has followed.
    encoded: Option<u64>,
    /// The index of the last snapshot, if that is known to be small.
    small_snapshot: Option<u64>,
}

impl Housekeeping {
    pub(super) fn on_input(&mut self, input: &Input) {
        if let Input::Computed { call, result } = input {
            self.tasks.retain(|task| task != call);
            self.has_results |= self.applying.take_if(|task| task == call).is_some();
            if let NodeTaskResult::Pure(TaskResult::Encoded(data)) = result {
                self.encoded = Some(data.len() as u64);
            }
        }
    }

    pub(super) fn check(&mut self, step: &Step<'_>) -> Result<(), Violation> {
        let (before, after) = (&step.before, &step.after);
        self.has_led |= after.led_term().is_some();
        let mut known = before.commit;
        if step.state.is_none() {
            (self.first_applied, known) = (after.applied, 0);
        }
        for entry in step.entries(known, after.commit) {
            self.largest_entry = self.largest_entry.max(entry.data.len());
        }
        for output in step.outputs {
            if let Output::Compute { call, task } = output
                && task.applies_entries()
            {
                self.applying = Some(*call);
            }
        }
        if step.is_wake() && !step.is_opaque {
            check_applied(step, self.applying.is_some())?;
            self.check_compacted(step)?;
        }
        self.check_key_work(step)?;
        self.check_saved(step)
    }

    fn check_key_work(&mut self, step: &Step<'_>) -> Result<(), Violation> {
        // A snapshot may have replaced the keys.
        if step.is_opaque || step.after.base != step.before.base {
            self.revisions = None;
        }
        if !step.is_wake() {
            return Ok(());
        }
        let (keys, settings) = (step.member.keys, &step.settings);
        let entries = (step.after.applied - step.before.applied) as usize;
        let has_adopted = entries > 0 && std::mem::take(&mut self.has_results);
        self.new_changes += keys.changes(self.counted_revision + 1).count();
        self.counted_revision = keys.revision();
        let sweep_limit = settings.sweep_records + 3 * self.new_changes;
        // The sweep has no turn while a task applies entries.
        if self.applying.is_none() && !self.has_results {
            self.new_changes = 0;
        }
        let oldest = keys.changes(0).next().map_or(i64::MAX, KeyChange::revision);
        let Some((was_oldest, revision)) = self.revisions.replace((oldest, keys.revision())) else {
            return Ok(());
        };
        let has_returned = was_oldest < i64::MAX && oldest < was_oldest;
        ensure!(step, !has_returned, "has the swept revision {oldest} again");
        // Each revision has at least one record.
        let swept = oldest.min(keys.compacted()).saturating_sub(was_oldest);
        ensure!(step, swept <= sweep_limit as i64, "sweeps {swept} revisions at once");
        if entries > 0 && !has_adopted {
            // One key of each entry is free. A transaction may also delete the keys that it has put.
            let limit = 2 * (settings.apply_keys + entries);
            let changes = keys.changes(revision + 1).count();
            ensure!(
                step,
                changes <= limit,
                "changes {changes} keys in its loop, with {entries} entries"
            );
        }
        Ok(())
    }

    fn check_compacted(&self, step: &Step<'_>) -> Result<(), Violation> {
        let (applied, base, settings) = (step.before.applied, step.after.base, &step.settings);
        let retained = applied.saturating_sub(base);
        if base > step.before.base && !step.conf.is_single() {
            let bytes: usize = step.entries(base, applied).map(|entry| entry.data.len()).sum();
            let is_large = bytes + self.largest_entry > settings.bounds.catch_up_bytes;
            let is_small = bytes <= settings.bounds.catch_up_bytes;
            ensure!(
                step,
                (retained >= settings.catch_up_entries || is_large)
                    && (retained <= settings.catch_up_entries && is_small || self.has_led),
                "retains {retained} applied entries with {bytes} bytes"
            );
        }
        let compacted_at = (base + settings.catch_up_entries).max(self.first_applied);
        ensure!(
            step,
            applied < compacted_at + settings.snapshot_count
                || self.has_led
                || !self.tasks.is_empty(),
            "does not compact its log, which has {retained} applied entries"
        );
        Ok(())
    }

    fn check_saved(&mut self, step: &Step<'_>) -> Result<(), Violation> {
        for output in step.outputs {
            match output {
                Output::Compute { task, .. } if task.applies_entries() => {}
                Output::Compute { call, task } => {
                    self.tasks.push(*call);
                    if !matches!(task, NodeTask::Pure(Task::Encode(_))) {
                        (self.encoded, self.small_snapshot) = (None, None);
                    }
                }
                Output::Note(Note::SnapshotSaved { last }) => {
                    let limit = step.settings.bounds.small_snapshot;
                    let is_small = self.encoded.take().is_some_and(|bytes| bytes <= limit);
                    self.small_snapshot = is_small.then_some(last.index);
                }
                Output::Note(Note::SnapshotFailed { .. }) => self.small_snapshot = None,
                _ => {}
            }
        }
        if step.after.is_installing {
            (self.encoded, self.small_snapshot) = (None, None);
        }
        if let Some(saved) = self.small_snapshot.filter(|_| step.is_wake()) {
            ensure!(
                step,
                step.after.applied < saved + step.settings.snapshot_count
                    || !self.tasks.is_empty()
                    || !step.is_disk_idle(),
                "saves no snapshot at index {}, although the last is at {saved}",
                step.after.applied
            );
        }
        Ok(())
    }
}

fn check_applied(step: &Step<'_>, has_task: bool) -> Result<(), Violation> {
    let (before, after) = (&step.before, &step.after);
    if after.applied == before.applied {
        // A configuration change also waits for a sync of the commit index.
        let next = step.entries(before.applied, before.commit.min(before.durable)).next();
        let is_due = next.is_some_and(|entry| entry.kind == EntryKind::Normal);
        ensure!(step, !is_due || has_task, "applies nothing with {before:?}");
    } else if after.applied > before.applied + 1 {
        let batch = step.entries(before.applied, after.applied);
        let bytes: usize = batch.map(|entry| entry.data.len()).sum();
        ensure!(step, bytes <= step.settings.bounds.apply_bytes, "applies {bytes} bytes at once");
        // A batch ends by its bytes, so empty entries may follow its last one.
        let batch = step.entries(before.applied, after.applied);
        let count = batch.filter(|entry| !entry.data.is_empty()).count();
        ensure!(step, count <= step.settings.apply_entries, "applies {count} entries at once");
    }
    Ok(())
}
