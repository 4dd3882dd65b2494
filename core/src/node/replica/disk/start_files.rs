//! Writes the two files that every start ensures once, and that no other part reads.
//!
//! One has the value of `-wal-dir`: a start that finds this file but no log knows that the log is
//! lost. The other is the *reserve*, an empty preallocated file. A starting member must write its
//! identity before it serves requests, which would never succeed on a full disk. In that case it
//! removes the reserve, and creates it again as soon as there is space.

use serde::{Deserialize, Serialize};

use crate::base::disk::{AtomicWrite, DiskErrorKind, DiskOps, Op, OpOutput, OpResult, Ticket};
use crate::base::owner::Owner;
use crate::base::retry::Retry;
use crate::base::time::Instant;
use crate::config::Config;
use crate::node::replica::context::Context;
use crate::node::replica::durable_file::free_reserved_disk_space;
use crate::storage::disk_state::RESERVE;
use crate::storage::wal::location;

/// The size of a WAL segment divided by the size of the reserve: 16 MiB to 256 KiB.
const RESERVE_DIVISOR: u64 = 64;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct StartFiles {
    wal_location: Option<AtomicWrite>,
    reserve: Reserve,
    /// The pause after the disk had no space for the reserve. It needs no timer: the reserve is for the
    /// next start, and a member wakes at least for its directory check.
    retry: Retry,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Reserve {
    Unknown,
    Checking(Ticket),
    Creating(Ticket),
    /// The file exists, or has failed for another cause than a lack of resources.
    Done,
}

impl StartFiles {
    /// Starts to record the location of the log.
    pub(crate) fn open(config: &Config, ops: &mut DiskOps) -> Self {
        let record = |dir| ops.with_owner(Owner::StartFiles, |ops| location::record(dir, ops));
        let wal_location = config.storage.wal_dir.as_deref().map(record);
        Self { wal_location, reserve: Reserve::Unknown, retry: Retry::default() }
    }

    /// Creates the reserve if it does not exist.
    pub(crate) fn ensure_reserve(&mut self, now: Instant, ops: &mut DiskOps) {
        if self.reserve == Reserve::Unknown && !self.retry.is_pausing(now) {
            self.reserve = Reserve::Checking(ops.read_for(Owner::StartFiles, RESERVE));
        }
    }

    pub(crate) fn handle_disk(&mut self, cx: &mut Context, done: &OpResult, ops: &mut DiskOps) {
        ops.with_owner(Owner::StartFiles, |ops| match self.reserve {
            Reserve::Checking(ticket) | Reserve::Creating(ticket) if ticket == done.ticket => {
                self.handle_reserve(cx, done, ops);
            }
            _ => self.handle_wal_location(cx, done, ops),
        });
    }

    fn handle_reserve(&mut self, cx: &Context, done: &OpResult, ops: &mut DiskOps) {
        match (core::mem::replace(&mut self.reserve, Reserve::Done), &done.result) {
            (Reserve::Checking(_), Err(error)) if error.kind == DiskErrorKind::NotFound => {
                let file = ops.file();
                let ticket = ops.ticket();
                let len = cx.config.storage.wal_segment_bytes / RESERVE_DIVISOR;
                ops.push(Op::Create { file, path: RESERVE.into() });
                ops.push(Op::Preallocate { file, len, ticket });
                ops.push(Op::Close { file });
                self.reserve = Reserve::Creating(ticket);
            }
            // An earlier process has ended before the allocation.
            (Reserve::Checking(_), Ok(OpOutput::Bytes(content))) if content.is_empty() => {
                self.retry_reserve(cx.now, ops);
            }
            (Reserve::Creating(_), Err(error)) if error.kind.is_resource_exhausted() => {
                self.retry_reserve(cx.now, ops);
            }
            (Reserve::Creating(_), Err(_)) => free_reserved_disk_space(ops),
            _ => {}
        }
    }

    fn retry_reserve(&mut self, now: Instant, ops: &mut DiskOps) {
        free_reserved_disk_space(ops);
        self.reserve = Reserve::Unknown;
        self.retry.schedule(now);
    }

    fn handle_wal_location(&mut self, cx: &mut Context, done: &OpResult, ops: &mut DiskOps) {
        match &done.result {
            Ok(_) => drop(self.wal_location.take_if(|write| write.done(done.ticket, ops))),
            // The next start writes the file, so a full disk needs no retry.
            Err(error) if error.kind.is_resource_exhausted() => self.wal_location = None,
            Err(error) => cx.exit_on_disk_error("recording the location of the log failed", error),
        }
    }
}
