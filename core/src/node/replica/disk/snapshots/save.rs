//! Schedules and writes the snapshots of this member's own state.
//!
//! Unless the last snapshot was small, the log must first grow as large as its file, so that
//! snapshots cost less than the writes between them. A member with little memory saves sooner. A large state is synced in chunks, between
//! which the WAL can use the disk.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;
use core::ops::RangeInclusive;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::reserve::max_unsaved_bytes;
use super::{Installed, SavedSnapshot, SnapshotJob, Snapshots};
use crate::base::disk::{DiskError, DiskErrorKind, OpResult};
use crate::base::id::{CallId, LogId};
use crate::base::note::Note;
use crate::base::retry::Retry;
use crate::base::thresholds::Threshold;
use crate::base::time::Instant;
use crate::interface::{Effects, Task};
use crate::node::replica::context::Context;
use crate::node::replica::disk::durable_log::DurableLog;
use crate::raft::{Entry, Raft, Snapshot};
use crate::state::v3::keyspace::DroppedRecords;
use crate::state::v3::keyspace::segment::SegmentId;
use crate::storage::checkpoint::StoredFile;
use crate::storage::checkpoint::{
    Catalog, CheckpointLimits, CheckpointWriter, Completion, LoadedSnapshot, SegmentError,
    SegmentVerifier,
};
use crate::storage::dump::StateSnapshot;
use crate::storage::snap::{SaveEvent, SnapshotChunk, SnapshotEncoder, SnapshotWriter};
use crate::storage::wal::SnapshotMark;

/// After this many halvings of its rewrite budget, a checkpoint rewrites a single segment.
const MAX_HALVINGS: u32 = 8;

/// The entries between two snapshots take at most the memory divided by this, however large the snapshot
/// is. Their long values are on the heap meanwhile, and so is the v2 data that they replace during a save.
const INTERVAL_DIVISOR: u64 = 16;

/// Files are removed only once two snapshots do not need them.
const CLEANUP_SNAPSHOTS: u8 = 2;

/// The snapshots that a full disk needs, so that old log files and deleted data are removed.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Cleanup {
    remaining: u8,
    /// The largest size of the store since they began. They begin again if it shrinks.
    peak_bytes: u64,
}

/// When the next snapshot is due.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct SnapshotSchedule {
    /// The applied index at which a small snapshot is due.
    due: u64,
    /// The bytes of all applied entries when the last snapshot began.
    pub(super) applied_bytes: u64,
    /// Bytes of the last snapshot file.
    size: u64,
    /// Bytes of its segments.
    segment_bytes: u64,
    /// Bytes of garbage that the segments tolerate before they need rewriting.
    garbage_budget: i64,
    /// Bytes of the records that were dropped since.
    dropped_bytes: u64,
    /// Whether the last attempt has failed for lack of space or descriptors.
    pub(super) has_failed: bool,
    /// Whether it was for lack of space, and that is likely to hold still.
    lacks_space: bool,
    /// `None` unless the disk is full.
    cleanup: Option<Cleanup>,
    /// Whether this member has given up leadership since its last snapshot.
    has_resigned: bool,
    /// Whether a follower's checkpoint has just failed, and the verdict has yet to act on that.
    wants_handover: bool,
    /// How often the rewrite budget was halved, because the disk had no space.
    halvings: u32,
    /// The pause after a failed snapshot, in which nothing is written.
    write_retry: Retry,
    /// The pause between two no-op entries that are proposed for a snapshot.
    propose_retry: Retry,
    /// The pause between two snapshots for a repair. The disk may damage each new file, so a repair
    /// without pauses could write without end.
    repair_retry: Retry,
}

/// A snapshot that is being saved.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SnapshotDraft {
    pub(super) saved: SavedSnapshot,
    /// This field and the next two are the counters at the time the snapshot began.
    applied_bytes: u64,
    dropped_runs: usize,
    dropped_bytes: u64,
    /// Bytes of its file so far.
    pub(super) size: u64,
    pub(super) new_segments: Vec<SegmentId>,
    /// The state to install afterwards, if it is from etcd and not this member's own.
    #[serde(skip)]
    pub(super) received: Option<StateSnapshot>,
}

impl SnapshotSchedule {
    pub(super) fn new(due: u64) -> Self {
        Self { due, ..Self::default() }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        [self.write_retry, self.propose_retry, self.repair_retry]
            .iter()
            .filter_map(Retry::deadline)
            .min()
    }

    pub(super) fn tick(&mut self, now: Instant) {
        self.write_retry.take_due(now);
        self.propose_retry.take_due(now);
        self.repair_retry.take_due(now);
    }

    /// Bytes of the entries since the last snapshot if a newer one has failed, otherwise 0.
    pub(super) const fn unsaved_bytes(&self, applied_bytes: u64) -> u64 {
        if self.has_failed { applied_bytes - self.applied_bytes } else { 0 }
    }

    /// The bytes of entries after which the next snapshot is due.
    pub(super) fn interval_bytes(&self, cx: &Context) -> u64 {
        let affordable = cx.config.host.memory.map_or(u64::MAX, |memory| memory / INTERVAL_DIVISOR);
        cx.thresholds().bytes(Threshold::LogBytes).max(self.size.min(affordable))
    }

    pub(super) const fn is_cleaning_up(&self) -> bool {
        self.cleanup.is_some()
    }

    fn has_cleanup_left(&self) -> bool {
        self.cleanup.is_some_and(|cleanup| cleanup.remaining > 0)
    }

    fn plan_cleanup(&mut self, cx: &Context, is_disk_full: bool) {
        let bytes = cx.state.store.as_image().bytes() + cx.state.keys.as_image().bytes();
        let margin = (bytes / 64).min(cx.thresholds().segment_bytes());
        self.cleanup = is_disk_full.then(|| match self.cleanup {
            Some(cleanup) if bytes + margin >= cleanup.peak_bytes => {
                Cleanup { peak_bytes: cleanup.peak_bytes.max(bytes), ..cleanup }
            }
            _ => Cleanup { remaining: CLEANUP_SNAPSHOTS, peak_bytes: bytes },
        });
    }

    pub(super) const fn set_due(&mut self, index: u64) {
        self.due = index;
    }

    /// Records a snapshot file of `size` bytes. Its catalog does not list `dropped_bytes` yet.
    pub(super) fn record_saved(
        &mut self,
        size: u64,
        catalog: Option<&Catalog>,
        dropped_bytes: u64,
    ) {
        self.size = size;
        self.segment_bytes = catalog.map_or(0, Catalog::len);
        self.garbage_budget = catalog.map_or(0, Catalog::garbage_headroom);
        self.has_failed = false;
        self.lacks_space = false;
        if let Some(cleanup) = &mut self.cleanup {
            cleanup.remaining = cleanup.remaining.saturating_sub(1);
        }
        self.has_resigned = false;
        self.dropped_bytes = dropped_bytes;
    }

    pub(super) const fn record_dropped(&mut self, bytes: u64) {
        self.dropped_bytes += bytes;
    }
}

impl Snapshots {
    /// Asserts that the counters have only grown since the last snapshot and the draft began.
    pub(super) fn check_counters(&self) {
        let Self { schedule, applied_bytes, .. } = self;
        assert!(schedule.applied_bytes <= *applied_bytes, "a snapshot began in the past");
        let Some(draft) = self.job.draft() else { return };
        let since_snapshot = schedule.applied_bytes..=*applied_bytes;
        assert!(since_snapshot.contains(&draft.applied_bytes), "a draft follows the last snapshot");
        assert!(
            draft.dropped_runs <= self.dropped.run_count()
                && draft.dropped_bytes <= schedule.dropped_bytes,
            "dropped records stay listed until a snapshot has them"
        );
    }

    /// Whether a checkpoint for a follower cannot be made, so that another member should lead.
    pub(crate) const fn wants_handover(&self) -> bool {
        self.schedule.wants_handover
    }

    pub(crate) const fn request_handover(&mut self) {
        self.schedule.wants_handover = true;
    }

    /// Records that the verdict has acted on the request. If no transfer has begun, the next failure tries again.
    pub(crate) fn record_handover(&mut self, is_transferring: bool) {
        if mem::take(&mut self.schedule.wants_handover) {
            self.schedule.has_resigned = is_transferring;
        }
    }

    /// Keeps the reserve at its size, and tells the log whether checkpoints lack space.
    pub(crate) fn maintain_reserve(
        &mut self,
        cx: &Context,
        log: &mut DurableLog,
        fx: &mut Effects<'_>,
    ) {
        let Self { schedule, reserve, .. } = self;
        if matches!(self.job, SnapshotJob::Idle) {
            let segments = schedule.segment_bytes + self.files.obsolete_bytes();
            reserve.resize(&cx.config, segments / 2 + schedule.size, !schedule.has_cleanup_left());
        }
        if !self.job.takes_space() {
            reserve.reclaim();
        }
        reserve.advance(&cx.config, cx.now, fx.ops);
        let garbage = schedule.dropped_bytes + self.files.obsolete_bytes();
        let backlog = schedule.unsaved_bytes(self.applied_bytes).max(garbage);
        let is_overdue = schedule.lacks_space && backlog >= max_unsaved_bytes(&cx.config);
        // The disk may have room again long before the next checkpoint is due. An old failure must
        // not refuse writes then, so that checkpoint is tried first.
        schedule.lacks_space &= is_overdue || schedule.write_retry.is_scheduled() || log.is_full();
        log.set_checkpoints_lack_space(is_overdue || reserve.is_depleted(), fx);
    }

    /// Starts a snapshot if one is due, or if a follower needs one.
    pub(super) fn save_if_due(&mut self, cx: &mut Context, log: &DurableLog, fx: &mut Effects<'_>) {
        self.schedule.plan_cleanup(cx, log.must_shrink(cx));
        self.shrinkage.observe(cx.state.file_bytes(), cx.thresholds().bytes(Threshold::LogBytes));
        let may_write = !self.schedule.write_retry.is_scheduled();
        if may_write && !self.unmapped.is_empty() {
            let mut verifier = SegmentVerifier::relocating(cx.state.keys.image());
            verifier.add(self.unmapped.iter().copied(), fx);
            self.job = SnapshotJob::Relocating(verifier);
            return;
        }
        let save = may_write && self.is_save_due(cx, log);
        let sends_whole = cx.raft.wants_snapshot() && !self.full_state_targets(cx).is_empty();
        if !save && !sends_whole {
            return;
        }
        let index = cx.raft.applied_index();
        let last = LogId { term: cx.state.term, index };
        plant!(SnapshotOfOwnTerm, let last = LogId { term: cx.raft.term(), index });
        plant!(ApplyTwice, let last = cx.raft.log().get(index - 1).map_or(last, Entry::id));
        let saved = SavedSnapshot { last, conf: cx.raft.conf().into(), catalog: None };
        let state = StateSnapshot::of(&cx.state);
        let conf = saved.conf.clone();
        // A large state is saved in chunks, after it was sent to the follower.
        let is_large = self.has_large_state(cx);
        let save = save && !(sends_whole && is_large);
        let draft = self.new_draft(saved);
        if sends_whole || !is_large {
            let call = fx.run(Task::Encode(state));
            self.job = SnapshotJob::Encoding { call, last, conf, draft: save.then_some(draft) };
        } else if self.uses_segments(cx) {
            self.write_segments(cx, state, draft, fx);
        } else {
            self.write_snapshot_file(cx, state, draft, fx);
        }
    }

    /// Starts to save a state that was [converted](super::convert) from etcd's snapshot. Even a few
    /// v3 records go into segments, because their values would keep etcd's database on the disk.
    pub(super) fn save_received(
        &mut self,
        cx: &Context,
        saved: SavedSnapshot,
        state: StateSnapshot,
        fx: &mut Effects<'_>,
    ) {
        let mut draft = self.new_draft(saved);
        draft.received = Some(state.clone());
        let Some(keys) = state.v3.as_ref().map(|v3| v3.keys.clone()) else {
            return self.write_snapshot_file(cx, state, draft, fx);
        };
        let sizes = CheckpointLimits { segment: cx.thresholds().segment_bytes(), rewrite: 0 };
        let (catalog, dropped) = (Catalog::default(), DroppedRecords::default());
        let writer = CheckpointWriter::begin(keys, catalog, dropped, sizes, fx);
        self.job = SnapshotJob::WritingSegments { writer: Box::new(writer), state, draft };
    }

    fn new_draft(&mut self, saved: SavedSnapshot) -> Box<SnapshotDraft> {
        self.dropped.end_run();
        Box::new(SnapshotDraft {
            saved,
            applied_bytes: self.applied_bytes,
            dropped_runs: self.dropped.run_count(),
            dropped_bytes: self.schedule.dropped_bytes,
            size: 0,
            new_segments: Vec::new(),
            received: None,
        })
    }

    /// Whether the state is too large to be encoded at once.
    pub(super) fn has_large_state(&self, cx: &Context) -> bool {
        let bytes = cx.state.store.as_image().bytes() + cx.state.keys.as_image().bytes();
        self.uses_segments(cx) || bytes.max(self.schedule.size) > cx.thresholds().snapshot_chunk()
    }

    /// Whether v3 records go into segments. That is irreversible, because values are read there.
    fn uses_segments(&self, cx: &Context) -> bool {
        self.catalog().is_some()
            || cx.state.keys.as_image().bytes() > cx.thresholds().snapshot_chunk()
    }

    fn is_save_due(&mut self, cx: &mut Context, log: &DurableLog) -> bool {
        let schedule = &self.schedule;
        let index = cx.raft.applied_index();
        let grown = self.applied_bytes - schedule.applied_bytes;
        let is_log_large = grown >= schedule.interval_bytes(cx);
        let last_bytes = (schedule.size + schedule.segment_bytes) as usize;
        let due = index >= schedule.due
            && !cx.thresholds().is_exceeded(Threshold::SmallSnapshotBytes, last_bytes);
        cx.thresholds().mark_if(Threshold::LogBytes, is_log_large && !due);
        let has_new_entries = self.newest.as_ref().is_none_or(|newest| index > newest.last.index);
        if due
            || has_new_entries
                && (is_log_large || self.lacks_checkpoint_to_offer(cx) || self.must_convert(cx))
        {
            return true;
        }
        let may_repair = !schedule.repair_retry.is_scheduled() && index > 0;
        let repair = if may_repair { self.repair_needs_entries(cx, log) } else { None };
        if repair.is_some_and(|needs_entries| has_new_entries || !needs_entries) {
            self.schedule.repair_retry.schedule(cx.now);
            return true;
        }
        let has_shrunk = cx.ready && self.shrinkage.needs_snapshot();
        if repair.is_none() && !has_shrunk && !self.can_free_space(cx) && !self.is_cleanup_due(cx) {
            return false;
        }
        // A snapshot is named after its last entry, so an idle cluster needs a no-op entry first.
        let may_propose = log.stall_error(cx).is_none();
        if !has_new_entries && may_propose && !self.schedule.propose_retry.is_scheduled() {
            self.schedule.propose_retry.schedule(cx.now);
            cx.propose_no_op();
        }
        has_new_entries
    }

    /// Whether the last snapshot holds many v3 records in its own file, as after an upgrade from an
    /// earlier release, a restore or an import.
    fn must_convert(&self, cx: &Context) -> bool {
        self.catalog().is_none()
            && self.schedule.size > cx.thresholds().snapshot_chunk()
            && self.uses_segments(cx)
    }

    /// Whether a checkpoint would free much more than it writes.
    fn can_free_space(&self, cx: &Context) -> bool {
        let schedule = &self.schedule;
        let threshold = schedule.interval_bytes(cx);
        let excess = schedule.dropped_bytes.saturating_sub_signed(schedule.garbage_budget);
        let obsolete = self.files.obsolete_bytes();
        // A member that is not ready may hold the segments of a transfer that will resume. A
        // running sweep will produce more garbage.
        cx.ready
            && cx.damage.suspects.is_empty()
            && self.catalog().is_some()
            && !cx.state.keys.as_image().needs_sweep()
            && (excess > threshold || obsolete > threshold.max(schedule.segment_bytes / 8))
    }

    /// Whether the disk is full, and a snapshot would free any space. Each may cost a log entry, so
    /// this must become false.
    fn is_cleanup_due(&self, cx: &Context) -> bool {
        let schedule = &self.schedule;
        let can_rewrite =
            schedule.garbage_budget < 0 && schedule.halvings < MAX_HALVINGS && !is_urgent(&cx.raft);
        let frees_space = schedule.has_cleanup_left()
            || can_rewrite
            || self.files.obsolete_bytes() > schedule.size;
        schedule.is_cleaning_up()
            && cx.ready
            && (schedule.has_failed || frees_space && !cx.state.keys.as_image().needs_sweep())
    }

    /// Whether the current job may lead to the removal of stored data. Otherwise it does not get the
    /// reserve, which the program that has filled the disk could take before a client deletes keys.
    pub(super) fn may_free_data(&self, cx: &Context) -> bool {
        let schedule = &self.schedule;
        cx.raft.is_installing()
            || schedule.dropped_bytes + self.files.obsolete_bytes() > 0
            || schedule.garbage_budget < 0
            // A large v2 store may have shrunk.
            || schedule.size > cx.thresholds().segment_bytes()
    }

    fn write_segments(
        &mut self,
        cx: &Context,
        state: StateSnapshot,
        draft: Box<SnapshotDraft>,
        fx: &mut Effects<'_>,
    ) {
        // Rewriting takes space before it frees any, and it would delay a follower.
        let rewrite = if self.schedule.has_failed || is_urgent(&cx.raft) {
            0
        } else {
            (self.schedule.interval_bytes(cx) * 2) >> self.schedule.halvings
        };
        let sizes = CheckpointLimits { segment: cx.thresholds().segment_bytes(), rewrite };
        let catalog = self.catalog().cloned().unwrap_or_default();
        let keys = cx.state.keys.image();
        let mut writer = CheckpointWriter::begin(keys, catalog, self.dropped.clone(), sizes, fx);
        writer.damaged = cx.damage.segments();
        self.job = SnapshotJob::WritingSegments { writer: Box::new(writer), state, draft };
    }

    /// Continues to write the segments of a checkpoint, then starts its snapshot file.
    pub(super) fn handle_segment_written(
        &mut self,
        cx: &mut Context,
        log: &mut DurableLog,
        completion: Completion<'_>,
        fx: &mut Effects<'_>,
    ) {
        let is_urgent = is_urgent(&cx.raft);
        let SnapshotJob::WritingSegments { mut writer, state, mut draft } =
            mem::take(&mut self.job)
        else {
            unreachable!("segments are being written")
        };
        let grown = self.applied_bytes - draft.applied_bytes;
        // The longer a checkpoint takes, the more values wait on the heap for the next.
        let base = cx.thresholds().segment_chunk().max(writer.written() / 64);
        let sizes = base..=cx.thresholds().bytes(Threshold::LogBytes);
        let chunk = chunk_bytes(sizes, writer.written(), grown * 2, is_urgent);
        let result = writer.handle(completion, chunk, &mut self.files, fx);
        writer.newly_damaged.drain(..).for_each(|id| cx.damage.report(StoredFile::Segment(id)));
        match result {
            Ok(false) => self.job = SnapshotJob::WritingSegments { writer, state, draft },
            Ok(true) => {
                let (catalog, new_segments) = writer.finish();
                plant!(RemoveSegmentsBeforeMark, {
                    self.files.drop_fallback();
                    self.files.on_mark_durable(Some(&catalog), fx.ops);
                });
                draft.saved.catalog = Some(Arc::new(catalog));
                draft.new_segments = new_segments;
                self.write_snapshot_file(cx, state, draft, fx);
            }
            Err(error) => {
                writer.abort(&mut self.files, fx.ops);
                self.abort_save(cx, log, error, fx);
            }
        }
    }

    fn write_snapshot_file(
        &mut self,
        cx: &Context,
        state: StateSnapshot,
        draft: Box<SnapshotDraft>,
        fx: &mut Effects<'_>,
    ) {
        let SavedSnapshot { last, conf, catalog } = draft.saved.clone();
        let chunks = SnapshotEncoder::new(cx.owner, last, conf, state, catalog);
        self.encode_chunk(cx, SnapshotWriter::create(last, fx.ops), chunks, draft, fx);
    }

    /// Requests the encoding of the next chunk of a file.
    fn encode_chunk(
        &mut self,
        cx: &Context,
        saver: SnapshotWriter,
        rest: SnapshotEncoder,
        draft: Box<SnapshotDraft>,
        fx: &mut Effects<'_>,
    ) {
        let sizes = cx.thresholds().snapshot_chunk()..=cx.thresholds().bytes(Threshold::LogBytes);
        let grown = self.applied_bytes - draft.applied_bytes;
        let bytes = chunk_bytes(sizes, draft.size, grown, is_urgent(&cx.raft));
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        let call = fx.run(Task::EncodePiece { rest, bytes });
        self.job = SnapshotJob::EncodingChunk { call, saver, draft };
    }

    pub(crate) fn handle_encoded_chunk(
        &mut self,
        call: CallId,
        chunk: SnapshotChunk,
        fx: &mut Effects<'_>,
    ) {
        self.job = match mem::take(&mut self.job) {
            SnapshotJob::EncodingChunk { call: expected, mut saver, mut draft }
                if expected == call =>
            {
                saver.write(&chunk, fx.ops);
                draft.size += chunk.len();
                SnapshotJob::Saving { saver, rest: chunk.rest, draft }
            }
            job => job,
        };
    }

    /// Sends and saves a state that was encoded as a whole.
    pub(crate) fn handle_encoded(
        &mut self,
        cx: &mut Context,
        call: CallId,
        data: Bytes,
        fx: &mut Effects<'_>,
    ) {
        let (last, conf, draft) = match mem::take(&mut self.job) {
            SnapshotJob::Encoding { call: expected, last, conf, draft } if expected == call => {
                (last, conf, draft)
            }
            job => return self.job = job,
        };
        plant!(SkipApply, let last = LogId { term: cx.state.term, index: cx.raft.applied_index() });
        plant!(SnapshotOfLaterMembers, let conf = cx.raft.conf().into());
        let snapshot = Snapshot { last, conf, data };
        // Followers that have started to need a snapshot in the meantime get this one too.
        if last.index >= cx.raft.log().base().index {
            self.send_whole_state(cx, &snapshot, fx);
        }
        if let Some(mut draft) = draft {
            draft.size = snapshot.data.len() as u64;
            let saver = SnapshotWriter::start(cx.owner, &snapshot, fx.ops);
            self.job = SnapshotJob::Saving { saver, rest: None, draft };
        }
    }

    pub(super) fn handle_file_written(
        &mut self,
        cx: &mut Context,
        log: &mut DurableLog,
        done: &OpResult,
        fx: &mut Effects<'_>,
    ) -> Option<Installed> {
        let (SnapshotJob::Saving { saver, .. } | SnapshotJob::SavingDecoded { saver, .. }) =
            &mut self.job
        else {
            return None;
        };
        let event = saver.handle(done, fx.ops);
        match (event, mem::take(&mut self.job)) {
            (SaveEvent::Progress, SnapshotJob::Saving { saver, rest: Some(rest), draft }) => {
                self.encode_chunk(cx, saver, rest, draft, fx);
            }
            (SaveEvent::Saved(_), SnapshotJob::SavingDecoded { snapshot, state, .. }) => {
                let len = snapshot.data.len() as u64;
                let content = LoadedSnapshot {
                    state,
                    catalog: None,
                    dropped: DroppedRecords::default(),
                    len,
                };
                return Some(self.install(cx, log, &snapshot, content, fx));
            }
            (SaveEvent::Saved(last), SnapshotJob::Saving { draft, .. }) => {
                return self.commit_draft(cx, log, *draft, last, fx);
            }
            (SaveEvent::Failed(error), SnapshotJob::SavingDecoded { .. }) => {
                if self.handle_snapshot_error(cx, log, &error, fx) {
                    log.stall(cx, error.kind);
                    super::install::abort_install(cx, error.message, fx);
                }
            }
            (SaveEvent::Failed(error), _) => self.abort_save(cx, log, error, fx),
            (_, job) => self.job = job,
        }
        None
    }

    /// Makes the draft, whose file is durable, the last snapshot.
    fn commit_draft(
        &mut self,
        cx: &mut Context,
        log: &mut DurableLog,
        mut draft: SnapshotDraft,
        last: LogId,
        fx: &mut Effects<'_>,
    ) -> Option<Installed> {
        if let Some(state) = draft.received.take() {
            return Some(self.install_converted(cx, log, draft, state, fx));
        }
        self.dropped.remove_runs(draft.dropped_runs);
        plant!(ForgetRecordsDroppedMeanwhile, self.dropped = DroppedRecords::default());
        if !self.schedule.has_failed {
            self.schedule.halvings = self.schedule.halvings.saturating_sub(1);
        }
        self.schedule.applied_bytes = draft.applied_bytes;
        let dropped_bytes = self.schedule.dropped_bytes - draft.dropped_bytes;
        self.schedule.record_saved(draft.size, draft.saved.catalog.as_deref(), dropped_bytes);
        let written = draft.new_segments.iter().copied().map(StoredFile::Segment);
        for file in written.chain([StoredFile::Snapshot(last)]) {
            cx.damage.files.remove(&file);
        }
        self.shrinkage.record_saved();
        self.newest = Some(draft.saved);
        self.unmapped = draft.new_segments;
        self.mark_snapshot(cx, log, SnapshotMark::Saved(last), fx);
        None
    }

    /// Continues to move values into the new segments.
    pub(super) fn handle_relocated(
        &mut self,
        cx: &mut Context,
        log: &mut DurableLog,
        completion: Completion<'_>,
        fx: &mut Effects<'_>,
    ) {
        let SnapshotJob::Relocating(verifier) = &mut self.job else { return };
        match verifier.handle(completion, fx) {
            Ok(()) if !verifier.is_done() => return,
            Ok(()) => self.unmapped.clear(),
            Err(SegmentError::Damaged(id)) => {
                self.unmapped.retain(|other| *other != id);
                cx.damage.report(StoredFile::Segment(id));
            }
            Err(SegmentError::Disk(error)) => self.abort_save(cx, log, error, fx),
        }
        self.job = SnapshotJob::Idle;
    }

    /// Frees space if the disk is full, and returns true. Any other error exits the process: the
    /// disk may have lost other data, and probably holds the log too.
    pub(super) fn handle_snapshot_error(
        &mut self,
        cx: &mut Context,
        log: &mut DurableLog,
        error: &DiskError,
        fx: &mut Effects<'_>,
    ) -> bool {
        plant!(RetrySnapshotSync, return true);
        if error.kind.is_resource_exhausted() {
            log.free_space(fx.ops);
            self.dir.free_space(fx.ops);
        } else {
            cx.exit_on_disk_error("writing a snapshot failed", error);
        }
        error.kind.is_resource_exhausted()
    }

    fn abort_save(
        &mut self,
        cx: &mut Context,
        log: &mut DurableLog,
        error: DiskError,
        fx: &mut Effects<'_>,
    ) {
        if self.spool.as_ref().is_some_and(|spool| spool.is_converting) {
            return self.fail_spool_on_disk(cx, log, &error, fx);
        }
        if !self.handle_snapshot_error(cx, log, &error, fx) {
            return;
        }
        if !mem::replace(&mut self.schedule.has_failed, true) {
            self.schedule.halvings = (self.schedule.halvings + 1).min(MAX_HALVINGS);
        }
        self.schedule.lacks_space = error.kind == DiskErrorKind::NoSpace;
        self.schedule.write_retry.schedule(cx.now);
        let wait = (cx.config.storage.snapshot_count / 10).max(1);
        self.schedule.due = cx.raft.applied_index().saturating_add(wait);
        // Another leader may have space for the checkpoint that a follower needs. Each member
        // resigns once, or leadership would circle among full disks.
        let is_needed = self.uploads.needing_offer().next().is_some();
        plant!(LeadWithoutCheckpoint, let is_needed = false);
        if is_needed && !self.schedule.has_resigned {
            self.schedule.wants_handover = true;
        }
        self.fail_offers(cx, &error.message, fx);
        fx.log(Note::SnapshotFailed { cause: error.message });
    }
}

/// Whether a follower, or the leader's snapshot, waits for the current job.
fn is_urgent(raft: &Raft) -> bool {
    raft.wants_snapshot() || raft.is_installing()
}

/// The size of the next chunk of a snapshot that has `written` bytes, while the log has `grown`.
///
/// The snapshot grows at least twice as fast as the log, so it completes before the next is due.
/// If it is `urgent`, each chunk doubles it. A chunk is buffered whole, so its size is capped.
fn chunk_bytes(sizes: RangeInclusive<u64>, written: u64, grown: u64, urgent: bool) -> u64 {
    let lag = grown.saturating_mul(2).saturating_sub(written);
    lag.max(if urgent { written } else { 0 }).min(*sizes.end()).max(*sizes.start())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_grow_when_log_is_faster_or_another_job_waits() {
        assert_eq!(chunk_bytes(100..=32 << 20, 5000, 2000, false), 100);
        assert_eq!(chunk_bytes(100..=32 << 20, 5000, 3000, false), 1000);
        assert_eq!(chunk_bytes(100..=32 << 20, 5000, 2000, true), 5000);
        assert_eq!(chunk_bytes(100..=32 << 20, 1 << 30, 0, true), 32 << 20);
    }
}
