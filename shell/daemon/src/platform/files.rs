//! The data directory on the real file system.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, OpenOptionsExt as _};
use std::path::{self, Path, PathBuf};

use bytes::Bytes;
use quorate_core::Config;
use quorate_core::base::disk::{DirEntry, DiskError, DiskErrorKind};
use quorate_core::storage::disk_state::{LOCK, LOG_LOCK};
use quorate_core::storage::{checkpoint, wal};
use quorate_shell::FileOps;
use rustix::fs::{FallocateFlags, IFlags, fallocate, ioctl_getflags, ioctl_setflags};
use rustix::io::Errno;

use super::probe;
use crate::mmap;

const DIR_MODE: u32 = 0o700;
const FILE_MODE: u32 = 0o600;

/// Space is reserved in pieces of this many bytes. If a signal interrupts a call, it has reserved
/// nothing. A short call is more likely to finish before the next signal.
const PREALLOCATE_CHUNK: u64 = 4 << 20;

/// A data directory, and the directory of its log if that is separate. Dropping it releases the
/// locks.
#[derive(Debug)]
pub(crate) struct DataDir {
    root: PathBuf,
    wal_dir: Option<PathBuf>,
    locks: Vec<File>,
    /// Whether locks are only looked at.
    is_dry_run: bool,
    /// Directories that were synced once. They stay open, so that a later sync cannot fail for lack
    /// of a file descriptor: what was written in them already counts by then.
    dirs: BTreeMap<PathBuf, File>,
}

impl DataDir {
    pub(crate) const fn new(root: PathBuf) -> Self {
        Self { root, wal_dir: None, locks: Vec::new(), is_dry_run: false, dirs: BTreeMap::new() }
    }

    /// Sets the directory of the log, if it is separate.
    pub(crate) fn with_wal_dir(mut self, dir: Option<&str>) -> Self {
        self.wal_dir = dir.map(PathBuf::from);
        self
    }

    /// Only finds out whether the locks could be taken.
    pub(crate) const fn dry_run(mut self, is_dry_run: bool) -> Self {
        self.is_dry_run = is_dry_run;
        self
    }

    fn path(&self, path: &str) -> PathBuf {
        match (path.strip_prefix(wal::DIR), &self.wal_dir) {
            _ if path.is_empty() => self.root.clone(),
            (Some(""), Some(log)) => log.clone(),
            (Some(rest), Some(log)) if rest.starts_with('/') => log.join(&rest[1..]),
            _ => self.root.join(path),
        }
    }
}

impl FileOps for DataDir {
    type File = File;

    fn lock(&mut self) -> Result<(), DiskError> {
        if self.is_dry_run {
            probe::check_lock(&self.root, LOCK)?;
            return self.wal_dir.iter().try_for_each(|log| probe::check_lock(log, LOG_LOCK));
        }
        let mut locks = vec![lock(&self.root, LOCK)?];
        if let Some(log) = &self.wal_dir {
            locks.push(lock(log, LOG_LOCK)?);
        }
        self.locks = locks;
        Ok(())
    }

    fn make_dir(&mut self, path: &str) -> Result<(), DiskError> {
        make_dir(&self.path(path))
    }

    fn list(&mut self, path: &str) -> Result<Vec<DirEntry>, DiskError> {
        let path = self.path(path);
        let to_error = |error| disk_error("list", &path, &error);
        let entries = match fs::read_dir(&path) {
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
            found.push(DirEntry {
                name: entry.file_name().to_string_lossy().into_owned(),
                is_dir: meta.is_dir(),
                len: if meta.is_dir() { 0 } else { meta.len() },
            });
        }
        found.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(found)
    }

    fn read(&mut self, path: &str) -> Result<Bytes, DiskError> {
        let read = if checkpoint::is_immutable(path) { read_mapped } else { read_to_heap };
        let path = self.path(path);
        read(&path).map_err(|error| disk_error("read", &path, &error))
    }

    fn create(&mut self, path: &str) -> Result<File, DiskError> {
        let path = self.path(path);
        let mut options = OpenOptions::new();
        options.write(true).create_new(true).mode(FILE_MODE);
        options.open(&path).map_err(|error| disk_error("create", &path, &error))
    }

    fn open(&mut self, path: &str) -> Result<File, DiskError> {
        let path = self.path(path);
        let opened = OpenOptions::new().write(true).open(&path);
        opened.map_err(|error| disk_error("open", &path, &error))
    }

    fn preallocate(&mut self, file: &mut File, len: u64) -> Result<(), DiskError> {
        let current_len = file.metadata().map_err(|error| file_error("stat", &error))?.len();
        if current_len == 0 {
            disable_cow(file);
        }
        let mut at = 0;
        while at < len {
            match fallocate(&*file, FallocateFlags::empty(), at, PREALLOCATE_CHUNK.min(len - at)) {
                Ok(()) => at += PREALLOCATE_CHUNK,
                Err(Errno::INTR) => {}
                // ext3 and NFS cannot reserve space. There, writing zeros allocates it for good.
                Err(Errno::OPNOTSUPP | Errno::NOSYS) => {
                    let filled = fill_zeros(file, current_len, len);
                    return filled.map_err(|error| file_error("fill with zeros", &error));
                }
                Err(error) => return Err(file_error("preallocate", &error.into())),
            }
        }
        Ok(())
    }

    fn write(&mut self, file: &mut File, at: u64, bytes: &[u8]) -> Result<(), DiskError> {
        file.write_all_at(bytes, at).map_err(|error| file_error("write", &error))
    }

    fn truncate(&mut self, file: &mut File, len: u64) -> Result<(), DiskError> {
        file.set_len(len).map_err(|error| file_error("truncate", &error))
    }

    fn sync(&mut self, file: &mut File) -> Result<(), DiskError> {
        file.sync_data().map_err(|error| file_error("fdatasync", &error))
    }

    fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError> {
        let (from, to) = (self.path(from), self.path(to));
        fs::rename(&from, &to).map_err(|error| disk_error("rename", &from, &error))
    }

    fn remove(&mut self, path: &str) -> Result<(), DiskError> {
        // A compaction can free hundreds of segments at once. While a file is open, its removal is
        // quick, so the log does not wait for them.
        let is_segment =
            path.starts_with(checkpoint::SEGMENT_DIR) && checkpoint::is_immutable(path);
        let path = self.path(path);
        let open = is_segment.then(|| File::open(&path));
        let removed = fs::remove_file(&path);
        open.into_iter().for_each(mmap::drop_in_background);
        match removed {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(disk_error("remove", &path, &error))
            }
            _ => Ok(()),
        }
    }

    fn sync_dir(&mut self, path: &str) -> Result<(), DiskError> {
        let path = self.path(path);
        let to_error = |error| disk_error("fsync", &path, &error);
        let dir = match self.dirs.entry(path.clone()) {
            Entry::Occupied(open) => open.into_mut(),
            Entry::Vacant(free) => free.insert(File::open(&path).map_err(to_error)?),
        };
        dir.sync_all().map_err(to_error)
    }
}

fn read_to_heap(path: &Path) -> io::Result<Bytes> {
    fs::read(path).map(Bytes::from)
}

fn read_mapped(path: &Path) -> io::Result<Bytes> {
    match mmap::map(&File::open(path)?) {
        // A few file systems cannot map files. Their values stay on the heap.
        Err(error) if Errno::from_io_error(&error) == Some(Errno::NODEV) => read_to_heap(path),
        mapped => mapped,
    }
}

/// Makes the path of a separate log directory absolute.
pub(crate) fn resolve_wal_dir(config: &mut Config) {
    config.storage.wal_dir = separate_wal_dir(&config.data_dir, config.storage.wal_dir.as_deref());
}

/// The absolute path of a separate log directory, or `None` if the log is in its usual place inside
/// the data directory.
pub(crate) fn separate_wal_dir(data_dir: &str, wal_dir: Option<&str>) -> Option<String> {
    let wal_dir = path::absolute(wal_dir?).ok()?;
    let (real, inside) = (wal_dir.canonicalize(), Path::new(data_dir).join(wal::DIR));
    let same = matches!((real, inside.canonicalize()), (Ok(real), Ok(inside)) if real == inside);
    (!same).then(|| wal_dir.to_string_lossy().into_owned())
}

/// Creates a directory if it is absent, and takes its lock.
fn lock(dir: &Path, name: &str) -> Result<File, DiskError> {
    make_dir(dir)?;
    let path = dir.join(name);
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(false).mode(FILE_MODE);
    let file = options.open(&path).map_err(|error| disk_error("open", &path, &error))?;
    let locked = loop {
        match file.try_lock() {
            Err(TryLockError::Error(error)) if error.kind() == ErrorKind::Interrupted => {}
            other => break other,
        }
    };
    match locked {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(DiskError {
            kind: DiskErrorKind::Locked,
            message: format!("lock {}: held by another process", path.display()),
        }),
        Err(TryLockError::Error(error)) => Err(disk_error("lock", &path, &error)),
    }
}

/// Turns off copy-on-write for a file (btrfs). Otherwise each write takes new space, even where
/// space is reserved, and fails on a full disk. Other file systems do not know the flag, and write
/// in place anyway.
fn disable_cow(file: &File) {
    let _ = ioctl_getflags(file).and_then(|flags| ioctl_setflags(file, flags | IFlags::NOCOW));
}

/// Writes zeros from one offset to another.
fn fill_zeros(file: &File, from: u64, to: u64) -> io::Result<()> {
    let zeros = vec![0; PREALLOCATE_CHUNK as usize];
    let mut at = from;
    while at < to {
        let len = PREALLOCATE_CHUNK.min(to - at);
        file.write_all_at(&zeros[..len as usize], at)?;
        at += len;
    }
    Ok(())
}

/// Creates a directory and its missing parents, and syncs the parent of each.
fn make_dir(path: &Path) -> Result<(), DiskError> {
    if path.is_dir() {
        return Ok(());
    }
    let parent = match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    };
    make_dir(parent)?;
    match DirBuilder::new().mode(DIR_MODE).create(path) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => {
            return Err(disk_error("mkdir", path, &error));
        }
        _ => {}
    }
    sync_dir(parent)
}

fn sync_dir(path: &Path) -> Result<(), DiskError> {
    let synced = File::open(path).and_then(|dir| dir.sync_all());
    synced.map_err(|error| disk_error("fsync", path, &error))
}

pub(super) fn disk_error(operation: &str, path: &Path, error: &io::Error) -> DiskError {
    let message = format!("{operation} {}: {error}", path.display());
    DiskError { kind: error_kind(error), message }
}

fn file_error(operation: &str, error: &io::Error) -> DiskError {
    DiskError { kind: error_kind(error), message: format!("{operation}: {error}") }
}

fn error_kind(error: &io::Error) -> DiskErrorKind {
    let no_files = [Errno::MFILE, Errno::NFILE].map(|errno| Some(errno.raw_os_error()));
    if no_files.contains(&error.raw_os_error()) {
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
