//! A simulated disk for the operations of [`quorate_core::base::disk`].
//!
//! [`FileSystem`] models the stored data and the effect of a power loss. This module executes
//! operations on it, and maps the core's file IDs to open files. Only an operation with a ticket (a
//! request ID) returns a result. If another one fails, the next result reports the error.
//!
//! The disk has no clock: the world decides when an operation executes.

mod content;
mod crash;
pub mod damage;
mod file;
mod layout;
pub(crate) mod log_damage;
mod log_format;
pub mod loss;
mod real_path;
mod rot;
pub(crate) mod segments;
pub(crate) mod set_aside;
mod startable;
mod system;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
pub use crash::CrashDamage;
use quorate_core::base::disk::{DiskError, DiskErrorKind, FileId, Op, OpOutput, OpResult, Ticket};
use quorate_core::storage::checkpoint::SEGMENT_DIR;
pub(crate) use real_path::WAL_DIR;
use serde::{Deserialize, Serialize};
pub use system::{FdExhaustion, FileSystem, Inode};
pub(crate) use system::{IO_ERROR, NO_FILES, NO_SPACE, NOT_A_DIRECTORY};
use system::{error, parent};

use crate::rng::SimRng;

/// One data directory, and the files that its process has open.
#[derive(Debug, Default)]
pub struct Disk {
    files: FileSystem,
    open: BTreeMap<FileId, Inode>,
    /// The errors of files that could not be opened.
    open_errors: BTreeMap<FileId, DiskError>,
    /// Errors of writes, which the next sync of the file reports.
    poisoned: BTreeMap<Inode, DiskError>,
    /// Errors of renames, which the next read of the path or sync of its directory reports.
    poisoned_paths: BTreeMap<Arc<str>, DiskError>,
    /// A part of the path of the file whose next sync fails.
    failing_sync: Option<String>,
}

/// Whether an operation completes together with the previous one, without a random delay. A start
/// lists the segments right after the snapshots. All delays come from one random stream, so drawing
/// one here would change every recorded scenario that has a restart.
pub(crate) fn is_instant(op: &Op) -> bool {
    matches!(op, Op::List { path, .. } if **path == *SEGMENT_DIR)
}

/// The ticket of an operation that has one.
pub const fn ticket(op: &Op) -> Option<Ticket> {
    match op {
        Op::Lock { ticket }
        | Op::List { ticket, .. }
        | Op::Read { ticket, .. }
        | Op::Preallocate { ticket, .. }
        | Op::Sync { ticket, .. }
        | Op::SyncDir { ticket, .. } => Some(*ticket),
        _ => None,
    }
}

impl Disk {
    /// See [`FileSystem::set_full`].
    pub const fn set_full(&mut self, full: bool) {
        self.files.set_full(full);
    }

    /// See [`FileSystem::no_space_count`].
    pub const fn no_space_count(&self) -> u64 {
        self.files.no_space_count()
    }

    /// See [`FileSystem::failed_open_count`].
    pub const fn failed_open_count(&self) -> u64 {
        self.files.failed_open_count()
    }

    /// The file system, for changes that bypass the process.
    pub const fn files(&mut self) -> &mut FileSystem {
        &mut self.files
    }

    /// Replaces the data directory for the next process. The disk-full state and the counters stay.
    pub fn replace(&mut self, files: FileSystem) {
        self.reset_process_state();
        self.files.replace(files);
    }

    /// See [`FileSystem::is_blank`].
    pub fn is_blank(&self) -> bool {
        self.files.is_blank()
    }

    /// Kills the process: see [`FileSystem::kill`].
    pub fn kill(&mut self) {
        self.reset_process_state();
        self.files.kill();
    }

    /// Cuts the power: see [`FileSystem::lose_power`].
    pub fn lose_power(&mut self, rng: &mut SimRng) -> CrashDamage {
        self.reset_process_state();
        self.files.lose_power(rng)
    }

    fn reset_process_state(&mut self) {
        self.open.clear();
        self.open_errors.clear();
        self.poisoned.clear();
        self.poisoned_paths.clear();
    }

    /// Executes one operation, and returns its result if it has a ticket.
    pub fn perform(&mut self, op: Op) -> Option<OpResult> {
        match op {
            Op::Lock { ticket } => {
                let result = self.files.lock().map(|()| OpOutput::Nothing);
                Some(OpResult { ticket, result })
            }
            Op::MakeDir { path } => {
                self.files.make_dir(&path);
                None
            }
            Op::List { path, ticket } => {
                let result = self.files.try_list(&path).map(OpOutput::Entries);
                Some(OpResult { ticket, result })
            }
            Op::Read { path, ticket } => Some(OpResult { ticket, result: self.read(&path) }),
            Op::Create { file, path } => {
                let created = self.files.create(&path);
                self.record_open(file, created)
            }
            Op::Open { file, path } => {
                let opened = self.files.open(&path);
                self.record_open(file, opened)
            }
            Op::Preallocate { file, len, ticket } => {
                let result =
                    self.inode_of(file).and_then(|inode| self.files.preallocate(inode, len));
                Some(OpResult { ticket, result: result.map(|()| OpOutput::Nothing) })
            }
            Op::Write { file, at, bytes } => {
                self.write(file, at, bytes);
                None
            }
            Op::Truncate { file, len } => {
                if let Ok(inode) = self.inode_of(file) {
                    self.files.truncate(inode, len);
                }
                None
            }
            Op::Sync { file, ticket } => Some(OpResult { ticket, result: self.sync(file) }),
            Op::Close { file } => {
                self.open_errors.remove(&file);
                if let Some(inode) = self.open.remove(&file) {
                    self.files.close(inode);
                }
                None
            }
            Op::Rename { from, to } => {
                if let Err(e) = self.files.rename(&from, to.clone()) {
                    self.poisoned_paths.insert(to, e);
                }
                None
            }
            Op::Remove { path } => {
                self.files.remove(path);
                None
            }
            Op::SyncDir { path, ticket } => Some(OpResult { ticket, result: self.sync_dir(&path) }),
        }
    }

    /// Makes a sync fail: see [`FileSystem::fail_sync`] and [`FileSystem::fail_sync_dir`].
    pub fn fail_sync(&mut self, op: &Op, rng: &mut SimRng) -> Option<OpResult> {
        let e = match op {
            Op::SyncDir { path, .. } => self.files.fail_sync_dir(path, rng),
            Op::Sync { file, .. } => self.files.fail_sync(self.open.get(file).copied(), rng),
            _ => self.files.fail_sync(None, rng),
        };
        ticket(op).map(|ticket| OpResult { ticket, result: Err(e) })
    }

    /// Makes the next sync fail, of a file whose path contains `text`.
    pub(crate) fn fail_next_sync_of(&mut self, text: &str) {
        self.failing_sync = Some(text.to_owned());
    }

    /// Whether this operation is that sync, or the one of [`FileSystem::fail_next_sync`].
    pub(crate) fn take_sync_failure(&mut self, op: &Op) -> bool {
        let is_sync = matches!(op, Op::Sync { .. } | Op::SyncDir { .. });
        if is_sync && std::mem::take(&mut self.files.fails_next_sync) {
            return true;
        }
        let Op::Sync { file, .. } = op else { return false };
        let is_synced = |text: &mut String| {
            let mut named = self.files.names.iter().filter(|(path, _)| path.contains(&**text));
            named.any(|(_, inode)| self.open.get(file) == Some(inode))
        };
        self.failing_sync.take_if(is_synced).is_some()
    }

    fn inode_of(&self, file: FileId) -> Result<Inode, DiskError> {
        let not_open = || error(DiskErrorKind::NotFound, "the file is not open");
        let inode = self.open.get(&file).copied();
        inode.ok_or_else(|| self.open_errors.get(&file).cloned().unwrap_or_else(not_open))
    }

    fn record_open(&mut self, file: FileId, result: Result<Inode, DiskError>) -> Option<OpResult> {
        match result {
            Ok(inode) => drop(self.open.insert(file, inode)),
            Err(e) => drop(self.open_errors.insert(file, e)),
        }
        None
    }

    fn read(&mut self, path: &str) -> Result<OpOutput, DiskError> {
        match self.poisoned_paths.remove(path) {
            Some(poison) => Err(poison),
            None => self.files.read(path).map(OpOutput::Bytes),
        }
    }

    fn write(&mut self, file: FileId, at: u64, bytes: Bytes) {
        let Ok(inode) = self.inode_of(file) else { return };
        if let Err(e) = self.files.write(inode, at, bytes) {
            self.poisoned.entry(inode).or_insert(e);
        }
    }

    fn sync(&mut self, file: FileId) -> Result<OpOutput, DiskError> {
        let inode = self.inode_of(file)?;
        if let Some(poison) = self.poisoned.remove(&inode) {
            return Err(poison);
        }
        self.files.sync(inode);
        Ok(OpOutput::Nothing)
    }

    fn sync_dir(&mut self, path: &str) -> Result<OpOutput, DiskError> {
        let poisoned = self.poisoned_paths.keys().find(|p| parent(p) == path).cloned();
        if let Some(poison) = poisoned.and_then(|p| self.poisoned_paths.remove(&p)) {
            return Err(poison);
        }
        self.files.sync_dir(path);
        Ok(OpOutput::Nothing)
    }
}

#[cfg(test)]
mod tests;

/// One corruption: its file, position and kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rot {
    /// The kind of file.
    pub file: FileKind,
    /// Which file of that kind, counted from the newest. The oldest one if there are fewer.
    pub age: usize,
    /// The position, in millionths of the part that is proven to be durable.
    pub place_ppm: u64,
    /// The kind of corruption.
    pub damage: Corruption,
}

/// The kinds of files in a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FileKind {
    /// A segment of the log.
    Log,
    /// A snapshot.
    Snapshot,
    /// The identity file.
    Identity,
    /// The roster.
    Roster,
    /// The files `origin` and `peers`, without which a member starts too.
    Advisory,
    /// A segment of a checkpoint. Segment names do not indicate age.
    Segment,
}

/// The kinds of corruption.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Corruption {
    /// One bit has changed.
    Flip,
    /// A sector is zero.
    Zero,
    /// A sector has the content of its neighbour.
    Misplaced,
    /// A page of 4 KiB is zero, or unreadable, which the daemon turns into zeros.
    LostPage,
    /// A page has random bytes.
    Garbage,
}
