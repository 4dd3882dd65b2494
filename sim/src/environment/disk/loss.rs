//! Files and directories that an operator takes away, and later puts back.

use std::sync::Arc;

use quorate_core::base::disk::{DiskError, DiskErrorKind};
use serde::{Deserialize, Serialize};

use super::FileKind;
use super::log_format::has_same_data;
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
    /// Deletes or truncates files while no process runs, and keeps them for
    /// [`undo_loss`](Self::undo_loss). Returns whether there were any.
    pub(crate) fn lose_files(&mut self, loss: FileLoss) -> bool {
        if self.paths_of(loss).is_empty() {
            return false;
        }
        self.sync_all();
        let intact = self.durable_copy();
        self.take_files(loss);
        self.intact = Some(Box::new(intact));
        true
    }

    /// Deletes or truncates files for good. Returns whether there were any.
    pub(crate) fn take_files(&mut self, loss: FileLoss) -> bool {
        let paths = self.paths_of(loss);
        for path in &paths {
            let len = self.files[&self.names[path]].len();
            self.take_away(path, loss.kept_ppm.map(|ppm| len * ppm / 1_000_000));
        }
        !paths.is_empty()
    }

    /// The files that a loss hits.
    fn paths_of(&self, loss: FileLoss) -> Vec<Arc<str>> {
        let mut paths =
            Vec::from_iter(self.names.keys().filter(|it| loss.file.matches(it)).cloned());
        match loss.age.and_then(|age| age.checked_rem(paths.len())) {
            Some(age) => vec![paths.swap_remove(paths.len() - 1 - age)],
            None => paths,
        }
    }

    /// Truncates a file to `kept` bytes, or deletes it.
    pub(super) fn take_away(&mut self, path: &Arc<str>, kept: Option<u64>) {
        // An operator is slower than the kernel's writeback.
        self.sync_all();
        if let Some(len) = kept {
            let file = self.files.get_mut(&self.names[path]).expect("a name has a file");
            let before = file.content();
            file.resize(len);
            if !FileKind::Log.matches(path) || !has_same_data(&before, &file.content()) {
                file.set_corrupt(true);
            }
        } else {
            self.remove(Arc::clone(path));
            self.deleted.insert(Arc::clone(path));
        }
        self.sync_all();
        (self.has_lost_files, self.was_damaged) = (true, true);
    }

    /// Records that the member may continue the state of a peer. Its log then names a snapshot that is
    /// missing until the next checkpoint.
    pub(crate) const fn record_copied_state(&mut self) {
        self.has_lost_files = true;
    }

    /// Whether a fault has ever deleted or truncated a file.
    pub(crate) const fn has_lost_files(&self) -> bool {
        self.has_lost_files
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
