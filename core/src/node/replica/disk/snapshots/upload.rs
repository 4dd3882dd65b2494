//! The leader's side of checkpoint [transfers](crate::peer::transfer).
//!
//! The leader polls each follower that needs a large snapshot, offers it a checkpoint if it can
//! fetch one, and tracks its progress. Chunks are served from the view, outside the event loop. The
//! offered files stay readable even if a later checkpoint removes them.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::download::NOTE_INTERVAL;
use super::{SavedSnapshot, Snapshots};
use crate::base::disk::{DiskErrorKind, Op, OpOutput, OpResult, Ticket};
use crate::base::http::call_error::CallError;
use crate::base::http::{Call, CallResponse};
use crate::base::id::{CallId, MemberId};
use crate::base::note::Note;
use crate::base::time::Instant;
use crate::base::tls::TlsRole;
use crate::base::transfer::{TransferDirection, TransferStatus};
use crate::interface::Effects;
use crate::node::replica::context::Context;
use crate::node::replica::membership::peers::KnownPeers;
use crate::peer::stream::MAX_FRAME_LEN;
use crate::peer::transfer::{CheckpointOffer, STATUS_PATH, TransferReport};
use crate::raft::{ReplicationMode, Snapshot};
use crate::state::v3::keyspace::segment::SegmentId;
use crate::storage::checkpoint::StoredFile;
use crate::storage::checkpoint::{Catalog, CheckpointIo as _, Completion, ResultKind, TaskKind};
use crate::storage::snap;

/// Election timeouts without a report before the leader releases a follower's files and log.
const SILENT_TIMEOUTS: u32 = 60;

/// The followers that get a large snapshot, and the checkpoint for them.
#[derive(Clone, Debug, Default)]
pub(super) struct Uploads {
    followers: BTreeMap<MemberId, UploadTarget>,
    checkpoint: Option<OfferedCheckpoint>,
    /// The offered file that is being verified, because a follower has received it corrupt.
    verifying: Option<(CallId, StoredFile)>,
}

#[derive(Clone, Debug)]
struct UploadTarget {
    stage: UploadStage,
    /// The poll that is in flight.
    call: Option<CallId>,
    poll_at: Instant,
    last_contact: Instant,
    status: TransferStatus,
    /// The file that it has received corrupt, until this member has verified its own copy.
    damaged: Option<String>,
    logged_at: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UploadStage {
    /// The follower has not reported yet whether it can fetch a checkpoint.
    Unknown,
    /// The follower cannot fetch, and waits for the whole state in one message.
    NeedsWhole,
    /// The follower cannot fetch, and the state is too large for one message.
    NeedsUpgrade,
    NeedsOffer,
    /// The follower was offered the checkpoint at this index.
    Fetching(u64),
}

/// A checkpoint that is offered, once all its files are read.
#[derive(Clone, Debug)]
struct OfferedCheckpoint {
    saved: SavedSnapshot,
    /// The reads in flight. `None` stands for the snapshot file.
    reading: BTreeMap<Ticket, Option<SegmentId>>,
    snapshot_file: Bytes,
    /// The files, by the names under which followers request them.
    files: Arc<BTreeMap<String, Bytes>>,
    offer: Option<CheckpointOffer>,
}

impl Uploads {
    pub(super) fn is_empty(&self) -> bool {
        self.followers.is_empty() && self.verifying.is_none()
    }

    /// When a follower is polled next.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let idle = self.followers.values().filter(|follower| follower.call.is_none());
        idle.map(|follower| follower.poll_at).min()
    }

    pub(super) fn statuses(&self) -> Vec<(MemberId, TransferStatus)> {
        self.followers.iter().map(|(id, follower)| (*id, follower.status.clone())).collect()
    }

    pub(super) fn offered_files(&self) -> Option<Arc<BTreeMap<String, Bytes>>> {
        let offered = self.checkpoint.as_ref().filter(|checkpoint| checkpoint.reading.is_empty());
        offered.map(|checkpoint| checkpoint.files.clone())
    }

    pub(super) fn needing_offer(&self) -> impl Iterator<Item = MemberId> {
        let waiting = self.followers.iter().filter(|(_, f)| f.stage == UploadStage::NeedsOffer);
        waiting.map(|(id, _)| *id)
    }
}

impl UploadTarget {
    fn new(now: Instant) -> Self {
        Self {
            stage: UploadStage::Unknown,
            call: None,
            poll_at: now,
            last_contact: now,
            status: TransferStatus::default(),
            damaged: None,
            logged_at: now,
        }
    }

    fn require_upgrade(&mut self, id: MemberId, fx: &mut Effects<'_>) {
        self.stage = UploadStage::NeedsUpgrade;
        self.fail(id, "its release accepts no snapshot above 512 MiB: upgrade it".into(), fx);
    }

    fn fail(&mut self, id: MemberId, cause: String, fx: &mut Effects<'_>) {
        if self.status.failure.as_ref() != Some(&cause) {
            self.status.failure = Some(cause);
            self.log_progress(id, fx);
        }
    }

    fn log_progress(&self, peer: MemberId, fx: &mut Effects<'_>) {
        let status = self.status.clone();
        fx.log(Note::CheckpointTransfer { direction: TransferDirection::Sending, peer, status });
    }
}

impl Snapshots {
    /// Advances the transfers to the followers that need a large snapshot.
    pub(super) fn run_uploads(
        &mut self,
        cx: &mut Context,
        peers: &KnownPeers,
        fx: &mut Effects<'_>,
    ) {
        let is_idle = self.uploads.followers.is_empty() && self.etcd_uploads.is_empty();
        if is_idle && !cx.raft.wants_snapshot() {
            return;
        }
        // Raft asks for a snapshot only after a response, which has shown what the follower runs.
        let needs_database =
            |id: &MemberId| cx.state.is_migrating() && peers.runs_quorate(*id) == Some(false);
        let (mut etcd, targets): (Vec<_>, Vec<_>) =
            cx.raft.snapshot_targets().into_iter().partition(needs_database);
        etcd.retain(|id| peers.is_compatible(cx, *id));
        self.etcd_uploads.run(cx, &etcd, fx);
        self.track_followers(cx, targets);
        self.poll_followers(cx, fx);
        self.read_checkpoint(cx, fx);
        self.verify_offered(fx);
        self.make_offers(cx, fx);
    }

    /// The followers that need a snapshot, and get the whole state in one message.
    pub(super) fn full_state_targets(&self, cx: &Context) -> Vec<MemberId> {
        // That message has an empty database, which would erase the v3 data of an etcd member.
        if cx.state.is_migrating() {
            return Vec::new();
        }
        let mut targets = cx.raft.snapshot_targets();
        targets.retain(|id| match self.uploads.followers.get(id) {
            Some(follower) => follower.stage == UploadStage::NeedsWhole,
            None => !self.has_large_state(cx),
        });
        targets
    }

    /// Sends the whole state to the followers that wait for it.
    pub(super) fn send_whole_state(
        &mut self,
        cx: &mut Context,
        snapshot: &Snapshot,
        fx: &mut Effects<'_>,
    ) {
        let is_too_large = snapshot.data.len() as u64 >= MAX_FRAME_LEN;
        for id in self.full_state_targets(cx) {
            match self.uploads.followers.get_mut(&id) {
                Some(follower) if is_too_large => follower.require_upgrade(id, fx),
                _ => cx.raft.send_snapshot_to(id, snapshot.clone()),
            }
        }
    }

    /// Whether a follower waits for an offer, and no saved snapshot is suitable.
    pub(super) fn lacks_checkpoint_to_offer(&self, cx: &Context) -> bool {
        let offered = self.uploads.checkpoint.iter().map(|checkpoint| &checkpoint.saved);
        self.uploads.needing_offer().next().is_some()
            && cx.damage.suspects.is_empty()
            && !offered.chain(&self.newest).any(|saved| self.can_offer(cx, saved))
    }

    /// The index of the checkpoint that followers fetch, or are about to.
    pub(super) fn offered_index(&self, cx: &Context) -> Option<u64> {
        let offered = self.uploads.checkpoint.iter().map(|checkpoint| &checkpoint.saved);
        let drafted = self.job.draft().map(|draft| &draft.saved);
        let mut candidates = offered.chain(&self.newest).chain(drafted);
        let is_needed = !self.uploads.followers.is_empty();
        candidates
            .find(|saved| is_needed && self.can_offer(cx, saved))
            .map(|saved| saved.last.index)
    }

    /// Records, for each follower that waits for an offer, why there is none.
    pub(super) fn fail_offers(&mut self, cx: &mut Context, cause: &str, fx: &mut Effects<'_>) {
        for (id, follower) in &mut self.uploads.followers {
            if follower.stage == UploadStage::NeedsOffer {
                follower.fail(*id, format!("the leader cannot prepare a checkpoint: {cause}"), fx);
                // The next report leads to the next attempt.
                follower.stage = UploadStage::Unknown;
                cx.view_dirty = true;
            }
        }
    }

    /// Whether the log continues an intact snapshot, and the followers that wait are members in it.
    fn can_offer(&self, cx: &Context, saved: &SavedSnapshot) -> bool {
        let is_member = |id| saved.conf.voters.contains(&id) || saved.conf.learners.contains(&id);
        saved.last.index >= cx.raft.log().base().index
            && self.uploads.needing_offer().all(is_member)
            && !saved.is_damaged(cx)
    }

    /// Adds the followers that now need a large snapshot, and removes the finished and silent ones.
    fn track_followers(&mut self, cx: &mut Context, targets: Vec<MemberId>) {
        let is_large = self.has_large_state(cx) || cx.state.is_migrating();
        let timeout = cx.config.election_timeout * SILENT_TIMEOUTS;
        let uploads = &mut self.uploads;
        let before = uploads.followers.len();
        uploads.followers.retain(|id, follower| {
            let Some(progress) = cx.raft.follower_status(*id) else { return false };
            let is_done = match follower.stage {
                UploadStage::Fetching(index) if progress.matched >= index => {
                    cx.raft.record_installed_snapshot(*id, index);
                    true
                }
                UploadStage::Fetching(_) => false,
                UploadStage::NeedsWhole => !targets.contains(id),
                UploadStage::Unknown | UploadStage::NeedsOffer | UploadStage::NeedsUpgrade => {
                    progress.feed == ReplicationMode::Log
                }
            };
            !is_done && cx.now.since(follower.last_contact) < timeout
        });
        cx.view_dirty |= uploads.followers.len() != before;
        for id in targets {
            match uploads.followers.get_mut(&id) {
                // The follower's download has failed, or the offer was lost.
                Some(follower) if matches!(follower.stage, UploadStage::Fetching(_)) => {
                    follower.stage = UploadStage::Unknown;
                }
                None if is_large => {
                    uploads.followers.insert(id, UploadTarget::new(cx.now));
                    cx.view_dirty = true;
                }
                Some(_) | None => {}
            }
        }
        if uploads.followers.is_empty() {
            uploads.checkpoint = None;
        }
    }

    fn poll_followers(&mut self, cx: &Context, fx: &mut Effects<'_>) {
        for (id, follower) in &mut self.uploads.followers {
            if follower.call.is_some() || cx.now < follower.poll_at {
                continue;
            }
            follower.poll_at = cx.now + cx.config.election_timeout;
            let Some(url) = cx.current_url(*id) else { continue };
            let timeout = cx.request_timeout();
            let request = Call::get(format!("{url}{STATUS_PATH}"), TlsRole::Peer, timeout);
            follower.call = Some(fx.http(request));
        }
    }

    /// Handles the response to a call, if it is the report of a follower.
    pub(crate) fn handle_report(
        &mut self,
        cx: &mut Context,
        call: CallId,
        result: &Result<CallResponse, CallError>,
        fx: &mut Effects<'_>,
    ) {
        let followers = &mut self.uploads.followers;
        let Some((&id, follower)) = followers.iter_mut().find(|(_, f)| f.call == Some(call)) else {
            return;
        };
        follower.call = None;
        cx.view_dirty = true;
        let report = match parse_report(id, result) {
            Ok(Some(report)) => report,
            Ok(None) => {
                let keys = cx.state.keys.as_image();
                follower.last_contact = cx.now;
                // If the long values alone exceed one message, encoding the state is pointless.
                if keys.bytes() - keys.index_bytes() >= MAX_FRAME_LEN {
                    follower.require_upgrade(id, fx);
                } else if follower.stage != UploadStage::NeedsUpgrade {
                    follower.stage = UploadStage::NeedsWhole;
                }
                return;
            }
            Err(cause) => {
                return follower.fail(
                    id,
                    format!("the follower does not report its progress: {cause}"),
                    fx,
                );
            }
        };
        follower.last_contact = cx.now;
        match follower.stage {
            UploadStage::Fetching(index) if report.status.index == index => {
                let has_changed = report.status.failure != follower.status.failure;
                follower.status = report.status;
                if has_changed || cx.now.since(follower.logged_at) >= NOTE_INTERVAL {
                    follower.logged_at = cx.now;
                    follower.log_progress(id, fx);
                }
            }
            UploadStage::Fetching(_) | UploadStage::NeedsOffer => {}
            UploadStage::Unknown | UploadStage::NeedsWhole | UploadStage::NeedsUpgrade => {
                follower.stage = UploadStage::NeedsOffer;
                if let Some(cause) = report.status.failure {
                    follower.status.received = report.status.received;
                    follower.fail(id, cause, fx);
                }
                follower.damaged = report.damaged;
            }
        }
    }

    /// Checks whether the corruption that a follower has reported is on this member's disk.
    ///
    /// The report outlasts its offer, because the next checkpoint shares most of its segments.
    fn verify_offered(&mut self, fx: &mut Effects<'_>) {
        let Uploads { followers, checkpoint: Some(checkpoint), verifying: verifying @ None } =
            &mut self.uploads
        else {
            return;
        };
        let is_read = checkpoint.reading.is_empty();
        plant!(VerifyUnreadSnapshot, let is_read = true);
        plant!(OfferDamagedFileAgain, return);
        if !is_read {
            return;
        }
        *verifying = followers.values_mut().find_map(|follower| {
            let name = follower.damaged.take()?;
            let segment = SegmentId::parse(&name);
            let work = match segment {
                Some(id) => {
                    let segment = checkpoint.files.get(&name)?.clone();
                    TaskKind::Verify { id, segment, relocates: None }
                }
                None => TaskKind::VerifySnapshot(checkpoint.snapshot_file.clone()),
            };
            Some((fx.compute(work), stored_file(&checkpoint.saved, segment)))
        });
    }

    /// Starts to read the files of the last snapshot, if a follower waits and they are suitable.
    fn read_checkpoint(&mut self, cx: &mut Context, fx: &mut Effects<'_>) {
        cx.view_dirty |= self.uploads.checkpoint.take_if(|it| it.saved.is_damaged(cx)).is_some();
        let uploads = &self.uploads;
        let is_loaded =
            uploads.checkpoint.as_ref().is_some_and(|old| self.can_offer(cx, &old.saved));
        if is_loaded || uploads.needing_offer().next().is_none() {
            return;
        }
        let Some(saved) = self.newest.as_ref().filter(|new| self.can_offer(cx, new)) else {
            return;
        };
        let segments = saved.catalog.as_deref().into_iter().flat_map(Catalog::files);
        let read = |segment| {
            let ticket = fx.ops.ticket();
            fx.ops.push(Op::Read { path: stored_file(saved, segment).path().into(), ticket });
            (ticket, segment)
        };
        let reading = segments.map(|(id, _)| Some(id)).chain([None]).map(read).collect();
        self.uploads.checkpoint = Some(OfferedCheckpoint {
            saved: saved.clone(),
            reading,
            snapshot_file: Bytes::new(),
            files: Arc::default(),
            offer: None,
        });
    }

    /// Handles a completion, if it is about the offered files.
    pub(super) fn handle_upload_completion(
        &mut self,
        cx: &mut Context,
        completion: Completion<'_>,
        fx: &mut Effects<'_>,
    ) {
        match completion {
            Completion::Disk(done) => self.handle_file_read(cx, done, fx),
            Completion::Work(call, outcome) => {
                let verifying = &mut self.uploads.verifying;
                if let Some((_, file)) = verifying.take_if(|(expected, _)| *expected == call)
                    && !matches!(outcome, ResultKind::Intact(true))
                {
                    cx.damage.report(file);
                }
            }
        }
    }

    fn handle_file_read(&mut self, cx: &mut Context, done: &OpResult, fx: &mut Effects<'_>) {
        let Some(checkpoint) = &mut self.uploads.checkpoint else { return };
        let Some(segment) = checkpoint.reading.remove(&done.ticket) else { return };
        let is_usable = match &done.result {
            Ok(OpOutput::Bytes(file)) => checkpoint.add(segment, file),
            Err(error) if error.kind.is_resource_exhausted() => {
                self.uploads.checkpoint = None;
                return self.fail_offers(cx, &error.message, fx);
            }
            Err(error) if error.kind != DiskErrorKind::NotFound => {
                return cx.exit_on_disk_error("reading a snapshot failed", error);
            }
            Ok(_) | Err(_) => false,
        };
        if !is_usable {
            cx.damage.report(stored_file(&checkpoint.saved, segment));
        }
    }

    fn make_offers(&mut self, cx: &mut Context, fx: &mut Effects<'_>) {
        let Some(checkpoint) = &self.uploads.checkpoint else { return };
        let is_ready = checkpoint.reading.is_empty()
            && self.uploads.verifying.is_none()
            && self.can_offer(cx, &checkpoint.saved);
        let Some(offer) = checkpoint.offer.as_ref().filter(|_| is_ready) else { return };
        let targets = cx.raft.snapshot_targets();
        let SavedSnapshot { last, conf, .. } = &checkpoint.saved;
        // The next view has the files, and is published before a follower can request them.
        for (id, follower) in &mut self.uploads.followers {
            if follower.stage != UploadStage::NeedsOffer || !targets.contains(id) {
                continue;
            }
            // This member's URLs may have changed since it read the checkpoint.
            let mut offer = offer.clone();
            let urls =
                cx.state.cluster.members.get(&cx.owner.member).map_or(&[][..], |it| &it.peer_urls);
            offer.urls = urls.iter().map(|url| url.as_str().into()).collect();
            let snapshot = Snapshot { last: *last, conf: conf.clone(), data: offer.to_data() };
            cx.raft.send_snapshot_to(*id, snapshot);
            follower.stage = UploadStage::Fetching(last.index);
            cx.view_dirty = true;
            if follower.status.index != last.index {
                let total = offer.total();
                follower.status = TransferStatus { index: last.index, total, ..Default::default() };
                follower.log_progress(*id, fx);
            }
        }
    }
}

impl OfferedCheckpoint {
    /// Adds the content of a segment, or of the snapshot file. Returns false if it is truncated.
    fn add(&mut self, segment: Option<SegmentId>, file: &Bytes) -> bool {
        let mut segments = self.saved.catalog.as_deref().into_iter().flat_map(Catalog::files);
        let files = Arc::make_mut(&mut self.files);
        if let Some(id) = segment {
            files.insert(id.name(), file.clone());
            return segments.any(|listed| listed == (id, file.len() as u64));
        }
        let Some((info, data)) = snap::data_of(file, &self.saved.conf) else { return false };
        let offer = CheckpointOffer::new(Vec::new(), info, segments);
        files.insert(offer.data_name(self.saved.last.index), data);
        self.snapshot_file = file.clone();
        self.offer = Some(offer);
        true
    }
}

/// The path of a segment, or of the snapshot file.
fn stored_file(saved: &SavedSnapshot, segment: Option<SegmentId>) -> StoredFile {
    segment.map_or(StoredFile::Snapshot(saved.last), StoredFile::Segment)
}

/// Parses the report of member `id`. Returns `None` if its release has no such endpoint.
fn parse_report(
    id: MemberId,
    result: &Result<CallResponse, CallError>,
) -> Result<Option<TransferReport>, String> {
    let response = result.as_ref().map_err(CallError::to_string)?;
    match response.status {
        200 => match serde_json::from_slice::<TransferReport>(&response.body) {
            Ok(report) if report.member == id => Ok(Some(report)),
            Ok(report) => Err(format!("member {} responds at its URL", report.member)),
            Err(error) => Err(error.to_string()),
        },
        404 => Ok(None),
        _ => Err(response.summary()),
    }
}
