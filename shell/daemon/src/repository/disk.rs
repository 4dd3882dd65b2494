//! Stores backups in local files, which only their owner can read.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind, Read, Seek as _, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use flate2::{CrcReader, CrcWriter};
use quorate_core::tools::backup::continuous::DirSyscalls;
use quorate_shell::FileOps as _;
use rustix::fs::{Advice, fadvise};
use tempfile::NamedTempFile;

use super::partial;
use super::storage::{NewFile, START_BYTES, Storage, StoredStart};
use crate::platform::{DataDir, parent_dir, sync_dir};
use crate::syscall;

/// Locked during a run. It is never deleted, because two runs could then lock different files.
const LOCK: &str = ".quorate-backup.lock";

const READ_BYTES: usize = 256 << 10;

pub(super) struct Disk;

impl Storage for Disk {
    fn is_dir(&self, path: &str) -> bool {
        Path::new(path).is_dir()
    }

    fn exists(&self, path: &str) -> bool {
        !fs::symlink_metadata(path).is_err_and(|error| error.kind() == ErrorKind::NotFound)
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        let name = |entry: fs::DirEntry| entry.file_name().to_string_lossy().into_owned();
        fs::read_dir(dir)?.map(|entry| entry.map(name)).collect()
    }

    fn open(&self, path: &str) -> io::Result<(Box<dyn Read>, u64)> {
        let file = File::open(path)?;
        let len = file.metadata()?.len();
        Ok((Box::new(file), len))
    }

    fn read(&self, path: &str) -> io::Result<Bytes> {
        fs::read(path).map(Bytes::from)
    }

    fn read_starts(&self, paths: &[String]) -> Vec<io::Result<StoredStart>> {
        let read = |path: &String| {
            // A pipe with the name of a backup must not block the command.
            let file = OpenOptions::new().read(true).custom_flags(libc::O_NONBLOCK).open(path)?;
            let mut start = Vec::new();
            (&file).take(START_BYTES).read_to_end(&mut start)?;
            Ok((start.into(), file.metadata()?.len()))
        };
        paths.iter().map(read).collect()
    }

    fn prepare_file(&self, path: &str) -> io::Result<()> {
        if fs::symlink_metadata(path).is_ok() {
            return Err(ErrorKind::AlreadyExists.into());
        }
        partial::create(parent_dir(Path::new(path))).map(drop)
    }

    /// Creates the directory if it is absent, and locks it.
    fn prepare_dir(&self, dir: &str) -> io::Result<Box<dyn Send>> {
        DataDir::new(dir.into()).make_dir("").map_err(|error| io::Error::other(error.message))?;
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(false).mode(0o600);
        let lock = options.open(Path::new(dir).join(LOCK))?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => ErrorKind::ResourceBusy.into(),
            TryLockError::Error(error) => error,
        })?;
        partial::remove_abandoned(Path::new(dir));
        Ok(Box::new(lock))
    }

    fn create(&self, path: &str, _len: u64) -> io::Result<Box<dyn NewFile>> {
        let file = CrcWriter::new(partial::create(parent_dir(Path::new(path)))?);
        Ok(Box::new(PartialFile { file, path: path.into() }))
    }

    /// The lock excludes other writers, so a file with that name is a damaged leftover.
    fn write(&self, dir: &str, name: &str, content: &Bytes, _replaces: bool) -> io::Result<()> {
        LocalDir(Path::new(dir)).write_durably(name, content)
    }

    fn remove(&self, paths: &[String]) -> io::Result<()> {
        paths.iter().try_for_each(|path| remove(Path::new(path)))
    }

    fn sync(&self, dir: &str) -> io::Result<()> {
        sync_dir(Path::new(dir))
    }
}

struct PartialFile {
    file: CrcWriter<NamedTempFile>,
    path: PathBuf,
}

impl Write for PartialFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl NewFile for PartialFile {
    fn commit(self: Box<Self>) -> io::Result<()> {
        let (written, mut file) = (self.file.crc().sum(), self.file.into_inner());
        file.as_file().sync_all()?;
        // Otherwise the read would only verify the page cache. Not every file system supports this.
        syscall::check("fadvise64", fadvise(file.as_file(), 0, None, Advice::DontNeed));
        file.rewind()?;
        let (mut stored, mut chunk) = (CrcReader::new(file.as_file()), vec![0; READ_BYTES]);
        while stored.read(&mut chunk)? > 0 {}
        if stored.crc().sum() != written {
            return Err(io::Error::other("the file is damaged when read back"));
        }
        file.persist_noclobber(&self.path)?;
        sync_dir(parent_dir(&self.path))
    }
}

struct LocalDir<'a>(&'a Path);

impl DirSyscalls for LocalDir<'_> {
    type Error = io::Error;

    fn create(&mut self, name: &str, content: &Bytes) -> io::Result<()> {
        let path = self.0.join(name);
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
        file.write_all(content)?;
        file.sync_all()
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.0.join(from), self.0.join(to))
    }

    fn unlink(&mut self, name: &str) -> io::Result<()> {
        remove(&self.0.join(name))
    }

    fn sync_names(&mut self) -> io::Result<()> {
        sync_dir(self.0)
    }
}

fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result,
    }
}
