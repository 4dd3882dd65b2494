//! The disk as data.
//!
//! The core emits low-level operations, in the order in which they must be carried out, and gets
//! their results as [`OpResult`]. So a simulated disk can attack the file protocols themselves: write,
//! sync, rename, sync the directory.
//!
//! Paths are relative to the data directory and use `/`.

mod atomic_write;
#[cfg(test)]
pub(crate) mod mock;
mod ops;
mod small_file;

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use crate::compat::base::disk::*;
pub use atomic_write::AtomicWrite;
pub use ops::DiskOps;
pub use small_file::SmallFile;

/// Identifies an operation whose result the core waits for. Tickets are handed out in ascending
/// order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Ticket(pub u64);

/// Identifies an open file. The core chooses it, and never reuses it while the process lives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FileId(pub u64);

/// One disk operation. The executor carries out operations one after the other, in the order given.
/// It may merge waiting syncs of one file into one, but must answer each of them.
///
/// If an operation without a ticket fails, it poisons its file or path: the next operation there
/// that has a ticket reports the error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    /// Create the data directory (mode 0700) if it is absent, and lock it until the process ends.
    /// Answered [`OpOutput::Nothing`].
    Lock {
        /// The ticket of the answer.
        ticket: Ticket,
    },
    /// Create a directory and its parents, mode 0700; no error if it exists.
    MakeDir {
        /// The directory.
        path: Arc<str>,
    },
    /// List a directory. Answered [`OpOutput::Entries`], empty if the directory is absent.
    List {
        /// The directory; empty for the data directory itself.
        path: Arc<str>,
        /// The ticket of the answer.
        ticket: Ticket,
    },
    /// Read a whole file. Answered [`OpOutput::Bytes`], which may be a memory mapping if the file
    /// [is immutable](crate::storage::checkpoint::is_immutable).
    Read {
        /// The file.
        path: Arc<str>,
        /// The ticket of the answer.
        ticket: Ticket,
    },
    /// Create a file, which must not exist, with mode 0600, and open it for writing.
    Create {
        /// The ID of the file from now on.
        file: FileId,
        /// The file.
        path: Arc<str>,
    },
    /// Open an existing file for writing.
    Open {
        /// The ID of the file from now on.
        file: FileId,
        /// The file.
        path: Arc<str>,
    },
    /// Reserve space and extend the file to `len` bytes; the added bytes read as zero. Answered
    /// [`OpOutput::Nothing`]. A failure for lack of space does not poison the file.
    Preallocate {
        /// The file.
        file: FileId,
        /// The new length in bytes.
        len: u64,
        /// The ticket of the answer.
        ticket: Ticket,
    },
    /// Write at an offset.
    Write {
        /// The file.
        file: FileId,
        /// Bytes from the start of the file.
        at: u64,
        /// What to write.
        bytes: Bytes,
    },
    /// Cut the file at `len` bytes.
    Truncate {
        /// The file.
        file: FileId,
        /// The new length in bytes.
        len: u64,
    },
    /// Make all that was written to the file durable (fdatasync). Answered [`OpOutput::Nothing`].
    Sync {
        /// The file.
        file: FileId,
        /// The ticket of the answer.
        ticket: Ticket,
    },
    /// Close a file; its `FileId` is not used again.
    Close {
        /// The file.
        file: FileId,
    },
    /// Rename a file, replacing the target if it exists.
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
    /// Make the entries of a directory durable: files created, renamed and removed in it. Answered
    /// [`OpOutput::Nothing`].
    SyncDir {
        /// The directory; empty for the data directory itself.
        path: Arc<str>,
        /// The ticket of the answer.
        ticket: Ticket,
    },
}

/// The result of an operation that had a ticket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpResult {
    /// The ticket of the operation.
    pub ticket: Ticket,
    /// What it found, or why it failed.
    pub result: Result<OpOutput, DiskError>,
}

/// What an operation found.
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
    /// Its name, without the directory.
    pub name: String,
    /// Whether it is a directory itself.
    pub is_dir: bool,
    /// Its length in bytes; 0 for a directory.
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

/// The failures that the core tells apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DiskErrorKind {
    /// No space is left, or a quota is used up.
    NoSpace,
    /// The process, or the system, has no file descriptors left.
    NoFiles,
    /// The file or directory is absent.
    NotFound,
    /// Permission was refused, or the file system is read-only.
    Permission,
    /// Another process holds the lock of the data directory.
    Locked,
    /// Everything else, such as I/O errors.
    Other,
}

impl DiskErrorKind {
    /// Whether only space or file descriptors have run out. The disk is sound, and the operation
    /// may succeed later.
    pub const fn is_lack(self) -> bool {
        matches!(self, Self::NoSpace | Self::NoFiles)
    }
}
