//! Executes the node's disk operations in order, merges syncs, and tracks failures.
//!
//! The executor works on any [`FileOps`]: the real file system in the daemon, or a faulty one in
//! the simulator. Only operations with a ticket (a completion ID) report a result.

mod poison;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use quorate_core::base::disk::{
    DirEntry, DiskError, DiskErrorKind, FileId, Op, OpOutput, OpResult, Ticket,
};

use poison::DeferredErrors;

/// The primitive operations of a file system. Paths are relative to the data directory.
pub trait FileOps {
    /// An open file.
    type File;

    /// Creates the data directory and locks it.
    fn lock(&mut self) -> Result<(), DiskError>;
    /// Creates a directory and its parents.
    fn make_dir(&mut self, path: &str) -> Result<(), DiskError>;
    /// Lists the entries of a directory, sorted by name. A missing directory has none.
    fn list(&mut self, path: &str) -> Result<Vec<DirEntry>, DiskError>;
    /// Reads a whole file.
    fn read(&mut self, path: &str) -> Result<Bytes, DiskError>;
    /// Creates a file, which must not exist yet.
    fn create(&mut self, path: &str) -> Result<Self::File, DiskError>;
    /// Opens an existing file.
    fn open(&mut self, path: &str) -> Result<Self::File, DiskError>;
    /// Extends a file to at least `len` bytes.
    fn preallocate(&mut self, file: &mut Self::File, len: u64) -> Result<(), DiskError>;
    /// Writes all of `bytes` at offset `at`.
    fn write(&mut self, file: &mut Self::File, at: u64, bytes: &[u8]) -> Result<(), DiskError>;
    /// Truncates a file to `len` bytes.
    fn truncate(&mut self, file: &mut Self::File, len: u64) -> Result<(), DiskError>;
    /// Makes the writes to a file durable.
    fn sync(&mut self, file: &mut Self::File) -> Result<(), DiskError>;
    /// Renames a file, replacing the target.
    fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError>;
    /// Removes a file. A missing file is not an error.
    fn remove(&mut self, path: &str) -> Result<(), DiskError>;
    /// Makes the entries of a directory durable.
    fn sync_dir(&mut self, path: &str) -> Result<(), DiskError>;
    /// Whether another program has replaced the open `file`, whose path is `path`.
    fn is_replaced(&mut self, _file: &mut Self::File, _path: &str) -> bool {
        false
    }
    /// Whether the latest writes to the open `file` read back differently. A listing of its directory
    /// then fails, which makes the member verify its log.
    fn has_lost_writes(&mut self, _file: &mut Self::File) -> bool {
        false
    }
}

/// Executes disk operations on the file system `F`.
#[derive(Debug)]
pub struct DiskExecutor<F: FileOps> {
    files: F,
    open: BTreeMap<FileId, F::File>,
    /// The current paths of the open files.
    paths: BTreeMap<FileId, Arc<str>>,
    poison: DeferredErrors,
    queue: VecDeque<Op>,
    pending_sync: Option<(FileId, Vec<Ticket>)>,
    /// The tickets of the started operations that have no result yet, oldest first.
    unreported: VecDeque<Ticket>,
}

/// The next step of a [`DiskExecutor`].
#[derive(Clone, Copy, Debug)]
pub enum DiskStep<'a> {
    /// The deferred sync of a file, which completes all tickets that wait for it.
    Sync,
    /// An operation. A sync is only deferred at this step, so that later syncs can be merged in.
    Op(&'a Op),
}

impl<F: FileOps> DiskExecutor<F> {
    /// Creates an executor with no open files.
    pub const fn new(files: F) -> Self {
        Self {
            files,
            open: BTreeMap::new(),
            paths: BTreeMap::new(),
            poison: DeferredErrors::new(),
            queue: VecDeque::new(),
            pending_sync: None,
            unreported: VecDeque::new(),
        }
    }

    /// Executes `ops` in order, and passes the result of each one with a ticket to `report`.
    ///
    /// A sync is deferred while only writes and syncs of the same file follow. One sync then
    /// completes all of them. So a caller that passes all ready operations gets one fdatasync for
    /// all the proposals among them (group commit).
    pub fn run(&mut self, ops: impl IntoIterator<Item = Op>, report: &mut impl FnMut(OpResult)) {
        for op in ops {
            self.queue.push_back(op);
            while !self.queue.is_empty() {
                self.advance(report);
            }
        }
        while self.next().is_some() {
            self.advance(report);
        }
    }

    /// Queues `ops`, for a caller that executes them [step by step](Self::advance).
    pub fn push(&mut self, ops: impl IntoIterator<Item = Op>) {
        self.queue.extend(ops);
    }

    /// Returns the next step, or `None` if no work is left.
    pub fn next(&self) -> Option<DiskStep<'_>> {
        let op = self.queue.front();
        match (&self.pending_sync, op) {
            (Some((file, _)), op) if !op.is_some_and(|op| can_defer_sync(op, *file)) => {
                Some(DiskStep::Sync)
            }
            (_, op) => op.map(DiskStep::Op),
        }
    }

    /// Executes the next step.
    pub fn advance(&mut self, report: &mut impl FnMut(OpResult)) {
        let mut unreported = std::mem::take(&mut self.unreported);
        if let Some(DiskStep::Op(op)) = self.next() {
            unreported.extend(ticket_of(op));
        }
        let report = &mut |done: OpResult| {
            assert_eq!(unreported.pop_front(), Some(done.ticket), "results must be in order");
            report(done);
        };
        match self.next() {
            Some(DiskStep::Sync) => self.flush_sync(report),
            Some(DiskStep::Op(_)) => {
                if let Some(op) = self.queue.pop_front() {
                    self.execute(op, report);
                }
            }
            None => {}
        }
        let deferred = self.pending_sync.as_ref().map_or(0, |(_, tickets)| tickets.len());
        assert_eq!(unreported.len(), deferred, "only the result of a sync may be deferred");
        self.unreported = unreported;
    }

    fn execute(&mut self, op: Op, report: &mut impl FnMut(OpResult)) {
        match op {
            Op::Sync { file, ticket } => {
                let (syncing, tickets) =
                    self.pending_sync.get_or_insert_with(|| (file, Vec::new()));
                assert_eq!(*syncing, file, "only syncs of the same file may be merged");
                tickets.push(ticket);
            }
            Op::Create { file, path } => {
                let created = self.files.create(&path);
                let created = created.map_err(|error| self.poison.root_cause(&path, error));
                self.register_file(file, path, created);
            }
            Op::Open { file, path } => {
                let opened = self.files.open(&path);
                self.register_file(file, path, opened);
            }
            Op::Write { file, at, bytes } => {
                self.with_file(file, |files, handle| files.write(handle, at, &bytes));
            }
            Op::Truncate { file, len } => {
                self.with_file(file, |files, handle| files.truncate(handle, len));
            }
            Op::Preallocate { file, len, ticket } => {
                let result = self.preallocate(file, len);
                report(OpResult { ticket, result: result.map(|()| OpOutput::Nothing) });
            }
            Op::Close { file } => {
                self.open.remove(&file);
                self.paths.remove(&file);
                self.poison.clear_file(file);
            }
            Op::Lock { ticket } => {
                let result = self.files.lock().map(|()| OpOutput::Nothing);
                report(OpResult { ticket, result });
            }
            Op::List { path, ticket } => {
                let result = self.poison.take_path_error(&path);
                let result = result.and_then(|()| self.list(&path)).map(OpOutput::Entries);
                report(OpResult { ticket, result });
            }
            Op::Read { path, ticket } => {
                let result = self.poison.take_path_error(&path);
                let result = result.and_then(|()| self.files.read(&path)).map(OpOutput::Bytes);
                report(OpResult { ticket, result });
            }
            Op::SyncDir { path, ticket } => {
                let result = self.poison.take_path_error(&path);
                let result = result.and_then(|()| self.files.sync_dir(&path));
                report(OpResult { ticket, result: result.map(|()| OpOutput::Nothing) });
            }
            Op::MakeDir { path } => {
                let result = self.files.make_dir(&path);
                self.poison.record_dir(&path, result);
            }
            Op::Rename { from, to } => {
                let result = self.files.rename(&from, &to);
                if result.is_ok() {
                    self.paths.retain(|_, path| *path != to);
                    for path in self.paths.values_mut().filter(|path| **path == from) {
                        path.clone_from(&to);
                    }
                }
                self.poison.record_paths(&[&from, &to], result);
            }
            Op::Remove { path } => {
                let result = self.files.remove(&path);
                self.paths.retain(|_, open| *open != path);
                self.poison.record_paths(&[&path], result);
            }
        }
    }

    /// Lists a directory, without the files that have taken the place of open ones.
    fn list(&mut self, dir: &str) -> Result<Vec<DirEntry>, DiskError> {
        let mut entries = self.files.list(dir)?;
        for (file, path) in &self.paths {
            let (parent, name) = path.rsplit_once('/').unwrap_or(("", path));
            // After a failure, the content of a file is unknown.
            let is_checked = parent == dir && self.poison.file_error(*file).is_none();
            let Some(handle) = self.open.get_mut(file).filter(|_| is_checked) else { continue };
            if self.files.is_replaced(handle, path) {
                entries.retain(|entry| entry.name != name);
            } else if self.files.has_lost_writes(handle) {
                let message = format!("{path} has lost its latest writes");
                return Err(DiskError { kind: DiskErrorKind::Other, message });
            }
        }
        Ok(entries)
    }

    fn register_file(&mut self, file: FileId, path: Arc<str>, result: Result<F::File, DiskError>) {
        match result {
            Ok(handle) => {
                self.open.insert(file, handle);
                self.paths.insert(file, path);
            }
            Err(error) => self.poison.record_file(file, error),
        }
    }

    /// Executes an operation that has no ticket. Skips it if an earlier operation on the file
    /// failed, because this operation may depend on the failed one.
    fn with_file(
        &mut self,
        file: FileId,
        operation: impl FnOnce(&mut F, &mut F::File) -> Result<(), DiskError>,
    ) {
        if self.poison.file_error(file).is_some() {
            return;
        }
        let result = match self.open.get_mut(&file) {
            Some(handle) => operation(&mut self.files, handle),
            None => Err(not_open(file)),
        };
        if let Err(error) = result {
            self.poison.record_file(file, error);
        }
    }

    fn preallocate(&mut self, file: FileId, len: u64) -> Result<(), DiskError> {
        if let Some(error) = self.poison.file_error(file) {
            return Err(error.clone());
        }
        let Some(handle) = self.open.get_mut(&file) else { return Err(not_open(file)) };
        let result = self.files.preallocate(handle, len);
        // Running out of space or file descriptors is temporary, so it does not poison the file.
        if let Err(error) = &result
            && !error.kind.is_resource_exhausted()
        {
            self.poison.record_file(file, error.clone());
        }
        result
    }

    /// Executes the deferred sync, if any, and completes all its tickets. A file stays poisoned
    /// after a failed sync: the kernel may have dropped the dirty pages, so a second sync could
    /// succeed without making them durable.
    fn flush_sync(&mut self, report: &mut impl FnMut(OpResult)) {
        let Some((file, tickets)) = self.pending_sync.take() else { return };
        self.with_file(file, |files, handle| files.sync(handle));
        let result = match self.poison.file_error(file) {
            Some(error) => Err(error.clone()),
            None => Ok(OpOutput::Nothing),
        };
        for ticket in tickets {
            report(OpResult { ticket, result: result.clone() });
        }
    }
}

const fn ticket_of(op: &Op) -> Option<Ticket> {
    match *op {
        Op::Lock { ticket }
        | Op::List { ticket, .. }
        | Op::Read { ticket, .. }
        | Op::Preallocate { ticket, .. }
        | Op::Sync { ticket, .. }
        | Op::SyncDir { ticket, .. } => Some(ticket),
        _ => None,
    }
}

/// Whether the sync of the file `syncing` can be deferred past `op`.
const fn can_defer_sync(op: &Op, syncing: FileId) -> bool {
    matches!(op, Op::Write { file, .. } | Op::Sync { file, .. } if file.0 == syncing.0)
}

fn not_open(file: FileId) -> DiskError {
    DiskError {
        kind: DiskErrorKind::Other,
        message: format!("operation on file {}, which is not open", file.0),
    }
}
