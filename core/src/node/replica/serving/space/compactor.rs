//! Automatic compaction of the v3 history, by age or by number of revisions.
//!
//! Only the leader compacts, but every member samples the current revision over time. So a new
//! leader continues on schedule.

use alloc::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::base::time::{Duration, Instant};
use crate::config::Retention;
use crate::node::replica::context::Context;
use crate::proto::kv::CompactionRequest;
use crate::proto::log::Proposal;

/// The longest interval between two compactions in periodic mode, as in etcd.
const MAX_PERIOD: Duration = Duration::from_secs(3600);
/// The interval between two compactions in revision mode, as in etcd.
const REVISION_INTERVAL: Duration = Duration::from_secs(300);
/// How often a follower checks whether it leads, so that a new leader compacts promptly.
const FOLLOWER_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Compactor {
    retention: Retention,
    /// When to check next. `None` if all history is retained.
    check_at: Option<Instant>,
    /// Samples of the current revision, oldest first.
    revisions: VecDeque<(Instant, i64)>,
}

impl Compactor {
    pub(crate) fn new(retention: Retention, now: Instant) -> Self {
        let check_at = (retention != Retention::All).then_some(now);
        Self { retention, check_at, revisions: VecDeque::new() }
    }

    pub(crate) const fn deadline(&self) -> Option<Instant> {
        self.check_at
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
            Retention::Time(time) => {
                self.check_at = Some(now + period(time));
                self.revisions.push_back((now, revision));
                let mut target = None;
                while let Some((_, old)) =
                    self.revisions.pop_front_if(|(at, _)| now.since(*at) >= time)
                {
                    plant!(CompactToLatestSample, let old = revision);
                    target = Some(old);
                }
                target
            }
        }
    }

    /// Proposes a compaction of the history that is older than the configured retention.
    pub(crate) fn compact_if_due(&mut self, cx: &mut Context) {
        let keys = cx.state.keys.as_image();
        let is_leader = cx.raft.leads() && cx.state.mode().has_v3();
        let Some(revision) = self.due_revision(cx.now, keys.revision(), is_leader) else { return };
        if is_leader && revision > keys.compacted() {
            cx.propose(Proposal::Compaction(CompactionRequest { revision, physical: false }));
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
        let at = |minute: i64| Instant::from_nanos(minute.unsigned_abs() * 60_000_000_000);
        let mut compactor = Compactor::new(retention, at(0));
        (0..=minutes)
            .filter_map(|minute| Some((minute, compactor.due_revision(at(minute), minute, true)?)))
            .collect()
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
        let mut compactor = Compactor::new(Retention::Revisions(7), at);
        assert_eq!(compactor.due_revision(at, 10, false), None);
        assert_eq!(compactor.deadline(), Some(at + FOLLOWER_INTERVAL));
        assert_eq!(compactor.due_revision(at + FOLLOWER_INTERVAL, 10, true), Some(3));
        assert_eq!(compactor.deadline(), Some(at + FOLLOWER_INTERVAL + REVISION_INTERVAL));
    }
}
