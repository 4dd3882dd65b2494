//! Keeps the [end marker](crate::storage::wal::end_marker) of the WAL up to date.
//!
//! Without a marker, a start cannot tell a truncated log from a short one. So the WAL reports no batch
//! as durable until its first marker exists, and the member neither votes nor acknowledges. Later
//! markers are renames, which need neither space nor a file descriptor.

use serde::{Deserialize, Serialize};

use super::Wal;
use crate::base::disk::{DiskError, DiskOps, Op, OpResult, Ticket};
use crate::storage::disk_state::ROOT;
use crate::storage::sync_dir;
use crate::storage::wal::WalEvent;
use crate::storage::wal::end_marker::{DurableMarker, EndMarker, move_marker};

/// Whether the data directory has a marker for this log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Marking {
    /// The log writes no markers yet.
    Off {
        has_marker: bool,
    },
    Missing,
    Creating(Ticket),
    /// There was no space or no file descriptor for the first marker.
    Failed(DiskError),
    Marked,
}

impl Wal {
    /// Records whether the start has found a marker.
    pub(crate) fn set_has_marker(&mut self, has_marker: bool) {
        self.marking = Marking::Off { has_marker };
    }

    /// Makes the log record how far it reaches. Only a running member does so, because an
    /// interrupted import writes its log again.
    pub(crate) fn with_end_markers(mut self) -> Self {
        if let Marking::Off { has_marker } = self.marking {
            self.marking = if has_marker { Marking::Marked } else { Marking::Missing };
        }
        self
    }

    /// Returns the last end marker that was written.
    pub(crate) fn end_marker(&self) -> Option<EndMarker> {
        self.end_marker.filter(|_| self.marking == Marking::Marked)
    }

    /// Returns how far the log is durable. `None` until the log has an end marker, because a restart
    /// must first write the recovered batches again.
    pub(crate) fn durable_marker(&self) -> Option<DurableMarker> {
        let current = self.end_marker().and(self.current.as_ref())?;
        Some(DurableMarker { sequence: current.sequence, offset: current.durable })
    }

    /// The marker for the log as it is now. `None` while the log is blank.
    fn due_marker(&self) -> Option<EndMarker> {
        let current = self.current.as_ref()?;
        let has_state = current.sequence > 0 || current.durable > self.blank_until;
        has_state.then(|| EndMarker { sequence: current.sequence, len: current.file_len() })
    }

    pub(super) fn write_end_marker(&mut self, ops: &mut DiskOps) {
        let Some(marker) = self.due_marker() else { return };
        match self.marking {
            Marking::Missing => {
                let (file, path, ticket) = (ops.file(), marker.path(), ops.ticket());
                // A failed attempt may have left the file. The sync reports a failed creation.
                ops.push(Op::Remove { path: path.clone() });
                ops.extend([Op::Create { file, path }, Op::Sync { file, ticket }]);
                ops.push(Op::Close { file });
                (self.marking, self.end_marker) = (Marking::Creating(ticket), Some(marker));
            }
            Marking::Marked if self.end_marker != Some(marker) => {
                let earlier = self.end_marker.replace(marker);
                move_marker(earlier.map(EndMarker::path), marker.path(), ops);
            }
            _ => return,
        }
        // Operations run in order, so no batch has to wait for the result.
        sync_dir(ROOT, ops);
    }

    pub(super) fn withhold_until_marked(&mut self, event: WalEvent) -> WalEvent {
        let is_unmarked = !matches!(self.marking, Marking::Off { .. } | Marking::Marked);
        match event {
            WalEvent::Durable(ticket) if is_unmarked && self.due_marker().is_some() => {
                self.withheld = Some(ticket);
                WalEvent::Progress
            }
            event => event,
        }
    }

    pub(super) fn handle_first_marker(&mut self, done: &OpResult, ops: &mut DiskOps) -> WalEvent {
        match &done.result {
            Ok(_) => {
                self.marking = Marking::Marked;
                self.advance(ops);
                self.withheld.take().map_or(WalEvent::RoomChanged, WalEvent::Durable)
            }
            Err(error) if error.kind.is_resource_exhausted() => {
                self.marking = Marking::Failed(error.clone());
                WalEvent::RoomChanged
            }
            Err(error) => {
                self.failed = true;
                WalEvent::Fault(error.clone())
            }
        }
    }
}
