//! Rate-limits the log lines about slow requests, without a lock: in an incident, all are slow.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use quorate_core::base::time::Instant;

/// The sustained rate is one line in this many nanoseconds.
const LINE_INTERVAL_NANOS: u64 = 1_000_000_000;
/// This many lines may be logged at once.
const BURST: u64 = 10;

/// A token bucket that counts the lines that it refuses.
#[derive(Debug, Default)]
pub(super) struct LineLimiter {
    /// When the bucket will be full again, in nanoseconds.
    full_at: AtomicU64,
    skipped: AtomicU64,
}

impl LineLimiter {
    /// If a line may be logged, returns how many were refused since the last one.
    pub(super) fn admit(&self, now: Instant) -> Option<u64> {
        let now = now.as_nanos();
        let take = |full_at: u64| {
            let later = full_at.max(now) + LINE_INTERVAL_NANOS;
            (later <= now + BURST * LINE_INTERVAL_NANOS).then_some(later)
        };
        if self.full_at.try_update(Relaxed, Relaxed, take).is_ok() {
            return Some(self.skipped.swap(0, Relaxed));
        }
        self.skipped.fetch_add(1, Relaxed);
        None
    }

    /// Returns the number of refused lines once no later line is likely to report it.
    pub(super) fn take_unreported(&self, now: Instant) -> Option<u64> {
        let is_due = self.skipped.load(Relaxed) > 0 && self.full_at.load(Relaxed) <= now.as_nanos();
        is_due.then(|| self.skipped.swap(0, Relaxed)).filter(|skipped| *skipped > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_is_logged_or_counted() {
        let limiter = LineLimiter::default();
        let at = |ms: u64| Instant::from_nanos(ms * 1_000_000);
        let logged: Vec<u64> = (0..5500).filter_map(|ms| limiter.admit(at(ms))).collect();
        assert_eq!(logged, [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 990, 999, 999, 999, 999]);
        assert_eq!(limiter.take_unreported(at(6000)), None, "a later line may report them");
        assert_eq!(limiter.take_unreported(at(15_000)), Some(499));
        assert_eq!(limiter.take_unreported(at(16_000)), None);
    }
}
