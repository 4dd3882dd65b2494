//! Remembers which mapped pages were in memory just now. Asking the kernel adds a tenth to a get.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use rustix::time::{ClockId, clock_gettime};

use crate::mmap;

/// The smallest size of a page.
const PAGE_BYTES: usize = 4096;
const SLOTS: usize = 8192;
/// An entry is valid until the next tick. If its page is evicted that soon, a client thread blocks on it.
const TICKS_PER_SECOND: i64 = 4;

/// A direct-mapped cache of page numbers, tagged with their tick.
struct ResidentPages([AtomicU64; SLOTS]);

/// Like [`mmap::prefetch`], but without a system call for values that are read often.
pub(super) fn prefetch(bytes: &[u8]) -> bool {
    static PAGES: ResidentPages = ResidentPages::new();
    let now = clock_gettime(ClockId::MonotonicCoarse);
    let tick = now.tv_sec * TICKS_PER_SECOND + now.tv_nsec * TICKS_PER_SECOND / 1_000_000_000;
    PAGES.contains_or(bytes, tick as u64, mmap::prefetch)
}

impl ResidentPages {
    const fn new() -> Self {
        Self([const { AtomicU64::new(0) }; SLOTS])
    }

    fn contains_or(&self, bytes: &[u8], tick: u64, probe: fn(&[u8]) -> bool) -> bool {
        let span = bytes.as_ptr_range();
        let pages = span.start.addr() / PAGE_BYTES..span.end.addr().div_ceil(PAGE_BYTES);
        let entries = pages.map(|page| (&self.0[page % SLOTS], page as u64 ^ (tick << 40)));
        if entries.clone().all(|(slot, tag)| slot.load(Relaxed) == tag) {
            return true;
        }
        let is_resident = probe(bytes);
        if is_resident {
            entries.for_each(|(slot, tag)| slot.store(tag, Relaxed));
        }
        is_resident
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_resident_pages_are_remembered_and_only_for_a_tick() {
        let (pages, bytes) = (ResidentPages::new(), vec![0; 3 * PAGE_BYTES]);
        let is_cached = |len, tick| pages.contains_or(&bytes[..len], tick, |_| false);
        assert_eq!([is_cached(1, 7), is_cached(1, 7)], [false; 2]);
        assert!(pages.contains_or(&bytes[..PAGE_BYTES], 7, |_| true));
        assert!(is_cached(1, 7));
        assert!(!is_cached(bytes.len(), 7));
        assert!(!is_cached(1, 8));
    }
}
