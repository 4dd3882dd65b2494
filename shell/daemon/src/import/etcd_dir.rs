//! Reads an etcd data directory without modifying it.

use std::fs::File;
use std::path::{Path, PathBuf};

use quorate_core::base::disk::DirEntry;
use quorate_core::base::error::Refusal;
use quorate_core::base::failure::Failure;
use quorate_core::storage::dump::StateSnapshot;
use quorate_core::tools::import::{EtcdDirReader, EtcdSubdir, ImportedMember, LAYOUTS};
use quorate_shell::FileOps as _;
use rustix::fs::{FlockOperation, fcntl_lock, flock};
use rustix::io::Errno;

use crate::mmap::map;
use crate::new_dir::progress_bar;
use crate::platform::DataDir;

/// The data directory of an etcd member.
pub(super) struct EtcdDir {
    dir: String,
    /// The directory of the WAL segments.
    wal: PathBuf,
    /// The directory of the snapshots.
    snap: PathBuf,
}

impl EtcdDir {
    /// Detects the directory's layout. `wal_dir` is the member's `-wal-dir`, if it has one.
    ///
    /// # Errors
    /// The directory does not exist, or etcd still runs on it.
    pub(super) fn open(dir: &str, wal_dir: Option<&str>) -> Result<Self, Refusal> {
        let path = Path::new(dir);
        if !path.is_dir() {
            return Err(Refusal::new(format!("there is no directory {dir}"))
                .hint("set -from to the data directory of a stopped etcd member"));
        }
        let mut layout = LAYOUTS[0];
        for other in LAYOUTS.into_iter().rev() {
            let marker = if wal_dir.is_some() { other.snap } else { other.wal };
            if !list(&path.join(marker))?.is_empty() {
                layout = other;
            }
        }
        let wal = wal_dir.map_or_else(|| path.join(layout.wal), PathBuf::from);
        let etcd = Self { dir: dir.into(), wal, snap: path.join(layout.snap) };
        etcd.ensure_stopped()?;
        Ok(etcd)
    }

    /// Reads the member, and its state if it has v3 data. Files are memory-mapped, so they may be
    /// larger than memory.
    pub(super) fn read(&self) -> Result<(ImportedMember, Option<StateSnapshot>), Refusal> {
        let mut source = EtcdDirReader::new(&list(&self.wal)?, &list(&self.snap)?)?;
        let bar = progress_bar("reading", source.len());
        while let Some(file) = source.next_file() {
            let folder = match file.folder {
                EtcdSubdir::Wal => &self.wal,
                EtcdSubdir::Snap => &self.snap,
            };
            let path = folder.join(&file.name);
            let bytes = File::open(&path).and_then(|file| map(&file));
            let bytes =
                bytes.map_err(|error| read_error(&format!("{}: {error}", path.display())))?;
            source.feed(&bytes).map_err(Failure::into_refusal)?;
            bar.inc(bytes.len() as u64);
        }
        bar.finish_and_clear();
        source.finish_with_state()
    }

    /// Returns about the size of the state: that of the database, or of the largest v2 snapshot.
    pub(super) fn state_bytes(&self) -> Result<u64, Refusal> {
        Ok(list(&self.snap)?.iter().map(|file| file.len).max().unwrap_or(0))
    }

    /// Fails if etcd holds a lock on a WAL segment. etcd 2.x locks writable segments with `flock`,
    /// later versions with an open file description lock.
    fn ensure_stopped(&self) -> Result<(), Refusal> {
        for entry in list(&self.wal)? {
            let path = self.wal.join(&entry.name);
            let Ok(file) = File::open(&path) else { continue };
            let shared = FlockOperation::NonBlockingLockShared;
            let is_locked = [flock(&file, shared), fcntl_lock(&file, shared)]
                .into_iter()
                .any(|lock| matches!(lock, Err(Errno::WOULDBLOCK | Errno::ACCESS)));
            if is_locked {
                return Err(Refusal::new(format!("etcd is still running on {}", self.dir))
                    .hint(format!("another process has locked {}", path.display()))
                    .hint("stop that member first; nothing was imported"));
            }
        }
        Ok(())
    }
}

fn list(dir: &Path) -> Result<Vec<DirEntry>, Refusal> {
    DataDir::new(dir.into()).list("").map_err(|error| read_error(&error.message))
}

fn read_error(cause: &str) -> Refusal {
    Refusal::new(format!("cannot read etcd's data directory: {cause}")).hint("nothing was imported")
}
