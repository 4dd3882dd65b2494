//! A directory of dated backups, for `quorate backup -to-dir`.
//!
//! `quorate_core::tools::backup::retention` names the files, and chooses the ones to delete.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use quorate_core::base::error::Refusal;
use quorate_core::tools::backup::retention::{BackupName, expired};
use quorate_core::tools::backup::{self, BackupHeader, Lineage};
use quorate_shell::FileOps as _;
use tempfile::NamedTempFile;

use super::partial;
use crate::platform::DataDir;
use crate::restore::source::identify;

/// Locked during a run. It is never deleted, because two runs could then lock different files.
const LOCK: &str = ".quorate-backup.lock";

/// The backup that is being written. Under the lock, an existing one is left from a killed run.
const PARTIAL: &str = ".quorate-backup.partial";

/// A directory that this process has locked.
pub(super) struct BackupDir {
    path: PathBuf,
    /// How many backups to keep; 0 for all.
    keep: usize,
    /// The backups from before this run.
    earlier: Vec<BackupName>,
    _lock: File,
}

impl BackupDir {
    /// Creates the directory if it is absent, and locks it.
    ///
    /// # Errors
    /// The directory is not writable, or another run uses it.
    pub(super) fn open(dir: &str, keep: usize) -> Result<Self, Refusal> {
        let unwritable = |cause: String| backup::unwritable(dir, &cause);
        let path = PathBuf::from(dir);
        let mut files = DataDir::new(path.clone());
        files.make_dir("").map_err(|error| unwritable(error.message))?;
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(false).mode(0o600);
        let lock = options.open(path.join(LOCK)).map_err(|error| unwritable(error.to_string()))?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => backup::directory_in_use(dir),
            TryLockError::Error(error) => unwritable(error.to_string()),
        })?;
        let entries = files.list("").map_err(|error| unwritable(error.message))?;
        let earlier = entries.iter().filter_map(|entry| BackupName::parse(&entry.name)).collect();
        Ok(Self { path, keep, earlier, _lock: lock })
    }

    /// Creates the file for the new backup, in place of the one that a killed run has left.
    pub(super) fn create_partial(&self) -> io::Result<NamedTempFile> {
        remove(&self.path.join(PARTIAL))?;
        partial::create(tempfile::Builder::new().prefix(PARTIAL).rand_bytes(0), &self.path)
    }

    /// The final path of the new backup.
    pub(super) fn path_for(&self, new: &BackupHeader) -> PathBuf {
        self.path.join(BackupName::next(&self.earlier, new.taken).to_string())
    }

    /// Deletes the backups that `new`, which must be durable, replaces. Returns the lines to print.
    ///
    /// # Errors
    /// A file cannot be deleted.
    pub(super) fn delete_expired(&self, new: &BackupHeader) -> Result<Vec<String>, Refusal> {
        let path = |name: &BackupName| self.path.join(name.to_string());
        let own = read_lineage(&self.path_for(new)).filter(|_| self.keep > 0);
        let Some(own) = own else { return Ok(Vec::new()) };
        let with_lineage = |name: &BackupName| Some((*name, read_lineage(&path(name))?));
        let earlier: Vec<_> = self.earlier.iter().filter_map(with_lineage).collect();
        let mut lines = Vec::new();
        for name in expired(&own, &earlier, self.keep) {
            let file = path(&name).display().to_string();
            remove(&path(&name)).map_err(|error| backup::undeletable(&file, &error.to_string()))?;
            lines.push(format!("{file} was deleted"));
        }
        let others = self.earlier.len() - earlier.iter().filter(|(_, it)| *it == own).count();
        if others > 0 {
            lines.push(format!(
                "-keep does not count or delete {others} more: those files are not backups of \
                 cluster {}, or are from before it formed again",
                new.cluster
            ));
        }
        Ok(lines)
    }
}

impl Drop for BackupDir {
    fn drop(&mut self) {
        partial::release();
    }
}

/// The cluster whose backup is at `path`. `None` unless that is a regular file with a valid header.
fn read_lineage(path: &Path) -> Option<Lineage> {
    path.symlink_metadata().ok().filter(fs::Metadata::is_file)?;
    Some(identify(path)?.1)
}

pub(super) fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result,
    }
}
