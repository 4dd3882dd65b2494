//! Spools the database of a snapshot from etcd to the data directory, while it arrives.
//!
//! Each chunk is synced before the driver gets its response. That is the back pressure, and it keeps
//! dirty pages from filling the memory. Once the body is complete, Raft gets the message, and the
//! snapshot is [converted](super::convert).

use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::String;

use bytes::Bytes;

use super::download::NOTE_INTERVAL;
use super::{SnapshotJob, Snapshots};
use crate::base::disk::{FileId, Op, OpResult, Ticket};
use crate::base::id::{ClientId, MemberId};
use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::base::transfer::{TransferDirection, TransferStatus};
use crate::interface::{Effects, Response};
use crate::node::replica::context::Context;
use crate::node::replica::disk::durable_log::DurableLog;
use crate::peer::transfer::TransferReport;
use crate::proto::bbolt::read::declared_size;
use crate::raft::{Body, Message, Snapshot};
use crate::state::cluster::identity::Introduction;
use crate::state::cluster::mode::ClusterMode;
use crate::storage::dump;
use crate::storage::etcd_snapshot::is_supported;
use crate::storage::snap::SPOOL;

/// A transfer ends if the driver has reported nothing for this long, and waits for no response.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);

const NOT_RECEIVING: &str = "this transfer has failed, or a later snapshot has replaced it";

/// A snapshot from etcd, from its first byte until it is installed.
#[derive(Clone, Debug)]
pub(super) struct Spool {
    id: u64,
    pub(super) from: MemberId,
    term: u64,
    pub(super) intro: Introduction,
    /// Its data is the dump of the v2 store.
    pub(super) snapshot: Snapshot,
    /// `None` once the body is complete.
    file: Option<FileId>,
    /// Whether the conversion has begun, and may have written segments.
    pub(super) is_converting: bool,
    /// The requests that wait for a sync.
    syncs: VecDeque<(Ticket, ClientId)>,
    /// The request that waits for the installation.
    client: Option<ClientId>,
    pub(super) status: TransferStatus,
    active_at: Instant,
    logged_at: Instant,
}

impl Spool {
    pub(super) fn deadline(&self) -> Option<Instant> {
        (self.file.is_some() && self.syncs.is_empty()).then(|| self.active_at + IDLE_TIMEOUT)
    }

    pub(super) const fn is_complete(&self) -> bool {
        self.file.is_none()
    }

    fn log_progress(&self, fx: &mut Effects<'_>) {
        let (direction, status) = (TransferDirection::Receiving, self.status.clone());
        fx.log(Note::CheckpointTransfer { direction, peer: self.from, status });
    }
}

impl Snapshots {
    /// Creates the spool file, unless this member takes no such snapshot now.
    pub(crate) fn begin_spool(
        &mut self,
        cx: &mut Context,
        id: u64,
        message: Message,
        intro: Introduction,
        fx: &mut Effects<'_>,
    ) -> Result<(), String> {
        let Message { from, to, term, body: Body::Snapshot(snapshot) } = message else {
            return Err("the message is not a snapshot".into());
        };
        if to != cx.owner.member {
            return Err(format!("the snapshot is for member {to}"));
        }
        if !intro.server.is_some_and(is_supported) {
            return Err("only etcd 3.5 to 3.7 can send v3 data".into());
        }
        check_acceptable(cx, term)?;
        if self.spool.as_ref().is_some_and(|first| first.term > term) {
            return Err("a later leader is sending a snapshot".into());
        }
        // A leader sends one snapshot at a time, so it has given up on the first.
        self.close_spool(cx, Err("a later snapshot has replaced it".into()), fx);
        if matches!(self.job, SnapshotJob::Idle) {
            // A crash during a conversion leaves segments, whose space is needed now.
            self.files.remove_unlisted(&Default::default(), fx.ops);
        }
        let file = fx.ops.file();
        fx.ops.push(Op::Remove { path: SPOOL.into() });
        fx.ops.push(Op::Create { file, path: SPOOL.into() });
        self.failed_download = None;
        self.spool = Some(Spool {
            id,
            from,
            term,
            intro,
            status: TransferStatus { index: snapshot.last.index, ..Default::default() },
            snapshot,
            file: Some(file),
            is_converting: false,
            syncs: VecDeque::new(),
            client: None,
            active_at: cx.now,
            logged_at: cx.now,
        });
        cx.view_dirty = true;
        Ok(())
    }

    /// Appends a chunk to the file. Unless this fails, `client` gets its response after the sync.
    pub(crate) fn spool_chunk(
        &mut self,
        cx: &mut Context,
        client: ClientId,
        id: u64,
        bytes: Bytes,
        fx: &mut Effects<'_>,
    ) -> Result<(), String> {
        let (spool, file) = self.open_spool(cx, id, fx)?;
        let at = spool.status.received;
        spool.status.received += bytes.len() as u64;
        let declared = declared_size(&bytes).filter(|_| at == 0);
        spool.status.total = declared.unwrap_or(spool.status.total).max(spool.status.received);
        if at == 0 || cx.now.since(spool.logged_at) >= NOTE_INTERVAL {
            spool.logged_at = cx.now;
            spool.log_progress(fx);
        }
        let ticket = fx.ops.ticket();
        fx.ops.extend([Op::Write { file, at, bytes }, Op::Sync { file, ticket }]);
        spool.syncs.push_back((ticket, client));
        cx.view_dirty = true;
        Ok(())
    }

    /// Completes the file, and returns the message for Raft. Unless this fails, `client` gets its
    /// response when the spool is [closed](Self::close_spool).
    pub(crate) fn end_spool(
        &mut self,
        cx: &mut Context,
        client: ClientId,
        id: u64,
        fx: &mut Effects<'_>,
    ) -> Result<(Message, Introduction), String> {
        let (spool, file) = self.open_spool(cx, id, fx)?;
        fx.ops.push(Op::Close { file });
        spool.file = None;
        spool.client = Some(client);
        let data = Bytes::from_static(dump::ETCD_SPOOLED);
        let body = Body::Snapshot(Snapshot { data, ..spool.snapshot.clone() });
        Ok((Message { from: spool.from, to: cx.owner.member, term: spool.term, body }, spool.intro))
    }

    /// Ends a transfer whose body has broken off.
    pub(crate) fn abort_spool(
        &mut self,
        cx: &mut Context,
        id: u64,
        cause: &str,
        fx: &mut Effects<'_>,
    ) {
        if self.spool.as_ref().is_some_and(|spool| spool.id == id && !spool.is_complete()) {
            self.close_spool(cx, Err(format!("the body is incomplete: {cause}")), fx);
        }
    }

    pub(super) fn expire_spool(&mut self, cx: &mut Context, fx: &mut Effects<'_>) {
        if self.spool.as_ref().and_then(Spool::deadline).is_some_and(|at| cx.now >= at) {
            self.close_spool(cx, Err("the leader has stopped sending".into()), fx);
        }
    }

    /// Handles a disk result, if it is the sync of a chunk.
    pub(super) fn handle_spooled(
        &mut self,
        cx: &mut Context,
        log: &mut DurableLog,
        done: &OpResult,
        fx: &mut Effects<'_>,
    ) {
        let Some(spool) = &mut self.spool else { return };
        if spool.syncs.front().is_none_or(|(ticket, _)| *ticket != done.ticket) {
            return;
        }
        spool.active_at = cx.now;
        if let Err(error) = &done.result {
            return self.fail_spool_on_disk(cx, log, error, fx);
        }
        if let Some((_, client)) = spool.syncs.pop_front() {
            cx.reply(client, Response::Transfer(Ok(())));
        }
    }

    /// Removes the file, and responds to all requests of the transfer.
    pub(crate) fn close_spool(
        &mut self,
        cx: &mut Context,
        result: Result<(), String>,
        fx: &mut Effects<'_>,
    ) {
        let Some(mut spool) = self.spool.take() else { return };
        fx.ops.extend(spool.file.map(|file| Op::Close { file }));
        fx.ops.push(Op::Remove { path: SPOOL.into() });
        for client in spool.syncs.drain(..).map(|(_, client)| client).chain(spool.client) {
            cx.reply(client, Response::Transfer(result.clone()));
        }
        cx.view_dirty = true;
        spool.status.failure = result.err();
        if spool.status.failure.is_some() && cx.exit.is_none() {
            spool.log_progress(fx);
            let member = cx.owner.member;
            self.failed_download =
                Some(TransferReport { member, status: spool.status, damaged: None });
        }
    }

    /// Returns the spool of the transfer `id` and its file, if the transfer may continue.
    fn open_spool(
        &mut self,
        cx: &mut Context,
        id: u64,
        fx: &mut Effects<'_>,
    ) -> Result<(&mut Spool, FileId), String> {
        let open = self.spool.as_ref().filter(|spool| spool.id == id);
        let (term, file) = open.and_then(|it| Some((it.term, it.file?))).ok_or(NOT_RECEIVING)?;
        if let Err(cause) = check_acceptable(cx, term) {
            self.close_spool(cx, Err(cause.clone()), fx);
            return Err(cause);
        }
        Ok((self.spool.as_mut().ok_or(NOT_RECEIVING)?, file))
    }
}

/// Checks that this member can take a snapshot from an etcd that leads in `term`.
fn check_acceptable(cx: &Context, term: u64) -> Result<(), String> {
    if !matches!(cx.state.mode(), ClusterMode::Mixed | ClusterMode::Migrating) {
        Err("this cluster has only Quorate members, and takes no snapshot from etcd".into())
    } else if term < cx.raft.term() {
        Err("the leader has changed".into())
    } else if cx.raft.is_installing() {
        Err("this member is still installing another snapshot".into())
    } else {
        Ok(())
    }
}
