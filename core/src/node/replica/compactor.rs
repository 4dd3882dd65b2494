//! The history of the v3 keys, which the cluster ends by itself if flags say how much to keep.
//!
//! Every member remembers which revision was the newest at what time. Only the leader compacts. So
//! after a change of the leader, the next one goes on in time.

use alloc::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::Replica;
use crate::base::time::{Duration, Instant};
use crate::config::Retention;
use crate::proto::kv::CompactionRequest;
use crate::proto::log::Proposal;

/// The longest pause between two compactions if a time is kept, as in etcd.
const MAX_PERIOD: Duration = Duration::from_secs(3600);
/// The pause between two compactions if a number of revisions is kept, as in etcd.
const REVISION_INTERVAL: Duration = Duration::from_secs(300);
/// When a member that does not lead looks again. So after a restart or a change of the leader, the
/// history does not grow for another [`REVISION_INTERVAL`].
const FOLLOWER_INTERVAL: Duration = Duration::from_secs(5);

/// What is remembered of the past.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Compactor {
    retention: Retention,
    /// When to look next. `None` if all history is kept.
    check_at: Option<Instant>,
    /// The newest revision at a time; the oldest first.
    revisions: VecDeque<(Instant, i64)>,
}

impl Compactor {
    pub(super) fn new(retention: Retention, now: Instant) -> Self {
        let check_at = (retention != Retention::All).then_some(now);
        Self { retention, check_at, revisions: VecDeque::new() }
    }

    /// When to look next.
    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.check_at
    }

    /// The revision before which no history is kept any more, if it is time to ask. `leads` says
    /// whether this member can compact.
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
                    target = Some(old);
                }
                target
            }
        }
    }
}

/// The pause that divides a time into equal parts, so that little more than this time is kept.
fn period(time: Duration) -> Duration {
    let parts = time.as_nanos().div_ceil(MAX_PERIOD.as_nanos()).max(1);
    time / u32::try_from(parts).unwrap_or(u32::MAX)
}

impl Replica {
    /// Ends the history that is older than the flags say.
    pub(super) fn auto_compact(&mut self, now: Instant) {
        let keys = self.state.keys.as_image();
        let (newest, compacted) = (keys.revision(), keys.compacted());
        let is_leader = self.raft.leads() && self.state.has_v3;
        let Some(revision) = self.compactor.due_revision(now, newest, is_leader) else { return };
        if is_leader && revision > compacted {
            let physical = false;
            self.propose_v3(Proposal::Compaction(CompactionRequest { revision, physical }));
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    /// The compactions if a new revision is written each minute.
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
