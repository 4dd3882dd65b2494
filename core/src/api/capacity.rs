//! How full the store is, how fast it grows, and when it will be full.
//!
//! The sizes come from counters in the view, so a report costs the same for any number of keys.

use alloc::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::interface::View;
use crate::proto::maintenance::AlarmType;

/// The period over which growth is measured. It spans two compactions of Kubernetes, so history
/// that is compacted regularly does not count as growth.
const GROWTH_WINDOW: Duration = Duration::from_secs(600);

/// A shorter period says too little about growth.
const MIN_GROWTH_WINDOW: Duration = Duration::from_secs(20);

/// Ten minutes predict nothing beyond this many seconds: a year.
const MAX_FORECAST_S: u64 = 365 * 86_400;

/// The shortest interval between two samples of the size.
pub const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);

/// The size of a member's store and its limits, in bytes. etcd reports only some of the figures.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct Capacity {
    /// The size that counts towards the quota.
    pub bytes: u64,
    /// `-quota-backend-bytes`; `None` if there is no quota.
    pub quota: Option<u64>,
    /// The part of `bytes` that is the current keys and leases. The rest is history.
    pub live_bytes: Option<u64>,
    /// The part of `bytes` that always stays in memory, plus a reserve for deletions.
    pub memory_bytes: Option<u64>,
    /// The limit of `memory_bytes`, which applies whatever the quota is.
    pub memory_limit: Option<u64>,
    /// The recent change of `bytes`; `None` just after a start.
    pub growth: Option<Growth>,
    /// The seconds until the store reaches a limit, if that takes at most a year at this rate.
    pub seconds_until_full: Option<u64>,
    /// Whether writes that would grow the store are refused.
    pub full: bool,
}

/// A change of the store's size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Growth {
    /// The change in bytes; negative if the store has shrunk.
    pub bytes: i64,
    /// The length of the period, which ends now.
    pub seconds: u64,
}

impl Capacity {
    /// The size of the old versions and tombstones, which a compaction frees.
    pub fn history_bytes(&self) -> Option<u64> {
        self.live_bytes.map(|live| self.bytes.saturating_sub(live))
    }

    /// The used share of the quota, in percent.
    pub fn quota_percent(&self) -> Option<u64> {
        Some(percent(self.bytes, self.quota?))
    }

    /// The used share of the memory limit, in percent, if that limit is nearer than the quota.
    pub fn memory_percent(&self) -> Option<u64> {
        let share = percent(self.memory_bytes?, self.memory_limit?);
        (Some(share) > self.quota_percent()).then_some(share)
    }

    /// The used share of the nearest limit, in percent.
    pub fn percent(&self) -> Option<u64> {
        self.memory_percent().or_else(|| self.quota_percent())
    }
}

fn percent(bytes: u64, limit: u64) -> u64 {
    bytes.saturating_mul(100) / limit.max(1)
}

/// The sizes of a store at one time, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoreSize {
    /// The size that counts towards the quota.
    pub total: u64,
    /// The current keys of both APIs, and the leases.
    pub live: u64,
    /// The v2 store, the leases, and the keys, short values and index of the v3 API.
    pub memory: u64,
}

impl StoreSize {
    /// The sizes in `view`.
    pub fn of(view: &View) -> Self {
        let rest = view.store.bytes() + view.keys.lease_bytes();
        Self {
            total: view.bytes(),
            live: rest + view.keys.live_bytes(),
            memory: view.store.bytes() + view.keys.memory_bytes(),
        }
    }
}

/// Remembers the recent sizes of the store. It needs no timer: the size changes only with the view.
#[derive(Clone, Debug, Default)]
pub struct CapacityTracker {
    /// When the first sample was taken.
    since: Option<Instant>,
    samples: VecDeque<(Instant, StoreSize)>,
    /// The size at which a write was last refused. The v2 API raises no alarm.
    refused_at: Option<u64>,
}

impl CapacityTracker {
    /// Records the size that the store had until `now`. Call this before a new view is published,
    /// at most once in each [`SAMPLE_INTERVAL`].
    pub fn record(&mut self, now: Instant, size: StoreSize) {
        self.since.get_or_insert(now);
        while self.samples.pop_front_if(|(at, _)| now.since(*at) > GROWTH_WINDOW).is_some() {}
        self.samples.push_back((now, size));
    }

    /// Takes note of a store that has become full, or has room again.
    pub fn note(&mut self, note: &Note, size: StoreSize) {
        match note {
            Note::StoreFull { .. } | Note::MemoryFull { .. } => self.refused_at = Some(size.total),
            Note::StoreHasRoom => self.refused_at = None,
            _ => {}
        }
    }

    /// The capacity of the store in `view`, under the given limits.
    pub fn report(
        &self,
        now: Instant,
        view: &View,
        quota: Option<u64>,
        memory_limit: Option<u64>,
    ) -> Capacity {
        let mut capacity = self.estimate(now, StoreSize::of(view), view.quota(quota), memory_limit);
        capacity.full |= view.alarms.has(AlarmType::Nospace);
        capacity
    }

    fn estimate(
        &self,
        now: Instant,
        size: StoreSize,
        quota: Option<u64>,
        memory_limit: Option<u64>,
    ) -> Capacity {
        let window = now.since(self.since.unwrap_or(now)).min(GROWTH_WINDOW);
        let seconds = (window >= MIN_GROWTH_WINDOW).then_some(window.as_secs());
        // Without a sample in the window, the view has not changed.
        let oldest = self.samples.iter().find(|(at, _)| now.since(*at) <= window);
        let before = oldest.map_or(size, |(_, size)| *size);
        let time_left = |before: u64, current: u64, limit: Option<u64>| {
            let free = limit?.saturating_sub(current);
            free.saturating_mul(seconds?).checked_div(current.saturating_sub(before))
        };
        let times = [
            time_left(before.total, size.total, quota),
            time_left(before.memory, size.memory, memory_limit),
        ];
        let bytes = size.total.cast_signed() - before.total.cast_signed();
        Capacity {
            bytes: size.total,
            quota,
            live_bytes: Some(size.live),
            memory_bytes: Some(size.memory),
            memory_limit,
            growth: seconds.map(|seconds| Growth { bytes, seconds }),
            seconds_until_full: times
                .into_iter()
                .flatten()
                .filter(|time| *time <= MAX_FORECAST_S)
                .min(),
            full: self.refused_at.is_some_and(|refused_at| size.total >= refused_at),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Instant {
        Instant::from_nanos(seconds * 1_000_000_000)
    }

    fn size(total: u64) -> StoreSize {
        StoreSize { total, live: total, memory: total / 10 }
    }

    /// Records `size_at` every two seconds until `end`.
    fn tracker(end: u64, size_at: impl Fn(u64) -> u64) -> CapacityTracker {
        let mut tracker = CapacityTracker::default();
        for second in (0..=end).step_by(2) {
            tracker.record(at(second), size(size_at(second)));
        }
        tracker
    }

    #[test]
    fn steady_growth_gives_the_time_until_the_nearest_limit() {
        let tracker = tracker(3000, |second| second * 100);
        assert!(tracker.samples.len() <= 301);
        let estimate = |quota, memory| tracker.estimate(at(3000), size(300_000), quota, memory);
        assert_eq!(estimate(None, None).growth, Some(Growth { bytes: 60_000, seconds: 600 }));
        assert_eq!(estimate(None, None).seconds_until_full, None);
        assert_eq!(estimate(Some(1 << 40), None).seconds_until_full, None);
        let by_quota = estimate(Some(400_000), Some(1_000_000));
        assert_eq!((by_quota.seconds_until_full, by_quota.percent()), (Some(1000), Some(75)));
        let by_memory = estimate(Some(400_000), Some(32_000));
        assert_eq!((by_memory.seconds_until_full, by_memory.percent()), (Some(200), Some(93)));
    }

    #[test]
    fn regularly_compacted_history_is_no_growth() {
        let size_at = |second| 1000 + second % 300 * 50;
        for end in [3000, 3100, 3298] {
            let found = tracker(end, size_at).estimate(at(end), size(size_at(end)), Some(1), None);
            assert_eq!((found.growth.unwrap().bytes, found.seconds_until_full), (0, None));
        }
    }

    #[test]
    fn growth_covers_only_the_observed_and_recent_time() {
        let tracker = tracker(10, |second| second * 100);
        let growth = |second| tracker.estimate(at(second), size(1050), None, None).growth;
        assert_eq!(growth(11), None);
        assert_eq!(growth(60), Some(Growth { bytes: 1050, seconds: 60 }));
        assert_eq!(growth(611), Some(Growth { bytes: 0, seconds: 600 }), "the store is idle");
    }

    #[test]
    fn store_without_an_alarm_is_full_until_it_shrinks() {
        let mut tracker = CapacityTracker::default();
        tracker.note(&Note::StoreFull { bytes: 990, limit: 1000 }, size(990));
        let is_full = |tracker: &CapacityTracker, total| {
            tracker.estimate(at(1), size(total), Some(1000), None).full
        };
        assert!(is_full(&tracker, 990) && !is_full(&tracker, 950));
        tracker.note(&Note::StoreHasRoom, size(800));
        assert!(!is_full(&tracker, 995));
    }
}
