//! Keeps a small file on the disk up to date with a value in memory.
//!
//! The part that owns the value marks the file as dirty, and supplies the content once a write is
//! due. One atomic write runs at a time. A full disk leads to a retry, and any other error exits the
//! process.

use alloc::format;

use serde::{Deserialize, Serialize};

use super::context::Context;
use crate::base::disk::{AtomicWrite, DiskError, DiskErrorKind, DiskOps, Op, OpResult};
use crate::base::owner::Owner;
use crate::base::retry::Retry;
use crate::base::time::{Duration, Instant};
use crate::storage::disk_state::{OUT_OF_SERVICE, RESERVE};

/// The pauses of a file that gets the space of the reserve. The log and the checkpoints retry their allocations
/// each second. After the same pause, they would take that space first, again and again.
pub(crate) const RESERVE_RETRY: Retry =
    Retry::backoff(Duration::from_millis(10), Duration::from_secs(1));

/// The files that a running member rewrites.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DurableFileKind {
    /// The incarnation (random ID) of the data directory, and the IDs of its starts (boot IDs).
    Identity,
    /// This member's records of its peers.
    Peers,
    /// How the data directory got its cluster.
    Origin,
    /// The peers that can repair this member.
    Roster,
    /// Why this member is out of service.
    Quarantine,
    /// The samples of periodic compaction.
    RevisionAges,
    /// The secret by which members recognize each other.
    PeerSecret,
}

impl DurableFileKind {
    const fn owner(self) -> Owner {
        match self {
            Self::Identity => Owner::DataLoss,
            Self::Peers => Owner::Peers,
            Self::Origin => Owner::Origin,
            Self::Roster => Owner::Roster,
            Self::Quarantine => Owner::Quarantine,
            Self::RevisionAges => Owner::Space,
            Self::PeerSecret => Owner::PeerSecret,
        }
    }

    /// Whether a write to a full disk gets the space of the reserve file. A member sends nothing
    /// without its identity, and would serve wrong data after a restart without its quarantine. The
    /// other files can wait, so they leave the reserve to these two.
    const fn may_use_reserve(self) -> bool {
        matches!(self, Self::Identity | Self::Quarantine)
    }

    /// Exits the process, because the disk has failed.
    pub(crate) fn exit_on_error(self, cx: &mut Context, error: &DiskError) {
        let context = match self {
            Self::Identity => "writing the identity failed",
            Self::Peers => "writing the peers file failed",
            Self::Origin => "writing the origin file failed",
            Self::PeerSecret => "writing the peer secret failed",
            Self::Roster => "writing the roster failed",
            Self::RevisionAges => "writing the ages of the revisions failed",
            Self::Quarantine => &format!("cannot use {}", cx.config.layout().path(OUT_OF_SERVICE)),
        };
        cx.exit_on_disk_error(context, error);
    }
}

/// What a disk result means for the write in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteEvent {
    /// No write has ended.
    Progress,
    /// The content from the start of the write is durable. The file may be dirty again.
    Durable,
    /// The file has its old or its new content. It is written again, unless the process exits.
    Failed,
}

/// The state of one file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct DurableFile {
    kind: DurableFileKind,
    /// When to write the changes that no write has yet. `None` if there are none.
    dirty_due: Option<Instant>,
    write: Option<AtomicWrite>,
    retry: Retry,
}

impl DurableFile {
    /// A file that needs no write yet. `retry` has the pause after a write to a full disk.
    pub(crate) const fn new(kind: DurableFileKind, retry: Retry) -> Self {
        Self { kind, dirty_due: None, write: None, retry }
    }

    /// Asks for a write at once.
    pub(crate) fn mark_dirty(&mut self) {
        self.mark_dirty_at(Instant::default());
    }

    /// Asks for a write at `due` at the latest. A write in flight lacks the change, so another
    /// one follows it.
    pub(crate) fn mark_dirty_at(&mut self, due: Instant) {
        self.dirty_due = Some(self.dirty_due.map_or(due, |earlier| earlier.min(due)));
    }

    /// Withdraws the request for a write.
    pub(crate) const fn mark_clean(&mut self) {
        self.dirty_due = None;
    }

    pub(crate) const fn is_writing(&self) -> bool {
        self.write.is_some()
    }

    /// Whether all changes are durable.
    pub(crate) const fn is_saved(&self) -> bool {
        self.dirty_due.is_none() && !self.is_writing()
    }

    /// When the next write must begin. A write in flight needs no timer: its end wakes the node.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        if self.is_writing() {
            return None;
        }
        let due = self.dirty_due?;
        Some(self.retry.deadline().map_or(due, |pause_end| pause_end.max(due)))
    }

    pub(crate) fn is_due(&self, now: Instant) -> bool {
        self.deadline().is_some_and(|due| due <= now)
    }

    /// Begins a write with all changes so far, which `start` supplies.
    pub(crate) fn begin(
        &mut self,
        ops: &mut DiskOps,
        start: impl FnOnce(&mut DiskOps) -> AtomicWrite,
    ) {
        assert!(!self.is_writing(), "two writes would share one temporary file");
        self.dirty_due = None;
        self.retry.cancel();
        self.write = Some(ops.with_owner(self.kind.owner(), start));
    }

    /// Handles the result of an operation that a write of this file has started.
    pub(crate) fn handle_disk(
        &mut self,
        cx: &mut Context,
        done: &OpResult,
        ops: &mut DiskOps,
    ) -> WriteEvent {
        self.advance(cx.now, done, ops).unwrap_or_else(|error| {
            self.kind.exit_on_error(cx, error);
            WriteEvent::Failed
        })
    }

    /// Like [`handle_disk`](Self::handle_disk), but returns a fatal error.
    fn advance<'a>(
        &mut self,
        now: Instant,
        done: &'a OpResult,
        ops: &mut DiskOps,
    ) -> Result<WriteEvent, &'a DiskError> {
        let Some(mut write) = self.write.take_if(|write| write.owns(done.ticket)) else {
            // The write has failed before. An I/O error is fatal all the same, because the content
            // of such a disk is unknown.
            return match &done.result {
                Err(error) if error.kind == DiskErrorKind::Other => Err(error),
                _ => Ok(WriteEvent::Progress),
            };
        };
        if let Err(error) = &done.result {
            self.mark_dirty();
            if !error.kind.is_resource_exhausted() {
                return Err(error);
            }
            if self.kind.may_use_reserve() {
                free_reserved_disk_space(ops);
            }
            self.retry.schedule(now);
            return Ok(WriteEvent::Failed);
        }
        if ops.with_owner(self.kind.owner(), |ops| write.done(done.ticket, ops)) {
            return Ok(WriteEvent::Durable);
        }
        self.write = Some(write);
        Ok(WriteEvent::Progress)
    }
}

/// Removes the file that reserves disk space, so that a write to a full disk can succeed.
pub(crate) fn free_reserved_disk_space(ops: &mut DiskOps) {
    ops.push(Op::Remove { path: RESERVE.into() });
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use bytes::Bytes;

    use super::*;
    use crate::base::disk::{OpOutput, Ticket};

    const NOW: Instant = Instant::from_nanos(5);

    /// A file whose content is being synced.
    fn writing(kind: DurableFileKind) -> (DurableFile, DiskOps) {
        let (mut file, mut ops) = (DurableFile::new(kind, Retry::default()), DiskOps::default());
        assert!(file.is_saved() && file.deadline().is_none());
        file.mark_dirty();
        assert!(file.is_due(NOW));
        file.begin(&mut ops, |ops| AtomicWrite::begin("dir/file", Bytes::new(), ops));
        (file, ops)
    }

    fn tickets(ops: &mut DiskOps) -> Vec<Ticket> {
        ops.drain().filter_map(|op| op.result_ticket()).collect()
    }

    /// Completes the queued operations, of which those with a ticket fail with `error`.
    fn complete(
        file: &mut DurableFile,
        ops: &mut DiskOps,
        error: Option<DiskErrorKind>,
    ) -> Vec<Result<WriteEvent, DiskErrorKind>> {
        let mut events = Vec::new();
        for ticket in tickets(ops) {
            assert_eq!(ops.take_owner(ticket), Some(file.kind.owner()));
            let error = error.map(|kind| DiskError { kind, message: "failed".into() });
            let done = OpResult { ticket, result: error.map_or(Ok(OpOutput::Nothing), Err) };
            events.push(file.advance(NOW, &done, ops).map_err(|error| error.kind));
        }
        events
    }

    #[test]
    fn file_is_saved_only_after_its_last_sync() {
        let (mut file, mut ops) = writing(DurableFileKind::Origin);
        assert_eq!(complete(&mut file, &mut ops, None), [Ok(WriteEvent::Progress)]);
        assert!(!file.is_saved());
        let events = complete(&mut file, &mut ops, None);
        assert_eq!(events, [Ok(WriteEvent::Progress), Ok(WriteEvent::Durable)]);
        assert!(file.is_saved());
    }

    #[test]
    fn change_during_a_write_needs_another_write() {
        let (mut file, mut ops) = writing(DurableFileKind::Peers);
        file.mark_dirty_at(NOW);
        file.mark_dirty_at(NOW + Duration::from_secs(5));
        assert_eq!(file.deadline(), None);
        complete(&mut file, &mut ops, None);
        complete(&mut file, &mut ops, None);
        assert_eq!((file.is_saved(), file.deadline()), (false, Some(NOW)));
    }

    #[test]
    fn write_to_a_full_disk_is_retried_after_a_pause() {
        for (kind, frees_reserve) in
            [(DurableFileKind::Identity, true), (DurableFileKind::Roster, false)]
        {
            let (mut file, mut ops) = writing(kind);
            let events = complete(&mut file, &mut ops, Some(DiskErrorKind::NoSpace));
            assert_eq!(events, [Ok(WriteEvent::Failed)]);
            let removal =
                Vec::from_iter(frees_reserve.then(|| Op::Remove { path: RESERVE.into() }));
            assert_eq!(Vec::from_iter(ops.drain()), removal, "the file is not renamed");
            file.mark_dirty();
            assert_eq!(file.deadline(), Some(NOW + Duration::from_secs(1)));
        }
    }

    #[test]
    fn io_error_is_fatal_even_after_its_write_has_failed() {
        let (mut file, mut ops) = writing(DurableFileKind::Origin);
        complete(&mut file, &mut ops, None);
        let events = complete(&mut file, &mut ops, Some(DiskErrorKind::Other));
        assert_eq!(events, [Err(DiskErrorKind::Other); 2]);
        assert!(!file.is_saved());
    }
}
