//! Makes the heap of the binary follow its live data.
//!
//! The binary uses glibc's allocator, which merges neighboring free blocks and reuses them for any size.
//! An allocator with size classes cannot: a few surviving records pin the pages of their class, so the
//! heap grows whenever the sizes of keys or values change.
//!
//! But glibc returns free pages in the middle of its heaps only on request. A request blocks the other
//! threads for a time that grows with the number of free blocks. So it is made only when it frees much.
//! A busy member soon needs its freed memory again, so with memory to spare it waits before that request.
#![allow(unsafe_code)]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::sync::atomic::{AtomicIsize, Ordering};
use std::thread;
use std::time::Duration;

use crate::{memory, syscall};

/// Threads share an arena unless the process has this much memory for each. An arena keeps free blocks
/// that other threads cannot use, and reserves 64 MiB of address space.
const MEMORY_BYTES_PER_ARENA: u64 = 256 << 20;

/// glibc's own limit.
const ARENAS_PER_CORE: u64 = 8;

/// A block of this size gets its own mapping, and an arena keeps at most this much free space at its
/// end. By default, glibc raises these limits to 32 and 64 MiB, and no trim frees the end of an arena.
const LARGE_BYTES: i32 = 2 << 20;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// A trim is due once the unused memory has grown by this, and by a part of the heap.
const MIN_TRIM_BYTES: isize = 4 << 20;
const TRIM_DIVISOR: isize = 8;

/// A trim waits for a minute, or until the heap has hardly changed for 5 s. It does not wait if it frees
/// more than a part of the usable memory.
const BUSY_CHECKS: u32 = 240;
const IDLE_CHECKS: u32 = 20;
const SPARE_DIVISOR: u64 = 32;

/// A thread adds its allocations to the shared count in steps of this size, to avoid contention.
const COUNT_STEP_BYTES: isize = 64 << 10;

/// The allocated bytes. It misses less than one step for each thread, so only its changes are meaningful.
static ALLOCATED_BYTES: AtomicIsize = AtomicIsize::new(0);

thread_local! {
    /// It has no destructor, so using it never allocates.
    static UNCOUNTED_BYTES: Cell<isize> = const { Cell::new(0) };
}

/// The system allocator, with a count of the allocated bytes.
#[derive(Debug)]
pub struct CountingAllocator;

#[inline]
fn count(bytes: isize) {
    let mut uncounted = UNCOUNTED_BYTES.get() + bytes;
    if uncounted.abs() >= COUNT_STEP_BYTES {
        ALLOCATED_BYTES.fetch_add(std::mem::take(&mut uncounted), Ordering::Relaxed);
    }
    UNCOUNTED_BYTES.set(uncounted);
}

/// Counts `bytes`, unless the allocation has failed.
#[inline]
fn counted(block: *mut u8, bytes: isize) -> *mut u8 {
    count(if block.is_null() { 0 } else { bytes });
    block
}

// SAFETY: each method passes its arguments and its result on unchanged.
unsafe impl GlobalAlloc for CountingAllocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        counted(unsafe { System.alloc(layout) }, layout.size().cast_signed())
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        counted(unsafe { System.alloc_zeroed(layout) }, layout.size().cast_signed())
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        let growth = size.cast_signed() - layout.size().cast_signed();
        counted(unsafe { System.realloc(block, layout, size) }, growth)
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe { System.dealloc(block, layout) };
        count(-layout.size().cast_signed());
    }
}

/// Configures the allocator for a process that runs for long, and starts the thread that trims the heap.
/// Call it before any other thread allocates. Without that thread, free memory is only reused.
pub(crate) fn manage_heap() {
    let cores = thread::available_parallelism().map_or(1, usize::from) as u64;
    let usable = memory::limit().unwrap_or(u64::MAX);
    glibc::configure((usable / MEMORY_BYTES_PER_ARENA).clamp(1, cores * ARENAS_PER_CORE));
    let policy = TrimPolicy::new(isize::try_from(usable / SPARE_DIVISOR).unwrap_or(isize::MAX));
    let thread = thread::Builder::new().name("trim".to_owned()).stack_size(64 << 10);
    syscall::check("clone", thread.spawn(|| trim_when_due(policy)));
}

fn trim_when_due(mut policy: TrimPolicy) {
    loop {
        thread::sleep(CHECK_INTERVAL);
        if Heap::measure().is_some_and(|heap| policy.is_due(heap)) {
            glibc::trim();
            policy.record_trim(Heap::measure().map_or(0, Heap::unused));
        }
    }
}

/// The size of the heap in bytes, as the kernel and as the process count it.
#[derive(Clone, Copy, Debug)]
struct Heap {
    resident: isize,
    allocated: isize,
}

impl Heap {
    fn measure() -> Option<Self> {
        let resident = isize::try_from(memory::resident_heap_bytes()?).ok()?;
        Some(Self { resident, allocated: ALLOCATED_BYTES.load(Ordering::Relaxed) })
    }

    const fn unused(self) -> isize {
        self.resident - self.allocated
    }
}

/// Decides when a trim would free much. Some unused memory stays after each: the stacks, and the free
/// parts of pages that also have live data.
#[derive(Debug)]
struct TrimPolicy {
    /// How much unused memory may wait to be used again.
    spare_bytes: isize,
    /// The least unused memory since the last trim.
    baseline: isize,
    /// At how many checks in a row a trim would have freed much.
    checks: u32,
    /// The allocated bytes when they last changed by much, and the checks since then.
    last_change: (isize, u32),
}

impl TrimPolicy {
    const fn new(spare_bytes: isize) -> Self {
        Self { spare_bytes, baseline: 0, checks: 0, last_change: (0, 0) }
    }

    const fn record_trim(&mut self, unused: isize) {
        (self.baseline, self.checks) = (unused, 0);
    }

    fn is_due(&mut self, heap: Heap) -> bool {
        self.baseline = self.baseline.min(heap.unused());
        let gain = heap.unused() - self.baseline;
        let frees_much = gain > MIN_TRIM_BYTES.max(heap.resident / TRIM_DIVISOR);
        self.checks = if frees_much { self.checks + 1 } else { 0 };
        let (allocated, idle_checks) = &mut self.last_change;
        *idle_checks = idle_checks.saturating_add(1);
        if (heap.allocated - *allocated).abs() > MIN_TRIM_BYTES {
            (*allocated, *idle_checks) = (heap.allocated, 0);
        }
        let has_waited = self.checks > BUSY_CHECKS || *idle_checks >= IDLE_CHECKS;
        frees_much && (gain > self.spare_bytes || has_waited)
    }
}

#[cfg(target_env = "gnu")]
mod glibc {
    pub(super) fn configure(arenas: u64) {
        // SAFETY: these calls have no preconditions. If one fails, glibc keeps its default.
        unsafe {
            libc::mallopt(libc::M_ARENA_MAX, i32::try_from(arenas).unwrap_or(i32::MAX));
            // A block in a fast bin does not merge with its neighbors, and takes the next small record.
            libc::mallopt(libc::M_MXFAST, 0);
            libc::mallopt(libc::M_MMAP_THRESHOLD, super::LARGE_BYTES);
            libc::mallopt(libc::M_TRIM_THRESHOLD, super::LARGE_BYTES);
        }
    }

    pub(super) fn trim() {
        // SAFETY: `malloc_trim` has no preconditions.
        unsafe { libc::malloc_trim(0) };
    }
}

/// Other C libraries have no such calls.
#[cfg(not(target_env = "gnu"))]
mod glibc {
    pub(super) const fn configure(_: u64) {}

    pub(super) const fn trim() {}
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn heap(resident_mib: isize, allocated_mib: isize) -> Heap {
        Heap { resident: resident_mib << 20, allocated: allocated_mib << 20 }
    }

    #[test]
    fn spare_memory_is_trimmed_only_if_it_stays_unused() {
        let mut policy = TrimPolicy::new(500 << 20);
        let busy = |check: u32| heap(400, if check.is_multiple_of(2) { 100 } else { 110 });
        for _ in 0..2 {
            assert!(!policy.is_due(heap(400, 400)));
            assert!((0..BUSY_CHECKS).all(|check| !policy.is_due(busy(check))));
        }
        assert!(policy.is_due(heap(400, 100)));
        assert!(!policy.is_due(heap(400, 400)));
        assert!((0..IDLE_CHECKS).all(|_| !policy.is_due(heap(400, 100))));
        assert!(policy.is_due(heap(400, 100)), "an idle member waits less");
    }

    #[test]
    fn heap_is_trimmed_once_after_much_was_freed() {
        let mut policy = TrimPolicy::new(32 << 20);
        assert!(!policy.is_due(heap(800, 750)), "a large heap may have a little free space");
        assert!(policy.is_due(heap(800, 100)));
        // Scattered survivors keep their pages resident, so another trim would free nothing.
        policy.record_trim(heap(400, 100).unused());
        assert!(!policy.is_due(heap(400, 100)));
        assert!(!policy.is_due(heap(400, 390)), "new data has filled those pages");
        assert!(policy.is_due(heap(400, 100)));
    }
}
