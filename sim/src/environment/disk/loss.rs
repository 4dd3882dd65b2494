//! Files and directories that an operator takes away, and later puts back.

use std::sync::Arc;

use quorate_core::base::disk::{DiskError, DiskErrorKind};
use serde::{Deserialize, Serialize};

use super::FileKind;
use super::system::{FileSystem, error};

/// The deletion or truncation of files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileLoss {
    /// The kind of file.
    pub file: FileKind,
    /// Which file of that kind, counted from the newest, and wrapping around. `None` for all.
    pub age: Option<usize>,
    /// The length that remains, in millionths. `None` if the file is deleted.
    pub kept_ppm: Option<u64>,
}

impl FileSystem {
    /// Deletes or truncates files while no process runs. Returns whether there were any.
    pub(crate) fn lose_files(&mut self, loss: FileLoss) -> bool {
        let mut inodes = loss.file.inodes(&self.names);
        if inodes.is_empty() {
            return false;
        }
        if let Some(age) = loss.age {
            inodes = vec![inodes[inodes.len() - 1 - age % inodes.len()]];
        }
        // An operator is slower than the kernel's writeback.
        self.sync_all();
        let intact = self.durable_copy();
        let lost = self.names.iter().filter(|(_, inode)| inodes.contains(inode));
        for (path, inode) in Vec::from_iter(lost.map(|(path, inode)| (Arc::clone(path), *inode))) {
            match loss.kept_ppm {
                Some(ppm) => self.truncate(inode, self.files[&inode].len() * ppm / 1_000_000),
                None => self.remove(path),
            }
        }
        self.sync_all();
        self.has_lost_files = true;
        self.intact = Some(Box::new(intact));
        true
    }

    fn sync_all(&mut self) {
        for change in std::mem::take(&mut self.pending) {
            self.make_durable(change);
        }
        for file in self.files.values_mut() {
            file.sync();
        }
    }

    /// Whether files were lost, and no process has changed the directory since.
    pub(crate) const fn can_undo_loss(&self) -> bool {
        self.intact.is_some()
    }

    pub(crate) fn undo_loss(&mut self) {
        if let Some(intact) = self.intact.take() {
            self.replace(*intact);
        }
    }

    /// Takes the directory away from the running process, which keeps only its open files. The
    /// directory is back when that process has ended.
    pub(crate) const fn unlink_directory(&mut self) {
        self.is_unlinked = true;
    }

    pub(crate) const fn is_unlinked(&self) -> bool {
        self.is_unlinked
    }

    pub(super) fn check_linked(&self) -> Result<(), DiskError> {
        if self.is_unlinked {
            return Err(error(DiskErrorKind::NotFound, "no such directory"));
        }
        Ok(())
    }

    /// Precedes each operation that changes a path, or opens it for writing.
    pub(super) fn begin_change(&mut self) -> Result<(), DiskError> {
        self.intact = None;
        self.check_linked()
    }
}
