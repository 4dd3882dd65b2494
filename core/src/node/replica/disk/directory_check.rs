//! Checks every second that the data directory and the active log file are still in place.
//!
//! Writes to an open file succeed even after it was deleted, moved or replaced, but no restart would
//! find them. A check lists two directories, and syncs nothing.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::disk::{DirEntry, DiskErrorKind, DiskOps, Op, OpOutput, OpResult, Ticket};
use crate::base::time::{Duration, Instant};
use crate::node::replica::context::Start;
use crate::storage::disk_state::{IDENTITY, ROOT, WAL, find_file};
use crate::storage::wal::Wal;
use crate::storage::wal::end_marker::EndMarker;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct DirectoryCheck {
    due: Instant,
    /// The listings in flight, oldest first.
    pending: Vec<PendingListing>,
    /// The log file that was active at the last check. It may have been lost before its rotation.
    last_active: Option<(Arc<str>, u64)>,
    /// Whether the driver stores files at all; the example in this crate's documentation does not.
    /// A new member learns that from its first listing, before it acknowledges a write.
    stores_files: Option<bool>,
}

/// What a listing must show. Disk operations run in order, so that is known when it is requested.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct PendingListing {
    ticket: Ticket,
    /// Paths, and minimum lengths.
    files: Vec<(Arc<str>, u64)>,
    marker: Option<EndMarker>,
}

impl DirectoryCheck {
    pub(crate) fn new(now: Instant, start: Start) -> Self {
        let stores_files = (start == Start::Restart).then_some(true);
        Self { due: now, pending: Vec::new(), last_active: None, stores_files }
    }

    pub(crate) fn stores_files(&self) -> bool {
        self.stores_files == Some(true)
    }

    pub(crate) const fn is_idle(&self) -> bool {
        self.pending.is_empty()
    }

    /// When the pending check is overdue, if there is one.
    pub(crate) fn result_due(&self) -> Option<Instant> {
        (!self.is_idle()).then_some(self.due)
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        (self.is_idle() && !planted!(IgnoreLostDirectory)).then_some(self.due)
    }

    pub(crate) fn begin_if_due(&mut self, now: Instant, wal: &Wal, ops: &mut DiskOps) {
        if self.deadline().is_some_and(|due| due <= now) {
            self.begin(now, wal, ops);
        }
    }

    pub(crate) fn begin(&mut self, now: Instant, wal: &Wal, ops: &mut DiskOps) {
        self.due = now + CHECK_INTERVAL;
        let earlier = core::mem::replace(&mut self.last_active, wal.active_file());
        let earlier = earlier.filter(|(path, _)| wal.retains(path));
        let log_files = earlier.into_iter().chain(wal.active_file()).collect();
        let identity = Vec::from([(IDENTITY.into(), 1)]);
        for (dir, files, marker) in [(WAL, log_files, None), (ROOT, identity, wal.end_marker())] {
            let ticket = ops.ticket();
            ops.push(Op::List { path: dir.into(), ticket });
            self.pending.push(PendingListing { ticket, files, marker });
        }
    }

    /// Returns whether a result shows a loss, or `None` if it belongs to no check.
    pub(crate) fn handle(&mut self, done: &OpResult, ops: &mut DiskOps) -> Option<bool> {
        let at = self.pending.iter().position(|listing| listing.ticket == done.ticket)?;
        let expected = self.pending.remove(at);
        let is_empty = done.result == Ok(OpOutput::Entries(Vec::new()));
        if !*self.stores_files.get_or_insert(!is_empty) {
            return Some(false);
        }
        Some(match &done.result {
            Ok(OpOutput::Entries(entries)) if expected.is_met_by(entries) => {
                if let Some(marker) = expected.marker {
                    marker.maintain(entries, ops);
                }
                false
            }
            Ok(_) => true,
            // A file has taken the directory's place, or its volume is gone. A lack of descriptors
            // or of permissions says nothing about the files.
            Err(error) => matches!(error.kind, DiskErrorKind::Other | DiskErrorKind::NotFound),
        })
    }
}

impl PendingListing {
    fn is_met_by(&self, entries: &[DirEntry]) -> bool {
        let mut files = self.files.iter();
        files.all(|(path, len)| find_file(entries, path).is_some_and(|file| file.len >= *len))
    }
}
