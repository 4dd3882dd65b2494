//! A member's throughput and latency over the last ten minutes, for the status page.

use alloc::collections::VecDeque;

use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::interface::condition;

const BUCKET_WIDTH: Duration = Duration::from_secs(5);
/// Ten minutes of buckets.
const MAX_BUCKETS: usize = 120;

/// Time buckets for the last ten minutes. Updating them costs a few additions per request and sync.
#[derive(Clone, Debug, Default)]
pub struct RecentStats {
    buckets: VecDeque<StatsBucket>,
    /// The number of the newest bucket, counted from the clock's origin.
    last: u64,
    /// The last commit index.
    committed: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct StatsBucket {
    committed: u64,
    requests: DurationSum,
    syncs: DurationSum,
}

#[derive(Clone, Copy, Debug, Default)]
struct DurationSum {
    count: u64,
    sum: Duration,
}

impl DurationSum {
    fn add(&mut self, time: Duration) {
        self.count += 1;
        self.sum = self.sum.saturating_add(time);
    }

    /// The mean in milliseconds, with two digits after the point.
    fn mean_ms(self) -> Option<f64> {
        let mean = self.sum.as_micros().checked_div(self.count.into())?;
        let hundredths = u32::try_from(mean / 10).unwrap_or(u32::MAX);
        Some(f64::from(hundredths) / 100.0)
    }
}

impl RecentStats {
    /// Counts newly committed entries.
    pub fn note(&mut self, now: Instant, note: &Note) {
        match note {
            Note::Committed { last } => {
                // After a start, the commit times of the earlier entries are unknown.
                let has_baseline = self.committed > 0;
                let delta = last.index.saturating_sub(self.committed);
                self.committed = last.index;
                self.bucket_at(now).committed += if has_baseline { delta } else { 0 };
            }
            Note::SnapshotInstalled { last } => self.committed = last.index,
            _ => {}
        }
    }

    /// Records the latency of a request that needed the cluster.
    pub fn record_request(&mut self, now: Instant, latency: Duration) {
        self.bucket_at(now).requests.add(latency);
    }

    /// Records the latency of a WAL sync.
    pub fn record_sync(&mut self, now: Instant, latency: Duration) {
        self.bucket_at(now).syncs.add(latency);
    }

    /// The time series up to `now`, without the current, incomplete bucket.
    pub fn series(&self, now: Instant) -> condition::RecentSeries {
        let mut recent = self.clone();
        recent.bucket_at(now);
        recent.buckets.pop_back();
        let buckets = &recent.buckets;
        condition::RecentSeries {
            step: BUCKET_WIDTH.as_secs(),
            committed: buckets.iter().map(|bucket| bucket.committed).collect(),
            answer_ms: buckets.iter().map(|bucket| bucket.requests.mean_ms()).collect(),
            sync_ms: buckets.iter().map(|bucket| bucket.syncs.mean_ms()).collect(),
        }
    }

    /// The bucket for `now`. Adds empty buckets for any idle time before it.
    fn bucket_at(&mut self, now: Instant) -> &mut StatsBucket {
        let number = now.as_nanos() / u64::try_from(BUCKET_WIDTH.as_nanos()).unwrap_or(u64::MAX);
        let new = if self.buckets.is_empty() { 1 } else { number.saturating_sub(self.last) };
        self.last = self.last.max(number);
        for _ in 0..new.min(MAX_BUCKETS as u64 + 1) {
            if self.buckets.len() > MAX_BUCKETS {
                self.buckets.pop_front();
            }
            self.buckets.push_back(StatsBucket::default());
        }
        let last = self.buckets.len() - 1;
        &mut self.buckets[last]
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::base::id::LogId;

    fn at(seconds: u64) -> Instant {
        Instant::from_nanos(seconds * 1_000_000_000)
    }

    fn committed(index: u64) -> Note {
        Note::Committed { last: LogId { index, term: 1 } }
    }

    #[test]
    fn buckets_hold_commit_counts_and_mean_latencies() {
        let mut recent = RecentStats::default();
        let ms = Duration::from_millis;
        recent.note(at(1_000), &committed(500));
        recent.note(at(1_001), &committed(510));
        recent.record_request(at(1_001), ms(2));
        recent.record_request(at(1_004), ms(5));
        recent.record_sync(at(1_011), Duration::from_micros(1_234));
        recent.note(at(1_011), &committed(511));
        let series = recent.series(at(1_015));
        assert_eq!(series.step, 5);
        assert_eq!(series.committed, [10, 0, 1]);
        assert_eq!(series.answer_ms, [Some(3.5), None, None]);
        assert_eq!(series.sync_ms, [None, None, Some(1.23)]);
        assert_eq!(recent.series(at(1_014)).committed, [10, 0], "omits the current bucket");
        assert_eq!(RecentStats::default().series(at(1_000)).committed, vec![0; 0]);
    }

    #[test]
    fn old_buckets_are_dropped() {
        let mut recent = RecentStats::default();
        for second in 0..10_000 {
            recent.note(at(second), &committed(second + 1));
        }
        assert_eq!(recent.series(at(10_000)).committed, vec![5; 120]);
        assert_eq!(recent.series(at(90_000)).committed, vec![0; 120]);
        recent
            .note(at(90_000), &Note::SnapshotInstalled { last: LogId { index: 50_000, term: 2 } });
        recent.note(at(90_001), &committed(50_001));
        assert_eq!(recent.series(at(90_005)).committed.last(), Some(&1));
    }
}
