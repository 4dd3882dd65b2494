//! Turns the paths of disk operations into real ones, and keeps the locks and the guard of the
//! layout. The daemon and the simulator supply only the system calls.

use alloc::string::String;
use alloc::vec::Vec;

use crate::base::disk::{DirEntry, DiskError};
use crate::storage::disk_state::{LOCK, LOG_LOCK, ROOT, WAL};
use crate::storage::layout::DirLayout;

/// A path as the file system knows it. The empty path is the directory itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RealPath {
    /// Relative to the data directory.
    InDataDir(String),
    /// Relative to `-wal-dir`.
    InWalDir(String),
}

/// The system calls that a [`PathMapper`] makes.
pub trait DirSyscalls {
    /// Lists a directory, sorted by name. A missing directory has no entries.
    ///
    /// # Errors
    /// The path leads to or through a file, or cannot be read.
    fn list(&self, dir: &RealPath) -> Result<Vec<DirEntry>, DiskError>;

    /// Whether this process has locked the file that is now called `name` in `dir`.
    fn holds_lock(&self, dir: &RealPath, name: &str) -> bool;

    /// Creates the file `name` and, durably, its directory, if they are absent. Then locks the file.
    ///
    /// # Errors
    /// Another process holds the lock, or the file cannot be opened.
    fn lock(&mut self, dir: &RealPath, name: &str) -> Result<(), DiskError>;

    /// Creates a directory and its missing parents durably.
    ///
    /// # Errors
    /// The disk has failed.
    fn make_dir(&mut self, dir: &RealPath) -> Result<(), DiskError>;

    /// Removes an empty directory. Does nothing if anything else, or nothing, is there.
    fn remove_empty_dir(&mut self, dir: &RealPath);

    /// Creates a file unless its name is taken, and tries to write `text` to it.
    ///
    /// # Errors
    /// The file cannot be created.
    fn create_if_absent(&mut self, file: &RealPath, text: &str) -> Result<(), DiskError>;

    /// Makes the entries of a directory durable.
    ///
    /// # Errors
    /// The disk has failed.
    fn sync_dir(&mut self, dir: &RealPath) -> Result<(), DiskError>;
}

/// The arrangement of one data directory, for the lifetime of one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PathMapper {
    layout: DirLayout,
    has_wal_dir: bool,
    /// Whether this node has written or found the guard of the layout.
    is_guarded: bool,
}

impl PathMapper {
    /// Creates a mapper for a node that has not touched the directory yet.
    pub const fn new(layout: DirLayout, has_wal_dir: bool) -> Self {
        Self { layout, has_wal_dir, is_guarded: false }
    }

    /// The layout of the directory.
    pub const fn layout(&self) -> DirLayout {
        self.layout
    }

    /// Whether the log is in `-wal-dir`.
    pub const fn has_wal_dir(&self) -> bool {
        self.has_wal_dir
    }

    /// The real path for the path of a disk operation.
    pub fn path(&self, path: &str) -> RealPath {
        match (path.strip_prefix(WAL), self.has_wal_dir) {
            (Some(""), true) => RealPath::InWalDir(String::new()),
            (Some(rest), true) if rest.starts_with('/') => RealPath::InWalDir(rest[1..].into()),
            _ => RealPath::InDataDir(self.layout.path(path)),
        }
    }

    /// Lists the path of a disk operation.
    ///
    /// # Errors
    /// A listing has failed, or the directory has data in both layouts.
    pub fn list(&self, path: &str, system: &impl DirSyscalls) -> Result<Vec<DirEntry>, DiskError> {
        if self.has_wal_dir && path == WAL {
            return system.list(&self.path(WAL));
        }
        self.layout.list(path, |path| system.list(&RealPath::InDataDir(path.into())))
    }

    /// The directory and the name of each file that a node locks.
    pub fn lock_files(&self) -> Vec<(RealPath, &'static str)> {
        let own = RealPath::InDataDir(parent(&self.layout.path(LOCK)).into());
        let mut files = Vec::from([(own, LOCK)]);
        if self.has_wal_dir {
            files.push((self.path(WAL), LOG_LOCK));
        }
        files
    }

    /// Takes the locks that this process lacks. A node locks again after it has renamed the
    /// directory with its lock file, as a takeover does.
    ///
    /// # Errors
    /// Another process holds a lock, or its file cannot be opened.
    pub fn lock(&self, system: &mut impl DirSyscalls) -> Result<(), DiskError> {
        for (dir, name) in self.lock_files() {
            if !system.holds_lock(&dir, name) {
                system.lock(&dir, name)?;
            }
        }
        Ok(())
    }

    /// Returns the real path of a file that is about to be created. It first makes the
    /// [guard](DirLayout::guard) durable, so that no crash leaves data on which etcd could start.
    ///
    /// # Errors
    /// The guard cannot be created.
    pub fn prepare_create(
        &mut self,
        path: &str,
        system: &mut impl DirSyscalls,
    ) -> Result<RealPath, DiskError> {
        if !self.is_guarded
            && let Some((guard, text)) = self.layout.guard()
        {
            let dir = RealPath::InDataDir(parent(guard).into());
            let guard = RealPath::InDataDir(guard.into());
            system.make_dir(&dir)?;
            // A script, or a failed start of etcd, may have left an empty directory.
            system.remove_empty_dir(&guard);
            // An empty file is a guard too, so the text need not be durable.
            system.create_if_absent(&guard, text)?;
            system.sync_dir(&dir)?;
            self.is_guarded = true;
        }
        Ok(self.path(path))
    }

    /// Makes durable what the node sees as the entries of `path`.
    ///
    /// # Errors
    /// The disk has failed.
    pub fn sync_dir(&self, path: &str, system: &mut impl DirSyscalls) -> Result<(), DiskError> {
        // The layout has moved some entries of the data directory, such as the file of a proxy.
        if path.is_empty() && self.is_guarded {
            system.sync_dir(&self.path(ROOT))?;
        }
        system.sync_dir(&self.path(path))
    }

    /// Whether a read of `path` must hold a shared lock for as long as its bytes are in use. etcd
    /// locks its database exclusively, so it can neither run nor start on data that is taken over.
    pub fn is_etcd_database(path: &str) -> bool {
        plant!(ConvertWithoutLock, return false);
        path.ends_with("/snap/db")
    }
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(dir, _)| dir)
}
