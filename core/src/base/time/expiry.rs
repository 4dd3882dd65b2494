//! The clock by which v2 keys with a TTL expire.
//!
//! etcd logs each expiry as a wall-clock time, and its leader periodically logs its own wall clock.
//! So a clock step (NTP, a paused virtual machine) expires keys too early or too late. Quorate must
//! keep that log format, but takes the times from a steadier clock:
//!
//! 1. While no key has a TTL, this clock is the wall clock.
//! 2. Otherwise it follows the monotonic clock and ignores steps. The leader slews it towards the
//!    wall clock by at most 0.1 %.
//! 3. The leader [restamps](crate::state::v2::store::Command::stamp) every request with its own
//!    time, so clock skew between members does not affect a TTL.
//! 4. The leader logs its time before it stamps the first TTL, and as long as any TTL exists.
//!    Followers set their clocks by it, so a new leader continues where the last one stopped.
//! 5. A member starts from the wall clock, because no other clock measures its downtime. It adds
//!    the offset between the two clocks that a leader logged, unless only that leader's wall clock
//!    was stepped. It never starts before the last logged time. Snapshots hold both values.
//!
//! In a mixed cluster, this clock is always the wall clock, because etcd stamps requests with it.

use serde::{Deserialize, Serialize};

use super::{Duration, Instant, Now, WallTime};

/// Limits slewing to 0.1 % of the elapsed time: a TTL of one hour is off by at most 3.6 s.
const SLEW_DIVISOR: u32 = 1000;

/// A clock that starts from the wall clock and then follows the monotonic clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpiryClock {
    /// Nanoseconds from the monotonic clock to this one.
    offset: i64,
    /// Whether this clock follows the monotonic clock instead of the wall clock.
    monotonic: bool,
}

impl ExpiryClock {
    /// Creates a clock that follows the wall clock.
    pub const fn new(now: Now) -> Self {
        Self { offset: offset(now.mono, now.wall), monotonic: false }
    }

    /// Updates the clock. `has_ttls` says whether any key has a TTL.
    pub const fn tick(&mut self, now: Now, has_ttls: bool) {
        if !has_ttls {
            self.offset = offset(now.mono, now.wall);
        }
        self.monotonic = has_ttls;
    }

    /// The time on this clock, as of the last [`tick`](Self::tick).
    pub const fn at(&self, mono: Instant) -> WallTime {
        WallTime::from_unix_nanos(self.offset.wrapping_add(mono.as_nanos().cast_signed()))
    }

    /// Reads a copy of this clock that is not ticked, such as the one in a published view.
    pub const fn read(&self, now: Now) -> WallTime {
        if self.monotonic { self.at(now.mono) } else { now.wall }
    }

    /// Whether the clock follows the monotonic clock.
    pub(crate) const fn is_monotonic(&self) -> bool {
        self.monotonic
    }

    /// Sets the clock.
    pub const fn set(&mut self, mono: Instant, time: WallTime) {
        self.offset = offset(mono, time);
    }

    /// Advances the clock to `time` if it is earlier.
    pub(crate) fn advance_to(&mut self, mono: Instant, time: WallTime) {
        if self.at(mono) < time {
            self.set(mono, time);
        }
    }

    /// Moves the clock towards the wall clock, as far as `elapsed` allows.
    pub(crate) fn slew(&mut self, now: Now, elapsed: Duration) {
        let max_step = i64::try_from((elapsed / SLEW_DIVISOR).as_nanos()).unwrap_or(i64::MAX);
        let distance = now.wall.unix_nanos().saturating_sub(self.at(now.mono).unix_nanos());
        self.offset = self.offset.wrapping_add(distance.clamp(-max_step, max_step));
    }
}

const fn offset(mono: Instant, time: WallTime) -> i64 {
    time.unix_nanos().wrapping_sub(mono.as_nanos().cast_signed())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000_000;
    const HOUR: i64 = 3600 * SECOND;

    /// The time `seconds` after the start, with a wall clock that is wrong by `skew`.
    fn now(seconds: i64, skew: i64) -> Now {
        Now {
            mono: Instant::from_nanos((7 + seconds).unsigned_abs() * SECOND.unsigned_abs()),
            wall: WallTime::from_unix_nanos(1_600_000_000 * SECOND + seconds * SECOND + skew),
        }
    }

    #[test]
    fn clock_follows_wall_time_until_a_ttl_exists() {
        let mut clock = ExpiryClock::new(now(0, 0));
        clock.tick(now(1, HOUR), false);
        assert_eq!(clock.at(now(1, 0).mono), now(1, HOUR).wall);
        assert_eq!(clock.read(now(2, -HOUR)), now(2, -HOUR).wall, "a copy follows the wall clock");

        clock.tick(now(3, 0), false);
        clock.tick(now(3, 0), true);
        clock.tick(now(9, HOUR), true);
        assert_eq!(clock.at(now(9, HOUR).mono), now(9, 0).wall, "a step changes nothing");
        assert_eq!(clock.read(now(9, -HOUR)), now(9, 0).wall);

        clock.tick(now(10, HOUR), false);
        assert_eq!(clock.at(now(10, HOUR).mono), now(10, HOUR).wall, "no key has a TTL any more");
    }

    #[test]
    fn clock_slews_towards_wall_time_without_overshooting() {
        for skew in [HOUR, -HOUR] {
            let mut clock = ExpiryClock::new(now(0, 0));
            clock.tick(now(0, 0), true);
            clock.slew(now(10, skew), Duration::from_secs(10));
            let moved = now(10, skew.signum() * SECOND / 100);
            assert_eq!(clock.at(moved.mono), moved.wall);
            clock.slew(now(10, 0), Duration::from_secs(1000));
            assert_eq!(clock.at(moved.mono), now(10, 0).wall);
        }
    }

    #[test]
    fn advance_to_only_moves_the_clock_forward() {
        let mut clock = ExpiryClock::new(now(0, 0));
        clock.advance_to(now(0, 0).mono, now(0, -HOUR).wall);
        assert_eq!(clock.at(now(0, 0).mono), now(0, 0).wall);
        clock.advance_to(now(0, 0).mono, now(0, HOUR).wall);
        assert_eq!(clock.at(now(5, 0).mono), now(5, HOUR).wall);
    }
}
