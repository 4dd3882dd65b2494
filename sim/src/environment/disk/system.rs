//! A file system that separates what the running process sees from what is durable.
//!
//! A sync of a file makes its data durable, and a sync of a directory its entries. Nothing else
//! does. A power loss keeps an arbitrary part of the rest: a prefix, a random subset, everything or
//! nothing. One of the surviving writes may be torn at a random byte. That is harsher than any real
//! file system, but POSIX allows it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use quorate_core::base::digest::Digest;
use quorate_core::base::disk::{DirEntry, DiskError, DiskErrorKind};
use quorate_core::storage::path_mapper::PathMapper;

use super::Rot;
use super::file::{File, Write};
use super::real_path::key;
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

/// The message for a listing of a guard, which is no fault.
pub(crate) const NOT_A_DIRECTORY: &str = "list: not a directory";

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

/// One data directory. Its operations take the paths of the core, in any layout.
#[derive(Debug, Default)]
pub struct FileSystem {
    pub(super) mapper: PathMapper,
    pub(super) files: BTreeMap<Inode, File>,
    next_inode: u64,
    /// The [real](Self::real) paths of files, as the process sees them.
    pub(super) names: BTreeMap<Arc<str>, Inode>,
    pub(super) durable_names: BTreeMap<Arc<str>, Inode>,
    pub(super) dirs: BTreeSet<Arc<str>>,
    pub(super) durable_dirs: BTreeSet<Arc<str>>,
    /// Unsynced directory changes, in order.
    pub(super) pending: Vec<DirChange>,
    /// How many times each file is open.
    open: BTreeMap<Inode, u32>,
    /// The lock files that the process holds.
    pub(super) locks: Vec<Inode>,
    /// Alive while the process holds a shared lock on etcd's database.
    pub(super) database_lock: Weak<()>,
    /// Whether etcd holds the exclusive lock on its database.
    pub(super) runs_etcd: bool,
    full: bool,
    /// The bytes that all files may take together.
    capacity: Option<u64>,
    no_space: u64,
    fd_exhaustion: FdExhaustion,
    failed_opens: u64,
    pub(super) misread: Option<Rot>,
    pub(super) repeats_misread: bool,
    pub(super) misreads: u64,
    /// The files that the last process misread.
    pub(super) misread_files: BTreeSet<Inode>,
    /// The directory before it lost files, until a process changes it.
    pub(super) intact: Option<Box<Self>>,
    /// Whether files were lost. The member may then lack a fallback for its newest snapshot.
    pub(super) has_lost_files: bool,
    /// The files that a fault has deleted, until the member removes them itself.
    pub(super) deleted: BTreeSet<Arc<str>>,
    /// See [`Self::was_damaged`].
    pub(super) was_damaged: bool,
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

    /// Whether the change concerns the directory `dir`, or anything in it.
    fn is_within(&self, dir: &str) -> bool {
        match self {
            Self::Dir(path) | Self::Link(path, _) | Self::Unlink(path) => is_within(path, dir),
            Self::Rename(from, to, _) | Self::RenameDir(from, to) => {
                is_within(from, dir) || is_within(to, dir)
            }
        }
    }
}

fn is_within(path: &str, dir: &str) -> bool {
    path.strip_prefix(dir).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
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
    let moved = |path: Arc<str>| match is_within(&path, from) {
        true => format!("{to}{}", &path[from.len()..]).into(),
        false => path,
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

    pub(super) fn check_fd(&mut self) -> Result<(), DiskError> {
        if self.is_out_of_fds() {
            self.failed_opens += 1;
            return Err(error(DiskErrorKind::NoFiles, format!("open: {NO_FILES}")));
        }
        Ok(())
    }

    /// Fails only in a system-wide shortage: for operations that need no new descriptor.
    pub(super) fn check_system_fd(&mut self) -> Result<(), DiskError> {
        if self.fd_exhaustion == FdExhaustion::System { self.check_fd() } else { Ok(()) }
    }

    /// Whether no file is durable.
    pub fn is_blank(&self) -> bool {
        self.durable_names.is_empty()
    }

    /// A digest of everything that a process would find here, except the lock files: even a start
    /// that is refused creates those.
    pub fn digest(&self) -> u64 {
        let mut digest = Digest::default();
        for (path, inode) in self.names.iter().filter(|(path, _)| !path.ends_with(".lock")) {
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
            mapper: PathMapper::new(self.mapper.layout(), self.mapper.has_wal_dir()),
            has_lost_files: self.has_lost_files,
            deleted: self.deleted.clone(),
            was_damaged: self.was_damaged,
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

    /// Takes the locks of the data directory.
    ///
    /// # Errors
    /// No descriptor is left.
    pub fn lock(&mut self) -> Result<(), DiskError> {
        let (mapper, is_first) = (self.mapper, self.locks.is_empty());
        mapper.lock(self)?;
        if is_first {
            self.misread_files.clear();
        }
        Ok(())
    }

    /// Creates a directory and its parents.
    pub fn make_dir(&mut self, path: &str) {
        if self.begin_change().is_err() {
            return;
        }
        let path = self.real(path);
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
        self.try_list(path).unwrap_or_default()
    }

    /// Lists a directory for the process.
    ///
    /// # Errors
    /// The path leads to or through a file, or the directory has data in both layouts.
    pub fn try_list(&self, path: &str) -> Result<Vec<DirEntry>, DiskError> {
        self.mapper.list(path, self)
    }

    /// The same for a real path.
    pub(crate) fn list_real(&self, path: &str) -> Result<Vec<DirEntry>, DiskError> {
        if self.is_unlinked {
            return Ok(Vec::new());
        }
        if [path, parent(path)].iter().any(|path| self.names.contains_key(*path)) {
            return Err(error(DiskErrorKind::Other, NOT_A_DIRECTORY));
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
        Ok(entries)
    }

    /// Reads a file.
    ///
    /// # Errors
    /// The file does not exist, or no descriptor is left.
    pub fn read(&mut self, path: &str) -> Result<Bytes, DiskError> {
        self.check_system_fd()?;
        self.check_linked()?;
        let real = self.real(path);
        let file = self.names.get(&*real).and_then(|inode| self.files.get(inode));
        let file = file.ok_or_else(|| error(DiskErrorKind::NotFound, "read: no such file"))?;
        let content = file.content();
        if PathMapper::is_etcd_database(path) {
            return self.share_database(content);
        }
        Ok(self.apply_misread(&real, content).into())
    }

    /// Reads a file for an oracle, without injecting read faults.
    pub fn peek(&self, path: &str) -> Option<Bytes> {
        let file = self.files.get(self.names.get(&*self.real(path))?)?;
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
        let mut mapper = self.mapper;
        let path = key(&mapper.prepare_create(path, self)?);
        self.mapper = mapper;
        let dir = parent(&path);
        if !dir.is_empty() && !self.dirs.contains(dir) {
            return Err(error(DiskErrorKind::NotFound, "create: no such directory"));
        }
        if self.names.contains_key(&*path) {
            return Err(error(DiskErrorKind::Other, "create: file exists"));
        }
        let inode = self.link_new_file(&path);
        self.open.insert(inode, 1);
        Ok(inode)
    }

    /// Creates an empty file at a real path.
    pub(super) fn link_new_file(&mut self, path: &str) -> Inode {
        let path: Arc<str> = Arc::from(path);
        let inode = Inode(self.next_inode);
        self.next_inode += 1;
        self.files.insert(inode, File::default());
        self.names.insert(path.clone(), inode);
        self.pending.push(DirChange::Link(path, inode));
        inode
    }

    /// Opens a file.
    ///
    /// # Errors
    /// The file does not exist, or no descriptor is left.
    pub fn open(&mut self, path: &str) -> Result<Inode, DiskError> {
        self.check_fd()?;
        self.begin_change()?;
        let inode = self.names.get(&*self.real(path)).copied();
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
        let path = self.real(path);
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

    /// Renames a file, replacing the target, or a directory.
    ///
    /// # Errors
    /// The file does not exist.
    pub fn rename(&mut self, from: &str, to: Arc<str>) -> Result<(), DiskError> {
        self.begin_change()?;
        let (from, to): (&str, Arc<str>) = (&self.real(from), self.real_key(to));
        if self.dirs.contains(from) {
            self.settle(|change| change.is_within(from) || change.is_within(&to));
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

    /// Removes a file or an empty directory, if it exists.
    pub fn remove(&mut self, path: Arc<str>) {
        let path = self.real_key(path);
        self.deleted.remove(&path);
        if self.begin_change().is_err() {
            return;
        }
        if self.names.remove(&path).is_some() {
            self.pending.push(DirChange::Unlink(path));
        } else {
            self.remove_real_dir(&path);
        }
    }

    /// Removes the directory at a real path, if it is empty.
    pub(super) fn remove_real_dir(&mut self, path: &str) {
        if self.dirs.contains(path) && self.list_real(path).is_ok_and(|it| it.is_empty()) {
            self.settle(|change| change.is_within(path));
            self.dirs.remove(path);
            self.pending.push(DirChange::Unlink(path.into()));
        }
    }

    /// Makes the entries of a directory durable.
    pub fn sync_dir(&mut self, path: &str) {
        let mapper = self.mapper;
        mapper.sync_dir(path, self).expect("only `fail_sync_dir` fails");
    }

    /// The same for a real path.
    pub(super) fn sync_real_dir(&mut self, path: &str) {
        // Files are named by path here. If a rename has freed this directory's name, it must settle
        // first, or it would later take this directory's durable files with it.
        self.settle(
            |change| matches!(change, DirChange::RenameDir(from, _) if is_within(path, from)),
        );
        self.settle(|change| change.dir() == path);
        self.collect_garbage();
    }

    /// Makes some changes durable. They name their files by path, so those within a directory
    /// cannot stay pending once another directory may get its name.
    fn settle(&mut self, is_selected: impl Fn(&DirChange) -> bool) {
        for change in std::mem::take(&mut self.pending) {
            if is_selected(&change) {
                self.make_durable(change);
            } else {
                self.pending.push(change);
            }
        }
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
                self.durable_dirs.remove(&path);
            }
        }
    }

    /// Releases the lock of the process and closes its files.
    pub(super) fn end_process(&mut self) {
        self.locks.clear();
        self.database_lock = Weak::new();
        self.mapper = PathMapper::new(self.mapper.layout(), self.mapper.has_wal_dir());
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
