//! Installs the leader's snapshot on a follower, from a single message or from a download.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use core::mem;

use super::download::{Download, DownloadError, DownloadSource};
use super::{Installed, SnapshotJob, Snapshots};
use crate::base::error::Refusal;
use crate::base::http::CallResponse;
use crate::base::http::call_error::CallError;
use crate::base::id::{CallId, LogId, MemberId};
use crate::base::note::Note;
use crate::base::thresholds::Threshold;
use crate::interface::{Effects, Exit, Task};
use crate::node::replica::context::Context;
use crate::node::replica::disk::durable_log::DurableLog;
use crate::peer::transfer::CheckpointOffer;
use crate::raft::Snapshot;
use crate::state::cluster::identity::Incarnation;
use crate::storage::checkpoint::{Completion, LoadedSnapshot};
use crate::storage::dump::{self, StateSnapshot};
use crate::storage::error::DecodeError;
use crate::storage::snap::SnapshotWriter;
use crate::storage::wal::SnapshotMark;

impl Snapshots {
    /// Records the sender of a snapshot, because the leader may change before the installation
    /// begins. Raft ignores a snapshot while another is being installed.
    pub(crate) const fn record_sender(&mut self, cx: &Context, from: MemberId, term: u64) {
        if !cx.raft.is_installing() {
            self.sender = (from, term);
        }
    }

    pub(super) fn begin_install(
        &mut self,
        cx: &mut Context,
        log: &mut DurableLog,
        snapshot: Snapshot,
        incarnation: Incarnation,
        fx: &mut Effects<'_>,
    ) {
        if snapshot.data == dump::ETCD_V3 {
            cx.exit = Some(refuse_etcd_v3(snapshot.last, "the etcd cluster has v3 data"));
        } else if snapshot.data == dump::ETCD_SPOOLED {
            self.begin_conversion(cx, snapshot.last, fx);
        } else if CheckpointOffer::is_offer(&snapshot.data) {
            self.begin_download(cx, log, snapshot, incarnation, fx);
        } else {
            let call = fx.run(Task::Decode(snapshot.data.clone()));
            self.job = SnapshotJob::Decoding { call, snapshot: Box::new(snapshot) };
        }
    }

    /// Saves a snapshot that came in one message, if it could be decoded.
    pub(crate) fn handle_decoded(
        &mut self,
        cx: &mut Context,
        call: CallId,
        state: Result<StateSnapshot, DecodeError>,
        fx: &mut Effects<'_>,
    ) {
        match (mem::take(&mut self.job), state) {
            (SnapshotJob::Decoding { call: expected, snapshot }, Ok(state)) if expected == call => {
                let saver = SnapshotWriter::start(cx.owner, &snapshot, fx.ops);
                self.job = SnapshotJob::SavingDecoded { saver, snapshot, state };
            }
            (SnapshotJob::Decoding { call: expected, .. }, Err(cause)) if expected == call => {
                abort_install(cx, format!("{cause}"), fx);
            }
            (job, _) => self.job = job,
        }
    }

    fn begin_download(
        &mut self,
        cx: &mut Context,
        log: &mut DurableLog,
        snapshot: Snapshot,
        incarnation: Incarnation,
        fx: &mut Effects<'_>,
    ) {
        let Some(offer) = CheckpointOffer::from_data(&snapshot.data) else {
            return abort_install(cx, "the leader's offer is malformed".into(), fx);
        };
        let (leader, term) = self.sender;
        let source = DownloadSource {
            leader,
            term,
            owner: cx.owner,
            incarnation,
            timeout: cx.request_timeout(),
            min_chunk: cx.thresholds().segment_chunk(),
            has_room: has_room_for_second_store(cx),
        };
        let download = Download::begin(cx.now, snapshot, offer, source, &mut self.files, fx);
        self.failed_download = None;
        self.job = SnapshotJob::Downloading(Box::new(download));
        cx.view_dirty = true;
        self.run_download(cx, log, fx);
    }

    /// Continues the download, unless the leader has changed. A new leader makes its own offer.
    pub(super) fn run_download(
        &mut self,
        cx: &mut Context,
        log: &mut DurableLog,
        fx: &mut Effects<'_>,
    ) {
        let SnapshotJob::Downloading(download) = &mut self.job else { return };
        plant!(FetchFromFormerLeader, return download.advance(cx.now, &cx.links.url_choice, fx));
        if download.is_outdated_in(cx.raft.term()) {
            return self.abort_download(cx, log, &DownloadError::LeaderChanged, fx);
        }
        download.advance(cx.now, &cx.links.url_choice, fx);
    }

    /// Handles the response to a call, if it is a chunk of the download.
    pub(crate) fn handle_chunk(
        &mut self,
        cx: &mut Context,
        log: &mut DurableLog,
        call: CallId,
        result: &Result<CallResponse, CallError>,
        fx: &mut Effects<'_>,
    ) {
        let SnapshotJob::Downloading(download) = &mut self.job else { return };
        cx.view_dirty = true;
        if let Err(error) = download.handle_response(cx.now, call, result, fx) {
            self.abort_download(cx, log, &error, fx);
        }
    }

    /// Handles a completion during the download, and installs the checkpoint after the last.
    pub(super) fn handle_downloaded(
        &mut self,
        cx: &mut Context,
        log: &mut DurableLog,
        completion: Completion<'_>,
        fx: &mut Effects<'_>,
    ) -> Option<Installed> {
        let SnapshotJob::Downloading(download) = &mut self.job else { return None };
        match download.handle(completion, &mut self.files, fx) {
            Ok(loaded) => {
                loaded.map(|(snapshot, content)| self.install(cx, log, &snapshot, content, fx))
            }
            Err(error) => {
                self.abort_download(cx, log, &error, fx);
                None
            }
        }
    }

    /// The last entry of a verified checkpoint that only a start has the memory to load.
    pub(crate) fn unloaded_download(&self) -> Option<LogId> {
        match &self.job {
            SnapshotJob::Downloading(download) => download.awaits_mark(),
            _ => None,
        }
    }

    /// Makes that checkpoint the base of the log on the disk. Raft keeps the old log until the restart, and
    /// appends nothing to it. It has acknowledged no entry of the checkpoint, so it may still vote by that log.
    pub(crate) fn mark_download(
        &mut self,
        cx: &Context,
        log: &mut DurableLog,
        fx: &mut Effects<'_>,
    ) {
        if let SnapshotJob::Downloading(download) = &mut self.job
            && let Some(last) = download.awaits_mark()
        {
            download.record_mark(log.write_mark(cx, SnapshotMark::Installed(last), fx.ops));
        }
    }

    /// Aborts the download. Its complete segments stay, so that the next download resumes.
    fn abort_download(
        &mut self,
        cx: &mut Context,
        log: &mut DurableLog,
        error: &DownloadError,
        fx: &mut Effects<'_>,
    ) {
        if matches!(&self.job, SnapshotJob::Downloading(download) if download.is_marked()) {
            // The old log cannot continue. A start verifies the files again, and repairs them.
            let refusal = Refusal::new(format!("cannot install the leader's snapshot: {error}"));
            cx.exit = Some(Exit::Fault(refusal.hint("start the member again")));
            return;
        }
        let SnapshotJob::Downloading(download) = mem::take(&mut self.job) else { return };
        if let DownloadError::Disk(error) = error {
            if !self.handle_snapshot_error(cx, log, error, fx) {
                return;
            }
            log.stall(cx, error.kind);
        }
        self.failed_download = Some(download.abandon(error, &mut self.files, fx));
        cx.raft.not_installed(cx.now);
        cx.view_dirty = true;
    }

    /// Makes a durable snapshot from the leader the base of the log.
    pub(super) fn install(
        &mut self,
        cx: &mut Context,
        log: &mut DurableLog,
        snapshot: &Snapshot,
        content: LoadedSnapshot,
        fx: &mut Effects<'_>,
    ) -> Installed {
        cx.raft.installed(cx.now, snapshot);
        let state = self.set_base(snapshot.last, snapshot.conf.clone(), content);
        self.files.drop_fallback();
        self.failed_download = None;
        self.mark_snapshot(cx, log, SnapshotMark::Installed(snapshot.last), fx);
        (snapshot.last, state)
    }
}

fn has_room_for_second_store(cx: &Context) -> bool {
    let bytes = cx.state.store.as_image().bytes() + cx.state.keys.as_image().memory_bytes();
    let (thresholds, limit) = (cx.thresholds(), Threshold::ReplacedStoreBytes);
    !thresholds
        .mark_if(limit, bytes > thresholds.bytes(limit) || !cx.config.host.has_room_beside(bytes))
}

pub(super) fn abort_install(cx: &mut Context, cause: String, fx: &mut Effects<'_>) {
    fx.log(Note::SnapshotFailed { cause });
    cx.raft.not_installed(cx.now);
}

/// The exit for a snapshot with v3 data from an unsupported release of etcd. Without that data, this
/// member would serve an empty keyspace, and as the leader erase the data of other members.
pub(super) fn refuse_etcd_v3(last: LogId, cause: &str) -> Exit {
    let refusal = Refusal::new(format!("cannot install the snapshot at index {}: {cause}", last.index))
    .hint("Quorate replicates v3 data only among etcd 3.5 to 3.7; nothing was installed")
    .hint("remove this member from the cluster; then upgrade etcd 3.4 to 3.5, or move the data with 'quorate import'");
    Exit::Fault(refusal)
}
