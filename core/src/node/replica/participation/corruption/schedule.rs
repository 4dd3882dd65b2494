//! Decides when the leader begins a corruption check.
//!
//! Every member follows the log with its schedule, so a new leader continues where the last one
//! left off.

use alloc::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::id::MemberId;
use crate::base::retry::Retry;
use crate::base::time::{Duration, Instant};
use crate::config::CorruptionChecks;

/// After hashing, the leader pauses for this many times as long. So a member that keeps
/// restarting, or a short interval, cannot keep a core busy.
const PAUSE_FACTOR: u32 = 20;

/// The longest such pause. Hashing also seems slow if the machine was suspended meanwhile.
const MAX_PAUSE: Duration = Duration::from_secs(3600);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct CheckSchedule {
    checks: CorruptionChecks,
    /// When the last check began, or else when this process started.
    last_check: Instant,
    /// The members that have started and not been checked, each with the log index that says so.
    starts: BTreeMap<MemberId, u64>,
    /// Whether the history was compacted since the last check.
    has_compaction: bool,
    paused_until: Instant,
    /// When a proposed check counts as lost.
    retry: Retry,
}

impl CheckSchedule {
    pub(super) fn new(checks: CorruptionChecks, now: Instant) -> Self {
        Self {
            checks,
            last_check: now,
            starts: BTreeMap::new(),
            has_compaction: false,
            paused_until: now,
            retry: Retry::default(),
        }
    }

    /// Records that a member has published its attributes at `index`, which it does at each start.
    pub(crate) fn record_start(&mut self, member: MemberId, index: u64) {
        self.starts.insert(member, index);
    }

    pub(crate) const fn record_compaction(&mut self) {
        self.has_compaction = true;
    }

    /// Records that a check begins. A member that `lags` behind its start still needs one.
    pub(super) fn record_check(&mut self, now: Instant, lags: impl Fn(MemberId, u64) -> bool) {
        self.starts.retain(|&member, &mut index| lags(member, index));
        (self.last_check, self.has_compaction) = (now, false);
        self.retry.cancel();
    }

    /// Records that this member has hashed its state for `duration`.
    pub(super) fn record_cost(&mut self, now: Instant, duration: Duration) {
        self.paused_until = now + duration.saturating_mul(PAUSE_FACTOR).min(MAX_PAUSE);
    }

    pub(super) const fn retry_at(&mut self, at: Instant) {
        self.retry.schedule_at(at);
    }

    /// When the next check is due. `lags` says whether a member lacks the log up to an index.
    ///
    /// A start counts only once its member has caught up. Before that, the member could not take
    /// part, and the hashing would slow its snapshot transfer.
    pub(super) fn due(&self, lags: impl Fn(MemberId, u64) -> bool) -> Option<Instant> {
        let has_start = self.starts.iter().any(|(&member, &index)| !lags(member, index));
        let CorruptionChecks { at_start, interval, after_compaction } = self.checks;
        let delays = [
            (at_start && has_start).then_some(Duration::ZERO),
            after_compaction.filter(|_| self.has_compaction),
            interval,
        ];
        let delay = delays.into_iter().flatten().min()?;
        Some(
            (self.last_check + delay)
                .max(self.paused_until)
                .max(self.retry.deadline().unwrap_or_default()),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Instant {
        Instant::default() + Duration::from_secs(seconds)
    }

    fn schedule(at_start: bool, interval: Option<u64>, compaction: Option<u64>) -> CheckSchedule {
        let [interval, after_compaction] =
            [interval, compaction].map(|seconds| seconds.map(Duration::from_secs));
        CheckSchedule::new(CorruptionChecks { at_start, interval, after_compaction }, at(0))
    }

    #[test]
    fn check_is_due_after_start_compaction_or_interval() {
        let mut all = schedule(true, Some(3600), Some(60));
        assert_eq!(all.due(|_, _| false), Some(at(3600)));
        all.record_compaction();
        assert_eq!(all.due(|_, _| false), Some(at(60)));
        all.record_start(MemberId(1), 5);
        assert_eq!(all.due(|_, _| false), Some(at(0)));
        all.retry_at(at(7));
        assert_eq!(all.due(|_, _| false), Some(at(7)));
        all.record_check(at(1), |_, _| false);
        assert_eq!(all.due(|_, _| false), Some(at(3601)));

        let mut none = schedule(false, None, None);
        none.record_start(MemberId(1), 5);
        none.record_compaction();
        assert_eq!(none.due(|_, _| false), None);
    }

    #[test]
    fn start_check_waits_until_the_member_has_caught_up() {
        let mut schedule = schedule(true, Some(3600), None);
        schedule.record_start(MemberId(1), 5);
        assert_eq!(schedule.due(|_, index| index > 4), Some(at(3600)));
        schedule.record_check(at(1), |_, index| index > 4);
        assert_eq!(schedule.due(|_, index| index > 5), Some(at(1)));
    }

    #[test]
    fn slow_hash_delays_the_next_check() {
        let mut schedule = schedule(true, Some(1), None);
        schedule.record_cost(at(10), Duration::from_secs(10));
        schedule.record_start(MemberId(1), 5);
        assert_eq!(schedule.due(|_, _| false), Some(at(210)));
        schedule.record_cost(at(10), Duration::MAX);
        assert_eq!(schedule.due(|_, _| false), Some(at(3610)));
    }
}
