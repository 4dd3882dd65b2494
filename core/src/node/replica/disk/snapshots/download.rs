//! Fetches the leader's checkpoint on a follower: the missing segments, then the snapshot file.
//!
//! One chunk is in flight while the previous one is written, so the slower of network and disk sets
//! the pace. Failed requests are retried. Each segment is verified as soon as it is on disk. One that
//! replaces a file of the follower's own checkpoint is verified before it gets that file's name.
//!
//! The new store is built beside the old one, which serves meanwhile. If both may not fit, the follower
//! makes the checkpoint the base of its log first, and restarts: a start loads only the new store.

use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::{String, ToString as _};
use core::fmt;

use bytes::Bytes;

use super::pacer::Pacer;
use crate::base::disk::{DiskError, Op, OpOutput, OpResult, Ticket};
use crate::base::http::CallResponse;
use crate::base::http::call_error::CallError;
use crate::base::id::{CallId, LogId, LogOwner, MemberId};
use crate::base::note::{Note, RestartCause};
use crate::base::time::{Duration, Instant};
use crate::base::transfer::{TransferDirection, TransferStatus};
use crate::base::url_choice::UrlChoice;
use crate::interface::Effects;
use crate::peer::transfer::{APPLIED_BYTES_HEADER, CheckpointOffer, TransferReport, chunk_request};
use crate::raft::Snapshot;
use crate::state::cluster::identity::Incarnation;
use crate::state::v3::keyspace::segment::SegmentId;
use crate::storage::checkpoint::{
    CheckpointIo as _, Completion, LoadedSnapshot, ResultKind, SegmentError, SegmentEvent,
    SegmentFiles, SegmentVerifier, SegmentWriter, StagedSegment, TaskKind,
};
use crate::storage::error::DecodeError;
use crate::storage::snap::{self, SaveEvent, SnapshotCopier};

/// The interval between two log events about the progress of a transfer.
pub(super) const NOTE_INTERVAL: Duration = Duration::from_secs(5);

/// The leader that serves a download, and the parameters of the requests to it.
#[derive(Clone, Copy, Debug)]
pub(super) struct DownloadSource {
    pub(super) leader: MemberId,
    pub(super) term: u64,
    pub(super) owner: LogOwner,
    pub(super) incarnation: Incarnation,
    /// The timeout of each request.
    pub(super) timeout: Duration,
    /// Bytes of the smallest chunk.
    pub(super) min_chunk: u64,
    /// Whether the new store fits into the memory beside the old one.
    pub(super) has_room: bool,
}

/// Why a download has failed.
#[derive(Clone, Debug)]
pub(super) enum DownloadError {
    LeaderChanged,
    OfferWithdrawn,
    Disk(DiskError),
    DamagedSegment(SegmentId),
    /// The snapshot file cannot be loaded, for this reason.
    Unreadable(DecodeError),
}

#[derive(Clone, Debug)]
pub(super) struct Download {
    snapshot: Snapshot,
    offer: CheckpointOffer,
    source: DownloadSource,
    /// The files that are not complete yet. `offset` bytes of the first have arrived.
    missing: VecDeque<DownloadFile>,
    offset: u64,
    request: Option<ChunkRequest>,
    pacer: Pacer,
    /// The chunks that wait for the disk.
    arrived: VecDeque<(DownloadFile, Bytes)>,
    segments: SegmentWriter,
    /// A complete segment that replaces a suspect file, if it proves intact.
    replacement: Option<(StagedSegment, SegmentVerifier)>,
    verifier: SegmentVerifier,
    snapshot_file: Option<SnapshotCopier>,
    stage: DownloadStage,
    status: TransferStatus,
    logged_at: Instant,
}

#[derive(Clone, Copy, Debug)]
struct DownloadFile {
    /// `None` for the data of the snapshot file.
    segment: Option<SegmentId>,
    len: u64,
}

#[derive(Clone, Copy, Debug)]
struct ChunkRequest {
    call: CallId,
    sent_at: Instant,
    len: u64,
}

#[derive(Clone, Debug)]
enum DownloadStage {
    Fetching,
    /// All files are durable. The snapshot file is being read.
    Reading(Ticket),
    /// The snapshot file waits until all segments are verified.
    Verifying(Bytes),
    /// Without room for two stores, the snapshot file is verified without being loaded.
    VerifyingFile(CallId, Bytes),
    /// It is intact, and waits for its mark in the log.
    Verified(Bytes),
    Marking(Ticket, Bytes),
    Loading {
        call: CallId,
        is_marked: bool,
    },
}

impl Download {
    pub(super) fn begin(
        now: Instant,
        snapshot: Snapshot,
        offer: CheckpointOffer,
        source: DownloadSource,
        files: &mut SegmentFiles,
        fx: &mut Effects<'_>,
    ) -> Self {
        // The transfers of earlier leaders would otherwise fill the disk.
        files.remove_unlisted(&offer.segments().map(|(id, _)| id).collect(), fx.ops);
        let mut verifier = SegmentVerifier::default();
        let mut missing = VecDeque::new();
        let mut status = TransferStatus {
            index: snapshot.last.index,
            total: offer.total(),
            ..Default::default()
        };
        for (id, len) in offer.segments() {
            if files.is_reusable(id) {
                verifier.add([id], fx);
                status.received += len;
            } else {
                missing.push_back(DownloadFile { segment: Some(id), len });
            }
        }
        missing.push_back(DownloadFile { segment: None, len: offer.data.len });
        let download = Self {
            snapshot,
            offer,
            source,
            missing,
            offset: 0,
            request: None,
            pacer: Pacer::new(now, source.min_chunk, source.timeout),
            arrived: VecDeque::new(),
            segments: SegmentWriter::begin(fx.ops),
            replacement: None,
            verifier,
            snapshot_file: None,
            stage: DownloadStage::Fetching,
            status,
            logged_at: now,
        };
        download.log_progress(fx);
        download
    }

    pub(super) const fn status(&self) -> &TransferStatus {
        &self.status
    }

    /// Whether the download still needs files from the leader of an earlier term.
    pub(super) fn is_outdated_in(&self, term: u64) -> bool {
        term != self.source.term && !self.missing.is_empty()
    }

    /// When the next chunk is requested, if nothing else has to happen first.
    pub(super) fn deadline(&self) -> Option<Instant> {
        // A short file does not keep the disk busy until the next chunk is here.
        let buffered: u64 = self.arrived.iter().map(|(_, chunk)| chunk.len() as u64).sum();
        let has_room = buffered < self.pacer.chunk_bytes() / 2;
        let can_request = self.request.is_none() && has_room && !self.missing.is_empty();
        can_request.then(|| self.pacer.next_at())
    }

    /// Writes the chunk that has arrived, and requests the next, as far as disk and pace allow.
    pub(super) fn advance(&mut self, now: Instant, urls: &UrlChoice, fx: &mut Effects<'_>) {
        self.write_arrived(fx);
        let Some(file) = self.missing.front() else { return };
        if self.deadline().is_none_or(|at| now < at) {
            return;
        }
        let DownloadSource { owner, incarnation, timeout, .. } = self.source;
        // A short remainder would cost a request and a sync of its own.
        let chunk = self.pacer.chunk_bytes();
        let rest = file.len - self.offset;
        let len = if rest <= chunk + chunk / 2 { rest } else { chunk };
        let Some(url) = urls.current(&self.offer.urls) else { return };
        let range = self.offset..self.offset + len;
        let request =
            chunk_request(url, &self.file_name(file.segment), range, owner, incarnation, timeout);
        let call = fx.http(request);
        self.request = Some(ChunkRequest { call, sent_at: now, len });
    }

    /// Handles the response to a call, if that call requested a chunk.
    pub(super) fn handle_response(
        &mut self,
        now: Instant,
        call: CallId,
        result: &Result<CallResponse, CallError>,
        fx: &mut Effects<'_>,
    ) -> Result<(), DownloadError> {
        let Some(request) = self.request.take_if(|request| request.call == call) else {
            return Ok(());
        };
        let failure = match result {
            Ok(response) if response.status == 404 => return Err(DownloadError::OfferWithdrawn),
            Ok(response) if response.status != 200 => Some(response.summary()),
            Ok(response) if response.body.len() as u64 != request.len => {
                Some("chunk length mismatch".into())
            }
            Ok(response) => {
                self.handle_chunk(now, request, response);
                None
            }
            Err(error) => Some(error.to_string()),
        };
        if failure.is_some() {
            self.pacer.record_failure(now);
        }
        let has_changed = failure.is_some() != self.status.failure.is_some();
        self.status.failure = failure.map(|cause| format!("cannot fetch from the leader: {cause}"));
        if has_changed || now.since(self.logged_at) >= NOTE_INTERVAL {
            self.logged_at = now;
            self.log_progress(fx);
        }
        Ok(())
    }

    /// Handles a completion. Returns the checkpoint once it is durable and loaded.
    pub(super) fn handle(
        &mut self,
        completion: Completion<'_>,
        files: &mut SegmentFiles,
        fx: &mut Effects<'_>,
    ) -> Result<Option<(Snapshot, LoadedSnapshot)>, DownloadError> {
        self.verifier.handle(completion, fx)?;
        if let Some((_, verifier)) = &mut self.replacement {
            verifier.handle(completion, fx)?;
        }
        if let Some((staged, _)) = self.replacement.take_if(|(_, verifier)| verifier.is_done()) {
            self.add_segment(staged, files, fx);
        }
        match (&self.stage, completion) {
            (DownloadStage::Fetching, Completion::Disk(done)) => {
                self.handle_written(done, files, fx)?;
            }
            (DownloadStage::Reading(ticket), Completion::Disk(done)) if *ticket == done.ticket => {
                self.stage = match done.result.clone().map_err(DownloadError::Disk)? {
                    OpOutput::Bytes(file) => DownloadStage::Verifying(file),
                    OpOutput::Nothing | OpOutput::Entries(_) => {
                        DownloadStage::Verifying(Bytes::new())
                    }
                };
            }
            (DownloadStage::VerifyingFile(expected, file), Completion::Work(call, result))
                if *expected == call =>
            {
                match result {
                    ResultKind::Intact(true) => self.stage = DownloadStage::Verified(file.clone()),
                    // The load fails before it builds anything, and names the cause.
                    _ => self.load(file.clone(), false, fx),
                }
            }
            (
                DownloadStage::Loading { call: expected, .. },
                Completion::Work(call, ResultKind::Loaded(loaded)),
            ) if *expected == call => {
                let loaded = loaded.clone().map_err(DownloadError::Unreadable)?;
                return Ok(Some((self.snapshot.clone(), loaded)));
            }
            _ => {}
        }
        if let DownloadStage::Verifying(file) = &self.stage
            && self.verifier.is_done()
        {
            let file = file.clone();
            if self.source.has_room {
                self.load(file, false, fx);
            } else {
                let call = fx.compute(TaskKind::VerifySnapshot(file.clone()));
                self.stage = DownloadStage::VerifyingFile(call, file);
            }
        }
        Ok(None)
    }

    fn load(&mut self, file: Bytes, is_marked: bool, fx: &mut Effects<'_>) {
        let call = fx.compute(TaskKind::Load { file, segments: self.verifier.take_segments() });
        self.stage = DownloadStage::Loading { call, is_marked };
    }

    /// The last entry of the checkpoint, if that must be marked in the log before it is loaded.
    pub(super) fn awaits_mark(&self) -> Option<LogId> {
        matches!(self.stage, DownloadStage::Verified(_)).then_some(self.snapshot.last)
    }

    /// Records that the write with this ticket has the mark.
    pub(super) fn record_mark(&mut self, ticket: Ticket) {
        if let DownloadStage::Verified(file) = &self.stage {
            self.stage = DownloadStage::Marking(ticket, file.clone());
        }
    }

    /// Whether the log on the disk may already begin at the checkpoint.
    pub(super) const fn is_marked(&self) -> bool {
        matches!(
            self.stage,
            DownloadStage::Marking(..) | DownloadStage::Loading { is_marked: true, .. }
        )
    }

    /// Asks for the restart once the mark is durable. The log is durable up to `durable`.
    pub(super) fn restart_if_marked(&mut self, durable: Ticket, fx: &mut Effects<'_>) {
        if let DownloadStage::Marking(ticket, file) = &self.stage
            && *ticket <= durable
        {
            fx.log(Note::Restart(RestartCause::LargeSnapshot(self.snapshot.last.index)));
            // A member that is embedded in another program cannot restart.
            self.load(file.clone(), true, fx);
        }
    }

    /// Removes the files that the next download cannot use. Returns the report for the leader.
    pub(super) fn abandon(
        mut self,
        error: &DownloadError,
        files: &mut SegmentFiles,
        fx: &mut Effects<'_>,
    ) -> TransferReport {
        self.segments.abort(fx.ops);
        if let Some((staged, _)) = self.replacement.take() {
            staged.discard(fx.ops);
        }
        if let Some(file) = &mut self.snapshot_file {
            file.abort(fx.ops);
        }
        let damaged = match error {
            DownloadError::DamagedSegment(id) => Some(self.reject_segment(*id, files, fx)),
            DownloadError::Unreadable(_) => Some(self.file_name(None)),
            DownloadError::LeaderChanged
            | DownloadError::OfferWithdrawn
            | DownloadError::Disk(_) => None,
        };
        self.status.failure = Some(error.to_string());
        self.log_progress(fx);
        TransferReport { member: self.source.owner.member, status: self.status, damaged }
    }

    /// Keeps the next download from reusing a damaged segment, and returns the segment's file name.
    fn reject_segment(
        &self,
        id: SegmentId,
        files: &mut SegmentFiles,
        fx: &mut Effects<'_>,
    ) -> String {
        plant!(ResumeWithDamagedSegment, return self.file_name(Some(id)));
        files.mark_suspect(id, fx.ops);
        self.file_name(Some(id))
    }

    fn handle_chunk(&mut self, now: Instant, request: ChunkRequest, response: &CallResponse) {
        let applied = response.header(APPLIED_BYTES_HEADER).and_then(|bytes| bytes.parse().ok());
        self.pacer.record_chunk(request.sent_at, now, request.len, applied.unwrap_or(0));
        let file = self.missing[0];
        self.arrived.push_back((file, response.body.clone()));
        self.status.received += request.len;
        self.offset += request.len;
        if self.offset == file.len {
            self.missing.pop_front();
            self.offset = 0;
        }
    }

    fn write_arrived(&mut self, fx: &mut Effects<'_>) {
        let is_idle = self.segments.is_idle()
            && self.replacement.is_none()
            && self.snapshot_file.as_ref().is_none_or(SnapshotCopier::wants_chunk);
        let Some((file, chunk)) = self.arrived.pop_front_if(|_| is_idle) else { return };
        if let Some(id) = file.segment {
            return self.segments.write(id, file.len, chunk, fx.ops);
        }
        let Snapshot { last, conf, .. } = &self.snapshot;
        let snapshot_file = self.snapshot_file.get_or_insert_with(|| {
            // Disk operations complete in order, so this sync precedes the file's.
            self.segments.sync_dirs(fx.ops);
            SnapshotCopier::begin(self.source.owner, *last, conf, self.offer.data, fx.ops)
        });
        snapshot_file.write(chunk, fx.ops);
    }

    fn handle_written(
        &mut self,
        done: &OpResult,
        files: &mut SegmentFiles,
        fx: &mut Effects<'_>,
    ) -> Result<(), DownloadError> {
        match self.segments.handle(done, fx.ops) {
            SegmentEvent::Nothing => {}
            // The suspect file may be intact after all, and a restart needs it.
            SegmentEvent::Staged(staged) if files.is_listed(staged.id) => {
                self.replacement = Some((staged, SegmentVerifier::of_staged(staged, fx)));
            }
            SegmentEvent::Staged(staged) => self.add_segment(staged, files, fx),
            SegmentEvent::Failed(error) => return Err(DownloadError::Disk(error)),
        }
        match self.snapshot_file.as_mut().map(|file| file.handle(done, fx.ops)) {
            Some(SaveEvent::Saved(last)) => {
                let ticket = fx.ops.ticket();
                fx.ops.push(Op::Read { path: snap::path(last, "snap").into(), ticket });
                self.stage = DownloadStage::Reading(ticket);
            }
            Some(SaveEvent::Failed(error)) => return Err(DownloadError::Disk(error)),
            Some(SaveEvent::Progress | SaveEvent::Unrelated) | None => {}
        }
        Ok(())
    }

    fn add_segment(
        &mut self,
        staged: StagedSegment,
        files: &mut SegmentFiles,
        fx: &mut Effects<'_>,
    ) {
        files.add(staged, fx.ops);
        self.verifier.add([staged.id], fx);
    }

    /// The name under which the leader offers a segment, or the data of the snapshot file.
    fn file_name(&self, segment: Option<SegmentId>) -> String {
        segment.map_or_else(|| self.offer.data_name(self.snapshot.last.index), SegmentId::name)
    }

    fn log_progress(&self, fx: &mut Effects<'_>) {
        let status = self.status.clone();
        let direction = TransferDirection::Receiving;
        fx.log(Note::CheckpointTransfer { direction, peer: self.source.leader, status });
    }
}

impl From<SegmentError> for DownloadError {
    fn from(error: SegmentError) -> Self {
        match error {
            SegmentError::Disk(error) => Self::Disk(error),
            SegmentError::Damaged(id) => Self::DamagedSegment(id),
        }
    }
}

impl fmt::Display for DownloadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::LeaderChanged => f.write_str("the leader has changed"),
            Self::OfferWithdrawn => f.write_str("the leader no longer offers this checkpoint"),
            Self::Disk(error) => write!(f, "the follower cannot store it: {}", error.message),
            Self::DamagedSegment(id) => write!(f, "segment {} has a wrong checksum", id.name()),
            Self::Unreadable(cause) => write!(f, "the follower cannot load it: {cause}"),
        }
    }
}

#[cfg(test)]
mod tests;
