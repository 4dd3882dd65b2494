//! The leader's side of checkpoint [transfers](crate::wire::transfer).
//!
//! The leader asks each follower that needs a large snapshot whether it can fetch one, offers it a
//! checkpoint, and follows its progress. The chunks are served from the view, outside the loop. The
//! offered files stay readable even if a later checkpoint removes them.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::Saved;
use super::download::NOTE_INTERVAL;
use crate::base::disk::{DiskErrorKind, Done, Found, Op, Ticket};
use crate::base::http::{Answer, Call};
use crate::base::id::{CallId, MemberId};
use crate::base::note::Note;
use crate::base::time::Instant;
use crate::base::tls::Role;
use crate::base::transfer::{Direction, TransferStatus};
use crate::interface::{Effects, Output};
use crate::keyspace::segment::SegmentId;
use crate::raft::{Feed, Snapshot};
use crate::replica::{Replica, request_timeout};
use crate::storage::checkpoint::{Catalog, Completion, Io as _, OutcomeKind, WorkKind};
use crate::storage::snap;
use crate::wire::stream::FRAME_MAX;
use crate::wire::transfer::{Offer, Report, STATUS_PATH};

/// Election timeouts without a report after which the leader stops keeping files and log for a follower.
const SILENT_TIMEOUTS: u32 = 60;

/// The followers that get a large snapshot, and the checkpoint for them.
#[derive(Clone, Debug, Default)]
pub(super) struct Uploads {
    followers: BTreeMap<MemberId, Follower>,
    checkpoint: Option<Checkpoint>,
    /// The offered file that is being verified, because it has arrived damaged.
    verifying: Option<(CallId, String)>,
}

#[derive(Clone, Debug)]
struct Follower {
    stage: Stage,
    /// The request for its report that is under way.
    call: Option<CallId>,
    ask_at: Instant,
    /// How many requests have failed. Each failure tries its next URL.
    failures: usize,
    heard: Instant,
    status: TransferStatus,
    noted: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// It is not known whether it can fetch a checkpoint.
    Unknown,
    /// It cannot, and waits for the whole state in one message.
    NeedsWhole,
    /// It cannot, and the state is too large for one message.
    NeedsUpgrade,
    /// It waits for an offer.
    NeedsOffer,
    /// It has got the offer of the checkpoint at this index.
    Fetching(u64),
}

/// A checkpoint that is offered, once all its files are read.
#[derive(Clone, Debug)]
struct Checkpoint {
    saved: Saved,
    /// The reads that are under way: those of segments, and that of the snapshot file.
    reading: BTreeMap<Ticket, Option<SegmentId>>,
    snapshot_file: Bytes,
    /// By the names under which followers ask for them.
    files: Arc<BTreeMap<String, Bytes>>,
    offer: Option<Offer>,
}

impl Uploads {
    pub(super) fn is_empty(&self) -> bool {
        self.followers.is_empty() && self.verifying.is_none()
    }

    /// When a follower is next asked for its report.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let idle = self.followers.values().filter(|follower| follower.call.is_none());
        idle.map(|follower| follower.ask_at).min()
    }

    pub(super) fn statuses(&self) -> Vec<(MemberId, TransferStatus)> {
        self.followers.iter().map(|(id, follower)| (*id, follower.status.clone())).collect()
    }

    pub(super) fn offered_files(&self) -> Option<Arc<BTreeMap<String, Bytes>>> {
        let offered = self.checkpoint.as_ref().filter(|checkpoint| checkpoint.reading.is_empty());
        offered.map(|checkpoint| checkpoint.files.clone())
    }

    fn needing_offer(&self) -> impl Iterator<Item = MemberId> {
        let waiting = self.followers.iter().filter(|(_, f)| f.stage == Stage::NeedsOffer);
        waiting.map(|(id, _)| *id)
    }
}

impl Follower {
    fn new(now: Instant) -> Self {
        Self {
            stage: Stage::Unknown,
            call: None,
            ask_at: now,
            failures: 0,
            heard: now,
            status: TransferStatus::default(),
            noted: now,
        }
    }

    fn needs_upgrade(&mut self, id: MemberId, fx: &mut Effects<'_>) {
        self.stage = Stage::NeedsUpgrade;
        self.fail(id, "its release takes no snapshot above 512 MiB: upgrade it".into(), fx);
    }

    fn fail(&mut self, id: MemberId, cause: String, fx: &mut Effects<'_>) {
        if self.status.failure.as_ref() != Some(&cause) {
            self.status.failure = Some(cause);
            self.note(id, fx);
        }
    }

    fn note(&self, peer: MemberId, fx: &mut Effects<'_>) {
        let status = self.status.clone();
        fx.note(Note::CheckpointTransfer { direction: Direction::Sending, peer, status });
    }
}

impl Replica {
    /// Does what the followers that need a large snapshot wait for.
    pub(super) fn run_uploads(&mut self, now: Instant, fx: &mut Effects<'_>) {
        if self.snapshots.uploads.followers.is_empty() && !self.raft.wants_snapshot() {
            return;
        }
        self.track_followers(now);
        self.ask_for_reports(now, fx);
        self.read_checkpoint(fx);
        self.make_offers(fx);
    }

    /// The followers that need a snapshot, and get the whole state in one message.
    pub(super) fn wanting_whole_state(&self) -> Vec<MemberId> {
        let mut wanting = self.raft.wanting_snapshot();
        wanting.retain(|id| match self.snapshots.uploads.followers.get(id) {
            Some(follower) => follower.stage == Stage::NeedsWhole,
            None => !self.has_large_state(),
        });
        wanting
    }

    /// Sends the whole state to the followers that wait for it.
    pub(super) fn send_whole_state(&mut self, snapshot: &Snapshot, fx: &mut Effects<'_>) {
        let is_too_large = snapshot.data.len() as u64 >= FRAME_MAX;
        for id in self.wanting_whole_state() {
            match self.snapshots.uploads.followers.get_mut(&id) {
                Some(follower) if is_too_large => follower.needs_upgrade(id, fx),
                _ => self.raft.send_snapshot_to(id, snapshot.clone()),
            }
        }
    }

    /// Whether a follower waits for an offer, and no snapshot on the disk will do.
    pub(super) fn lacks_checkpoint_to_offer(&self) -> bool {
        let snapshots = &self.snapshots;
        let offered = snapshots.uploads.checkpoint.iter().map(|checkpoint| &checkpoint.saved);
        snapshots.uploads.needing_offer().next().is_some()
            && !offered.chain(&snapshots.newest).any(|saved| self.can_offer(saved))
    }

    /// The index of the checkpoint that followers fetch, or are about to.
    pub(super) fn offered_index(&self) -> Option<u64> {
        let snapshots = &self.snapshots;
        let offered = snapshots.uploads.checkpoint.iter().map(|checkpoint| &checkpoint.saved);
        let drafted = snapshots.draft.iter().map(|draft| &draft.saved);
        let mut candidates = offered.chain(&snapshots.newest).chain(drafted);
        let is_needed = !snapshots.uploads.followers.is_empty();
        candidates.find(|saved| is_needed && self.can_offer(saved)).map(|saved| saved.last.index)
    }

    /// Shows the followers that wait for an offer why there is none.
    pub(super) fn offer_failed(&mut self, cause: &str, fx: &mut Effects<'_>) {
        for (id, follower) in &mut self.snapshots.uploads.followers {
            if follower.stage == Stage::NeedsOffer {
                follower.fail(*id, format!("the leader cannot prepare a checkpoint: {cause}"), fx);
                // The next report leads to the next attempt.
                follower.stage = Stage::Unknown;
                self.changed = true;
            }
        }
    }

    /// Whether the log continues a snapshot, and the followers that wait are members in it.
    fn can_offer(&self, saved: &Saved) -> bool {
        let has = |id| saved.conf.voters.contains(&id) || saved.conf.learners.contains(&id);
        saved.last.index >= self.raft.log().base().index
            && self.snapshots.uploads.needing_offer().all(has)
    }

    /// Adds the followers that have come to need a large snapshot, and forgets those that are done.
    fn track_followers(&mut self, now: Instant) {
        let (wanting, is_large) = (self.raft.wanting_snapshot(), self.has_large_state());
        let patience = self.config.election_timeout * SILENT_TIMEOUTS;
        let uploads = &mut self.snapshots.uploads;
        let before = uploads.followers.len();
        uploads.followers.retain(|id, follower| {
            let Some(progress) = self.raft.followed(*id) else { return false };
            let is_done = match follower.stage {
                Stage::Fetching(index) if progress.matched >= index => {
                    self.raft.catches_up_from(*id, index);
                    true
                }
                Stage::Fetching(_) => false,
                Stage::NeedsWhole => !wanting.contains(id),
                Stage::Unknown | Stage::NeedsOffer | Stage::NeedsUpgrade => {
                    progress.feed == Feed::Log
                }
            };
            !is_done && now.since(follower.heard) < patience
        });
        self.changed |= uploads.followers.len() != before;
        for id in wanting {
            match uploads.followers.get_mut(&id) {
                // Its download has failed, or the offer was lost.
                Some(follower) if matches!(follower.stage, Stage::Fetching(_)) => {
                    follower.stage = Stage::Unknown;
                }
                None if is_large => {
                    uploads.followers.insert(id, Follower::new(now));
                    self.changed = true;
                }
                Some(_) | None => {}
            }
        }
        if uploads.followers.is_empty() {
            uploads.checkpoint = None;
        }
    }

    fn ask_for_reports(&mut self, now: Instant, fx: &mut Effects<'_>) {
        for (id, follower) in &mut self.snapshots.uploads.followers {
            if follower.call.is_some() || now < follower.ask_at {
                continue;
            }
            follower.ask_at = now + self.config.election_timeout;
            let urls = self.state.cluster.members.get(id).map_or(&[][..], |m| &m.peer_urls);
            let Some(url) = urls.get(follower.failures % urls.len().max(1)) else { continue };
            let timeout = request_timeout(&self.config);
            let request = Call::get(format!("{url}{STATUS_PATH}"), Role::Peer, timeout);
            let call = fx.call();
            follower.call = Some(call);
            fx.out.push(Output::Http { call, request });
        }
    }

    /// Handles the answer to a call, if it is the report of a follower.
    pub(super) fn handle_report(
        &mut self,
        now: Instant,
        call: CallId,
        result: &Result<Answer, String>,
        fx: &mut Effects<'_>,
    ) {
        let followers = &mut self.snapshots.uploads.followers;
        let Some((&id, follower)) = followers.iter_mut().find(|(_, f)| f.call == Some(call)) else {
            return;
        };
        follower.call = None;
        self.changed = true;
        let report = match read_report(id, result) {
            Ok(Some(report)) => report,
            Ok(None) => {
                let keys = self.state.keys.as_image();
                follower.heard = now;
                // The long values alone may show that encoding the state is no use.
                if keys.bytes() - keys.index_bytes() >= FRAME_MAX {
                    follower.needs_upgrade(id, fx);
                } else if follower.stage != Stage::NeedsUpgrade {
                    follower.stage = Stage::NeedsWhole;
                }
                return;
            }
            Err(cause) => {
                follower.failures += 1;
                return follower.fail(id, format!("the follower does not report: {cause}"), fx);
            }
        };
        follower.heard = now;
        match follower.stage {
            Stage::Fetching(index) if report.status.index == index => {
                let is_news = report.status.failure != follower.status.failure;
                follower.status = report.status;
                if is_news || now.since(follower.noted) >= NOTE_INTERVAL {
                    follower.noted = now;
                    follower.note(id, fx);
                }
            }
            Stage::Fetching(_) | Stage::NeedsOffer => {}
            Stage::Unknown | Stage::NeedsWhole | Stage::NeedsUpgrade => {
                follower.stage = Stage::NeedsOffer;
                if let Some(cause) = report.status.failure {
                    follower.status.received = report.status.received;
                    follower.fail(id, cause, fx);
                }
                if let Some(name) = report.damaged {
                    self.verify_offered(&name, fx);
                }
            }
        }
    }

    /// Finds out whether the damage that a follower has seen is on this member's disk.
    fn verify_offered(&mut self, name: &str, fx: &mut Effects<'_>) {
        let uploads = &mut self.snapshots.uploads;
        let Some(checkpoint) = &uploads.checkpoint else { return };
        let segment = SegmentId::parse(name);
        let work = match (segment, checkpoint.files.get(name)) {
            (Some(id), Some(file)) => {
                WorkKind::Verify { id, segment: file.clone(), relocates: None }
            }
            (Some(_), None) => return,
            (None, _) => WorkKind::VerifySnapshot(checkpoint.snapshot_file.clone()),
        };
        if !planted!(OfferDamagedFileAgain) {
            uploads.verifying = Some((fx.compute(work), path(&checkpoint.saved, segment)));
        }
    }

    /// Begins to read the files of the last snapshot, if a follower waits and they will do.
    fn read_checkpoint(&mut self, fx: &mut Effects<'_>) {
        let uploads = &self.snapshots.uploads;
        let has_one = uploads.checkpoint.as_ref().is_some_and(|old| self.can_offer(&old.saved));
        if has_one || uploads.needing_offer().next().is_none() {
            return;
        }
        let Some(saved) = self.snapshots.newest.as_ref().filter(|new| self.can_offer(new)) else {
            return;
        };
        let segments = saved.catalog.as_deref().into_iter().flat_map(Catalog::files);
        let read = |segment| {
            let ticket = fx.script.ticket();
            fx.script.push(Op::Read { path: path(saved, segment).into(), ticket });
            (ticket, segment)
        };
        let reading = segments.map(|(id, _)| Some(id)).chain([None]).map(read).collect();
        self.snapshots.uploads.checkpoint = Some(Checkpoint {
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
        completion: Completion<'_>,
        fx: &mut Effects<'_>,
    ) {
        match completion {
            Completion::Disk(done) => self.handle_file_read(done, fx),
            Completion::Work(call, outcome) => {
                let verifying = &mut self.snapshots.uploads.verifying;
                if let Some((_, path)) = verifying.take_if(|(asked, _)| *asked == call)
                    && !matches!(outcome, OutcomeKind::Intact(true))
                {
                    self.exit_for_damage(&path);
                }
            }
        }
    }

    fn handle_file_read(&mut self, done: &Done, fx: &mut Effects<'_>) {
        let Some(checkpoint) = &mut self.snapshots.uploads.checkpoint else { return };
        let Some(segment) = checkpoint.reading.remove(&done.ticket) else { return };
        let own = self.state.cluster.members.get(&self.owner.member);
        let urls = own.into_iter().flat_map(|own| &own.peer_urls).map(|url| url.as_str().into());
        let is_usable = match &done.result {
            Ok(Found::Bytes(file)) => checkpoint.add(segment, file, urls),
            Err(error) if error.kind.is_lack() => {
                self.snapshots.uploads.checkpoint = None;
                return self.offer_failed(&error.message, fx);
            }
            Err(error) if error.kind != DiskErrorKind::NotFound => {
                return self.fault("reading a snapshot failed", error);
            }
            Ok(_) | Err(_) => false,
        };
        if !is_usable {
            let path = path(&checkpoint.saved, segment);
            self.exit_for_damage(&path);
        }
    }

    fn make_offers(&mut self, fx: &mut Effects<'_>) {
        let Some(checkpoint) = &self.snapshots.uploads.checkpoint else { return };
        let is_ready = checkpoint.reading.is_empty()
            && self.snapshots.uploads.verifying.is_none()
            && self.can_offer(&checkpoint.saved);
        let Some(offer) = checkpoint.offer.as_ref().filter(|_| is_ready) else { return };
        let wanting = self.raft.wanting_snapshot();
        let Saved { last, conf, .. } = &checkpoint.saved;
        // The view must have the files before a follower asks for them, which takes a round trip.
        for (id, follower) in &mut self.snapshots.uploads.followers {
            if follower.stage != Stage::NeedsOffer || !wanting.contains(id) {
                continue;
            }
            let snapshot = Snapshot { last: *last, conf: conf.clone(), data: offer.to_data() };
            self.raft.send_snapshot_to(*id, snapshot);
            follower.stage = Stage::Fetching(last.index);
            self.changed = true;
            if follower.status.index != last.index {
                let (index, total) = (last.index, offer.total());
                follower.status = TransferStatus { index, total, ..TransferStatus::default() };
                follower.note(*id, fx);
            }
        }
    }
}

impl Checkpoint {
    /// Adds the content of a segment, or of the snapshot file. Returns false if it is cut off.
    fn add(
        &mut self,
        segment: Option<SegmentId>,
        file: &Bytes,
        urls: impl Iterator<Item = String>,
    ) -> bool {
        let mut segments = self.saved.catalog.as_deref().into_iter().flat_map(Catalog::files);
        let files = Arc::make_mut(&mut self.files);
        if let Some(id) = segment {
            files.insert(id.name(), file.clone());
            return segments.any(|listed| listed == (id, file.len() as u64));
        }
        let Some((info, data)) = snap::data_of(file, &self.saved.conf) else { return false };
        let offer = Offer::new(urls.collect(), info, segments);
        files.insert(offer.data_name(self.saved.last.index), data);
        self.snapshot_file = file.clone();
        self.offer = Some(offer);
        true
    }
}

/// The path of a segment, or of the snapshot file.
fn path(saved: &Saved, segment: Option<SegmentId>) -> String {
    segment.map_or_else(|| snap::path(saved.last, "snap"), SegmentId::path)
}

/// The report of the member `id`. `None` if the member does not know the resource.
fn read_report(id: MemberId, result: &Result<Answer, String>) -> Result<Option<Report>, String> {
    let answer = result.as_ref()?;
    match answer.status {
        200 => match serde_json::from_slice::<Report>(&answer.body) {
            Ok(report) if report.member == id => Ok(Some(report)),
            Ok(report) => Err(format!("member {} answers at its URL", report.member)),
            Err(error) => Err(error.to_string()),
        },
        404 => Ok(None),
        _ => Err(answer.outline()),
    }
}
