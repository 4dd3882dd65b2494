//! Disk operations as data: the core emits them in order, and the driver returns [`OpResult`]s.
//!
//! The operations are low-level, so a simulated disk can inject a fault into every step of a file
//! protocol: write, sync, rename, sync the directory. Paths are relative to the data directory and
//! use `/`.

mod atomic_write;
mod backlog;
#[cfg(test)]
pub(crate) mod mock;
mod small_file;

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::owner::{Owner, PendingResults};
pub use atomic_write::AtomicWrite;
use backlog::WriteBacklog;
pub use small_file::SmallFile;

/// Identifies an operation whose result the core waits for. Tickets are issued in ascending order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Ticket(pub u64);

/// Identifies an open file. The core chooses the ID, and never reuses it within a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FileId(pub u64);

/// One disk operation. The executor runs operations sequentially, in the order given. It may merge
/// queued syncs of one file, but must report a result for each of them.
///
/// A failed operation without a ticket poisons its file or path: the next operation on it that has
/// a ticket reports the error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    /// Create the data directory (mode 0700) if it is absent, and lock it until the process exits.
    /// Yields [`OpOutput::Nothing`].
    Lock {
        /// Identifies the result.
        ticket: Ticket,
    },
    /// Create a directory and its parents, mode 0700; no error if it exists.
    MakeDir {
        /// The directory.
        path: Arc<str>,
    },
    /// List a directory. Yields [`OpOutput::Entries`], which is empty if the directory is absent.
    ///
    /// If another program has replaced a file or directory that this process has open, the executor
    /// should treat it as absent.
    List {
        /// The directory; empty for the data directory itself.
        path: Arc<str>,
        /// Identifies the result.
        ticket: Ticket,
    },
    /// Read a whole file. Yields [`OpOutput::Bytes`], which may be a memory mapping if the file
    /// [is immutable](crate::storage::checkpoint::is_immutable).
    Read {
        /// The file.
        path: Arc<str>,
        /// Identifies the result.
        ticket: Ticket,
    },
    /// Create a file, which must not exist, with mode 0600, and open it for writing.
    Create {
        /// The ID by which later operations refer to the file.
        file: FileId,
        /// The file.
        path: Arc<str>,
    },
    /// Open an existing file for writing.
    Open {
        /// The ID by which later operations refer to the file.
        file: FileId,
        /// The file.
        path: Arc<str>,
    },
    /// Reserve space and extend the file to `len` bytes; the added bytes read as zero. Yields
    /// [`OpOutput::Nothing`]. A failure for lack of space does not poison the file.
    Preallocate {
        /// The file.
        file: FileId,
        /// The new length in bytes.
        len: u64,
        /// Identifies the result.
        ticket: Ticket,
    },
    /// Write at an offset.
    Write {
        /// The file.
        file: FileId,
        /// The offset in bytes.
        at: u64,
        /// The data to write.
        bytes: Bytes,
    },
    /// Truncate the file to `len` bytes.
    Truncate {
        /// The file.
        file: FileId,
        /// The new length in bytes.
        len: u64,
    },
    /// Make all writes to the file durable (fdatasync). Yields [`OpOutput::Nothing`].
    Sync {
        /// The file.
        file: FileId,
        /// Identifies the result.
        ticket: Ticket,
    },
    /// Close a file; its `FileId` is not used again.
    Close {
        /// The file.
        file: FileId,
    },
    /// Rename a file, replacing the target if it exists, or rename a directory to an unused name.
    Rename {
        /// The old name.
        from: Arc<str>,
        /// The new name.
        to: Arc<str>,
    },
    /// Remove a file; no error if it is absent.
    Remove {
        /// The file.
        path: Arc<str>,
    },
    /// Make the entries of a directory durable: files created, renamed and removed in it. Yields
    /// [`OpOutput::Nothing`].
    SyncDir {
        /// The directory; empty for the data directory itself.
        path: Arc<str>,
        /// Identifies the result.
        ticket: Ticket,
    },
}

impl Op {
    /// The ticket of the result, if this operation has one.
    pub(crate) const fn result_ticket(&self) -> Option<Ticket> {
        match self {
            Self::Lock { ticket }
            | Self::List { ticket, .. }
            | Self::Read { ticket, .. }
            | Self::Preallocate { ticket, .. }
            | Self::Sync { ticket, .. }
            | Self::SyncDir { ticket, .. } => Some(*ticket),
            Self::MakeDir { .. }
            | Self::Create { .. }
            | Self::Open { .. }
            | Self::Write { .. }
            | Self::Truncate { .. }
            | Self::Close { .. }
            | Self::Rename { .. }
            | Self::Remove { .. } => None,
        }
    }
}

/// The queued disk operations of a node, and its counters for tickets and file IDs. All components
/// that write files share one instance.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct DiskOps {
    #[serde(skip)]
    ops: Vec<Op>,
    last_ticket: u64,
    last_file: u64,
    /// The owner of the operations that are queued now.
    #[serde(skip)]
    owner: Option<Owner>,
    pending: PendingResults<Ticket>,
    backlog: WriteBacklog,
}

impl DiskOps {
    /// Allocates a new ticket.
    pub fn ticket(&mut self) -> Ticket {
        self.last_ticket += 1;
        Ticket(self.last_ticket)
    }

    /// Allocates a new file ID.
    pub fn file(&mut self) -> FileId {
        self.last_file += 1;
        FileId(self.last_file)
    }

    /// Queues an operation.
    pub fn push(&mut self, op: Op) {
        if let (Some(owner), Some(ticket)) = (self.owner, op.result_ticket()) {
            self.pending.record(ticket, owner);
        }
        if self.owner.is_some() {
            self.backlog.record(&op);
        }
        self.ops.push(op);
    }

    /// Queues several operations, in order.
    pub fn extend(&mut self, ops: impl IntoIterator<Item = Op>) {
        for op in ops {
            self.push(op);
        }
    }

    /// Removes and returns all queued operations.
    pub fn drain(&mut self) -> impl Iterator<Item = Op> + '_ {
        self.ops.drain(..)
    }

    /// Runs `work`. The results of its operations go to `owner`, unless it names another one.
    pub(crate) fn with_owner<T>(&mut self, owner: Owner, work: impl FnOnce(&mut Self) -> T) -> T {
        let outer = self.replace_owner(Some(owner));
        let result = work(self);
        self.replace_owner(outer);
        result
    }

    pub(crate) const fn owner(&self) -> Option<Owner> {
        self.owner
    }

    pub(crate) const fn replace_owner(&mut self, owner: Option<Owner>) -> Option<Owner> {
        core::mem::replace(&mut self.owner, owner)
    }

    /// Queues the read of a file for `owner`.
    pub(crate) fn read_for(&mut self, owner: Owner, path: &str) -> Ticket {
        let ticket = self.ticket();
        self.with_owner(owner, |ops| ops.push(Op::Read { path: path.into(), ticket }));
        ticket
    }

    /// Queues the listing of a directory for `owner`.
    pub(crate) fn list_for(&mut self, owner: Owner, path: &str) -> Ticket {
        let ticket = self.ticket();
        self.with_owner(owner, |ops| ops.push(Op::List { path: path.into(), ticket }));
        ticket
    }

    /// Returns and forgets the owner of an operation whose result has arrived.
    pub(crate) fn take_owner(&mut self, ticket: Ticket) -> Option<Owner> {
        self.backlog.complete(ticket);
        self.pending.take(ticket)
    }

    /// The bytes that the pending syncs of all owners must write.
    pub(crate) fn syncing_bytes(&self) -> u64 {
        self.backlog.syncing_bytes()
    }
}

/// The result of an operation that had a ticket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpResult {
    /// The ticket of the operation.
    pub ticket: Ticket,
    /// The output of the operation, or its error.
    pub result: Result<OpOutput, DiskError>,
}

/// The output of a successful operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OpOutput {
    /// The operation succeeded, and has nothing to return.
    Nothing,
    /// The entries of a directory, sorted by name.
    Entries(Vec<DirEntry>),
    /// The content of a file.
    Bytes(#[serde(with = "super::sparse")] Bytes),
}

/// An entry of a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirEntry {
    /// The file name, without the directory.
    pub name: String,
    /// Whether the entry is a directory.
    pub is_dir: bool,
    /// The file size in bytes; 0 for a directory.
    pub len: u64,
}

/// Why a disk operation failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskError {
    /// The kind of failure, on which the core acts.
    pub kind: DiskErrorKind,
    /// The operation and the system's error message, for the log.
    pub message: String,
}

/// The kinds of disk failure that the core handles differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DiskErrorKind {
    /// No space is left, or a quota is used up.
    NoSpace,
    /// The process, or the system, has no file descriptors left.
    NoFiles,
    /// The file or directory is absent.
    NotFound,
    /// Permission was denied, or the file system is read-only.
    Permission,
    /// Another process holds the lock of the data directory.
    Locked,
    /// The data directory has data of Quorate in both layouts, so a listing would be ambiguous.
    TwoLayouts,
    /// Everything else, such as I/O errors.
    Other,
}

impl DiskErrorKind {
    /// Whether space or file descriptors are exhausted, so that a later retry may succeed.
    pub const fn is_resource_exhausted(self) -> bool {
        matches!(self, Self::NoSpace | Self::NoFiles)
    }
}
