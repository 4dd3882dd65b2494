//! Snapshots of a running member: its own, so that the log can be removed; those that it sends to
//! followers; and those from a leader, which replace its state.
//!
//! A small state is one file, and travels in one message. A large one is a
//! [checkpoint](crate::storage::checkpoint), which followers [fetch](crate::peer::transfer).
//!
//! One job runs at a time. Encoding and decoding run outside the loop. A snapshot counts only once its
//! mark is in the log.

mod download;
mod install;
mod pacer;
mod retention;
mod save;
mod upload;

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::Replica;
use crate::base::disk::{DiskErrorKind, Ticket};
use crate::base::error::Refusal;
use crate::base::http::CallResponse;
use crate::base::id::{CallId, LogId, MemberId};
use crate::base::note::Note;
use crate::base::time::Instant;
use crate::base::transfer::Transfers;
use crate::interface::{Effects, Exit, TaskResult};
use crate::peer::transfer::TransferReport;
use crate::raft::{ConfState, Log, Snapshot};
use crate::state::v3::keyspace::DroppedRecord;
use crate::state::v3::keyspace::segment::SegmentId;
use crate::storage::checkpoint::{
    self, Catalog, Completion, LoadedSnapshot, SegmentFiles, SegmentVerifier,
};
use crate::storage::dump::StateSnapshot;
use crate::storage::snap::{SnapshotDir, SnapshotEncoder, SnapshotWriter};
use crate::storage::wal::SnapshotMark;
use download::Download;
use retention::LogRetention;
use save::{SnapshotDraft, SnapshotSchedule};
use upload::Uploads;

/// The state of the work on snapshots.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Snapshots {
    dir: SnapshotDir,
    files: SegmentFiles,
    /// The last snapshot on the disk.
    newest: Option<SavedSnapshot>,
    /// The snapshot that this member is saving.
    draft: Option<SnapshotDraft>,
    /// The v3 records that were swept since the last snapshot.
    dropped: Vec<DroppedRecord>,
    /// The segments of the last snapshot into which the values have still to move.
    unmapped: Vec<SegmentId>,
    /// The last entry whose bytes were counted, and the bytes of all entries so far.
    counted_index: u64,
    applied_bytes: u64,
    schedule: SnapshotSchedule,
    retention: LogRetention,
    job: SnapshotJob,
    #[serde(skip)]
    uploads: Uploads,
    /// The leader that has sent the snapshot that is being installed, and its term.
    sender: (MemberId, u64),
    /// How the last download has failed.
    failed_download: Option<TransferReport>,
}

/// A snapshot on the disk.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct SavedSnapshot {
    last: LogId,
    conf: ConfState,
    /// `None` if the file has the v3 records itself.
    catalog: Option<Arc<Catalog>>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
enum SnapshotJob {
    #[default]
    Idle,
    /// The applied state is being encoded as a whole.
    Encoding { call: CallId, last: LogId, conf: ConfState, save: bool },
    /// A snapshot that the leader has sent as a whole is being decoded.
    Decoding { call: CallId, snapshot: Box<Snapshot> },
    /// A file is being written, with this member's state or with the state that replaces it.
    Saving { saver: SnapshotWriter, replaces: Option<Box<(Snapshot, StateSnapshot)>> },
    /// The next piece of a file is being encoded. The file has `written` bytes.
    EncodingChunk { call: CallId, saver: SnapshotWriter, written: u64 },
    /// A piece is being written, and more follow.
    SavingChunk { saver: SnapshotWriter, rest: SnapshotEncoder, written: u64 },
    /// The mark is on its way to the disk.
    Marking { ticket: Ticket, last: LogId },
    /// The segments of a checkpoint are being written. Its file follows.
    #[serde(skip)]
    WritingSegments { writer: Box<checkpoint::CheckpointWriter>, state: StateSnapshot },
    /// The values are moving from the heap into the new segments.
    #[serde(skip)]
    Relocating(SegmentVerifier),
    /// The leader's checkpoint is being fetched and loaded.
    #[serde(skip)]
    Downloading(Box<Download>),
}

impl Snapshots {
    /// Starts without a job, after the entry `applied`. A snapshot is due after `count` more entries.
    pub(super) fn new(dir: SnapshotDir, files: SegmentFiles, applied: u64, count: u64) -> Self {
        let due = applied.saturating_add(count);
        Self {
            dir,
            files,
            newest: None,
            draft: None,
            dropped: Vec::new(),
            unmapped: Vec::new(),
            counted_index: applied,
            applied_bytes: 0,
            schedule: SnapshotSchedule::new(due),
            retention: LogRetention::new(due),
            job: SnapshotJob::Idle,
            uploads: Uploads::default(),
            sender: Default::default(),
            failed_download: None,
        }
    }

    /// Makes a snapshot from the disk or from the leader the base of the next one. Returns its state.
    pub(super) fn set_base(
        &mut self,
        last: LogId,
        conf: ConfState,
        content: LoadedSnapshot,
    ) -> StateSnapshot {
        let LoadedSnapshot { state, catalog, dropped, len } = content;
        let dropped_bytes = dropped.iter().map(|record| u64::from(record.bytes)).sum();
        self.schedule.record_saved(len, catalog.as_ref(), dropped_bytes);
        self.newest = Some(SavedSnapshot { last, conf, catalog: catalog.map(Arc::new) });
        self.dropped = dropped;
        self.unmapped.clear();
        state
    }

    /// Records that a v3 record was swept.
    pub(super) fn record_dropped(&mut self, record: DroppedRecord) {
        self.schedule.record_dropped(record);
        self.dropped.push(record);
    }

    /// When a job is retried, or a transfer continues.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let download = match &self.job {
            SnapshotJob::Downloading(download) => download.deadline(),
            _ => None,
        };
        [self.schedule.deadline(), self.uploads.deadline(), download].into_iter().flatten().min()
    }

    /// Whether nothing is lost if this is serialized.
    pub(super) fn is_copyable(&self) -> bool {
        let holds_data = matches!(
            self.job,
            SnapshotJob::SavingChunk { .. }
                | SnapshotJob::WritingSegments { .. }
                | SnapshotJob::Relocating(_)
                | SnapshotJob::Downloading(_)
        );
        !holds_data && self.uploads.is_empty()
    }

    /// Forgets which records were dropped. If a recording hides keys, its replay drops them in another
    /// order; but it computes nothing from them.
    pub(super) fn zero(&mut self) {
        self.dropped.fill(DroppedRecord::default());
    }

    /// The transfers, if there are any, for the view.
    pub(super) fn transfers(&self) -> Option<Transfers> {
        let failed = self.failed_download.as_ref();
        let incoming = match &self.job {
            SnapshotJob::Downloading(download) => Some(download.status()),
            _ => failed.map(|report| &report.status),
        };
        (incoming.is_some() || !self.uploads.is_empty()).then(|| Transfers {
            incoming: incoming.cloned(),
            damaged: failed.and_then(|report| report.damaged.clone()),
            outgoing: self.uploads.statuses(),
            offered: self.uploads.offered_files(),
            applied_bytes: self.applied_bytes,
        })
    }

    /// About how many bytes of values are stuck on the heap, because checkpoints fail.
    pub(super) const fn unsaved_bytes(&self) -> u64 {
        self.schedule.unsaved_bytes(self.applied_bytes)
    }

    fn catalog(&self) -> Option<&Catalog> {
        self.newest.as_ref()?.catalog.as_deref()
    }

    /// Counts the bytes of the entries up to `applied`, each once.
    fn count_applied(&mut self, log: &Log, applied: u64) {
        let first = self.counted_index.max(log.base().index) + 1;
        let new = (first..=applied).filter_map(|index| log.get(index));
        self.applied_bytes += new.map(|entry| entry.data.len() as u64).sum::<u64>();
        self.counted_index = applied.max(self.counted_index);
    }
}

impl Replica {
    /// Continues the transfers, and starts the next job if one is due.
    pub(super) fn run_snapshots(&mut self, now: Instant, fx: &mut Effects<'_>) {
        self.snapshots.count_applied(self.raft.log(), self.raft.applied_index());
        self.snapshots.schedule.tick(now);
        self.run_uploads(now, fx);
        self.run_download(now, fx);
        if !matches!(self.snapshots.job, SnapshotJob::Idle) {
            return;
        }
        match self.raft.take_incoming() {
            Some(snapshot) => self.begin_install(now, snapshot, fx),
            None => self.save_if_due(now, fx),
        }
    }

    /// Handles the result of a computation.
    pub(crate) fn handle_task_result(
        &mut self,
        now: Instant,
        call: CallId,
        result: TaskResult,
        fx: &mut Effects<'_>,
    ) {
        match result {
            TaskResult::Largest(largest) => self.report_largest(largest, fx),
            TaskResult::Encoded(data) => self.handle_encoded(call, data, fx),
            TaskResult::Piece(chunk) => self.handle_encoded_chunk(call, chunk, fx),
            TaskResult::Decoded(state) => self.handle_decoded(now, call, state, fx),
            TaskResult::Checkpoint(outcome) => {
                self.handle_snapshot_completion(now, Completion::Work(call, &outcome.0), fx);
            }
            // The tasks of clients ask for these.
            TaskResult::Hashed(_)
            | TaskResult::Verified(_)
            | TaskResult::HashedKeys(_)
            | TaskResult::LaidOut(_) => {}
        }
    }

    /// Handles the end of a step of a checkpoint, or of a disk operation that no other part waits for.
    pub(super) fn handle_snapshot_completion(
        &mut self,
        now: Instant,
        completion: Completion<'_>,
        fx: &mut Effects<'_>,
    ) {
        self.handle_upload_completion(completion, fx);
        match (&self.snapshots.job, completion) {
            (
                SnapshotJob::Saving { .. } | SnapshotJob::SavingChunk { .. },
                Completion::Disk(done),
            ) => {
                self.handle_file_written(now, done, fx);
            }
            (SnapshotJob::WritingSegments { .. }, _) => {
                self.handle_segment_written(now, completion, fx)
            }
            (SnapshotJob::Relocating(_), _) => self.handle_relocated(now, completion, fx),
            (SnapshotJob::Downloading(_), _) => self.handle_downloaded(now, completion, fx),
            _ => {}
        }
        // A disk that has failed is not trusted any more, even if the job was given up meanwhile.
        if let Completion::Disk(done) = completion
            && let Err(error) = &done.result
            && error.kind == DiskErrorKind::Other
            && self.exit.is_none()
            && !planted!(IgnoreFailedDirSync)
        {
            self.exit_on_disk_error("writing a snapshot failed", error);
        }
    }

    /// Handles the answer to a call, if it belongs to a transfer.
    pub(super) fn handle_transfer_response(
        &mut self,
        now: Instant,
        call: CallId,
        result: &Result<CallResponse, String>,
        fx: &mut Effects<'_>,
    ) {
        self.handle_report(now, call, result, fx);
        self.handle_chunk(now, call, result, fx);
    }

    /// Writes the mark of a snapshot into the log. From then on, the snapshot counts.
    fn mark_snapshot(&mut self, mark_snapshot: SnapshotMark, fx: &mut Effects<'_>) {
        let ticket = self.log.write_mark(self.raft.hard_state(), mark_snapshot, fx.ops);
        let snapshots = &mut self.snapshots;
        snapshots.job = SnapshotJob::Marking { ticket, last: mark_snapshot.id() };
        snapshots
            .schedule
            .set_due(mark_snapshot.id().index.saturating_add(self.config.snapshot_count));
    }

    /// Finishes a snapshot if its mark is durable: the log is, up to `ticket`.
    pub(super) fn finish_snapshot(&mut self, ticket: Ticket, fx: &mut Effects<'_>) {
        let snapshots = &mut self.snapshots;
        let SnapshotJob::Marking { ticket: mark_ticket, last } = snapshots.job else { return };
        if ticket < mark_ticket {
            return;
        }
        snapshots.job = SnapshotJob::Idle;
        snapshots.dir.marked(last, fx.ops);
        let catalog = snapshots.newest.as_ref().and_then(|newest| newest.catalog.as_deref());
        snapshots.files.on_mark_durable(catalog, fx.ops);
        fx.note(Note::SnapshotSaved { last });
        // Keep the log from the previous snapshot on, in case this one cannot be read.
        let previous = snapshots.dir.kept().iter().rev().nth(1);
        let keep_from = match previous {
            Some(_) if planted!(KeepLogForNewest) => last.index + 1,
            previous => previous.map_or(0, |previous| previous.index) + 1,
        };
        self.log.remove_before(keep_from, fx.ops);
    }

    /// Removes files that are kept but not needed, because a snapshot lacks space.
    fn free_space(&mut self, fx: &mut Effects<'_>) {
        self.log.free_space(fx.ops);
        self.snapshots.dir.free_space(fx.ops);
    }

    /// Ends the process, because one of its own files is damaged. Clients may be reading from it.
    fn exit_on_corruption(&mut self, path: &str) {
        let refusal = Refusal::new(alloc::format!("{path} is missing or damaged"))
            .hint("check the disk, then start again: a start verifies every file");
        self.exit = Some(Exit::Fault(refusal));
    }
}
