//! The hidden file that holds a backup until it is complete, and its deletion after an interruption.
//!
//! The file is as large as the store. A signal that ends the command deletes it. SIGKILL or a power
//! loss leaves it, and the next backup into the same directory deletes it then.

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use libc::c_int;
use procfs::process::Process;
use quorate_core::base::error::Refusal;
use tempfile::NamedTempFile;
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};

use crate::threads;

/// The signals by which a terminal, a service manager or a time limit ends a command.
pub(crate) const STOP_SIGNALS: [c_int; 3] = [libc::SIGHUP, libc::SIGINT, libc::SIGTERM];

/// A shell reports a process that a signal has killed with this plus the signal's number.
const EXIT_SIGNAL_BASE: i32 = 128;

/// Surround the random part of a name. Early releases neither use the suffix nor lock their file, so it is
/// unknown whether a file without the suffix is still being written.
const PREFIX: &str = ".quorate-backup";
const SUFFIX: &str = ".partial";

/// The file that a signal deletes. A process writes one backup at a time.
fn current() -> MutexGuard<'static, Option<PathBuf>> {
    static CURRENT: Mutex<Option<PathBuf>> = Mutex::new(None);
    CURRENT.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Deletes the files that killed runs have left.
///
/// The writer locks its file, and the kernel releases that lock however the writer ends. So a file
/// that can be locked is abandoned. On a file system without locks, no file is deleted.
pub(super) fn remove_abandoned(dir: &Path) {
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let is_partial =
            name.to_str().is_some_and(|it| it.starts_with(PREFIX) && it.ends_with(SUFFIX));
        if is_partial && entry.file_type().is_ok_and(|it| it.is_file()) {
            // A file that is in use, or belongs to another user, must not fail this backup.
            let _ = remove_if_abandoned(&entry.path());
        }
    }
}

/// Creates the file that a signal deletes, in a directory to which other backups may write meanwhile.
pub(super) fn create(dir: &Path) -> io::Result<NamedTempFile> {
    remove_abandoned(dir);
    let mut current = current();
    loop {
        let file = tempfile::Builder::new()
            .prefix(&format!("{PREFIX}-"))
            .suffix(SUFFIX)
            .tempfile_in(dir)?;
        *current = Some(file.path().to_owned());
        // Another run may have deleted the file before it was locked.
        if file.as_file().lock().is_err() || file.as_file().metadata()?.nlink() > 0 {
            return Ok(file);
        }
    }
}

fn remove_if_abandoned(path: &Path) -> io::Result<()> {
    // NFS locks only a file that is open for writing. A link or a pipe may have taken the name.
    let flags = libc::O_NOFOLLOW | libc::O_NONBLOCK;
    let file = OpenOptions::new().write(true).custom_flags(flags).open(path)?;
    file.try_lock()?;
    fs::remove_file(path)
}

/// Lets each of `signals` delete the file and end the process, for as long as the process runs.
///
/// A signal that is ignored stays ignored, as `nohup` requires. If `/proc` does not tell which those
/// are, all signals keep their effect.
pub(crate) fn delete_on(signals: &[c_int]) -> Result<(), Refusal> {
    let ignored = Process::myself().and_then(|it| it.status()).map_or(u64::MAX, |it| it.sigign);
    let runtime = threads::build(Builder::new_multi_thread().worker_threads(1).enable_io())?;
    for &number in signals.iter().filter(|&number| ignored & (1 << (number - 1)) == 0) {
        let _guard = runtime.enter();
        let Ok(mut arrivals) = signal(SignalKind::from_raw(number)) else { continue };
        runtime.spawn(async move {
            if arrivals.recv().await.is_some() {
                delete_and_exit(EXIT_SIGNAL_BASE + number);
            }
        });
    }
    // The handlers cannot be uninstalled, so the signals would have no effect without the runtime.
    std::mem::forget(runtime);
    Ok(())
}

/// Deletes the file, and ends the process.
pub(crate) fn delete_and_exit(status: i32) -> ! {
    // The guard keeps other threads from creating another file meanwhile.
    let current = current();
    if let Some(path) = &*current {
        let _ = fs::remove_file(path);
    }
    std::process::exit(status)
}
