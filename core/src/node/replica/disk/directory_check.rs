//! Checks every second that the data directory and the active log file are still in place.
//!
//! Writes to an open file succeed even after it was deleted, moved or replaced, but no restart would
//! find them. A check lists two directories, and syncs nothing. It also records how far the log is durable.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::disk::{DirEntry, DiskErrorKind, DiskOps, Op, OpOutput, OpResult, Ticket};
use crate::base::owner::Owner;
use crate::base::time::{Duration, Instant};
use crate::node::replica::context::{Context, Start};
use crate::storage::checkpoint::StoredFile;
use crate::storage::disk_state::{IDENTITY, ROOT, WAL, find_file};
use crate::storage::sync_dir;
use crate::storage::wal::Wal;
use crate::storage::wal::end_marker::{DurableMarker, EndMarker, move_marker};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const LISTINGS_PER_CHECK: u8 = 2;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct DirectoryCheck {
    due: Instant,
    /// The listings in flight, oldest first.
    pending: Vec<(Ticket, PendingListing)>,
    /// The log file that was active at the last check. It may have been lost before its rotation.
    last_active: Option<(Arc<str>, u64)>,
    /// Whether a restart has loaded the files, or a listing has shown them.
    has_seen_files: bool,
    /// How many listings of a new member's first check are outstanding. An empty one decides
    /// nothing, so that a driver whose disk stores nothing can run a node until its first election.
    /// The next check finds a real loss.
    first_listings: u8,
    is_lost: bool,
    /// The marker on the disk, once a listing has shown one.
    durable: Option<DurableMarker>,
}

/// What a listing must show. Disk operations run in order, so that is known when it is requested.
#[derive(Clone, Debug, Serialize, Deserialize)]
enum PendingListing {
    /// The paths of log files, and their minimum lengths.
    Log(Vec<(Arc<str>, u64)>),
    Root(Option<(EndMarker, DurableMarker)>),
}

impl DirectoryCheck {
    pub(crate) fn new(now: Instant, start: Start) -> Self {
        let has_seen_files = start == Start::Restart;
        Self {
            due: now,
            pending: Vec::new(),
            last_active: None,
            has_seen_files,
            first_listings: if has_seen_files { 0 } else { LISTINGS_PER_CHECK },
            is_lost: false,
            durable: None,
        }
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
        plant!(IgnoreLostDirectory, return None);
        self.is_idle().then_some(self.due)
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
        self.pending
            .push((ops.list_for(Owner::DirectoryCheck, WAL), PendingListing::Log(log_files)));
        if self.durable.is_some() {
            self.move_durable_marker(wal.durable_marker(), ops);
        }
        let markers = wal.end_marker().zip(wal.durable_marker());
        self.pending
            .push((ops.list_for(Owner::DirectoryCheck, ROOT), PendingListing::Root(markers)));
    }

    /// Records the end of the log for good, because the member acknowledges nothing more.
    pub(crate) fn record_stop(&mut self, wal: &Wal, ops: &mut DiskOps) {
        self.move_durable_marker(wal.durable_marker(), ops);
        sync_dir(ROOT, ops);
    }

    fn move_durable_marker(&mut self, to: Option<DurableMarker>, ops: &mut DiskOps) {
        if let Some(to) = to.filter(|to| self.durable != Some(*to)) {
            move_marker(self.durable.replace(to).map(DurableMarker::path), to.path(), ops);
        }
    }

    /// Returns whether a listing shows a loss.
    pub(crate) fn handle_listing(
        &mut self,
        cx: &mut Context,
        done: &OpResult,
        ops: &mut DiskOps,
    ) -> bool {
        let Some(at) = self.pending.iter().position(|(ticket, _)| *ticket == done.ticket) else {
            return false;
        };
        let is_first_check = self.first_listings > 0;
        self.first_listings = self.first_listings.saturating_sub(1);
        let is_in_place = match (self.pending.remove(at).1, &done.result) {
            (_, Ok(OpOutput::Entries(found))) if is_first_check && found.is_empty() => {
                return false;
            }
            (PendingListing::Log(files), Ok(OpOutput::Entries(found))) => files
                .iter()
                .all(|(path, len)| find_file(found, path).is_some_and(|file| file.len >= *len)),
            (PendingListing::Root(markers), Ok(OpOutput::Entries(root))) => {
                self.maintain_root(cx, root, markers, ops)
            }
            (PendingListing::Log(_), Err(error)) if error.kind == DiskErrorKind::NotFound => false,
            // Any other error says nothing about the files, so the next check must decide.
            _ => {
                self.durable = None;
                return false;
            }
        };
        self.has_seen_files |= is_in_place;
        !is_in_place
    }

    /// Replaces the small files that the directory lacks. Returns false if it is gone itself.
    fn maintain_root(
        &mut self,
        cx: &mut Context,
        root: &[DirEntry],
        markers: Option<(EndMarker, DurableMarker)>,
        ops: &mut DiskOps,
    ) -> bool {
        if find_file(root, IDENTITY).is_none_or(|file| file.len == 0) {
            if EndMarker::find(root).next().is_none() {
                return false;
            }
            cx.damage.report(StoredFile::Small(IDENTITY.into()));
        }
        self.durable = DurableMarker::find(root).max();
        let older = DurableMarker::find(root).filter(|found| Some(*found) < self.durable);
        ops.extend(older.map(|found| Op::Remove { path: found.path() }));
        if let Some((end, durable)) = markers {
            end.maintain(root, ops);
            if self.durable.is_none() {
                // The creation may fail, so the next listing must show it.
                move_marker(None, durable.path(), ops);
            }
        }
        true
    }
}
