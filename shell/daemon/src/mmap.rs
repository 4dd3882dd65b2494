//! Memory-mapped files, and the handling of their I/O errors.
//!
//! The kernel can reclaim the pages of a mapped file, so a store can be larger than memory.
#![allow(unsafe_code)]

use std::collections::BTreeMap;
use std::fs::File;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{LazyLock, Mutex, MutexGuard, Once, OnceLock, PoisonError, mpsc};
use std::{io, thread};

use bytes::Bytes;
use memmap2::{Mmap, MmapOptions};
use quorate_core::base::damage::{lost_pages, record_lost_page};

use crate::{EXIT_FAULT, repair, syscall};

/// The first address and the length of each mapping whose unreadable pages read as zeros.
static CHECKSUMMED: Mutex<BTreeMap<usize, usize>> = Mutex::new(BTreeMap::new());

fn checksummed() -> MutexGuard<'static, BTreeMap<usize, usize>> {
    CHECKSUMMED.lock().unwrap_or_else(PoisonError::into_inner)
}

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
        match LOCKABLE_BYTES.get()?.try_update(Ordering::Relaxed, Ordering::Relaxed, reserve) {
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
    // Of a log file, only the durable part is read.
    // Files to restore or import are documented to be at rest. If another process writes to one
    // anyway, readers see different bytes, which they treat as untrusted: they check bounds and
    // checksums. If it truncates one, `handle_unreadable_pages` takes over.
    let mapping = unsafe { MmapOptions::new().map_copy_read_only(file) }?;
    let locked = lock(&mapping);
    Ok(Bytes::from_owner(MappedFile(Some((mapping, locked)))))
}

/// Like [`map`], for a file whose readers verify checksums. An unreadable page of it reads as zeros,
/// and so is ordinary damage. In any other file, zeros could pass for data.
pub(crate) fn map_checksummed(file: &File) -> io::Result<Bytes> {
    let bytes = map(file)?;
    checksummed().insert(bytes.as_ptr().addr(), bytes.len());
    Ok(bytes)
}

/// Runs `work` again if a page was lost meanwhile, because it may have copied the zeros after it had
/// verified the page. The second run verifies the zeros.
pub(crate) fn without_lost_pages<T>(work: impl Fn() -> T) -> T {
    let before = lost_pages();
    let result = work();
    if lost_pages() == before { result } else { work() }
}

pub(crate) fn page_bytes() -> usize {
    // SAFETY: `sysconf` has no preconditions.
    unsafe { libc::sysconf(libc::_SC_PAGESIZE) as usize }
}

/// Returns whether mapped bytes are in memory. Otherwise starts reading just their pages.
pub(crate) fn prefetch(bytes: &[u8]) -> bool {
    let page = page_bytes();
    let offset = bytes.as_ptr().addr() % page;
    let (start, len) =
        (bytes.as_ptr().wrapping_sub(offset).cast_mut().cast(), offset + bytes.len());
    let mut pages = vec![0_u8; len.div_ceil(page)];
    // SAFETY: `pages` has a byte for each page of the range. After an error, it is unchanged.
    let status = unsafe { libc::mincore(start, len, pages.as_mut_ptr()) };
    let is_known = syscall::check("mincore", syscall::result(status)).is_some();
    let is_resident = pages.iter().all(|page| page & 1 == 1);
    if !is_resident {
        // SAFETY: this advice changes no content.
        let status = unsafe { libc::madvise(start, len, libc::MADV_WILLNEED) };
        syscall::check("madvise", syscall::result(status));
    }
    // Most pages are resident, so a forbidden call must not send every read to another thread.
    is_resident || !is_known
}

/// Replaces an unreadable page of a [checksummed](map_checksummed) file by zeros. Any other ends the
/// process with a message.
pub(crate) fn handle_unreadable_pages() -> io::Result<()> {
    // SAFETY: zeros are a valid `sigaction`, and the handler has the signature for `SA_SIGINFO`. It
    // replaces that of std, which would restore the default action after the first signal.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = on_bus_error as *const () as usize;
        action.sa_flags = libc::SA_SIGINFO;
        syscall::result(libc::sigaction(libc::SIGBUS, &raw const action, std::ptr::null_mut()))
    }
}

/// The signal interrupts a read of mapped bytes. No thread does that while it holds [`CHECKSUMMED`], so
/// the handler may take the lock.
extern "C" fn on_bus_error(_: libc::c_int, info: &libc::siginfo_t, _: *mut libc::c_void) {
    // SAFETY: this code says that the signal has an address.
    let is_replaced = info.si_code == libc::BUS_ADRERR && map_zeros(unsafe { info.si_addr() });
    if !is_replaced {
        repair::print_fatal("cannot read a mapped file: an I/O error, or the file was truncated");
        // SAFETY: `_exit` has no preconditions.
        unsafe { libc::_exit(EXIT_FAULT.into()) }
    }
}

fn map_zeros(address: *mut libc::c_void) -> bool {
    let mappings = checksummed();
    let before = mappings.range(..=address.addr()).next_back();
    if before
        .is_none_or(|(start, len)| address.addr() - start >= len.next_multiple_of(page_bytes()))
    {
        return false;
    }
    record_lost_page();
    let page = address.map_addr(|address| address - address % page_bytes());
    let flags = libc::MAP_FIXED | libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
    // SAFETY: the page is part of a live mapping, and is unmapped with it. See `map` for its content.
    unsafe { libc::mmap(page, page_bytes(), libc::PROT_READ, flags, -1, 0) == page }
}

/// Drops a value on a background thread. Releasing the last reference to a removed file frees its
/// blocks, which takes too long for the driver loop or the disk thread.
pub(crate) fn drop_in_background(value: impl Send + 'static) {
    static QUEUE: LazyLock<mpsc::Sender<Box<dyn Send>>> = LazyLock::new(|| {
        let (queue, values) = mpsc::channel();
        // If spawning fails, the receiver is dropped, and `send` drops each value in place.
        let spawned = thread::Builder::new().spawn(move || values.into_iter().for_each(drop));
        syscall::check("clone", spawned);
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
        checksummed().remove(&self.as_ref().as_ptr().addr());
        drop_in_background(self.0.take());
    }
}
