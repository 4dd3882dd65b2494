//! A file system that separates what the running process sees from what is durable.
//!
//! A sync of a file makes its data durable, and a sync of a directory its entries. Nothing else
//! does. A power loss keeps an arbitrary part of the rest: a prefix, a random subset, everything or
//! nothing. One of the surviving writes may be torn at a random byte. That is harsher than any real
//! file system, but POSIX allows it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use quorate_core::base::digest::Digest;
use quorate_core::base::disk::{DirEntry, DiskError, DiskErrorKind};

use super::Rot;
use super::file::{File, Write};
use crate::rng::SimRng;

/// The identity of a file, independent of its names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Inode(u64);

/// The operating system's messages for the errors that a run injects.
pub(crate) const NO_SPACE: &str = "no space left on device";
/// See [`NO_SPACE`].
pub(crate) const NO_FILES: &str = "too many open files";
/// See [`NO_SPACE`].
pub(crate) const IO_ERROR: &str = "input/output error";

/// The scope of a file descriptor shortage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FdExhaustion {
    /// No shortage.
    #[default]
    None,
    /// The running process, which can still read.
    Process,
    /// The whole system, and so the next process too.
    System,
}

/// One data directory.
#[derive(Debug, Default)]
pub struct FileSystem {
    pub(super) files: BTreeMap<Inode, File>,
    next_inode: u64,
    /// The paths of files, as the process sees them.
    pub(super) names: BTreeMap<Arc<str>, Inode>,
    pub(super) durable_names: BTreeMap<Arc<str>, Inode>,
    pub(super) dirs: BTreeSet<Arc<str>>,
    pub(super) durable_dirs: BTreeSet<Arc<str>>,
    /// Unsynced directory changes, in order.
    pub(super) pending: Vec<DirChange>,
    /// How many times each file is open.
    open: BTreeMap<Inode, u32>,
    locked: bool,
    full: bool,
    /// The bytes that all files may take together.
    capacity: Option<u64>,
    no_space: u64,
    fd_exhaustion: FdExhaustion,
    failed_opens: u64,
    pub(super) misread: Option<Rot>,
    pub(super) misreads: u64,
    /// The files that the last process misread.
    pub(super) misread_files: BTreeSet<Inode>,
    /// The directory before it lost files, until a process changes it.
    pub(super) intact: Option<Box<Self>>,
    /// Whether files were lost. The member may then lack a fallback for its newest snapshot.
    pub(super) has_lost_files: bool,
    pub(super) is_unlinked: bool,
    /// Whether the next sync of any file or directory fails.
    pub(super) fails_next_sync: bool,
}

/// A directory change that is not durable yet.
#[derive(Clone, Debug)]
pub(super) enum DirChange {
    Dir(Arc<str>),
    Link(Arc<str>, Inode),
    Rename(Arc<str>, Arc<str>, Inode),
    RenameDir(Arc<str>, Arc<str>),
    Unlink(Arc<str>),
}

impl DirChange {
    /// The directory whose sync makes the change durable.
    fn dir(&self) -> &str {
        match self {
            Self::Dir(path) | Self::Link(path, _) | Self::Unlink(path) => parent(path),
            Self::Rename(_, to, _) | Self::RenameDir(_, to) => parent(to),
        }
    }
}

pub(super) fn error(kind: DiskErrorKind, message: impl Into<String>) -> DiskError {
    DiskError { kind, message: message.into() }
}

/// The directory that holds `path`; the data directory itself is the empty path.
pub(super) fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(dir, _)| dir)
}

/// Gives a directory and everything in it the path `to`.
fn move_dir(
    dirs: &mut BTreeSet<Arc<str>>,
    names: &mut BTreeMap<Arc<str>, Inode>,
    from: &str,
    to: &str,
) {
    let moved = |path: Arc<str>| match path.strip_prefix(from) {
        Some(rest) if rest.is_empty() || rest.starts_with('/') => format!("{to}{rest}").into(),
        _ => path,
    };
    *dirs = std::mem::take(dirs).into_iter().map(moved).collect();
    *names = std::mem::take(names).into_iter().map(|(path, inode)| (moved(path), inode)).collect();
}

impl FileSystem {
    /// Sets whether the disk is full. Reserved space can still be written.
    pub const fn set_full(&mut self, full: bool) {
        self.full = full;
    }

    /// Leaves only `free` more bytes. Unlike on a [full](Self::set_full) disk, the space of a removed
    /// file can be used again.
    pub(crate) fn limit(&mut self, free: u64) {
        self.capacity = Some(self.used_bytes() + free);
    }

    fn used_bytes(&self) -> u64 {
        self.names.values().filter_map(|inode| self.files.get(inode)).map(File::len).sum()
    }

    fn free_bytes(&self) -> u64 {
        match self.capacity {
            _ if self.full => 0,
            Some(capacity) => capacity.saturating_sub(self.used_bytes()),
            None => u64::MAX,
        }
    }

    /// Makes the next sync fail. Only `lockstep` and `migration` observe this.
    pub(crate) const fn fail_next_sync(&mut self) {
        self.fails_next_sync = true;
    }

    /// How many operations have failed for lack of space.
    pub const fn no_space_count(&self) -> u64 {
        self.no_space
    }

    /// Starts or ends a file descriptor shortage.
    pub const fn set_fd_exhaustion(&mut self, fd_exhaustion: FdExhaustion) {
        self.fd_exhaustion = fd_exhaustion;
    }

    /// Whether the process is out of file descriptors.
    pub const fn is_out_of_fds(&self) -> bool {
        !matches!(self.fd_exhaustion, FdExhaustion::None)
    }

    /// How many files could not be opened so far for lack of descriptors.
    pub const fn failed_open_count(&self) -> u64 {
        self.failed_opens
    }

    fn check_fd(&mut self) -> Result<(), DiskError> {
        if self.is_out_of_fds() {
            self.failed_opens += 1;
            return Err(error(DiskErrorKind::NoFiles, format!("open: {NO_FILES}")));
        }
        Ok(())
    }

    /// Fails only in a system-wide shortage: for operations that need no new descriptor.
    fn check_system_fd(&mut self) -> Result<(), DiskError> {
        if self.fd_exhaustion == FdExhaustion::System { self.check_fd() } else { Ok(()) }
    }

    /// Whether no file is durable.
    pub fn is_blank(&self) -> bool {
        self.durable_names.is_empty()
    }

    /// A digest of everything that a process would find here.
    pub fn digest(&self) -> u64 {
        let mut digest = Digest::default();
        for (path, inode) in &self.names {
            digest.add_bytes(path.as_bytes());
            let content = self.files.get(inode).map(File::content).unwrap_or_default();
            digest.add(content.len() as u64);
            digest.add(crc32fast::hash(&content).into());
        }
        digest.value()
    }

    /// A copy of the durable state, with any lost files that can still be put back.
    pub fn durable_copy(&self) -> Self {
        if let Some(intact) = &self.intact {
            return intact.durable_copy();
        }
        Self {
            has_lost_files: self.has_lost_files,
            files: self.files.iter().map(|(inode, file)| (*inode, file.durable_copy())).collect(),
            next_inode: self.next_inode,
            names: self.durable_names.clone(),
            durable_names: self.durable_names.clone(),
            dirs: self.durable_dirs.clone(),
            durable_dirs: self.durable_dirs.clone(),
            ..Self::default()
        }
    }

    /// Replaces this directory with `other`. The disk-full state and the counters stay.
    pub fn replace(&mut self, other: Self) {
        let Self { full, capacity, no_space, misreads, failed_opens, fd_exhaustion, .. } = *self;
        *self = Self { full, capacity, no_space, misreads, failed_opens, fd_exhaustion, ..other };
    }

    /// Takes the lock of the data directory.
    ///
    /// # Errors
    /// If it is held already, or no descriptor is left.
    pub fn lock(&mut self) -> Result<(), DiskError> {
        self.check_system_fd()?;
        if self.locked {
            return Err(error(DiskErrorKind::Locked, "lock: held by another process"));
        }
        self.locked = true;
        self.misread_files.clear();
        Ok(())
    }

    /// Creates a directory and its parents.
    pub fn make_dir(&mut self, path: &str) {
        if self.begin_change().is_err() {
            return;
        }
        let mut end = 0;
        while end < path.len() {
            end = path[end..].find('/').map_or(path.len(), |at| end + at);
            let part: Arc<str> = Arc::from(&path[..end]);
            end += 1;
            if self.dirs.insert(part.clone()) {
                self.pending.push(DirChange::Dir(part));
            }
        }
    }

    /// The entries of a directory, sorted by name; empty if it does not exist.
    pub fn list(&self, path: &str) -> Vec<DirEntry> {
        if self.is_unlinked {
            return Vec::new();
        }
        let inside = |name: &str| -> Option<String> {
            (parent(name) == path).then(|| name[path.len()..].trim_start_matches('/').to_owned())
        };
        let mut entries: Vec<DirEntry> = self
            .names
            .iter()
            .filter_map(|(name, inode)| {
                let len = self.files.get(inode).map_or(0, File::len);
                inside(name).map(|name| DirEntry { name, is_dir: false, len })
            })
            .collect();
        let dirs = self.dirs.iter().filter_map(|d| inside(d));
        entries.extend(dirs.map(|name| DirEntry { name, is_dir: true, len: 0 }));
        entries.sort_by(|a, b| a.name.cmp(&b.name));
        entries
    }

    /// Reads a file.
    ///
    /// # Errors
    /// The file does not exist, or no descriptor is left.
    pub fn read(&mut self, path: &str) -> Result<Bytes, DiskError> {
        self.check_system_fd()?;
        self.check_linked()?;
        let file = self.names.get(path).and_then(|inode| self.files.get(inode));
        let file = file.ok_or_else(|| error(DiskErrorKind::NotFound, "read: no such file"))?;
        let content = file.content();
        Ok(self.apply_misread(path, content).into())
    }

    /// Reads a file for an oracle, without injecting read faults.
    pub fn peek(&self, path: &str) -> Option<Bytes> {
        let file = self.files.get(self.names.get(path)?)?;
        Some(file.content().into())
    }

    /// Reads a file for the scrubber.
    pub fn read_uncached(&self, path: &str) -> Result<Bytes, DiskError> {
        self.peek(path).ok_or_else(|| error(DiskErrorKind::NotFound, "no such file"))
    }

    /// Creates a file and opens it.
    ///
    /// # Errors
    /// The file exists, its directory does not, or no descriptor is left.
    pub fn create(&mut self, path: &str) -> Result<Inode, DiskError> {
        self.check_fd()?;
        self.begin_change()?;
        let dir = parent(path);
        if !dir.is_empty() && !self.dirs.contains(dir) {
            return Err(error(DiskErrorKind::NotFound, "create: no such directory"));
        }
        if self.names.contains_key(path) {
            return Err(error(DiskErrorKind::Other, "create: file exists"));
        }
        let path: Arc<str> = Arc::from(path);
        let inode = Inode(self.next_inode);
        self.next_inode += 1;
        self.files.insert(inode, File::default());
        self.names.insert(path.clone(), inode);
        self.pending.push(DirChange::Link(path, inode));
        self.open.insert(inode, 1);
        Ok(inode)
    }

    /// Opens a file.
    ///
    /// # Errors
    /// The file does not exist, or no descriptor is left.
    pub fn open(&mut self, path: &str) -> Result<Inode, DiskError> {
        self.check_fd()?;
        self.begin_change()?;
        let inode = self.names.get(path).copied();
        let inode = inode.ok_or_else(|| error(DiskErrorKind::NotFound, "open: no such file"))?;
        *self.open.entry(inode).or_default() += 1;
        Ok(inode)
    }

    /// Closes an open file.
    pub fn close(&mut self, inode: Inode) {
        if let Some(times) = self.open.get_mut(&inode) {
            *times -= 1;
            if *times == 0 {
                self.open.remove(&inode);
            }
        }
    }

    /// Extends a file to at least `len` bytes.
    ///
    /// # Errors
    /// No space is left.
    pub fn preallocate(&mut self, inode: Inode, len: u64) -> Result<(), DiskError> {
        let free = self.free_bytes();
        let Some(file) = self.files.get_mut(&inode) else { return Ok(()) };
        if len > file.len() {
            if len - file.len() > free {
                self.no_space += 1;
                let message = format!("preallocate: {NO_SPACE}");
                return Err(error(DiskErrorKind::NoSpace, message));
            }
            file.resize(len);
        }
        Ok(())
    }

    /// Writes at an offset.
    ///
    /// # Errors
    /// No space is left.
    pub fn write(&mut self, inode: Inode, at: u64, bytes: Bytes) -> Result<(), DiskError> {
        let free = self.free_bytes();
        let Some(file) = self.files.get_mut(&inode) else { return Ok(()) };
        if (at + bytes.len() as u64).saturating_sub(file.len()) > free {
            self.no_space += 1;
            return Err(error(DiskErrorKind::NoSpace, format!("write: {NO_SPACE}")));
        }
        file.write(Write { at, bytes });
        Ok(())
    }

    /// Truncates a file, or extends it with zeros.
    pub fn truncate(&mut self, inode: Inode, len: u64) {
        if let Some(file) = self.files.get_mut(&inode) {
            file.resize(len);
        }
    }

    /// Makes the written data of a file durable.
    pub fn sync(&mut self, inode: Inode) {
        if let Some(file) = self.files.get_mut(&inode) {
            file.sync();
        }
    }

    /// Simulates a failed sync, and returns the error. The process still sees its unsynced writes,
    /// but only a random subset reaches the disk.
    pub fn fail_sync(&mut self, inode: Option<Inode>, rng: &mut SimRng) -> DiskError {
        if let Some(file) = inode.and_then(|inode| self.files.get_mut(&inode)) {
            file.fail_sync(rng);
        }
        error(DiskErrorKind::Other, format!("sync: {IO_ERROR}"))
    }

    /// Simulates a failed directory sync, and returns the error. A random prefix of the changes
    /// becomes durable; the rest can still be lost.
    pub fn fail_sync_dir(&mut self, path: &str, rng: &mut SimRng) -> DiskError {
        let pending = std::mem::take(&mut self.pending);
        let change_count = pending.iter().filter(|change| change.dir() == path).count();
        let mut left = rng.index(change_count + 1);
        for change in pending {
            if left > 0 && change.dir() == path {
                self.make_durable(change);
                left -= 1;
            } else {
                self.pending.push(change);
            }
        }
        error(DiskErrorKind::Other, format!("sync directory: {IO_ERROR}"))
    }

    /// Renames a file, replacing the target, or a directory without unsynced changes.
    ///
    /// # Errors
    /// The file does not exist.
    pub fn rename(&mut self, from: &str, to: Arc<str>) -> Result<(), DiskError> {
        self.begin_change()?;
        if self.dirs.contains(from) {
            move_dir(&mut self.dirs, &mut self.names, from, &to);
            self.pending.push(DirChange::RenameDir(Arc::from(from), to));
            return Ok(());
        }
        let Some(inode) = self.names.remove(from) else {
            return Err(error(DiskErrorKind::NotFound, "rename: no such file"));
        };
        self.names.insert(to.clone(), inode);
        self.pending.push(DirChange::Rename(Arc::from(from), to, inode));
        Ok(())
    }

    /// Removes a file, if it exists.
    pub fn remove(&mut self, path: Arc<str>) {
        if self.begin_change().is_ok() && self.names.remove(&path).is_some() {
            self.pending.push(DirChange::Unlink(path));
        }
    }

    /// Makes the entries of a directory durable.
    pub fn sync_dir(&mut self, path: &str) {
        for change in std::mem::take(&mut self.pending) {
            if change.dir() == path {
                self.make_durable(change);
            } else {
                self.pending.push(change);
            }
        }
        self.collect_garbage();
    }

    pub(super) fn make_durable(&mut self, change: DirChange) {
        match change {
            DirChange::Dir(path) => {
                self.durable_dirs.insert(path);
            }
            DirChange::Link(path, inode) => {
                self.durable_names.insert(path, inode);
            }
            DirChange::Rename(from, to, inode) => {
                if self.durable_names.get(&from) == Some(&inode) {
                    self.durable_names.remove(&from);
                }
                self.durable_names.insert(to, inode);
            }
            DirChange::RenameDir(from, to) => {
                move_dir(&mut self.durable_dirs, &mut self.durable_names, &from, &to);
            }
            DirChange::Unlink(path) => {
                self.durable_names.remove(&path);
            }
        }
    }

    /// Releases the lock of the process and closes its files.
    pub(super) fn end_process(&mut self) {
        self.locked = false;
        self.is_unlinked = false;
        if self.fd_exhaustion == FdExhaustion::Process {
            self.fd_exhaustion = FdExhaustion::None;
        }
        self.open.clear();
    }

    /// Drops files that no name and no pending change refers to.
    pub(super) fn collect_garbage(&mut self) {
        if self.pending.is_empty() {
            let Self { files, names, durable_names, open, .. } = self;
            let used: BTreeSet<Inode> =
                names.values().chain(durable_names.values()).copied().collect();
            files.retain(|inode, _| used.contains(inode) || open.contains_key(inode));
        }
    }
}
