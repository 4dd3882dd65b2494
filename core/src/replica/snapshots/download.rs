//! A follower fetches the leader's checkpoint: the segments that it lacks, then the snapshot file.
//!
//! One chunk is on its way while the one before it is written, so the slower of network and disk sets
//! the pace. A request that fails is repeated. Each segment is verified as soon as it is on the disk.

use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::{String, ToString as _};
use core::fmt;

use bytes::Bytes;

use super::pacer::Pacer;
use crate::base::disk::{DiskError, Done, Found, Op, Ticket};
use crate::base::http::Answer;
use crate::base::id::{CallId, MemberId, Owner};
use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::base::transfer::{Direction, TransferStatus};
use crate::cluster::identity::Incarnation;
use crate::interface::{Effects, Output};
use crate::keyspace::segment::SegmentId;
use crate::raft::Snapshot;
use crate::storage::checkpoint::{
    Completion, Io as _, Loaded, OutcomeKind, SegmentError, SegmentFiles, SegmentWriter, Verifier,
    WorkKind, WriteEvent,
};
use crate::storage::snap::{self, Copier, SaveEvent};
use crate::wire::transfer::{APPLIED_BYTES, Offer, Report, chunk_request};

/// The time between two notes on the progress of a transfer.
pub(super) const NOTE_INTERVAL: Duration = Duration::from_secs(5);

/// Where a download comes from, and how this member asks.
#[derive(Clone, Copy, Debug)]
pub(super) struct Source {
    pub(super) leader: MemberId,
    pub(super) term: u64,
    pub(super) owner: Owner,
    pub(super) incarnation: Incarnation,
    /// The timeout of each request.
    pub(super) timeout: Duration,
    /// Bytes of the smallest chunk.
    pub(super) least_chunk: u64,
}

/// Why a download has ended without a checkpoint.
#[derive(Clone, Debug)]
pub(super) enum DownloadError {
    LeaderChanged,
    OfferEnded,
    Disk(DiskError),
    DamagedSegment(SegmentId),
    /// The snapshot file cannot be loaded, for this reason.
    Unreadable(String),
}

#[derive(Clone, Debug)]
pub(super) struct Download {
    snapshot: Snapshot,
    offer: Offer,
    source: Source,
    /// The files that have not arrived, and how much has arrived of the first.
    missing: VecDeque<File>,
    offset: u64,
    request: Option<Request>,
    /// How many requests have failed. Each failure tries the leader's next URL.
    failures: usize,
    pacer: Pacer,
    /// The chunks that wait for the disk.
    arrived: VecDeque<(File, Bytes)>,
    segments: SegmentWriter,
    verifier: Verifier,
    snapshot_file: Option<Copier>,
    stage: Stage,
    status: TransferStatus,
    noted: Instant,
}

#[derive(Clone, Copy, Debug)]
struct File {
    /// `None` for the data of the snapshot file.
    segment: Option<SegmentId>,
    len: u64,
}

#[derive(Clone, Copy, Debug)]
struct Request {
    call: CallId,
    asked: Instant,
    len: u64,
}

#[derive(Clone, Debug)]
enum Stage {
    Fetching,
    /// All files are durable. The snapshot file is being read.
    Reading(Ticket),
    /// The snapshot file waits until all segments are verified.
    Verifying(Bytes),
    Loading(CallId),
}

impl Download {
    pub(super) fn begin(
        now: Instant,
        snapshot: Snapshot,
        offer: Offer,
        source: Source,
        files: &mut SegmentFiles,
        fx: &mut Effects<'_>,
    ) -> Self {
        // The transfers of earlier leaders would otherwise fill the disk.
        files.remove_unlisted(&offer.segments().map(|(id, _)| id).collect(), fx.script);
        let (mut verifier, mut missing) = (Verifier::default(), VecDeque::new());
        let mut status = TransferStatus {
            index: snapshot.last.index,
            total: offer.total(),
            ..Default::default()
        };
        for (id, len) in offer.segments() {
            if files.contains(id) {
                verifier.add([id], fx);
                status.received += len;
            } else {
                missing.push_back(File { segment: Some(id), len });
            }
        }
        missing.push_back(File { segment: None, len: offer.data.len });
        let download = Self {
            snapshot,
            offer,
            source,
            missing,
            offset: 0,
            request: None,
            failures: 0,
            pacer: Pacer::new(now, source.least_chunk, source.timeout),
            arrived: VecDeque::new(),
            segments: SegmentWriter::begin(fx.script),
            verifier,
            snapshot_file: None,
            stage: Stage::Fetching,
            status,
            noted: now,
        };
        download.note(fx);
        download
    }

    pub(super) const fn status(&self) -> &TransferStatus {
        &self.status
    }

    /// Whether it still needs a leader whose term is over.
    pub(super) fn is_outdated_in(&self, term: u64) -> bool {
        term != self.source.term && !self.missing.is_empty()
    }

    /// When the next chunk is requested, if nothing else has to happen first.
    pub(super) fn deadline(&self) -> Option<Instant> {
        // A short file does not keep the disk busy until the next chunk is here.
        let waiting: u64 = self.arrived.iter().map(|(_, chunk)| chunk.len() as u64).sum();
        let has_room = waiting < self.pacer.chunk() / 2;
        let can_ask = self.request.is_none() && has_room && !self.missing.is_empty();
        can_ask.then(|| self.pacer.next_at())
    }

    /// Writes the chunk that has arrived, and requests the next, as far as disk and pace allow.
    pub(super) fn advance(&mut self, now: Instant, fx: &mut Effects<'_>) {
        self.write_arrived(fx);
        let Some(file) = self.missing.front() else { return };
        if self.deadline().is_none_or(|at| now < at) {
            return;
        }
        let Source { owner, incarnation, timeout, .. } = self.source;
        // A short rest would cost a request and a sync of its own.
        let (chunk, rest) = (self.pacer.chunk(), file.len - self.offset);
        let len = if rest <= chunk + chunk / 2 { rest } else { chunk };
        let url = &self.offer.urls[self.failures % self.offer.urls.len()];
        let range = self.offset..self.offset + len;
        let request =
            chunk_request(url, &self.name(file.segment), range, (owner, incarnation), timeout);
        let call = fx.call();
        fx.out.push(Output::Http { call, request });
        self.request = Some(Request { call, asked: now, len });
    }

    /// Handles the answer to a call, if it is the request for a chunk.
    pub(super) fn handle_answer(
        &mut self,
        now: Instant,
        call: CallId,
        result: &Result<Answer, String>,
        fx: &mut Effects<'_>,
    ) -> Result<(), DownloadError> {
        let Some(request) = self.request.take_if(|request| request.call == call) else {
            return Ok(());
        };
        let failure = match result {
            Ok(answer) if answer.status == 404 => return Err(DownloadError::OfferEnded),
            Ok(answer) if answer.status != 200 => Some(answer.outline()),
            Ok(answer) if answer.body.len() as u64 != request.len => {
                Some("a chunk has a wrong length".into())
            }
            Ok(answer) => {
                self.chunk_arrived(now, request, answer);
                None
            }
            Err(cause) => Some(cause.clone()),
        };
        if failure.is_some() {
            self.failures += 1;
            self.pacer.failed(now);
        }
        let is_news = failure.is_some() != self.status.failure.is_some();
        self.status.failure = failure.map(|cause| format!("cannot fetch from the leader: {cause}"));
        if is_news || now.since(self.noted) >= NOTE_INTERVAL {
            self.noted = now;
            self.note(fx);
        }
        Ok(())
    }

    /// Handles a completion. Returns the checkpoint once it is durable and loaded.
    pub(super) fn handle(
        &mut self,
        completion: Completion<'_>,
        files: &mut SegmentFiles,
        fx: &mut Effects<'_>,
    ) -> Result<Option<(Snapshot, Loaded)>, DownloadError> {
        self.verifier.handle(completion, fx)?;
        match (&self.stage, completion) {
            (Stage::Fetching, Completion::Disk(done)) => self.handle_written(done, files, fx)?,
            (Stage::Reading(ticket), Completion::Disk(done)) if *ticket == done.ticket => {
                self.stage = match done.result.clone().map_err(DownloadError::Disk)? {
                    Found::Bytes(file) => Stage::Verifying(file),
                    Found::Nothing | Found::Entries(_) => Stage::Verifying(Bytes::new()),
                };
            }
            (Stage::Loading(asked), Completion::Work(call, OutcomeKind::Loaded(loaded)))
                if *asked == call =>
            {
                let loaded = loaded.clone().map_err(DownloadError::Unreadable)?;
                return Ok(Some((self.snapshot.clone(), loaded)));
            }
            _ => {}
        }
        if let Stage::Verifying(file) = &self.stage
            && self.verifier.is_done()
        {
            let load = WorkKind::Load { file: file.clone(), segments: self.verifier.take() };
            self.stage = Stage::Loading(fx.compute(load));
        }
        Ok(None)
    }

    /// Removes what the next download cannot use. Returns the report for the leader.
    pub(super) fn abandon(
        mut self,
        error: &DownloadError,
        files: &mut SegmentFiles,
        fx: &mut Effects<'_>,
    ) -> Report {
        self.segments.abandon(fx.script);
        if let Some(file) = &mut self.snapshot_file {
            file.abandon(fx.script);
        }
        let damaged = match error {
            DownloadError::DamagedSegment(id) => {
                if !planted!(ResumeWithDamagedSegment) {
                    files.distrust(*id, fx.script);
                }
                Some(self.name(Some(*id)))
            }
            DownloadError::Unreadable(_) => Some(self.name(None)),
            DownloadError::LeaderChanged | DownloadError::OfferEnded | DownloadError::Disk(_) => {
                None
            }
        };
        self.status.failure = Some(error.to_string());
        self.note(fx);
        Report { member: self.source.owner.member, status: self.status, damaged }
    }

    fn chunk_arrived(&mut self, now: Instant, request: Request, answer: &Answer) {
        let applied = answer.header(APPLIED_BYTES).and_then(|bytes| bytes.parse().ok());
        self.pacer.arrived(request.asked, now, request.len, applied.unwrap_or(0));
        let file = self.missing[0];
        self.arrived.push_back((file, answer.body.clone()));
        self.status.received += request.len;
        self.offset += request.len;
        if self.offset == file.len {
            self.missing.pop_front();
            self.offset = 0;
        }
    }

    fn write_arrived(&mut self, fx: &mut Effects<'_>) {
        let is_idle =
            self.segments.is_idle() && self.snapshot_file.as_ref().is_none_or(Copier::wants_chunk);
        let Some((file, chunk)) = self.arrived.pop_front_if(|_| is_idle) else { return };
        if let Some(id) = file.segment {
            return self.segments.write(id, file.len, chunk, fx.script);
        }
        let Snapshot { last, conf, .. } = &self.snapshot;
        let snapshot_file = self.snapshot_file.get_or_insert_with(|| {
            // The disk works in order, so the result of this comes before that of the file.
            self.segments.sync_names(fx.script);
            Copier::begin(self.source.owner, *last, conf, self.offer.data, fx.script)
        });
        snapshot_file.write(chunk, fx.script);
    }

    fn handle_written(
        &mut self,
        done: &Done,
        files: &mut SegmentFiles,
        fx: &mut Effects<'_>,
    ) -> Result<(), DownloadError> {
        match self.segments.handle(done, files, fx.script) {
            WriteEvent::Nothing => {}
            WriteEvent::Added(id) => self.verifier.add([id], fx),
            WriteEvent::Failed(error) => return Err(DownloadError::Disk(error)),
        }
        match self.snapshot_file.as_mut().map(|file| file.handle(done, fx.script)) {
            Some(SaveEvent::Saved(last)) => {
                let ticket = fx.script.ticket();
                fx.script.push(Op::Read { path: snap::path(last, "snap").into(), ticket });
                self.stage = Stage::Reading(ticket);
            }
            Some(SaveEvent::Failed(error)) => return Err(DownloadError::Disk(error)),
            Some(SaveEvent::Progress | SaveEvent::Unrelated) | None => {}
        }
        Ok(())
    }

    /// The name under which the leader offers a segment, or the data of the snapshot file.
    fn name(&self, segment: Option<SegmentId>) -> String {
        segment.map_or_else(|| self.offer.data_name(self.snapshot.last.index), SegmentId::name)
    }

    fn note(&self, fx: &mut Effects<'_>) {
        let (peer, status) = (self.source.leader, self.status.clone());
        fx.note(Note::CheckpointTransfer { direction: Direction::Receiving, peer, status });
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
            Self::OfferEnded => f.write_str("the leader no longer offers this checkpoint"),
            Self::Disk(error) => write!(f, "the follower cannot store it: {}", error.message),
            Self::DamagedSegment(id) => write!(f, "segment {} has a wrong checksum", id.name()),
            Self::Unreadable(cause) => write!(f, "the follower cannot load it: {cause}"),
        }
    }
}
