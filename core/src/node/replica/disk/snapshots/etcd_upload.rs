//! The leader's side of [snapshot transfers to etcd](crate::peer::etcd_transfer) while the cluster
//! is migrating.
//!
//! The driver streams the state of one view, so a transfer needs no checkpoint, and runs beside any
//! other job. The leader keeps the log after that state until the follower has acknowledged it.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use super::download::NOTE_INTERVAL;
use crate::base::id::{LogId, MemberId};
use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::base::transfer::{EtcdSnapshotOrder, TransferDirection, TransferStatus};
use crate::interface::Effects;
use crate::node::replica::context::Context;
use crate::raft::ConfState;

/// How long the leader waits for a report of the driver, and for the follower's acknowledgement.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);

/// After each further failure the delay doubles, up to this many times. An attempt is expensive.
const MAX_DOUBLINGS: u32 = 4;

/// The followers that run etcd, and need a snapshot.
#[derive(Clone, Debug, Default)]
pub(crate) struct EtcdUploads {
    followers: BTreeMap<MemberId, EtcdUpload>,
    /// The transfers that begin with the next view.
    orders: Vec<EtcdSnapshotOrder>,
}

#[derive(Clone, Debug)]
struct EtcdUpload {
    id: u64,
    term: u64,
    stage: EtcdUploadStage,
    /// When the stage ends, unless something happens first.
    due: Instant,
    failures: u32,
    status: TransferStatus,
    logged_at: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EtcdUploadStage {
    Sending,
    /// The follower has the snapshot, but has not acknowledged it.
    Delivered,
    /// The next attempt waits for the backoff.
    Failed,
}

impl EtcdUploads {
    pub(super) fn is_empty(&self) -> bool {
        self.followers.is_empty()
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.followers.values().map(|upload| upload.due).min()
    }

    pub(super) fn statuses(&self) -> impl Iterator<Item = (MemberId, TransferStatus)> {
        self.followers.iter().map(|(id, upload)| (*id, upload.status.clone()))
    }

    pub(crate) fn take_orders(&mut self) -> Vec<EtcdSnapshotOrder> {
        core::mem::take(&mut self.orders)
    }

    /// The indexes after which the followers will need the log.
    pub(super) fn indexes(&self) -> impl Iterator<Item = u64> {
        let active = self.followers.values().filter(|it| it.stage != EtcdUploadStage::Failed);
        active.map(|upload| upload.status.index)
    }

    /// Ends the finished transfers, and begins one for each of the `targets` that has none.
    pub(super) fn run(&mut self, cx: &mut Context, targets: &[MemberId], fx: &mut Effects<'_>) {
        let before = self.followers.len();
        self.followers.retain(|id, upload| upload.advance(cx, *id, targets.contains(id), fx));
        cx.view_dirty |= self.followers.len() != before;
        for &to in targets {
            let previous = self.followers.get(&to);
            if previous.is_some_and(|it| it.stage != EtcdUploadStage::Failed || cx.now < it.due) {
                continue;
            }
            let (id, term) = (fx.next_call().0, cx.raft.term());
            let last = LogId { term: cx.state.term, index: cx.raft.applied_index() };
            let ConfState { voters, learners } = cx.raft.conf().into();
            let from = cx.owner.member;
            self.orders.push(EtcdSnapshotOrder { id, from, to, term, last, voters, learners });
            cx.raft.record_snapshot_sent(to, last.index);
            cx.view_dirty = true;
            let upload = EtcdUpload {
                id,
                term,
                stage: EtcdUploadStage::Sending,
                due: cx.now + SILENCE_TIMEOUT,
                failures: previous.map_or(0, |previous| previous.failures),
                status: TransferStatus { index: last.index, ..Default::default() },
                logged_at: cx.now,
            };
            self.followers.insert(to, upload);
        }
    }

    /// Records the driver's progress. Fails if the transfer is no longer wanted.
    pub(crate) fn handle_progress(
        &mut self,
        cx: &mut Context,
        id: u64,
        (sent, total): (u64, u64),
        fx: &mut Effects<'_>,
    ) -> Result<(), String> {
        let (to, upload) = self.sending(id).ok_or("the follower no longer needs this snapshot")?;
        let is_first = upload.status.total == 0 && total > 0;
        (upload.status.received, upload.status.total) = (sent, total);
        upload.due = cx.now + SILENCE_TIMEOUT;
        cx.view_dirty = true;
        if is_first || cx.now.since(upload.logged_at) >= NOTE_INTERVAL {
            upload.logged_at = cx.now;
            upload.log_progress(to, fx);
        }
        Ok(())
    }

    /// Records how the driver's request has ended.
    pub(crate) fn handle_sent(
        &mut self,
        cx: &mut Context,
        id: u64,
        result: Result<(), String>,
        fx: &mut Effects<'_>,
    ) {
        let Some((to, upload)) = self.sending(id) else { return };
        if let Err(cause) = result {
            return upload.fail(cx, to, cause, fx);
        }
        upload.stage = EtcdUploadStage::Delivered;
        upload.due = cx.now + SILENCE_TIMEOUT;
        upload.status.received = upload.status.total;
        // Raft may have given up on a long transfer in the meantime.
        cx.raft.record_snapshot_sent(to, upload.status.index);
        cx.raft.snapshot_ended(to, true);
        cx.view_dirty = true;
    }

    fn sending(&mut self, id: u64) -> Option<(MemberId, &mut EtcdUpload)> {
        let mut all = self.followers.iter_mut().map(|(to, upload)| (*to, upload));
        all.find(|(_, upload)| upload.id == id && upload.stage == EtcdUploadStage::Sending)
    }
}

impl EtcdUpload {
    /// Returns false once the transfer is over. `is_target`: whether Raft asks for a snapshot.
    fn advance(
        &mut self,
        cx: &mut Context,
        to: MemberId,
        is_target: bool,
        fx: &mut Effects<'_>,
    ) -> bool {
        let progress = cx.raft.follower_status(to).filter(|_| cx.raft.term() == self.term);
        let Some(progress) = progress else { return false };
        let index = self.status.index;
        if progress.matched >= index {
            cx.raft.record_installed_snapshot(to, index);
            return false;
        }
        let is_due = cx.now >= self.due;
        match self.stage {
            EtcdUploadStage::Sending if is_due => self.fail(cx, to, "it was not sent".into(), fx),
            // Raft takes a snapshot for lost after a fixed time, but this one is still on its way.
            EtcdUploadStage::Sending if is_target => cx.raft.record_snapshot_sent(to, index),
            EtcdUploadStage::Sending => {}
            EtcdUploadStage::Delivered if is_due || is_target => {
                self.fail(cx, to, "the follower has not installed it".into(), fx);
            }
            EtcdUploadStage::Delivered => {}
            EtcdUploadStage::Failed => return is_target || !is_due,
        }
        true
    }

    fn fail(&mut self, cx: &mut Context, to: MemberId, cause: String, fx: &mut Effects<'_>) {
        self.stage = EtcdUploadStage::Failed;
        self.due = cx.now + cx.config.election_timeout * (1 << self.failures.min(MAX_DOUBLINGS));
        self.failures = self.failures.saturating_add(1);
        self.status.failure = Some(cause);
        self.log_progress(to, fx);
        cx.raft.snapshot_ended(to, false);
        cx.view_dirty = true;
    }

    fn log_progress(&self, peer: MemberId, fx: &mut Effects<'_>) {
        let status = self.status.clone();
        fx.log(Note::CheckpointTransfer { direction: TransferDirection::Sending, peer, status });
    }
}
