//! Implements [`FileOps`] for a data directory on the real file system.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{self, Path, PathBuf};
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use procfs::{Current as _, LockType, Locks};
use quorate_core::Config;
use quorate_core::base::disk::{DirEntry, DiskError, DiskErrorKind};
use quorate_core::storage::disk_state::ROOT;
use quorate_core::storage::layout::DirLayout;
use quorate_core::storage::path_mapper::{DirSyscalls, PathMapper, RealPath};
use quorate_core::storage::snap;
use quorate_core::storage::{checkpoint, wal};
use quorate_shell::FileOps;
use rustix::fs::{
    Access, FallocateFlags, IFlags, access, fallocate, fstatvfs, ioctl_getflags, ioctl_setflags,
};
use rustix::io::Errno;

use super::bad_blocks;
use super::open_file::{OpenFile, is_other_inode};
use crate::{mmap, syscall};

const DIR_MODE: u32 = 0o700;
const FILE_MODE: u32 = 0o600;

/// Space is preallocated in chunks of this many bytes. An interrupted `fallocate` reserves nothing,
/// and a short call is more likely to finish before the next signal.
const PREALLOCATE_CHUNK: u64 = 4 << 20;

/// A data directory, and the directory of its log if that is separate. Dropping it releases the
/// locks.
#[derive(Debug)]
pub(crate) struct DataDir {
    mapper: PathMapper,
    system: RealDirs,
    /// Whether locks are only probed, not taken.
    is_dry_run: bool,
    on_lock: Option<LockHook>,
}

/// The same directories, by their real paths.
#[derive(Debug)]
struct RealDirs {
    root: PathBuf,
    wal_dir: Option<PathBuf>,
    locks: Vec<File>,
    /// Directories that were synced before. They stay open, so that a later sync cannot fail for
    /// lack of a file descriptor: by then the member already relies on their contents.
    dirs: BTreeMap<PathBuf, File>,
}

/// Writes files that are not the core's, once this process owns the directory.
struct LockHook(Box<dyn FnOnce() + Send>);

impl std::fmt::Debug for LockHook {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("LockHook")
    }
}

impl DataDir {
    pub(crate) fn new(root: PathBuf) -> Self {
        Self::with_layout(layout_of(&root), root)
    }

    pub(crate) const fn with_layout(layout: DirLayout, root: PathBuf) -> Self {
        let system = RealDirs { root, wal_dir: None, locks: Vec::new(), dirs: BTreeMap::new() };
        Self { mapper: PathMapper::new(layout, false), system, is_dry_run: false, on_lock: None }
    }

    /// Runs `hook` when the locks have been taken.
    pub(super) fn on_lock(mut self, hook: impl FnOnce() + Send + 'static) -> Self {
        self.on_lock = Some(LockHook(Box::new(hook)));
        self
    }

    /// Sets the directory of the log, if it is separate.
    pub(crate) fn with_wal_dir(mut self, dir: Option<&str>) -> Self {
        self.mapper = PathMapper::new(self.mapper.layout(), dir.is_some());
        self.system.wal_dir = dir.map(PathBuf::from);
        self
    }

    /// Makes `lock` only check whether the locks could be taken, if `is_dry_run` is set.
    pub(crate) const fn dry_run(mut self, is_dry_run: bool) -> Self {
        self.is_dry_run = is_dry_run;
        self
    }

    pub(crate) fn path(&self, path: &str) -> PathBuf {
        self.system.path(&self.mapper.path(path))
    }

    /// Reads at least `len` leading bytes of a file from the device.
    pub(super) fn read_uncached(&self, path: &str, len: u64) -> Result<Bytes, DiskError> {
        let path = self.path(path);
        super::uncached::read(&path, len).map_err(|error| disk_error("read", &path, &error))
    }
}

impl Drop for RealDirs {
    /// A program that embeds members may be spawning a child, which shares all descriptors until its
    /// `exec`. Closing alone would leave the locks held, and a restart of the member would fail.
    fn drop(&mut self) {
        for file in &self.locks {
            let _ = file.unlock();
        }
    }
}

impl RealDirs {
    fn path(&self, path: &RealPath) -> PathBuf {
        let (dir, rest) = match path {
            RealPath::InDataDir(rest) => (&self.root, rest),
            RealPath::InWalDir(rest) => (self.wal_dir.as_ref().expect("-wal-dir is set"), rest),
        };
        if rest.is_empty() { dir.clone() } else { dir.join(rest) }
    }
}

impl DirSyscalls for RealDirs {
    fn list(&self, dir: &RealPath) -> Result<Vec<DirEntry>, DiskError> {
        let path = self.path(dir);
        match self.dirs.get(&path) {
            Some(open) if is_other_inode(open, &path) => Ok(Vec::new()),
            // A file has taken the place of a parent.
            Some(_)
                if fs::metadata(&path).is_err_and(|it| it.kind() == ErrorKind::NotADirectory) =>
            {
                Ok(Vec::new())
            }
            _ => list_dir(&path),
        }
    }

    fn holds_lock(&self, dir: &RealPath, name: &str) -> bool {
        let path = self.path(dir).join(name);
        path.exists() && self.locks.iter().any(|held| !is_other_inode(held, &path))
    }

    fn lock(&mut self, dir: &RealPath, name: &str) -> Result<(), DiskError> {
        let file = lock(&self.path(dir), name)?;
        self.locks.push(file);
        Ok(())
    }

    fn make_dir(&mut self, dir: &RealPath) -> Result<(), DiskError> {
        make_dir(&self.path(dir))
    }

    fn remove_empty_dir(&mut self, dir: &RealPath) {
        let _ = fs::remove_dir(self.path(dir));
    }

    fn create_if_absent(&mut self, file: &RealPath, text: &str) -> Result<(), DiskError> {
        let path = self.path(file);
        match OpenOptions::new().write(true).create_new(true).mode(FILE_MODE).open(&path) {
            Ok(file) => {
                syscall::check("pwrite64", file.write_all_at(text.as_bytes(), 0));
            }
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            Err(error) => return Err(disk_error("create", &path, &error)),
        }
        Ok(())
    }

    fn sync_dir(&mut self, dir: &RealPath) -> Result<(), DiskError> {
        let path = self.path(dir);
        let to_error = |error| disk_error("fsync", &path, &error);
        let dir = match self.dirs.entry(path.clone()) {
            Entry::Occupied(open) => open.into_mut(),
            Entry::Vacant(free) => free.insert(File::open(&path).map_err(to_error)?),
        };
        dir.sync_all().map_err(to_error)
    }
}

impl FileOps for DataDir {
    type File = OpenFile;

    fn lock(&mut self) -> Result<(), DiskError> {
        if self.is_dry_run {
            let mut wanted = self.mapper.lock_files().into_iter();
            return wanted.try_for_each(|(dir, name)| check_lock(&self.system.path(&dir), name));
        }
        self.mapper.lock(&mut self.system)?;
        if let Some(LockHook(hook)) = self.on_lock.take() {
            hook();
        }
        Ok(())
    }

    fn make_dir(&mut self, path: &str) -> Result<(), DiskError> {
        // A new directory in the place of a lost one would keep an operator from moving that back.
        let own = self.path(ROOT);
        if self.system.dirs.contains_key(&own) {
            fs::metadata(&own).map_err(|error| disk_error("stat", &own, &error))?;
        }
        let is_repairable = [checkpoint::SEGMENT_DIR, snap::DIR].contains(&path);
        let path = self.path(path);
        let dirs = &mut self.system.dirs;
        if is_repairable && dirs.get(&path).is_some_and(|dir| is_other_inode(dir, &path)) {
            dirs.remove(&path);
        }
        make_dir(&path)
    }

    fn list(&mut self, path: &str) -> Result<Vec<DirEntry>, DiskError> {
        self.mapper.list(path, &self.system)
    }

    fn read(&mut self, path: &str) -> Result<Bytes, DiskError> {
        // During a dry run, etcd may still write its log.
        let is_immutable =
            checkpoint::is_immutable(path) && !(self.is_dry_run && path.ends_with(".wal"));
        // etcd's files are not covered by checksums everywhere, so their read errors stay errors.
        let is_checksummed = path.starts_with(ROOT)
            && (!checkpoint::is_immutable(path)
                || path.ends_with(".seg")
                || path.ends_with(".snap"));
        let is_etcd_database = PathMapper::is_etcd_database(path);
        let path = self.path(path);
        let to_error = |error| disk_error("read", &path, &error);
        let read = || {
            if is_checksummed { bad_blocks::read(&path) } else { fs::read(&path).map(Bytes::from) }
        };
        if !is_immutable {
            return read().map_err(to_error);
        }
        let file = File::open(&path).map_err(to_error)?;
        // The lock lasts as long as the mapping, so etcd cannot start on data that is taken over.
        if is_etcd_database && matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)) {
            let copy = self.is_dry_run.then(|| copy_live_database(&file)).flatten();
            return copy.ok_or_else(|| locked_error(&path));
        }
        match if is_checksummed { mmap::map_checksummed(&file) } else { mmap::map(&file) } {
            // A few file systems cannot map files. Their values stay on the heap.
            Err(error) if Errno::from_io_error(&error) == Some(Errno::NODEV) => {
                read().map_err(to_error)
            }
            mapped => mapped.map_err(to_error),
        }
    }

    fn create(&mut self, path: &str) -> Result<OpenFile, DiskError> {
        let path = self.mapper.prepare_create(path, &mut self.system)?;
        let path = self.system.path(&path);
        let mut options = OpenOptions::new();
        options.read(true).write(true).create_new(true).mode(FILE_MODE);
        options.open(&path).map(OpenFile::new).map_err(|error| disk_error("create", &path, &error))
    }

    fn open(&mut self, path: &str) -> Result<OpenFile, DiskError> {
        let path = self.path(path);
        let opened = OpenOptions::new().read(true).write(true).open(&path);
        opened.map(OpenFile::new).map_err(|error| disk_error("open", &path, &error))
    }

    fn preallocate(&mut self, open: &mut OpenFile, len: u64) -> Result<(), DiskError> {
        let file = &open.file;
        let current_len = file.metadata().map_err(|error| file_error("stat", &error))?.len();
        if current_len == 0 {
            disable_cow(file);
        }
        let mut at = open.unwritten.end;
        while at < len {
            match fallocate(file, FallocateFlags::empty(), at, PREALLOCATE_CHUNK.min(len - at)) {
                Ok(()) => at += PREALLOCATE_CHUNK,
                Err(Errno::INTR) => {}
                // ext3 and NFS lack `fallocate`. Writing zeros allocates the space there.
                Err(Errno::OPNOTSUPP | Errno::NOSYS) => {
                    let filled = fill_zeros(file, current_len, len);
                    return filled.map_err(|error| file_error("fill with zeros", &error));
                }
                Err(error) => return Err(file_error("preallocate", &error.into())),
            }
        }
        // A file grows in several steps before its first write.
        let start =
            if open.unwritten.end == current_len { open.unwritten.start } else { current_len };
        open.unwritten = start..len;
        Ok(())
    }

    fn write(&mut self, open: &mut OpenFile, at: u64, bytes: &[u8]) -> Result<(), DiskError> {
        open.write(at, bytes).map_err(|error| file_error("write", &error))
    }

    fn truncate(&mut self, open: &mut OpenFile, len: u64) -> Result<(), DiskError> {
        open.unwritten = 0..0;
        open.forget_samples(&(len..u64::MAX));
        open.file.set_len(len).map_err(|error| file_error("truncate", &error))
    }

    fn sync(&mut self, open: &mut OpenFile) -> Result<(), DiskError> {
        open.file.sync_data().map_err(|error| file_error("fdatasync", &error))
    }

    fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError> {
        let from = self.path(from);
        let to = self.path(to);
        fs::rename(&from, &to).map_err(|error| disk_error("rename", &from, &error))
    }

    fn remove(&mut self, path: &str) -> Result<(), DiskError> {
        // A compaction can free hundreds of segments at once, and etcd's database can have several
        // GiB. Unlinking an open file is fast, so the blocks are freed in the background, and log
        // writes do not wait for that.
        let is_large = checkpoint::is_immutable(path) && !path.ends_with(".snap");
        let is_log = !is_large && path.starts_with(wal::DIR) && path.ends_with(".wal");
        let path = self.path(path);
        let log = is_log.then(|| OpenOptions::new().write(true).open(&path));
        let open = is_large.then(|| File::open(&path));
        let removed =
            fs::remove_file(&path).or_else(|error| fs::remove_dir(&path).map_err(|_| error));
        if let Some(file) = open {
            mmap::drop_in_background(file);
        }
        if let Some(Ok(file)) = log {
            free_gradually(file, parent_dir(&path).to_owned());
        }
        match removed {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(disk_error("remove", &path, &error))
            }
            _ => Ok(()),
        }
    }

    fn sync_dir(&mut self, path: &str) -> Result<(), DiskError> {
        self.mapper.sync_dir(path, &mut self.system)
    }

    fn is_replaced(&mut self, open: &mut OpenFile, path: &str) -> bool {
        is_other_inode(&open.file, &self.path(path))
    }

    fn has_lost_writes(&mut self, open: &mut OpenFile) -> bool {
        open.has_lost_writes()
    }
}

/// Returns the layout that a data directory has, or will get.
pub(crate) fn layout_of(dir: &Path) -> DirLayout {
    DirLayout::detect(|path| list_dir(&dir.join(path)))
}

/// Lists a directory, sorted by name. A missing directory has no entries.
pub(crate) fn list_dir(path: &Path) -> Result<Vec<DirEntry>, DiskError> {
    let to_error = |error| disk_error("list", path, &error);
    let entries = match fs::read_dir(path) {
        Ok(entries) => entries,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(to_error(error)),
    };
    let mut found = Vec::new();
    for entry in entries {
        let entry = entry.map_err(to_error)?;
        let meta = match entry.metadata() {
            Ok(meta) => meta,
            // The file was removed after it was listed.
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            Err(error) => return Err(to_error(error)),
        };
        let target = meta.is_symlink().then(|| fs::metadata(entry.path()).ok()).flatten();
        found.push(DirEntry {
            name: entry.file_name().to_string_lossy().into_owned(),
            is_dir: meta.is_dir(),
            len: if meta.is_dir() { 0 } else { target.unwrap_or(meta).len() },
        });
    }
    found.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(found)
}

/// Copies the database of a running etcd between two of its commits. bbolt overwrites no page of
/// the last commit, and each commit changes one of the first two pages.
fn copy_live_database(file: &File) -> Option<Bytes> {
    const MAX_BYTES: u64 = 512 << 20;
    const ATTEMPTS: usize = 5;
    /// Two pages of the largest size.
    const META_BYTES: u64 = 128 << 10;
    let read = |limit: u64| {
        let len = Some(file.metadata().ok()?.len()).filter(|len| *len <= MAX_BYTES)?;
        let mut bytes = vec![0; len.min(limit) as usize];
        file.read_exact_at(&mut bytes, 0).ok().map(|()| bytes)
    };
    (0..ATTEMPTS).find_map(|_| {
        let (before, copy) = (read(META_BYTES)?, read(MAX_BYTES)?);
        (read(META_BYTES)? == before).then(|| copy.into())
    })
}

/// Makes the path of a separate log directory absolute.
pub(crate) fn resolve_wal_dir(config: &mut Config) {
    config.storage.wal_dir = separate_wal_dir(&config.data_dir, config.storage.wal_dir.as_deref());
}

/// Returns the absolute path of a separate log directory, or `None` if the log is in its default
/// location inside the data directory.
pub(crate) fn separate_wal_dir(data_dir: &str, wal_dir: Option<&str>) -> Option<String> {
    let wal_dir = path::absolute(wal_dir?).ok()?;
    let default = path::absolute(DataDir::new(data_dir.into()).path(wal::DIR)).ok()?;
    let real = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let same = real(&wal_dir) == real(&default);
    (!same).then(|| wal_dir.to_string_lossy().into_owned())
}

/// Creates a directory if it is absent, and takes its lock.
fn lock(dir: &Path, name: &str) -> Result<File, DiskError> {
    make_dir(dir)?;
    let path = dir.join(name);
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(false).mode(FILE_MODE);
    let file = options.open(&path).map_err(|error| disk_error("open", &path, &error))?;
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) => return Err(locked_error(&path)),
            Err(TryLockError::Error(error)) if error.kind() == ErrorKind::Interrupted => {}
            Err(TryLockError::Error(error)) => return Err(disk_error("lock", &path, &error)),
        }
    }
}

/// Returns the error that [`lock`] would return, without creating or locking anything.
///
/// `quorate explain` must not disturb a member that starts at the same moment, so this reads the
/// kernel's lock table instead.
fn check_lock(dir: &Path, name: &str) -> Result<(), DiskError> {
    if !dir.is_dir() {
        return check_create(dir);
    }
    let path = dir.join(name);
    let Ok(file) = fs::metadata(&path) else { return check_writable(dir, "open", &path) };
    check_writable(&path, "open", &path)?;
    let locks = Locks::current().map(|locks| locks.0).unwrap_or_default();
    let held = |lock: &procfs::Lock| lock.lock_type == LockType::FLock && lock.inode == file.ino();
    if locks.iter().any(held) { Err(locked_error(&path)) } else { Ok(()) }
}

/// Checks that `dir` could be created: its nearest existing ancestor must be writable.
fn check_create(dir: &Path) -> Result<(), DiskError> {
    let parent = parent_dir(dir);
    if parent.is_dir() { check_writable(parent, "mkdir", dir) } else { check_create(parent) }
}

/// Checks that `target` is writable. The error is that of `operation` on `path`.
fn check_writable(target: &Path, operation: &str, path: &Path) -> Result<(), DiskError> {
    access(target, Access::WRITE_OK).map_err(|error| disk_error(operation, path, &error.into()))
}

fn locked_error(path: &Path) -> DiskError {
    let message = format!("lock {}: held by another process", path.display());
    DiskError { kind: DiskErrorKind::Locked, message }
}

/// Disables copy-on-write for a file (btrfs). Otherwise each write allocates new space, even in a
/// preallocated range, and fails on a full disk. Other file systems reject the flag, and write in
/// place anyway.
fn disable_cow(file: &File) {
    let result = ioctl_getflags(file).and_then(|flags| ioctl_setflags(file, flags | IFlags::NOCOW));
    syscall::check("ioctl", result);
}

/// Frees the blocks of a file that was removed from `dir`, unless their space is needed at once. On a
/// device that discards them, freeing 64 MiB in one step blocks all syncs for 100 ms.
fn free_gradually(file: File, dir: PathBuf) {
    const STEP_BYTES: u64 = 2 << 20;
    const PAUSE: Duration = Duration::from_millis(5);
    const AMPLE_BYTES: u64 = 2 << 30;
    let has_space = syscall::check("fstatfs", fstatvfs(&file))
        .is_some_and(|it| it.f_bavail.saturating_mul(it.f_frsize) > AMPLE_BYTES);
    // A backup may have another link to the file.
    let Some(meta) =
        file.metadata().ok().filter(|it| has_space && it.nlink() == 0 && it.len() > STEP_BYTES)
    else {
        return;
    };
    let spawned = thread::Builder::new().spawn(move || {
        // Otherwise a crash could bring back a truncated file.
        syscall::check("fsync", sync_dir(&dir))?;
        (0..meta.len() / STEP_BYTES).rev().try_for_each(|steps| {
            thread::sleep(PAUSE);
            syscall::check("ftruncate", file.set_len(steps * STEP_BYTES))
        })
    });
    syscall::check("clone", spawned);
}

fn fill_zeros(file: &File, from: u64, to: u64) -> io::Result<()> {
    let zeros = vec![0; PREALLOCATE_CHUNK as usize];
    let mut at = from;
    while at < to {
        let len = PREALLOCATE_CHUNK.min(to - at);
        file.write_all_at(&zeros[..len as usize], at)?;
        at += len;
    }
    // Otherwise one later sync would have to write all chunks.
    file.sync_data()
}

/// Creates a directory and its missing parents, and syncs the parent of each.
fn make_dir(path: &Path) -> Result<(), DiskError> {
    if path.is_dir() {
        return Ok(());
    }
    let parent = parent_dir(path);
    make_dir(parent)?;
    match DirBuilder::new().mode(DIR_MODE).create(path) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => {
            return Err(disk_error("mkdir", path, &error));
        }
        _ => {}
    }
    sync_dir(parent).map_err(|error| disk_error("fsync", parent, &error))
}

/// Returns the directory that contains `path`, which is `.` for a bare name.
pub(crate) fn parent_dir(path: &Path) -> &Path {
    path.parent().filter(|path| !path.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."))
}

/// Makes the entries of a directory durable.
pub(crate) fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

fn disk_error(operation: &str, path: &Path, error: &io::Error) -> DiskError {
    let message = format!("{operation} {}: {error}", path.display());
    DiskError { kind: error_kind(error), message }
}

fn file_error(operation: &str, error: &io::Error) -> DiskError {
    DiskError { kind: error_kind(error), message: format!("{operation}: {error}") }
}

fn error_kind(error: &io::Error) -> DiskErrorKind {
    let out_of_descriptors = [Errno::MFILE, Errno::NFILE].map(|errno| Some(errno.raw_os_error()));
    if out_of_descriptors.contains(&error.raw_os_error()) {
        return DiskErrorKind::NoFiles;
    }
    match error.kind() {
        // A file that may not grow (`ulimit -f`) is treated like a full disk.
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge => {
            DiskErrorKind::NoSpace
        }
        ErrorKind::NotFound => DiskErrorKind::NotFound,
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => DiskErrorKind::Permission,
        _ => DiskErrorKind::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropped_directory_is_unlocked_although_its_descriptor_is_shared() {
        let dir = tempfile::tempdir().unwrap();
        let file = lock(dir.path(), "lock").unwrap();
        let _inherited = file.try_clone().unwrap();
        let root = dir.path().to_owned();
        drop(RealDirs { root, wal_dir: None, locks: vec![file], dirs: BTreeMap::new() });
        lock(dir.path(), "lock").expect("the lock is free");
    }

    #[test]
    fn lock_probe_detects_holder_without_locking() {
        let dir = tempfile::tempdir().unwrap();
        let lock = |path: &Path| check_lock(path, "lock");
        assert_eq!(lock(&dir.path().join("a/b")), Ok(()));
        assert_eq!(lock(dir.path()), Ok(()));
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0, "the probe must create nothing");
        let file = File::create(dir.path().join("lock")).unwrap();
        assert_eq!(lock(dir.path()), Ok(()));
        file.try_lock().expect("the probe must not hold the lock");
        assert_eq!(lock(dir.path()).unwrap_err().kind, DiskErrorKind::Locked);
    }
}
