//! Keeps failures of operations without a ticket, and reports them to the next one with a ticket.

use std::collections::BTreeMap;

use quorate_core::base::disk::{DiskError, FileId};

/// The failures that were not reported yet.
#[derive(Debug)]
pub(super) struct DeferredErrors {
    files: BTreeMap<FileId, DiskError>,
    paths: BTreeMap<String, DiskError>,
}

impl DeferredErrors {
    pub(super) const fn new() -> Self {
        Self { files: BTreeMap::new(), paths: BTreeMap::new() }
    }

    /// Poisons a file until it is closed. Its first failure is the one that is reported.
    pub(super) fn record_file(&mut self, file: FileId, error: DiskError) {
        self.files.entry(file).or_insert(error);
    }

    pub(super) fn file_error(&self, file: FileId) -> Option<&DiskError> {
        self.files.get(&file)
    }

    pub(super) fn clear_file(&mut self, file: FileId) {
        self.files.remove(&file);
    }

    /// A failed change of directory entries poisons the paths and their parent directories, because
    /// the next operation with a ticket is usually the sync of such a directory.
    pub(super) fn record_paths(&mut self, paths: &[&str], result: Result<(), DiskError>) {
        let Err(error) = result else { return };
        for path in paths {
            for poisoned in [path, parent(path)] {
                self.paths.entry(poisoned.to_owned()).or_insert_with(|| error.clone());
            }
        }
    }

    /// Reports a failure of `path` once. Then the path may be tried again.
    pub(super) fn take_path_error(&mut self, path: &str) -> Result<(), DiskError> {
        self.paths.remove(path).map_or(Ok(()), Err)
    }
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}
