//! Automatic compaction of the v3 history, by age or by number of revisions.
//!
//! Only the leader compacts, but every member samples the current revision over time. So a new
//! leader continues on schedule. Each member also saves its samples, because all members may restart
//! more often than the retention.

use serde::{Deserialize, Serialize};

use crate::base::disk::{DiskOps, OpOutput, OpResult};
use crate::base::owner::Owner;
use crate::base::retry::Retry;
use crate::base::time::{Duration, Instant};
use crate::config::Retention;
use crate::node::replica::context::Context;
use crate::node::replica::durable_file::{DurableFile, DurableFileKind};
use crate::proto::kv::CompactionRequest;
use crate::proto::log::Proposal;
use crate::storage::revision_ages::{self, RevisionAges};

/// The longest interval between two compactions in periodic mode, as in etcd.
const MAX_PERIOD: Duration = Duration::from_secs(3600);
/// The interval between two compactions in revision mode, as in etcd.
const REVISION_INTERVAL: Duration = Duration::from_secs(300);
/// How often a follower checks whether it leads, so that a new leader compacts promptly.
const FOLLOWER_INTERVAL: Duration = Duration::from_secs(5);
/// The pauses between two saves of the samples. A process loses the running time since its last save,
/// so the pauses begin short, and even brief runs count by half.
const SAVE_PAUSES: Retry = Retry::backoff(Duration::from_secs(1), Duration::from_secs(600));

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Compactor {
    retention: Retention,
    /// When to check next. `None` if all history is retained, and while the samples are being read.
    check_at: Option<Instant>,
    /// Only periodic mode has any.
    ages: RevisionAges,
    /// The instant up to which the running time is counted.
    counted_until: Instant,
    file: DurableFile,
    next_save: Retry,
}

impl Compactor {
    pub(crate) fn new(retention: Retention, now: Instant, ops: &mut DiskOps) -> Self {
        if let Retention::Time(_) = retention {
            ops.read_for(Owner::Space, revision_ages::PATH);
        }
        Self {
            retention,
            check_at: matches!(retention, Retention::Revisions(_)).then_some(now),
            ages: RevisionAges::default(),
            counted_until: now,
            file: DurableFile::new(DurableFileKind::RevisionAges, Retry::default()),
            next_save: SAVE_PAUSES,
        }
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.check_at.into_iter().chain(self.file.deadline()).min()
    }

    /// Handles the result of reading or writing the samples.
    pub(crate) fn handle_disk(&mut self, cx: &mut Context, done: &OpResult, ops: &mut DiskOps) {
        if self.check_at.is_some() {
            self.file.handle_disk(cx, done, ops);
            return;
        }
        let saved = match &done.result {
            Ok(OpOutput::Bytes(file)) => RevisionAges::decode(file),
            _ => None,
        };
        self.resume(cx.now, saved.unwrap_or_default());
    }

    fn resume(&mut self, now: Instant, saved: RevisionAges) {
        self.ages = saved;
        self.check_at = Some(now);
        self.next_save.schedule(now);
    }

    /// Returns the revision to compact to, if a check is due.
    fn due_revision(&mut self, now: Instant, revision: i64, is_leader: bool) -> Option<i64> {
        self.check_at.filter(|check_at| now >= *check_at)?;
        match self.retention {
            Retention::All => None,
            Retention::Revisions(_) if !is_leader => {
                self.check_at = Some(now + FOLLOWER_INTERVAL);
                None
            }
            Retention::Revisions(count) => {
                self.check_at = Some(now + REVISION_INTERVAL);
                Some(revision.saturating_sub(count))
            }
            Retention::Time(time) => self.sample(now, revision, time),
        }
    }

    /// Takes a sample if one is due, and returns the newest revision that is older than the `retention`.
    fn sample(&mut self, now: Instant, revision: i64, retention: Duration) -> Option<i64> {
        let RevisionAges { running_time, samples } = &mut self.ages;
        *running_time += now.since(core::mem::replace(&mut self.counted_until, now));
        let age = |(at, _): &(Duration, i64)| running_time.saturating_sub(*at);
        let period = period(retention);
        if samples.back().is_none_or(|last| age(last) >= period) {
            samples.push_back((*running_time, revision));
        }
        // The newest sample that is old enough stays, because this member may not lead yet.
        while samples.get(1).is_some_and(|next| age(next) >= retention) {
            samples.pop_front();
        }
        if !self.next_save.is_pausing(now) {
            self.next_save.schedule(now);
            self.file.mark_dirty();
        }
        let next_sample = now + period.saturating_sub(samples.back().map(age).unwrap_or_default());
        self.check_at = self.next_save.deadline().into_iter().chain([next_sample]).min();
        let (_, old) = samples.front().filter(|first| age(first) >= retention)?;
        plant!(CompactToLatestSample, let old = &revision);
        // A member that has just started may not have applied that revision again.
        (*old <= revision).then_some(*old)
    }

    /// Proposes a compaction of the history that is older than the configured retention.
    pub(crate) fn compact_if_due(&mut self, cx: &mut Context, ops: &mut DiskOps) {
        let keys = cx.state.keys.as_image();
        let is_leader = cx.raft.leads() && cx.state.mode().has_v3();
        if let Some(revision) = self.due_revision(cx.now, keys.revision(), is_leader)
            && is_leader
            && revision > keys.compacted()
        {
            cx.propose(Proposal::Compaction(CompactionRequest { revision, physical: false }));
        }
        if self.file.is_due(cx.now) {
            self.file.begin(ops, |ops| self.ages.write(ops));
        }
    }
}

/// Divides the retention into equal intervals, so that little more than the retention is kept.
fn period(time: Duration) -> Duration {
    let parts = time.as_nanos().div_ceil(MAX_PERIOD.as_nanos()).max(1);
    time / u32::try_from(parts).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    /// The minute and revision of each compaction, if one revision is written each minute.
    fn compactions(retention: Retention, minutes: i64) -> Vec<(i64, i64)> {
        compactions_with_restarts(retention, minutes, i64::MAX)
    }

    /// The same, if the member is killed and started again at each multiple of `uptime`.
    fn compactions_with_restarts(
        retention: Retention,
        minutes: i64,
        uptime: i64,
    ) -> Vec<(i64, i64)> {
        let (mut compactor, mut saved, mut all) = (None, RevisionAges::default(), Vec::new());
        for minute in 0..=minutes {
            let now = Instant::from_nanos((minute % uptime).unsigned_abs() * 60_000_000_000);
            compactor.take_if(|_| minute % uptime == 0);
            let compactor = compactor.get_or_insert_with(|| {
                let mut new = Compactor::new(retention, now, &mut DiskOps::default());
                new.resume(now, saved.clone());
                new
            });
            all.extend(compactor.due_revision(now, minute, true).map(|it| (minute, it)));
            if compactor.file.is_due(now) {
                compactor.file.mark_clean();
                saved = compactor.ages.clone();
            }
        }
        all.dedup_by_key(|(_, revision)| *revision);
        all
    }

    #[test]
    fn periodic_mode_compacts_although_each_run_is_shorter_than_the_retention() {
        let retention = Retention::Time(Duration::from_secs(24 * 3600));
        for uptime in [3, 45, 480] {
            let all = compactions_with_restarts(retention, 5 * 24 * 60, uptime);
            assert!(all.len() > 24, "{uptime}: {all:?}");
            for (minute, revision) in all {
                assert!((24 * 60..48 * 60).contains(&(minute - revision)), "{uptime}: {minute}");
            }
        }
    }

    #[test]
    fn periodic_mode_retains_configured_time() {
        let minutes = |minutes: u64| Retention::Time(Duration::from_secs(60 * minutes));
        assert_eq!(compactions(minutes(10), 30), [(10, 0), (20, 10), (30, 20)]);
        assert_eq!(compactions(minutes(90), 180), [(90, 0), (135, 45), (180, 90)]);
        assert_eq!(compactions(minutes(120), 240), [(120, 0), (180, 60), (240, 120)]);
    }

    #[test]
    fn revision_mode_retains_configured_revisions() {
        assert_eq!(compactions(Retention::Revisions(7), 10), [(0, -7), (5, -2), (10, 3)]);
        assert_eq!(compactions(Retention::All, 1000), []);
    }

    #[test]
    fn new_leader_compacts_by_revision_without_full_interval() {
        let at = Instant::default();
        let mut compactor = Compactor::new(Retention::Revisions(7), at, &mut DiskOps::default());
        assert_eq!(compactor.due_revision(at, 10, false), None);
        assert_eq!(compactor.deadline(), Some(at + FOLLOWER_INTERVAL));
        assert_eq!(compactor.due_revision(at + FOLLOWER_INTERVAL, 10, true), Some(3));
        assert_eq!(compactor.deadline(), Some(at + FOLLOWER_INTERVAL + REVISION_INTERVAL));
    }
}
