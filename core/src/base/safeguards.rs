//! The replicated records that keep a cluster from reusing revisions, strangers from its peer port, and
//! a successor from voting beside its predecessor.
//!
//! Releases before 0.10 skip the entries that write these records. Such a member would serve other
//! revisions than its peers, leave its port open, or promote a successor. So a cluster with any record
//! refuses it.

use serde::{Deserialize, Serialize};

use super::peer_secret::SecretRecord;
use super::time::WallTime;

/// The least that a raise adds to a revision.
pub(crate) const MIN_RAISE: u64 = 1_000_000_000;

/// 2026-01-01, in Unix seconds.
const CLOCK_EPOCH: i64 = 1_767_225_600;
/// 2027-01-01, just before this release. An earlier clock is wrong, and an earlier raise may be above it.
const FIRST_PLAUSIBLE_TIME: i64 = 1_798_761_600;
/// 30 years later. After a raise by a clock that is far ahead, a later raise would not be above it.
const LAST_PLAUSIBLE_TIME: i64 = 2_745_532_800;
/// The unit of a [`RaiseClock`].
const NANOS_PER_TICK: i64 = 10_000;

/// The records. A cluster that has needed no safeguard has the default value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Safeguards {
    /// Whether the cluster may have lost writes, so that it must raise its revisions before it serves.
    pub is_raise_pending: bool,
    /// The clock of the last raise.
    pub raised_at: Option<RaiseClock>,
    /// The peer secret, once a leader has drawn one.
    pub peer_secret: Option<SecretRecord>,
    /// Whether the records of the members may name [predecessors](crate::state::cluster::Cluster::predecessors).
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub has_successors: bool,
}

impl Safeguards {
    /// Whether there is any record.
    pub(crate) fn are_used(&self) -> bool {
        *self != Self::default()
    }
}

/// A leader's wall clock, in units of 10 µs since 2026.
///
/// It grows faster than the revision of any cluster, so it is above all revisions that a lost
/// cluster has reached. It stays below 2^53, so that JSON clients read revisions exactly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaiseClock(u64);

impl RaiseClock {
    /// Converts a wall time. Returns `None` if that time is implausible.
    pub fn at(time: WallTime) -> Option<Self> {
        let nanos = time.unix_nanos();
        let is_plausible =
            (FIRST_PLAUSIBLE_TIME..LAST_PLAUSIBLE_TIME).contains(&(nanos / 1_000_000_000));
        is_plausible.then(|| {
            Self(
                (nanos - CLOCK_EPOCH * 1_000_000_000).unsigned_abs()
                    / NANOS_PER_TICK.unsigned_abs(),
            )
        })
    }

    /// Raises a revision or a v2 index. `previous` is the clock of the cluster's last raise.
    ///
    /// For some hours after a raise, a revision plus 10^9 is still above the clock. Two
    /// restores of a backup from those hours would get the same revision, so the time since that
    /// raise counts too. It counts half, so that the clock takes over again. A snapshot in etcd's
    /// format may not have that time, but a raised revision is close to it.
    pub fn raise(self, revision: u64, previous: Option<Self>) -> u64 {
        let elapsed = self.0.saturating_sub(previous.map_or(revision, |previous| previous.0));
        revision.saturating_add(MIN_RAISE).saturating_add(elapsed / 2).max(self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::time::rfc3339;

    fn clock(time: &str) -> Option<RaiseClock> {
        RaiseClock::at(WallTime::from_unix_nanos(rfc3339::parse(time).unwrap()))
    }

    #[test]
    fn clock_counts_10_microseconds_since_2026_and_refuses_implausible_times() {
        assert_eq!(clock("2027-01-01T00:00:01Z"), Some(RaiseClock((365 * 86_400 + 1) * 100_000)));
        assert!(clock("2056-12-31T23:59:59Z").is_some_and(|clock| clock.0 < 1 << 53));
        for time in ["1970-01-01T00:00:00Z", "2026-12-31T23:59:59Z", "2057-01-01T00:00:00Z"] {
            assert_eq!(clock(time), None, "{time}");
        }
    }

    #[test]
    fn raise_adds_a_billion_or_reaches_the_clock() {
        let now = clock("2027-06-01T00:00:00Z").unwrap();
        assert_eq!(now.raise(7, None), now.0);
        assert_eq!(now.raise(2 * now.0, None), 2 * now.0 + MIN_RAISE);
    }

    #[test]
    fn second_restore_is_above_the_first_although_the_backup_was_just_raised() {
        let [raised, first, second] = ["00:00:00", "00:10:00", "00:11:00"]
            .map(|time| clock(&alloc::format!("2027-06-01T{time}Z")).unwrap());
        let backup = raised.raise(7, None) + 100;
        for previous in [Some(raised), None] {
            assert_eq!(second.raise(backup, previous) - first.raise(backup, previous), 60 * 50_000);
        }
    }
}
