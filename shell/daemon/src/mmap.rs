//! Memory-mapped files, and the handling of their I/O errors.
//!
//! The kernel can reclaim the pages of a mapped file, so a store can be larger than memory. This is
//! the only module with unsafe code.
#![allow(unsafe_code)]

use std::fs::File;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{LazyLock, Once, OnceLock, mpsc};
use std::time::Duration;
use std::{io, thread};

use bytes::Bytes;
use memmap2::{Advice, Mmap, MmapOptions};

use crate::{EXIT_FAULT, repair};

/// How long a thread with a failed page fault waits for the process to be replaced.
const RESTART_TIMEOUT: Duration = Duration::from_secs(10);

/// How many more bytes of mapped files may be locked in RAM. Unset without `-memory-mlock`.
static LOCKABLE_BYTES: OnceLock<AtomicU64> = OnceLock::new();

/// Locks the files that are mapped from now on in RAM, as long as they take at most `bytes`.
pub(crate) fn lock_up_to(bytes: u64) {
    if bytes > 0 {
        let _ = LOCKABLE_BYTES.set(AtomicU64::new(bytes));
    }
}

/// Locks a mapping, if that is enabled and possible. A failure costs only latency, so it is logged
/// once, and the member continues.
fn lock(mapping: &Mmap) -> Option<LockedBytes> {
    static WARNING: Once = Once::new();
    let bytes = mapping.len() as u64;
    let reserve = |left: u64| left.checked_sub(bytes);
    let cause =
        match LOCKABLE_BYTES.get()?.fetch_update(Ordering::Relaxed, Ordering::Relaxed, reserve) {
            Ok(_) => {
                let locked = LockedBytes(bytes);
                let Err(error) = mapping.lock() else { return Some(locked) };
                format!("{error}; raise LimitMEMLOCK= in the systemd unit, or ulimit -l")
            }
            Err(_) => "the files exceed a quarter of the usable memory".to_owned(),
        };
    WARNING.call_once(|| {
        tracing::warn!(
            event = "mlock_failed",
            "-memory-mlock cannot lock all files in RAM: {cause}"
        );
    });
    None
}

/// A part of [`LOCKABLE_BYTES`], which is returned when this is dropped.
struct LockedBytes(u64);

impl Drop for LockedBytes {
    fn drop(&mut self) {
        if let Some(left) = LOCKABLE_BYTES.get() {
            left.fetch_add(self.0, Ordering::Relaxed);
        }
    }
}

/// Maps an immutable file. The file may be closed, renamed or removed afterwards.
///
/// # Errors
/// The file system cannot map files, or the address space is used up.
pub(crate) fn map(file: &File) -> io::Result<Bytes> {
    // The mapping is private, because some network file systems refuse shared ones.
    // SAFETY: a slice requires that the mapped bytes do not change. Segments and snapshots are
    // written once, under a temporary name, and the data directory's lock keeps other members out.
    // Files to restore or import are documented to be at rest. If another process writes to one
    // anyway, readers see different bytes, which they treat as untrusted: they check bounds and
    // checksums. If it truncates one, `handle_unreadable_pages` ends the process.
    let mapping = unsafe { MmapOptions::new().map_copy_read_only(file) }?;
    let locked = lock(&mapping);
    Ok(Bytes::from_owner(MappedFile(Some((mapping, locked)))))
}

/// Returns whether mapped bytes are in memory. Otherwise starts reading just their pages.
pub(crate) fn prefetch(bytes: &[u8]) -> bool {
    // SAFETY: `sysconf` has no preconditions.
    let page = unsafe { libc::sysconf(libc::_SC_PAGESIZE) } as usize;
    let offset = bytes.as_ptr().addr() % page;
    let (start, len) =
        (bytes.as_ptr().wrapping_sub(offset).cast_mut().cast(), offset + bytes.len());
    let mut pages = vec![1_u8; len.div_ceil(page)];
    // SAFETY: `pages` has a byte for each page of the range. After an error, it is unchanged.
    unsafe { libc::mincore(start, len, pages.as_mut_ptr()) };
    let is_resident = pages.iter().all(|page| page & 1 == 1);
    if !is_resident {
        // SAFETY: this advice changes no content.
        unsafe { libc::madvise(start, len, libc::MADV_WILLNEED) };
    }
    is_resident
}

/// Whether the device fails to read a part of a file. Kernels before 5.14 cannot tell.
pub(crate) fn is_unreadable(file: &File) -> bool {
    // SAFETY: the mapped bytes are never accessed.
    let mapping = unsafe { MmapOptions::new().map_copy_read_only(file) };
    let populated = mapping.and_then(|mapping| mapping.advise(Advice::PopulateRead));
    populated.is_err_and(|error| error.raw_os_error() == Some(libc::EFAULT))
}

/// Makes the process restart, or else exit with a message, if a mapped page is unreadable.
pub(crate) fn handle_unreadable_pages() {
    let on_sigbus = || {
        if repair::request_restart() {
            thread::sleep(RESTART_TIMEOUT);
        }
        repair::print_fatal(repair::UNREADABLE_PAGE);
        signal_exit();
    };
    // SAFETY: the handler only wakes a thread, sleeps, writes and exits, which is async-signal-safe.
    // If registration fails, SIGBUS still terminates the process, only without a message.
    let _ = unsafe { signal_hook_registry::register(libc::SIGBUS, on_sigbus) };
}

fn signal_exit() {
    // SAFETY: `_exit` has no preconditions.
    unsafe { libc::_exit(EXIT_FAULT.into()) }
}

/// Drops a value on a background thread. Releasing the last reference to a removed file frees its
/// blocks, which takes too long for the driver loop or the disk thread.
pub(crate) fn drop_in_background(value: impl Send + 'static) {
    static QUEUE: LazyLock<mpsc::Sender<Box<dyn Send>>> = LazyLock::new(|| {
        let (queue, values) = mpsc::channel();
        // If spawning fails, the receiver is dropped, and `send` drops each value in place.
        let _ = thread::Builder::new().spawn(move || values.into_iter().for_each(drop));
        queue
    });
    let _ = QUEUE.send(Box::new(value));
}

/// A mapping that is unmapped in the background. `None` only while it is being dropped.
struct MappedFile(Option<(Mmap, Option<LockedBytes>)>);

impl AsRef<[u8]> for MappedFile {
    fn as_ref(&self) -> &[u8] {
        self.0.as_ref().map_or(&[], |(mapping, _)| mapping)
    }
}

impl Drop for MappedFile {
    fn drop(&mut self) {
        drop_in_background(self.0.take());
    }
}
