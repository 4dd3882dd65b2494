//! Checks every second that the data directory and the active log file are still in place.
//!
//! Writes to an open file succeed even after it was deleted, moved or replaced, but no restart would
//! find them. A check lists two directories, and syncs nothing.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::disk::{DirEntry, DiskErrorKind, DiskOps, OpOutput, OpResult, Ticket};
use crate::base::owner::Owner;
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
    /// Whether a restart has loaded the files, or a listing has shown them.
    has_seen_files: bool,
    is_lost: bool,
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
        let has_seen_files = start == Start::Restart;
        Self { due: now, pending: Vec::new(), last_active: None, has_seen_files, is_lost: false }
    }

    pub(crate) const fn has_seen_files(&self) -> bool {
        self.has_seen_files
    }

    /// Whether the member runs on without its directory. That lasts until the process ends.
    pub(crate) const fn is_lost(&self) -> bool {
        self.is_lost
    }

    pub(crate) const fn mark_lost(&mut self) {
        self.is_lost = true;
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
            let ticket = ops.list_for(Owner::DirectoryCheck, dir);
            self.pending.push(PendingListing { ticket, files, marker });
        }
    }

    /// Returns whether a listing shows a loss.
    pub(crate) fn handle_listing(&mut self, done: &OpResult, ops: &mut DiskOps) -> bool {
        let Some(at) = self.pending.iter().position(|listing| listing.ticket == done.ticket) else {
            return false;
        };
        let expected = self.pending.remove(at);
        match &done.result {
            Ok(OpOutput::Entries(entries)) if expected.is_met_by(entries) => {
                self.has_seen_files = true;
                if let Some(marker) = expected.marker {
                    marker.maintain(entries, ops);
                }
                false
            }
            Ok(_) => true,
            // A file has taken the directory's place, or its volume is gone. A lack of descriptors
            // or of permissions says nothing about the files, so the next check must decide.
            Err(error) => matches!(error.kind, DiskErrorKind::Other | DiskErrorKind::NotFound),
        }
    }
}

impl PendingListing {
    fn is_met_by(&self, entries: &[DirEntry]) -> bool {
        let mut files = self.files.iter();
        files.all(|(path, len)| find_file(entries, path).is_some_and(|file| file.len >= *len))
    }
}
