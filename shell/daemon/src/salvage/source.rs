//! Reads the files of a stopped member, from a disk that may be read-only or have bad sectors.

use std::fmt::Display;
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use bytes::Bytes;
use quorate_core::base::disk::DirEntry;
use quorate_core::base::error::Refusal;
use quorate_core::storage::disk_state::{LOCK, LOG_LOCK};
use quorate_core::storage::wal;
use quorate_core::tools::salvage::{DIRS, MemberFiles, find_wal_dir};
use quorate_ctl::progress::Progress;
use quorate_shell::FileOps as _;

use crate::new_dir::progress_bar;
use crate::platform::bad_blocks::{is_disk_fault, read_pages};
use crate::platform::{DataDir, separate_wal_dir};
use crate::{console, mmap};

const CHUNK_BYTES: usize = 1 << 20;

/// A data directory in which no member can start until this is dropped.
pub(super) struct SourceDir {
    files: DataDir,
    _locks: [Option<File>; 2],
}

impl SourceDir {
    pub(super) fn open(dir: &str, wal_dir: Option<&str>) -> Result<Self, Refusal> {
        let is_dir = match fs::metadata(dir) {
            Err(error) if error.kind() == ErrorKind::NotFound => false,
            found => found.map_err(|error| unreadable(&format!("{dir}: {error}")))?.is_dir(),
        };
        if !is_dir {
            return Err(Refusal::new(format!("there is no directory {dir}"))
                .hint("name the -data-dir of a stopped member")
                .hint("to verify a backup, use 'quorate restore -check -from FILE'"));
        }
        let data_dir = |wal_dir: Option<&str>| DataDir::new(dir.into()).with_wal_dir(wal_dir);
        let given = separate_wal_dir(dir, wal_dir);
        let mut files = data_dir(given.as_deref());
        let read = |path: &str| data_dir(None).read(path).ok();
        let wal_dir = find_wal_dir(dir, given.as_deref(), |path| list(&mut files, path), read)?;
        if let (Some(recorded), None) = (&wal_dir, given) {
            console::line(format_args!("note: using the member's last -wal-dir, {recorded}"));
        }
        let files = data_dir(wal_dir.as_deref());
        let locks = [lock(&files.path(LOCK))?, lock(&files.path(wal::DIR).join(LOG_LOCK))?];
        Ok(Self { files, _locks: locks })
    }

    /// The real location of a path in the data directory.
    pub(super) fn locate(&self, path: &str) -> String {
        self.files.path(path).display().to_string()
    }

    /// Whether `dir` is within the data directory or the directory of the log.
    pub(super) fn contains(&self, dir: &Path) -> bool {
        let own = ["", wal::DIR].map(|path| self.files.path(path).canonicalize());
        dir.canonicalize().is_ok_and(|dir| own.iter().flatten().any(|own| dir.starts_with(own)))
    }

    pub(super) fn read(&mut self) -> Result<MemberFiles, Refusal> {
        let mut wanted = Vec::new();
        for dir in DIRS {
            let entries = list(&mut self.files, dir)?.into_iter().filter(|entry| !entry.is_dir);
            wanted.extend(entries.map(|entry| (format!("{dir}/{}", entry.name), entry.len)));
        }
        wanted.retain(|(path, _)| MemberFiles::wants(path));
        let bar = progress_bar("verifying", wanted.iter().map(|(_, len)| len).sum());
        let mut files = MemberFiles::default();
        for (path, len) in wanted {
            let (content, bad_bytes) = read_file(&self.files.path(&path), len, &bar)
                .map_err(|error| unreadable(&format!("{}: {error}", self.locate(&path))))?;
            files.add(&path, content, bad_bytes)?;
        }
        bar.finish_and_clear();
        Ok(files)
    }
}

fn list(files: &mut DataDir, dir: &str) -> Result<Vec<DirEntry>, Refusal> {
    files.list(dir).map_err(|error| unreadable(&error.message))
}

/// Takes a shared lock, which needs no write access. A copy of a directory may lack the file.
fn lock(path: &Path) -> Result<Option<File>, Refusal> {
    let file = match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        opened => opened.map_err(|error| unreadable(&format!("{}: {error}", path.display())))?,
    };
    // After any other error, the file system has no locks, so no member runs on it.
    if matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)) {
        return Err(Refusal::new(format!("a member is running: {} is locked", path.display()))
            .hint("to save its data while it runs, use 'quorate backup -local'")
            .hint("otherwise, stop the member first"));
    }
    Ok(Some(file))
}

/// Returns the content of a file, and the number of unreadable bytes in it.
fn read_file(path: &Path, len: u64, bar: &Progress) -> io::Result<(Bytes, u64)> {
    let file = match File::open(path) {
        Err(error) if is_disk_fault(&error) => return Ok((Bytes::new(), len)),
        opened => opened?,
    };
    // An I/O error in a mapping would terminate the process, so the file is read once before.
    let mut chunk = vec![0; CHUNK_BYTES];
    let is_readable = (0..len).step_by(CHUNK_BYTES).all(|at| {
        let chunk = &mut chunk[..(len - at).min(CHUNK_BYTES as u64) as usize];
        bar.inc(chunk.len() as u64);
        file.read_exact_at(chunk, at).is_ok()
    });
    match is_readable.then(|| mmap::map(&file)) {
        Some(Ok(mapped)) => Ok((mapped, 0)),
        Some(Err(error)) if error.raw_os_error() != Some(libc::ENODEV) => Err(error),
        _ => read_pages(len, |page, at| file.read_exact_at(page, at)),
    }
}

fn unreadable(cause: &impl Display) -> Refusal {
    Refusal::new(format!("cannot read the data directory: {cause}"))
        .hint("check the path, and run this as the directory's owner or as root")
}
