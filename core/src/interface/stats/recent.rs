//! What a member did in the last minutes, in steps of a few seconds.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::interface::condition;

/// The length of a step.
const BUCKET_WIDTH: Duration = Duration::from_secs(5);
/// How many steps are kept: those of ten minutes.
const MAX_BUCKETS: usize = 120;

/// The last minutes of a member. It costs a few additions for each request and sync.
#[derive(Clone, Debug, Default)]
pub struct RecentStats {
    buckets: VecDeque<StatsBucket>,
    /// The number of the last of them, counted from the clock's origin.
    last: u64,
    /// The last committed entry.
    committed: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct StatsBucket {
    committed: u64,
    requests: DurationSum,
    syncs: DurationSum,
}

/// Several durations.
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
    /// Counts the entries that are committed.
    pub fn note(&mut self, now: Instant, note: &Note) {
        match note {
            Note::Committed { last } => {
                // After a start, nobody knows when the earlier entries were committed.
                let has_baseline = self.committed > 0;
                let delta = last.index.saturating_sub(self.committed);
                self.committed = last.index;
                self.bucket_at(now).committed += if has_baseline { delta } else { 0 };
            }
            Note::SnapshotInstalled { last } => self.committed = last.index,
            _ => {}
        }
    }

    /// Counts a request that needed the cluster, and how long its client waited.
    pub fn answered(&mut self, now: Instant, latency: Duration) {
        self.bucket_at(now).requests.add(latency);
    }

    /// Counts a sync of the log.
    pub fn synced(&mut self, now: Instant, latency: Duration) {
        self.bucket_at(now).syncs.add(latency);
    }

    /// What happened up to now, without the step that has just begun.
    pub fn series(&self, now: Instant) -> condition::RecentSeries {
        let mut recent = self.clone();
        recent.bucket_at(now);
        recent.buckets.pop_back();
        let (step, buckets) = (BUCKET_WIDTH.as_secs(), &recent.buckets);
        condition::RecentSeries {
            step,
            committed: buckets.iter().map(|step| step.committed).collect(),
            answer_ms: buckets.iter().map(|step| step.requests.mean_ms()).collect::<Vec<_>>(),
            sync_ms: buckets.iter().map(|step| step.syncs.mean_ms()).collect(),
        }
    }

    /// The step of this moment. Steps in which nothing happened are empty.
    fn bucket_at(&mut self, now: Instant) -> &mut StatsBucket {
        let number = now.as_nanos() / u64::try_from(BUCKET_WIDTH.as_nanos()).unwrap_or(u64::MAX);
        let new = match self.buckets.is_empty() {
            true => 1,
            false => number.saturating_sub(self.last),
        };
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
        let (mut recent, ms) = (RecentStats::default(), Duration::from_millis);
        recent.note(at(1_000), &committed(500));
        recent.note(at(1_001), &committed(510));
        recent.answered(at(1_001), ms(2));
        recent.answered(at(1_004), ms(5));
        recent.synced(at(1_011), Duration::from_micros(1_234));
        recent.note(at(1_011), &committed(511));
        let series = recent.series(at(1_015));
        assert_eq!(series.step, 5);
        assert_eq!(series.committed, [10, 0, 1]);
        assert_eq!(series.answer_ms, [Some(3.5), None, None]);
        assert_eq!(series.sync_ms, [None, None, Some(1.23)]);
        assert_eq!(recent.series(at(1_014)).committed, [10, 0], "a step that goes on");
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
