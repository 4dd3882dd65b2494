//! A little disk space that is kept for a start on a full disk.
//!
//! A starting member must write its identity to a new file before it serves anybody. On a full disk
//! it would wait for ever. So it keeps a preallocated file without content, and removes that when
//! the space is needed.

use serde::{Deserialize, Serialize};

use super::Replica;
use crate::base::disk::{DiskErrorKind, DiskOps, Op, OpResult, Ticket};
use crate::interface::Effects;

const PATH: &str = "quorate/reserve";

/// A log segment is this many times as long as the file: 64 MiB to 1 MiB.
const SEGMENT_DIVISOR: u64 = 64;

/// The state of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum ReserveFile {
    /// It is not known whether the file exists.
    Unknown,
    /// This member is looking for it.
    Checking(Ticket),
    /// This member is creating it.
    Creating(Ticket),
    /// It exists, or there was no space for it at this start.
    Done,
}

/// Removes the file, so that its space can be used.
pub(super) fn release(ops: &mut DiskOps) {
    ops.push(Op::Remove { path: PATH.into() });
}

impl Replica {
    /// Looks for the file, and creates it if necessary, once this start no longer needs its space.
    pub(super) fn ensure_reserve(&mut self, fx: &mut Effects<'_>) {
        if self.reserve == ReserveFile::Unknown && self.data_loss.durable_boots().is_some() {
            let ticket = fx.ops.ticket();
            fx.ops.push(Op::Read { path: PATH.into(), ticket });
            self.reserve = ReserveFile::Checking(ticket);
        }
    }

    /// Handles the result of a disk operation. Returns whether it was about this file.
    pub(super) fn handle_reserve_io(&mut self, done: &OpResult, fx: &mut Effects<'_>) -> bool {
        match (self.reserve, &done.result) {
            (ReserveFile::Checking(ticket), result) if ticket == done.ticket => {
                let absent = matches!(result, Err(error) if error.kind == DiskErrorKind::NotFound);
                self.reserve = if absent { self.create_reserve(fx) } else { ReserveFile::Done };
                true
            }
            (ReserveFile::Creating(ticket), result) if ticket == done.ticket => {
                if result.is_err() {
                    release(fx.ops);
                }
                self.reserve = ReserveFile::Done;
                true
            }
            _ => false,
        }
    }

    fn create_reserve(&self, fx: &mut Effects<'_>) -> ReserveFile {
        let (file, ticket) = (fx.ops.file(), fx.ops.ticket());
        let len = self.config.wal_segment_bytes / SEGMENT_DIVISOR;
        fx.ops.push(Op::Create { file, path: PATH.into() });
        fx.ops.push(Op::Preallocate { file, len, ticket });
        fx.ops.push(Op::Close { file });
        ReserveFile::Creating(ticket)
    }
}
