//! The allocator of the binary: jemalloc, configured so that the heap follows its live data.
//!
//! This module is no part of the library, because a program that embeds Quorate chooses its own allocator.
#![allow(unsafe_code)]

use std::ffi::{CStr, c_char};
use std::sync::atomic::{AtomicPtr, Ordering};
use std::{fs, ptr};

use quorate::memory_limit;
use rustix::process::{Resource, getrlimit};
use tikv_jemalloc_sys::{extent_hooks_t, mallctl};
use tikv_jemallocator::Jemalloc;

#[global_allocator]
static ALLOCATOR: Jemalloc = Jemalloc;

/// - Each further arena would have its own partly filled pages, which a small member cannot afford. Threads
///   take most blocks from their own caches, and each size has its own lock.
/// - Free pages return to the system at once, unless [`delay_purging`] changes that.
/// - A huge page stays resident while any part of it is used.
/// - jemalloc would start a second thread later. At the limit of threads, it retries that without a pause.
/// - A random offset within the page would cost each large value a further page.
macro_rules! options {
    ($more:literal) => {
        concat!(
            "narenas:1,dirty_decay_ms:0,muzzy_decay_ms:0,thp:never,max_background_threads:1,cache_oblivious:false",
            $more,
            "\0"
        )
        .as_ptr()
        .cast_mut()
        .cast()
    };
}

/// jemalloc's constructor reads this C string.
#[unsafe(export_name = "_rjem_malloc_conf")]
static MALLOC_CONF: AtomicPtr<c_char> = AtomicPtr::new(options!(""));

/// The option `retain` is read-only once jemalloc has started, so [`configure`] would be too late. A constructor
/// with a priority runs before jemalloc's, which has none.
#[used]
#[unsafe(link_section = ".init_array.00101")]
static CONSTRUCTOR: extern "C" fn() = unmap_under_rlimit;

/// Each gap in the heap costs a mapping. Random deletions of long keys leave up to 24,000 for each GiB of
/// the limit, and `vm.max_map_count` is 65,530 by default.
const MAX_RLIMIT_FOR_UNMAPPING: u64 = 2 << 30;

/// By default, jemalloc keeps the addresses of free pages mapped. An rlimit counts those, and a bulk load can
/// leave three times as many as are in use. This function must not allocate, so it cannot call
/// [`memory_limit`].
extern "C" fn unmap_under_rlimit() {
    let limits = [Resource::Data, Resource::As].map(|resource| getrlimit(resource).current);
    if limits.into_iter().flatten().any(|bytes| bytes <= MAX_RLIMIT_FOR_UNMAPPING) {
        MALLOC_CONF.store(options!(",retain:false"), Ordering::Relaxed);
    }
}

/// With less memory, the free pages of one busy second would take too much of what a full store leaves.
const MIN_MEMORY_FOR_DELAY: u64 = 1 << 30;

const PURGE_DELAY_MS: isize = 1000;

/// Call this before any thread starts.
pub(crate) fn configure() {
    share_c_arena();
    delay_purging();
    keep_mappings_whole();
}

/// C code still allocates a little with glibc, which would reserve 64 MiB of address space for each thread.
/// That counts against `ulimit -v`.
fn share_c_arena() {
    // SAFETY: this call has no preconditions. If it fails, glibc keeps its default.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::mallopt(libc::M_ARENA_MAX, 1);
    }
}

/// Keeps free pages for a second, if the process can afford that. Reusing them saves page faults.
fn delay_purging() {
    let has_room = memory_limit().is_none_or(|bytes| bytes >= MIN_MEMORY_FOR_DELAY);
    // SAFETY: jemalloc's manual gives these settings the types `bool` and `ssize_t`.
    unsafe {
        // Without that thread, an idle process would keep its free pages.
        if has_room && set(c"background_thread", true) {
            set(c"arena.0.dirty_decay_ms", PURGE_DELAY_MS);
            // The arena for very large blocks does not exist yet.
            set(c"arenas.dirty_decay_ms", PURGE_DELAY_MS);
        }
    }
}

/// With `vm.overcommit_memory = 2`, jemalloc protects free pages, so that the kernel stops counting them. Each gap
/// in the heap then costs two mappings, and a large heap exceeds `vm.max_map_count`. Without the hook `decommit`,
/// jemalloc only releases the pages, as it does in the other modes.
fn keep_mappings_whole() {
    const HOOKS: &CStr = c"arena.0.extent_hooks";
    if !fs::read_to_string("/proc/sys/vm/overcommit_memory").is_ok_and(|mode| mode.trim() == "2") {
        return;
    }
    let mut hooks: *mut extent_hooks_t = ptr::null_mut();
    let mut len = size_of_val(&hooks);
    // SAFETY: jemalloc's manual gives this setting the type of `hooks`. The default hooks are static, and the
    // new ones are leaked, because they must outlive the arena.
    unsafe {
        if mallctl(HOOKS.as_ptr(), (&raw mut hooks).cast(), &raw mut len, ptr::null_mut(), 0) == 0 {
            set(HOOKS, Box::into_raw(Box::new(extent_hooks_t { decommit: None, ..*hooks })));
        }
    }
}

/// Changes a setting of jemalloc. Returns whether that has worked.
///
/// # Safety
/// `T` must be the type of the setting.
unsafe fn set<T>(name: &CStr, mut value: T) -> bool {
    let (new, len) = ((&raw mut value).cast(), size_of::<T>());
    // SAFETY: `new` points to `len` bytes, and the null pointers ask for no old value.
    unsafe { mallctl(name.as_ptr(), ptr::null_mut(), ptr::null_mut(), new, len) == 0 }
}
