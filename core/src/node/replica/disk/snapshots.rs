//! Saves snapshots so that the log can be truncated, sends them to followers, and installs the
//! leader's.
//!
//! A small state is one file, and travels in one message. A large one is a
//! [checkpoint](crate::storage::checkpoint), which followers [fetch](crate::peer::transfer). While the
//! cluster is migrating, etcd's database is [streamed](crate::peer::etcd_transfer) in both directions.
//!
//! One job runs at a time. Encoding and decoding run outside the event loop. A snapshot is valid
//! for recovery only once its *mark*, a record in the WAL, is durable.

mod backlog;
mod convert;
mod damage;
mod download;
mod etcd_upload;
mod install;
mod pacer;
mod reserve;
mod retention;
mod save;
mod shrinkage;
mod spool;
mod upload;

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::durable_log::DurableLog;
use crate::base::disk::{DiskErrorKind, OpResult, Ticket};
use crate::base::http::CallResponse;
use crate::base::http::call_error::CallError;
use crate::base::id::{CallId, LogId, MemberId};
use crate::base::note::Note;
use crate::base::time::Instant;
use crate::base::transfer::Transfers;
use crate::interface::{Effects, TaskResult};
use crate::node::boot::RestoredSnapshot;
use crate::node::replica::context::Context;
use crate::node::replica::membership::peers::KnownPeers;
use crate::peer::transfer::TransferReport;
use crate::raft::{ConfState, Log, Snapshot};
use crate::state::cluster::identity::Incarnation;
use crate::state::v3::keyspace::segment::SegmentId;
use crate::state::v3::keyspace::{DroppedRecord, DroppedRecords};
use crate::storage::checkpoint::{
    Catalog, CheckpointWriter, Completion, LoadedSnapshot, SegmentFiles, SegmentVerifier,
};
use crate::storage::dump::StateSnapshot;
use crate::storage::snap::{SnapshotDir, SnapshotEncoder, SnapshotWriter};
use crate::storage::wal::{SnapshotMark, weight_of};
use backlog::Backlog;
pub(crate) use backlog::Backpressure;
use convert::ConversionStage;
use download::Download;
use etcd_upload::EtcdUploads;
use reserve::CheckpointReserve;
use retention::LogRetention;
use save::{SnapshotDraft, SnapshotSchedule};
use shrinkage::Shrinkage;
use spool::Spool;
use upload::Uploads;

/// The last entry and the content of a snapshot that must now replace the state.
type Installed = (LogId, StateSnapshot);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Snapshots {
    dir: SnapshotDir,
    files: SegmentFiles,
    /// The last snapshot on the disk.
    newest: Option<SavedSnapshot>,
    /// The compacted v3 records that were freed since the last snapshot.
    dropped: DroppedRecords,
    /// The segments of the last snapshot whose values are still on the heap.
    unmapped: Vec<SegmentId>,
    /// The last entry whose bytes were counted, and the [weight](weight_of) of all entries so far.
    counted_index: u64,
    applied_bytes: u64,
    backlog: Backlog,
    schedule: SnapshotSchedule,
    shrinkage: Shrinkage,
    reserve: CheckpointReserve,
    retention: LogRetention,
    job: SnapshotJob,
    #[serde(skip)]
    uploads: Uploads,
    #[serde(skip)]
    pub(crate) etcd_uploads: EtcdUploads,
    /// The snapshot from etcd that is arriving, or being converted.
    #[serde(skip)]
    spool: Option<Spool>,
    /// The leader that has sent the snapshot that is being installed, and its term.
    sender: (MemberId, u64),
    /// The report of the last download, if it failed.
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
    /// The applied state is being encoded as a whole. Without a draft, it is only sent.
    Encoding { call: CallId, last: LogId, conf: ConfState, draft: Option<Box<SnapshotDraft>> },
    /// A snapshot that the leader has sent as a whole is being decoded.
    Decoding { call: CallId, snapshot: Box<Snapshot> },
    /// That snapshot is being written.
    SavingDecoded { saver: SnapshotWriter, snapshot: Box<Snapshot>, state: StateSnapshot },
    /// The next chunk of a file is being encoded.
    EncodingChunk { call: CallId, saver: SnapshotWriter, draft: Box<SnapshotDraft> },
    /// A file or a chunk of it is being written. `rest` has the chunks that follow.
    Saving { saver: SnapshotWriter, rest: Option<SnapshotEncoder>, draft: Box<SnapshotDraft> },
    /// The mark is being written to the WAL.
    Marking { ticket: Ticket, last: LogId },
    /// The segments of a checkpoint are being written. Its file follows.
    #[serde(skip)]
    WritingSegments {
        writer: Box<CheckpointWriter>,
        state: StateSnapshot,
        draft: Box<SnapshotDraft>,
    },
    /// The values are moving from the heap into the new segments.
    #[serde(skip)]
    Relocating(SegmentVerifier),
    /// The leader's checkpoint is being fetched and loaded.
    #[serde(skip)]
    Downloading(Box<Download>),
    /// The database of a snapshot from etcd is being read. Its checkpoint is written next.
    #[serde(skip)]
    Converting(ConversionStage),
}

impl SnapshotJob {
    /// The snapshot that this job saves, unless the leader has encoded it.
    fn draft(&self) -> Option<&SnapshotDraft> {
        match self {
            Self::Encoding { draft, .. } => draft.as_deref(),
            Self::EncodingChunk { draft, .. }
            | Self::Saving { draft, .. }
            | Self::WritingSegments { draft, .. } => Some(draft),
            _ => None,
        }
    }

    /// Whether this job is writing files, or is about to.
    const fn takes_space(&self) -> bool {
        !matches!(
            self,
            Self::Idle
                | Self::Marking { .. }
                | Self::Relocating(_)
                | Self::Encoding { draft: None, .. }
        )
    }

    /// Whether this job reads or saves a snapshot from etcd.
    fn converts(&self) -> bool {
        matches!(self, Self::Converting(_)) || self.draft().is_some_and(|it| it.received.is_some())
    }
}

impl Snapshots {
    /// Starts idle at the index `applied`. A snapshot is due after `count` more entries.
    pub(crate) fn new(dir: SnapshotDir, files: SegmentFiles, applied: u64, count: u64) -> Self {
        let due = applied.saturating_add(count);
        Self {
            dir,
            files,
            newest: None,
            dropped: DroppedRecords::default(),
            unmapped: Vec::new(),
            counted_index: applied,
            applied_bytes: 0,
            backlog: Backlog::default(),
            schedule: SnapshotSchedule::new(due),
            shrinkage: Shrinkage::default(),
            reserve: CheckpointReserve::default(),
            retention: LogRetention::new(due),
            job: SnapshotJob::Idle,
            uploads: Uploads::default(),
            etcd_uploads: EtcdUploads::default(),
            spool: None,
            sender: Default::default(),
            failed_download: None,
        }
    }

    /// Whether a checkpoint is rewriting old segments.
    pub(crate) fn is_rewriting(&self) -> bool {
        matches!(&self.job, SnapshotJob::WritingSegments { writer, .. } if writer.is_rewriting())
    }

    /// Whether a task moves values from the heap into the new segments.
    pub(crate) const fn is_relocating(&self) -> bool {
        matches!(self.job, SnapshotJob::Relocating(_))
    }

    /// Continues from the snapshot of a start, which has applied the entries up to `applied` to it.
    pub(crate) fn resume(
        &mut self,
        snapshot: Option<RestoredSnapshot>,
        dropped: DroppedRecords,
        applied: u64,
        replayed_bytes: u64,
    ) {
        if let Some(RestoredSnapshot { last, conf, catalog, len, state_bytes }) = snapshot {
            self.set_newest(SavedSnapshot { last, conf, catalog: catalog.map(Arc::new) }, len);
            self.shrinkage = Shrinkage::new(state_bytes);
        }
        self.set_dropped(dropped);
        (self.counted_index, self.applied_bytes) = (applied, replayed_bytes);
    }

    /// Makes a received snapshot the base of the next one. Returns its state.
    pub(crate) fn set_base(
        &mut self,
        last: LogId,
        conf: ConfState,
        content: LoadedSnapshot,
    ) -> StateSnapshot {
        let LoadedSnapshot { state, catalog, dropped, len } = content;
        self.set_newest(SavedSnapshot { last, conf, catalog: catalog.map(Arc::new) }, len);
        self.set_dropped(dropped);
        self.unmapped.clear();
        self.backlog.saved_bytes = self.applied_bytes;
        state
    }

    fn set_newest(&mut self, snapshot: SavedSnapshot, len: u64) {
        self.schedule.record_saved(len, snapshot.catalog.as_deref(), 0);
        self.newest = Some(snapshot);
    }

    fn set_dropped(&mut self, dropped: DroppedRecords) {
        self.schedule.record_dropped(dropped.pushed_bytes());
        self.dropped = dropped;
    }

    /// Records that a compacted v3 record was freed.
    pub(crate) fn record_dropped(&mut self, record: DroppedRecord) {
        self.schedule.record_dropped(record.bytes.into());
        self.dropped.push(record);
    }

    /// When a job is retried, or a transfer continues.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let download = match &self.job {
            SnapshotJob::Downloading(download) => download.deadline(),
            _ => None,
        };
        let spool = self.spool.as_ref().and_then(Spool::deadline);
        let uploads = [self.uploads.deadline(), self.etcd_uploads.deadline()];
        let jobs = [self.schedule.deadline(), self.reserve.deadline(), download, spool];
        jobs.into_iter().chain(uploads).flatten().min()
    }

    /// Whether serialization loses nothing.
    pub(crate) fn is_copyable(&self) -> bool {
        let holds_data = matches!(
            self.job,
            SnapshotJob::Saving { rest: Some(_), .. }
                | SnapshotJob::WritingSegments { .. }
                | SnapshotJob::Relocating(_)
                | SnapshotJob::Downloading(_)
        );
        !holds_data && !self.is_uploading() && self.spool.is_none()
    }

    /// Zeroes the dropped records. The replay of a redacted recording drops them in another order,
    /// but computes nothing from them.
    pub(crate) fn zero_dropped_records(&mut self) {
        self.dropped.zero();
    }

    fn is_uploading(&self) -> bool {
        !self.uploads.is_empty() || !self.etcd_uploads.is_empty()
    }

    /// The transfers, if there are any, for the next view.
    pub(crate) fn transfers(&self) -> Option<Transfers> {
        let failed = self.failed_download.as_ref();
        let incoming = match &self.job {
            SnapshotJob::Downloading(download) => Some(download.status()),
            _ => self.spool.as_ref().map(|spool| &spool.status).or_else(|| Some(&failed?.status)),
        };
        (incoming.is_some() || self.is_uploading()).then(|| Transfers {
            incoming: incoming.cloned(),
            damaged: failed.and_then(|report| report.damaged.clone()),
            outgoing: self
                .uploads
                .statuses()
                .into_iter()
                .chain(self.etcd_uploads.statuses())
                .collect(),
            offered: self.uploads.offered_files(),
            applied_bytes: self.applied_bytes,
        })
    }

    /// About how many bytes of values are stuck on the heap, because checkpoints fail.
    pub(crate) const fn unsaved_bytes(&self) -> u64 {
        self.schedule.unsaved_bytes(self.applied_bytes)
    }

    /// The revision up to which long values are in segments.
    pub(crate) fn saved_revision(&self) -> i64 {
        self.catalog().map_or(0, |catalog| catalog.revision)
    }

    fn catalog(&self) -> Option<&Catalog> {
        self.newest.as_ref()?.catalog.as_deref()
    }

    /// Counts the bytes of the entries up to `applied`, each once.
    fn count_applied(&mut self, log: &Log, applied: u64) {
        let first = self.counted_index.max(log.base().index) + 1;
        let new = (first..=applied).filter_map(|index| log.get(index));
        self.applied_bytes += new.map(weight_of).sum::<u64>();
        self.counted_index = applied.max(self.counted_index);
    }

    pub(crate) fn check_invariants(&self, cx: &Context) {
        let applied = cx.raft.applied_index();
        assert!(self.counted_index <= applied, "only applied entries are counted");
        assert!(self.newest.iter().all(|it| it.last.index <= applied), "a snapshot is applied");
        assert!(self.unmapped.is_empty() || self.catalog().is_some(), "segments have a catalog");
        let has_database = self.spool.as_ref().is_some_and(Spool::is_complete);
        assert!(!self.job.converts() || has_database, "a conversion has the whole database");
        let installs = match self.job {
            SnapshotJob::Decoding { .. }
            | SnapshotJob::SavingDecoded { .. }
            | SnapshotJob::Downloading(_) => true,
            _ => self.job.converts(),
        };
        assert!(!installs || cx.raft.is_installing(), "Raft waits for an installation");
        self.check_counters();
    }

    /// Continues the transfers, and starts the next job if one is due.
    pub(crate) fn run(
        &mut self,
        cx: &mut Context,
        log: &mut DurableLog,
        peers: &KnownPeers,
        incarnation: Incarnation,
        fx: &mut Effects<'_>,
    ) {
        self.count_applied(cx.raft.log(), cx.raft.applied_index());
        self.schedule.tick(cx.now);
        self.run_uploads(cx, peers, fx);
        self.expire_spool(cx, fx);
        self.run_download(cx, log, fx);
        // The reserve cannot be lent during a step.
        let must_wait = log.must_shrink(cx) && self.reserve.is_growing();
        if matches!(self.job, SnapshotJob::Idle) && !must_wait {
            match cx.raft.take_incoming_snapshot() {
                Some(snapshot) => self.begin_install(cx, log, snapshot, incarnation, fx),
                None => self.save_if_due(cx, log, fx),
            }
        }
        if log.must_shrink(cx) && self.job.takes_space() && self.may_free_data(cx) {
            self.reserve.lend(fx.ops);
        }
    }

    /// Whether the free space on the disk belongs to the reserve, so that the log must not take it.
    pub(crate) fn needs_free_space(&self) -> bool {
        self.reserve.is_lent() || self.reserve.is_growing()
    }

    /// Handles a follower's report on its download, or a chunk of this member's own.
    pub(crate) fn handle_response(
        &mut self,
        cx: &mut Context,
        log: &mut DurableLog,
        call: CallId,
        result: &Result<CallResponse, CallError>,
        fx: &mut Effects<'_>,
    ) {
        self.handle_report(cx, call, result, fx);
        self.handle_chunk(cx, log, call, result, fx);
    }

    /// Handles the end of a task that has encoded or decoded a state.
    pub(crate) fn handle_task_result(
        &mut self,
        cx: &mut Context,
        call: CallId,
        result: TaskResult,
        fx: &mut Effects<'_>,
    ) {
        match result {
            TaskResult::Encoded(data) => self.handle_encoded(cx, call, data, fx),
            TaskResult::Piece(chunk) => self.handle_encoded_chunk(call, chunk, fx),
            TaskResult::Decoded(state) => self.handle_decoded(cx, call, state, fx),
            _ => {}
        }
    }

    /// Handles a finished checkpoint task or disk operation.
    pub(crate) fn handle_completion(
        &mut self,
        cx: &mut Context,
        log: &mut DurableLog,
        completion: Completion<'_>,
        fx: &mut Effects<'_>,
    ) -> Option<Installed> {
        if let Completion::Disk(done) = completion
            && self.reserve.handle(cx.now, done, fx.ops)
        {
            return None;
        }
        self.handle_upload_completion(cx, completion, fx);
        if let Completion::Disk(done) = completion {
            self.handle_spooled(cx, log, done, fx);
        }
        let mut installed = None;
        match (&self.job, completion) {
            (
                SnapshotJob::Saving { .. } | SnapshotJob::SavingDecoded { .. },
                Completion::Disk(done),
            ) => {
                installed = self.handle_file_written(cx, log, done, fx);
            }
            (SnapshotJob::WritingSegments { .. }, _) => {
                self.handle_segment_written(cx, log, completion, fx);
            }
            (SnapshotJob::Relocating(_), _) => self.handle_relocated(cx, log, completion, fx),
            (SnapshotJob::Converting(_), _) => self.handle_converted(cx, log, completion, fx),
            (SnapshotJob::Downloading(_), _) => {
                installed = self.handle_downloaded(cx, log, completion, fx);
            }
            _ => {}
        }
        if let Completion::Disk(done) = completion {
            exit_on_io_error(cx, done);
        }
        installed
    }

    /// Writes the mark of a snapshot to the log, which makes the snapshot valid for recovery.
    fn mark_snapshot(
        &mut self,
        cx: &Context,
        log: &mut DurableLog,
        mark: SnapshotMark,
        fx: &mut Effects<'_>,
    ) {
        let ticket = log.write_mark(cx, mark, fx.ops);
        self.job = SnapshotJob::Marking { ticket, last: mark.id() };
        self.schedule.set_due(mark.id().index.saturating_add(cx.config.storage.snapshot_count));
    }

    /// Finishes a snapshot if its mark is durable. The log is durable up to `ticket`.
    pub(crate) fn finish(&mut self, log: &mut DurableLog, ticket: Ticket, fx: &mut Effects<'_>) {
        if let SnapshotJob::Downloading(download) = &mut self.job {
            download.restart_if_marked(ticket, fx);
        }
        let SnapshotJob::Marking { ticket: mark_ticket, last } = self.job else { return };
        if ticket < mark_ticket {
            return;
        }
        self.job = SnapshotJob::Idle;
        if self.dir.kept().last() == Some(&last) {
            self.files.keep_fallback();
        }
        self.dir.on_mark_durable(last, fx.ops);
        let catalog = self.newest.as_ref().and_then(|newest| newest.catalog.as_deref());
        self.files.on_mark_durable(catalog, fx.ops);
        fx.log(Note::SnapshotSaved { last });
        // Keep the log from the previous snapshot on, in case this one cannot be read.
        let keep_from = self.dir.kept().iter().rev().nth(1).map(|previous| previous.index);
        plant!(KeepLogForNewest if keep_from.is_some(), let keep_from = Some(last.index));
        log.remove_before(keep_from.unwrap_or(0) + 1, fx.ops);
        if self.schedule.is_cleaning_up() {
            log.free_space(fx.ops);
            self.dir.free_space(fx.ops);
        }
    }
}

/// Exits at an I/O error, even if no job waits for the operation any more. The content of such a
/// disk is unknown, and it probably holds the log too.
pub(crate) fn exit_on_io_error(cx: &mut Context, done: &OpResult) {
    plant!(IgnoreFailedDirSync | RetrySnapshotSync, return);
    if let Err(error) = &done.result
        && error.kind == DiskErrorKind::Other
        && cx.exit.is_none()
    {
        cx.exit_on_disk_error("writing a snapshot failed", error);
    }
}

#[cfg(test)]
mod tests;
