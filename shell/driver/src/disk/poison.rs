//! Defers the error of a disk operation without a ticket (a completion ID, under which a result is
//! reported) to the next operation that has one.

use std::collections::BTreeMap;

use quorate_core::base::disk::{DiskError, FileId};

/// Errors that have not been reported yet.
#[derive(Debug)]
pub(super) struct DeferredErrors {
    files: BTreeMap<FileId, DiskError>,
    paths: BTreeMap<String, DiskError>,
    /// The directories whose last creation has failed.
    missing_dirs: BTreeMap<String, DiskError>,
}

impl DeferredErrors {
    pub(super) const fn new() -> Self {
        Self { files: BTreeMap::new(), paths: BTreeMap::new(), missing_dirs: BTreeMap::new() }
    }

    /// Poisons a file until it is closed. Only its first error is kept.
    pub(super) fn record_file(&mut self, file: FileId, error: DiskError) {
        self.files.entry(file).or_insert(error);
    }

    pub(super) fn file_error(&self, file: FileId) -> Option<&DiskError> {
        self.files.get(&file)
    }

    pub(super) fn clear_file(&mut self, file: FileId) {
        self.files.remove(&file);
    }

    /// If `result` is an error, poisons the paths and their parent directories. The next operation
    /// with a ticket is usually the sync of such a directory.
    pub(super) fn record_paths(&mut self, paths: &[&str], result: Result<(), DiskError>) {
        let Err(error) = result else { return };
        for path in paths {
            for poisoned in [path, parent(path)] {
                self.paths.entry(poisoned.to_owned()).or_insert_with(|| error.clone());
            }
        }
    }

    /// Like [`record_paths`](Self::record_paths), for the creation of a directory.
    pub(super) fn record_dir(&mut self, path: &str, result: Result<(), DiskError>) {
        match &result {
            Ok(()) => self.missing_dirs.remove(path),
            Err(error) => self.missing_dirs.insert(path.to_owned(), error.clone()),
        };
        self.record_paths(&[path], result);
    }

    /// Why the file at `path` could not be created. If a full disk had no space for its directory,
    /// `error` only says that the directory is absent.
    pub(super) fn root_cause(&self, path: &str, error: DiskError) -> DiskError {
        self.missing_dirs.get(parent(path)).cloned().unwrap_or(error)
    }

    /// Returns the error of `path` once. After that, the path can be retried.
    pub(super) fn take_path_error(&mut self, path: &str) -> Result<(), DiskError> {
        self.paths.remove(path).map_or(Ok(()), Err)
    }
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}
