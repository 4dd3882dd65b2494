//! Connects the simulated file system to the core's [`PathMapper`], as the daemon connects the real
//! one.
//!
//! The operations of [`FileSystem`] take the paths that the core uses, such as `quorate/wal`. Its
//! tables of names hold real paths, such as `member/wal`. [`FileSystem::real`] translates.

use std::sync::Arc;

use bytes::Bytes;
use quorate_core::Config;
use quorate_core::base::disk::{DirEntry, DiskError, DiskErrorKind};
use quorate_core::storage::disk_state::LOCK;
use quorate_core::storage::path_mapper::{DirSyscalls, PathMapper, RealPath};

use super::FileKind;
use super::real_path::{join, key};
use super::system::{DirChange, FileSystem, error};

/// The content of etcd's database, and the shared lock that lasts as long as it is in use.
struct LockedDatabase {
    content: Vec<u8>,
    _lock: Arc<()>,
}

impl AsRef<[u8]> for LockedDatabase {
    fn as_ref(&self) -> &[u8] {
        &self.content
    }
}

impl FileSystem {
    /// Arranges the directory as the configuration of the next node says.
    pub(crate) const fn mount(&mut self, config: &Config) {
        self.mapper = PathMapper::new(config.layout(), config.storage.wal_dir.is_some());
    }

    /// The real path for a path of the core. A real path stays as it is.
    pub(crate) fn real(&self, path: &str) -> String {
        key(&self.mapper.path(path))
    }

    /// The same, as a key of the tables.
    pub(super) fn real_key(&self, path: Arc<str>) -> Arc<str> {
        let real = self.real(&path);
        if real == *path { path } else { real.into() }
    }

    /// Leaves the lock file of release 0.2.0, so that the directory gets the layout of that release.
    pub(crate) fn leave_legacy_lock(&mut self) {
        self.touch(LOCK);
        self.sync_real_dir("");
    }

    /// Whether no other process could lock the directory.
    pub(crate) fn is_locked(&self) -> bool {
        self.mapper.lock_files().iter().all(|(dir, name)| self.holds_lock(dir, name))
    }

    /// Lets a process of etcd hold the lock of its database, until the directory is replaced.
    pub(crate) const fn lock_database_for_etcd(&mut self) {
        self.runs_etcd = true;
    }

    /// Whether the running process keeps etcd from opening its database.
    pub(crate) fn is_database_locked(&self) -> bool {
        self.database_lock.strong_count() > 0
    }

    /// Takes the shared lock of etcd's database, which has this content.
    pub(super) fn share_database(&mut self, content: Vec<u8>) -> Result<Bytes, DiskError> {
        if self.runs_etcd {
            return Err(error(DiskErrorKind::Locked, "lock: held by another process"));
        }
        let lock = self.database_lock.upgrade().unwrap_or_default();
        self.database_lock = Arc::downgrade(&lock);
        Ok(Bytes::from_owner(LockedDatabase { content, _lock: lock }))
    }

    /// Whether a start finds a corrupt segment, and cannot do without the corrupt files.
    pub(crate) fn needs_corrupt_segment(&self) -> bool {
        let segments = FileKind::Segment.inodes(&self.names);
        segments.iter().any(|inode| self.files[inode].is_corrupt()) && self.may_refuse_start()
    }

    /// Creates an empty file, unless it exists.
    fn touch(&mut self, path: &str) {
        if !self.names.contains_key(path) {
            self.link_new_file(path);
        }
    }
}

impl DirSyscalls for FileSystem {
    fn list(&self, dir: &RealPath) -> Result<Vec<DirEntry>, DiskError> {
        self.list_real(&key(dir))
    }

    fn holds_lock(&self, dir: &RealPath, name: &str) -> bool {
        self.names.get(&*join(&key(dir), name)).is_some_and(|inode| self.locks.contains(inode))
    }

    fn lock(&mut self, dir: &RealPath, name: &str) -> Result<(), DiskError> {
        self.check_system_fd()?;
        DirSyscalls::make_dir(self, dir)?;
        let path = join(&key(dir), name);
        self.touch(&path);
        self.locks.push(self.names[&*path]);
        Ok(())
    }

    fn make_dir(&mut self, dir: &RealPath) -> Result<(), DiskError> {
        self.check_linked()?;
        // Only directories at the top are created in this way.
        let dir: Arc<str> = key(dir).into();
        if !dir.is_empty() && self.dirs.insert(Arc::clone(&dir)) {
            self.pending.push(DirChange::Dir(dir));
            self.sync_real_dir("");
        }
        Ok(())
    }

    fn remove_empty_dir(&mut self, dir: &RealPath) {
        self.remove_real_dir(&key(dir));
    }

    fn create_if_absent(&mut self, file: &RealPath, text: &str) -> Result<(), DiskError> {
        self.check_fd()?;
        let path = key(file);
        if !self.names.contains_key(&*path) && !self.dirs.contains(&*path) {
            let inode = self.link_new_file(&path);
            let _ = self.write(inode, 0, Bytes::copy_from_slice(text.as_bytes()));
        }
        Ok(())
    }

    fn sync_dir(&mut self, dir: &RealPath) -> Result<(), DiskError> {
        self.sync_real_dir(&key(dir));
        Ok(())
    }
}
