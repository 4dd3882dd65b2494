//! Tracks the disk operations on the small files beside the log and the snapshots.
//!
//! One of them is the *reserve*, an empty preallocated file. A starting member must write its
//! identity before it serves requests, which would never succeed on a full disk. In that case it
//! removes the reserve.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::context::Context;
use crate::base::disk::{AtomicWrite, DiskErrorKind, DiskOps, Op, OpResult, Ticket};
use crate::config::Config;
use crate::state::v2::auth::new_root;
use crate::storage::disk_state::{PEERS, RESERVE};
use crate::storage::wal::location;

/// The size of a WAL segment divided by the size of the reserve: 64 MiB to 1 MiB.
const RESERVE_DIVISOR: u64 = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum SmallFile {
    /// This member's records of its peers.
    Peers,
    /// The incarnation (random ID) of the data directory, and the IDs of its starts (boot IDs).
    Identity,
    /// The value of `-wal-dir`. A start that finds this file but no log knows that the log is lost.
    WalLocation,
    /// The password hash that `quorate reset-root` has left.
    RootReset,
    /// Why this member is out of service.
    Quarantine,
    /// How the data directory got its cluster.
    Origin,
    /// Whether the state is an unconfirmed copy of a leader's.
    UnconfirmedCopy,
    /// The peers that can repair this member.
    Roster,
}

/// The meaning of a disk result for the small files.
pub(super) enum FileEvent {
    Unrelated,
    /// The result needs no reaction from the caller.
    Handled,
    /// The result is the last of a read or write of this file, or an error.
    Finished(SmallFile),
}

/// The operations in flight, at most one for each file.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SmallFiles {
    reads: Vec<(SmallFile, Ticket)>,
    writes: Vec<(SmallFile, AtomicWrite)>,
    reserve: Reserve,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum Reserve {
    #[default]
    Unknown,
    Checking(Ticket),
    Creating(Ticket),
    /// The file exists, or the disk had no space for it at this start.
    Done,
}

impl SmallFiles {
    /// Starts the reads and the write that every start needs.
    pub(super) fn open(config: &Config, ops: &mut DiskOps) -> Self {
        let mut files = Self::default();
        files.reads.push((SmallFile::Peers, read(PEERS, ops)));
        files.reads.push((SmallFile::RootReset, read(new_root::PATH, ops)));
        if let Some(dir) = &config.storage.wal_dir {
            files.track(SmallFile::WalLocation, location::record(dir, ops));
        }
        files
    }

    pub(super) fn is_busy(&self, file: SmallFile) -> bool {
        self.reads.iter().any(|(busy, _)| *busy == file)
            || self.writes.iter().any(|(busy, _)| *busy == file)
    }

    /// Starts to read a file.
    pub(super) fn read(&mut self, file: SmallFile, path: &'static str, ops: &mut DiskOps) {
        self.reads.push((file, read(path, ops)));
    }

    /// Takes over a write that has just begun.
    pub(super) fn track(&mut self, file: SmallFile, write: AtomicWrite) {
        assert!(!self.is_busy(file), "a file has one operation at a time");
        self.writes.push((file, write));
    }

    /// Creates the reserve if it does not exist.
    pub(super) fn ensure_reserve(&mut self, ops: &mut DiskOps) {
        if self.reserve == Reserve::Unknown {
            self.reserve = Reserve::Checking(read(RESERVE, ops));
        }
    }

    pub(super) fn handle(&mut self, cx: &Context, done: &OpResult, ops: &mut DiskOps) -> FileEvent {
        if let Some(at) = self.reads.iter().position(|(_, ticket)| *ticket == done.ticket) {
            return FileEvent::Finished(self.reads.remove(at).0);
        }
        if let Some(at) = self.writes.iter().position(|(_, write)| write.owns(done.ticket)) {
            if done.result.is_err() || self.writes[at].1.done(done.ticket, ops) {
                return FileEvent::Finished(self.writes.remove(at).0);
            }
            return FileEvent::Handled;
        }
        if ![Reserve::Checking(done.ticket), Reserve::Creating(done.ticket)].contains(&self.reserve)
        {
            return FileEvent::Unrelated;
        }
        match (core::mem::replace(&mut self.reserve, Reserve::Done), &done.result) {
            (Reserve::Checking(_), Err(error)) if error.kind == DiskErrorKind::NotFound => {
                let file = ops.file();
                let ticket = ops.ticket();
                let len = cx.config.wal_segment_bytes / RESERVE_DIVISOR;
                ops.push(Op::Create { file, path: RESERVE.into() });
                ops.push(Op::Preallocate { file, len, ticket });
                ops.push(Op::Close { file });
                self.reserve = Reserve::Creating(ticket);
            }
            (Reserve::Creating(_), Err(_)) => free_reserved_disk_space(ops),
            _ => {}
        }
        FileEvent::Handled
    }
}

/// Removes the file that reserves disk space, so that a write to a full disk can succeed.
pub(super) fn free_reserved_disk_space(ops: &mut DiskOps) {
    ops.push(Op::Remove { path: RESERVE.into() });
}

fn read(path: &'static str, ops: &mut DiskOps) -> Ticket {
    let ticket = ops.ticket();
    ops.push(Op::Read { path: path.into(), ticket });
    ticket
}
