//! A simulated disk for the operations of [`quorate_core::base::disk`].
//!
//! [`FileSystem`] models what a disk stores and what a power loss leaves. This module executes
//! operations on it. It maps the core's file IDs to open files, and keeps the failure of an
//! operation without a ticket until the next operation that can report it.
//!
//! The disk knows no time: its owner decides when an operation is carried out.

mod content;
mod crash;
mod file;
pub mod rot;
mod system;
mod usable;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use quorate_core::base::disk::{DiskError, DiskErrorKind, Done, FileId, Found, Op, Ticket};
use quorate_core::storage::checkpoint::SEGMENT_DIR;

pub use crash::Damage;
pub(crate) use system::{FAILED, NO_FILES, NO_SPACE};
pub use system::{FileSystem, Inode, Lack};

use crate::chance::Chance;
use system::{error, parent};

/// One data directory, and the files that its process has open.
#[derive(Debug, Default)]
pub struct Disk {
    files: FileSystem,
    open: BTreeMap<FileId, Inode>,
    /// The errors of files that could not be opened.
    unopened: BTreeMap<FileId, DiskError>,
    poisoned: BTreeMap<Inode, DiskError>,
    poisoned_paths: BTreeMap<Arc<str>, DiskError>,
}

/// Whether an operation ends together with the one before it, without a draw of its own. A start lists
/// the segments right after the snapshots. All delays come from one stream, so a draw for this would move
/// every recorded scenario with a restart off its path.
pub(crate) fn takes_no_time(op: &Op) -> bool {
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

    /// See [`FileSystem::unopened_count`].
    pub const fn unopened_count(&self) -> u64 {
        self.files.unopened_count()
    }

    /// The directory, for changes behind the back of its process.
    pub const fn files(&mut self) -> &mut FileSystem {
        &mut self.files
    }

    /// Replaces the directory; the next process finds the new one. The free space and the counters
    /// stay.
    pub fn replace(&mut self, files: FileSystem) {
        self.forget_process();
        self.files.replace(files);
    }

    /// See [`FileSystem::is_blank`].
    pub fn is_blank(&self) -> bool {
        self.files.is_blank()
    }

    /// Ends the process: see [`FileSystem::kill`].
    pub fn kill(&mut self) {
        self.forget_process();
        self.files.kill();
    }

    /// Cuts the power: see [`FileSystem::lose_power`].
    pub fn lose_power(&mut self, chance: &mut Chance) -> Damage {
        self.forget_process();
        self.files.lose_power(chance)
    }

    fn forget_process(&mut self) {
        self.open.clear();
        self.unopened.clear();
        self.poisoned.clear();
        self.poisoned_paths.clear();
    }

    /// Carries out one operation. Returns its result if it has a ticket.
    pub fn perform(&mut self, op: Op) -> Option<Done> {
        match op {
            Op::Lock { ticket } => {
                let result = self.files.lock().map(|()| Found::Nothing);
                Some(Done { ticket, result })
            }
            Op::MakeDir { path } => {
                self.files.make_dir(&path);
                None
            }
            Op::List { path, ticket } => {
                let result = Ok(Found::Entries(self.files.list(&path)));
                Some(Done { ticket, result })
            }
            Op::Read { path, ticket } => Some(Done { ticket, result: self.read(&path) }),
            Op::Create { file, path } => {
                let made = self.files.create(&path);
                self.opened(file, made)
            }
            Op::Open { file, path } => {
                let opened = self.files.open(&path);
                self.opened(file, opened)
            }
            Op::Preallocate { file, len, ticket } => {
                let result = self.find(file).and_then(|inode| self.files.preallocate(inode, len));
                Some(Done { ticket, result: result.map(|()| Found::Nothing) })
            }
            Op::Write { file, at, bytes } => {
                self.write(file, at, bytes);
                None
            }
            Op::Truncate { file, len } => {
                if let Ok(inode) = self.find(file) {
                    self.files.truncate(inode, len);
                }
                None
            }
            Op::Sync { file, ticket } => Some(Done { ticket, result: self.sync(file) }),
            Op::Close { file } => {
                self.unopened.remove(&file);
                if let Some(inode) = self.open.remove(&file) {
                    self.files.close(inode);
                }
                None
            }
            Op::Rename { from, to } => {
                let renamed = self.files.rename(&from, to.clone());
                self.note_path(to, renamed);
                None
            }
            Op::Remove { path } => {
                self.files.remove(path);
                None
            }
            Op::SyncDir { path, ticket } => Some(Done { ticket, result: self.sync_dir(&path) }),
        }
    }

    /// Makes a sync fail: see [`FileSystem::fail_sync`] and [`FileSystem::fail_sync_dir`].
    pub fn fail_sync(&mut self, op: &Op, chance: &mut Chance) -> Option<Done> {
        let e = match op {
            Op::SyncDir { path, .. } => self.files.fail_sync_dir(path, chance),
            Op::Sync { file, .. } => self.files.fail_sync(self.open.get(file).copied(), chance),
            _ => self.files.fail_sync(None, chance),
        };
        ticket(op).map(|ticket| Done { ticket, result: Err(e) })
    }

    fn find(&self, file: FileId) -> Result<Inode, DiskError> {
        let not_open = || error(DiskErrorKind::NotFound, "the file is not open");
        let inode = self.open.get(&file).copied();
        inode.ok_or_else(|| self.unopened.get(&file).cloned().unwrap_or_else(not_open))
    }

    fn opened(&mut self, file: FileId, result: Result<Inode, DiskError>) -> Option<Done> {
        match result {
            Ok(inode) => drop(self.open.insert(file, inode)),
            Err(e) => drop(self.unopened.insert(file, e)),
        }
        None
    }

    fn note_path(&mut self, path: Arc<str>, result: Result<(), DiskError>) {
        if let Err(e) = result {
            self.poisoned_paths.insert(path, e);
        }
    }

    fn read(&mut self, path: &str) -> Result<Found, DiskError> {
        match self.poisoned_paths.remove(path) {
            Some(poison) => Err(poison),
            None => self.files.read(path).map(Found::Bytes),
        }
    }

    fn write(&mut self, file: FileId, at: u64, bytes: Bytes) {
        let Ok(inode) = self.find(file) else { return };
        if let Err(e) = self.files.write(inode, at, bytes) {
            self.poisoned.entry(inode).or_insert(e);
        }
    }

    fn sync(&mut self, file: FileId) -> Result<Found, DiskError> {
        let inode = self.find(file)?;
        if let Some(poison) = self.poisoned.remove(&inode) {
            return Err(poison);
        }
        self.files.sync(inode);
        Ok(Found::Nothing)
    }

    fn sync_dir(&mut self, path: &str) -> Result<Found, DiskError> {
        let poisoned = self.poisoned_paths.keys().find(|p| parent(p) == path).cloned();
        if let Some(poison) = poisoned.and_then(|p| self.poisoned_paths.remove(&p)) {
            return Err(poison);
        }
        self.files.sync_dir(path);
        Ok(Found::Nothing)
    }
}

#[cfg(test)]
mod tests;
