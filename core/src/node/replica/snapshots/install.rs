//! Replaces a follower's state by the leader's, which comes in one message or is downloaded.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::mem;

use super::SnapshotJob;
use super::download::{Download, DownloadError, DownloadSource};
use crate::base::error::Refusal;
use crate::base::http::CallResponse;
use crate::base::id::{CallId, LogId, MemberId};
use crate::base::note::Note;
use crate::base::time::Instant;
use crate::interface::{Effects, Exit, Output, Task};
use crate::node::replica::{Replica, request_timeout};
use crate::peer::transfer::CheckpointOffer;
use crate::raft::Snapshot;
use crate::storage::checkpoint::{Completion, LoadedSnapshot};
use crate::storage::dump::{self, StateSnapshot};
use crate::storage::snap::SnapshotWriter;
use crate::storage::wal::SnapshotMark;

impl Replica {
    /// Records who has sent a snapshot, unless Raft ignores it because another is being installed. The
    /// leader may change before the installation can begin.
    pub(in crate::node::replica) const fn record_snapshot_sender(
        &mut self,
        from: MemberId,
        term: u64,
    ) {
        if !self.raft.is_installing() {
            self.snapshots.sender = (from, term);
        }
    }

    /// Begins to install a snapshot from the leader.
    pub(super) fn begin_install(&mut self, now: Instant, snapshot: Snapshot, fx: &mut Effects<'_>) {
        if snapshot.data == dump::ETCD_V3 {
            self.refuse_etcd_v3(snapshot.last);
        } else if CheckpointOffer::is_offer(&snapshot.data) {
            self.begin_download(now, snapshot, fx);
        } else {
            let call = fx.next_call();
            fx.out.push(Output::Compute { call, task: Task::Decode(snapshot.data.clone()) });
            self.snapshots.job = SnapshotJob::Decoding { call, snapshot: Box::new(snapshot) };
        }
    }

    /// Ends the process, because the leader is etcd and has v3 data. Without that data, this member
    /// would serve an empty keyspace, and as the leader erase the data of other members.
    fn refuse_etcd_v3(&mut self, last: LogId) {
        let refusal = Refusal::new(format!(
            "cannot install the snapshot at index {}: the etcd cluster has v3 data",
            last.index
        ))
        .hint("among members of etcd, Quorate replicates only the v2 API; nothing was installed")
        .hint("remove this member from the cluster, and move the data with 'quorate import'");
        self.exit = Some(Exit::Fault(refusal));
    }

    /// Saves a snapshot that came in one message, if it could be decoded.
    pub(super) fn handle_decoded(
        &mut self,
        now: Instant,
        call: CallId,
        state: Result<StateSnapshot, String>,
        fx: &mut Effects<'_>,
    ) {
        match (mem::take(&mut self.snapshots.job), state) {
            (SnapshotJob::Decoding { call: expected, snapshot }, Ok(state)) if expected == call => {
                let saver = SnapshotWriter::start(self.owner, &snapshot, fx.ops);
                let replaces = Some(Box::new((*snapshot, state)));
                self.snapshots.job = SnapshotJob::Saving { saver, replaces };
            }
            (SnapshotJob::Decoding { call: expected, .. }, Err(cause)) if expected == call => {
                self.abort_install(now, cause, fx);
            }
            (job, _) => self.snapshots.job = job,
        }
    }

    pub(super) fn abort_install(&mut self, now: Instant, cause: String, fx: &mut Effects<'_>) {
        fx.note(Note::SnapshotFailed { cause });
        self.raft.not_installed(now);
    }

    fn begin_download(&mut self, now: Instant, snapshot: Snapshot, fx: &mut Effects<'_>) {
        let Some(offer) = CheckpointOffer::from_data(&snapshot.data) else {
            return self.abort_install(now, "the leader's offer is malformed".into(), fx);
        };
        let (leader, term) = self.snapshots.sender;
        let source = DownloadSource {
            leader,
            term,
            owner: self.owner,
            incarnation: self.data_loss.incarnation(),
            timeout: request_timeout(&self.config),
            min_chunk: self.config.bounds.segment_chunk(),
        };
        let download = Download::begin(now, snapshot, offer, source, &mut self.snapshots.files, fx);
        self.snapshots.failed_download = None;
        self.snapshots.job = SnapshotJob::Downloading(Box::new(download));
        self.view_dirty = true;
        self.run_download(now, fx);
    }

    /// Continues the download, unless its leader was replaced. The next one makes an offer of its own.
    pub(super) fn run_download(&mut self, now: Instant, fx: &mut Effects<'_>) {
        let SnapshotJob::Downloading(download) = &mut self.snapshots.job else { return };
        if download.is_outdated_in(self.raft.term()) && !planted!(FetchFromFormerLeader) {
            return self.abort_download(now, &DownloadError::LeaderChanged, fx);
        }
        download.advance(now, fx);
    }

    /// Handles the answer to a call, if it is a chunk of the download.
    pub(super) fn handle_chunk(
        &mut self,
        now: Instant,
        call: CallId,
        result: &Result<CallResponse, String>,
        fx: &mut Effects<'_>,
    ) {
        let SnapshotJob::Downloading(download) = &mut self.snapshots.job else { return };
        self.view_dirty = true;
        if let Err(error) = download.handle_response(now, call, result, fx) {
            self.abort_download(now, &error, fx);
        }
    }

    /// Handles a completion during the download, and installs the checkpoint after the last.
    pub(super) fn handle_downloaded(
        &mut self,
        now: Instant,
        completion: Completion<'_>,
        fx: &mut Effects<'_>,
    ) {
        let SnapshotJob::Downloading(download) = &mut self.snapshots.job else { return };
        match download.handle(completion, &mut self.snapshots.files, fx) {
            Ok(None) => {}
            Ok(Some((snapshot, content))) => self.install(now, &snapshot, content, fx),
            Err(error) => self.abort_download(now, &error, fx),
        }
    }

    /// Ends the download. Its complete segments stay, so the next one resumes.
    fn abort_download(&mut self, now: Instant, error: &DownloadError, fx: &mut Effects<'_>) {
        let SnapshotJob::Downloading(download) = mem::take(&mut self.snapshots.job) else { return };
        if let DownloadError::Disk(error) = error {
            if !self.handle_snapshot_error(error, fx) {
                return;
            }
            self.stall(error.kind);
        }
        self.snapshots.failed_download =
            Some(download.abandon(error, &mut self.snapshots.files, fx));
        self.raft.not_installed(now);
        self.view_dirty = true;
    }

    /// Installs a snapshot that came in one message, and is durable.
    pub(super) fn install_whole(
        &mut self,
        now: Instant,
        snapshot: &Snapshot,
        state: StateSnapshot,
        fx: &mut Effects<'_>,
    ) {
        let len = snapshot.data.len() as u64;
        self.install(
            now,
            snapshot,
            LoadedSnapshot { state, catalog: None, dropped: Vec::new(), len },
            fx,
        );
    }

    fn install(
        &mut self,
        now: Instant,
        snapshot: &Snapshot,
        content: LoadedSnapshot,
        fx: &mut Effects<'_>,
    ) {
        self.raft.installed(now, snapshot);
        let state = self.snapshots.set_base(snapshot.last, snapshot.conf.clone(), content);
        self.snapshots.files.drop_fallback();
        self.snapshots.failed_download = None;
        self.mark_snapshot(SnapshotMark::Installed(snapshot.last), fx);
        self.state.replace(state, snapshot.last.term, &mut self.replies);
        self.restore_clock(now);
        self.view_dirty = true;
        self.background.retry_publish(now);
        if self.state.cluster.removed.contains(&self.owner.member) {
            self.stop.mark_removed(now);
        }
        let store_index = self.state.store.as_image().index();
        fx.note(Note::Applied { last: snapshot.last, store_index });
    }
}
