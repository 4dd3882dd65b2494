//! The clock for times to live.
//!
//! etcd writes into the log when a key expires, as a time of the wall clock. Its leader also writes
//! there, from time to time, what its wall clock shows. So a step of the wall clock (NTP, a virtual
//! machine that was paused) ends keys early or keeps them too long. The entries of the log must
//! stay as they are, but Quorate can choose the clock that their times come from:
//!
//! 1. While no key has a time to live, this clock is the wall clock.
//! 2. As soon as a key has one, this clock runs on with the monotonic clock, and a step of the wall
//!    clock changes nothing. The leader only moves this clock towards the wall clock, by [one part
//!    in a thousand](SLEW_DIVISOR).
//! 3. The leader stamps every request: other members send it the time to live together with the
//!    time on their own clock ([`Command::stamp`](crate::state::v2::store::Command::stamp)). So keys live
//!    equally long, even if the members' wall clocks differ.
//! 4. The leader writes its time into the log before the first time to live that it stamps, and as
//!    long as there is one. The other members set their clocks by it, so a new leader goes on where
//!    the last one was.
//! 5. A member starts with the wall clock, because only that one knows how long the member was
//!    down. It adds the distance between the two clocks that a leader wrote into the log, unless only
//!    the wall clock of that leader was set. It never starts before the last time in the log.
//!    Snapshots hold both.
//!
//! With a member of etcd in the cluster, this clock is always the wall clock. A member of etcd
//! stamps requests with its own wall clock, and all members must agree with it.

use serde::{Deserialize, Serialize};

use super::{Duration, Instant, Now, WallTime};

/// The clock may move towards the wall clock by one part in this many of the elapsed time. So a key
/// with an hour to live ends at most 3.6 s early or late.
const SLEW_DIVISOR: u32 = 1000;

/// A clock that starts from the wall clock and runs with the monotonic one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpiryClock {
    /// Nanoseconds from the monotonic clock to this one.
    offset: i64,
    /// Whether it runs with the monotonic clock, and does not follow the wall clock.
    monotonic: bool,
}

impl ExpiryClock {
    /// A clock that follows the wall clock.
    pub const fn new(now: Now) -> Self {
        Self { offset: offset(now.mono, now.wall), monotonic: false }
    }

    /// Updates the clock. `needed` says whether a key has a time to live.
    pub const fn tick(&mut self, now: Now, needed: bool) {
        if !needed {
            self.offset = offset(now.mono, now.wall);
        }
        self.monotonic = needed;
    }

    /// The time on this clock, as of the last [`tick`](Self::tick).
    pub const fn at(&self, mono: Instant) -> WallTime {
        WallTime::from_unix_nanos(self.offset.wrapping_add(mono.as_nanos().cast_signed()))
    }

    /// The time on a copy of this clock, which gets no ticks.
    pub const fn read(&self, now: Now) -> WallTime {
        if self.monotonic { self.at(now.mono) } else { now.wall }
    }

    /// Whether it runs with the monotonic clock.
    pub const fn runs(&self) -> bool {
        self.monotonic
    }

    /// Sets the clock.
    pub const fn set(&mut self, mono: Instant, time: WallTime) {
        self.offset = offset(mono, time);
    }

    /// Puts the clock forward if it is before `time`.
    pub fn reach(&mut self, mono: Instant, time: WallTime) {
        if self.at(mono) < time {
            self.set(mono, time);
        }
    }

    /// Moves the clock towards the wall clock, as far as `elapsed` allows.
    pub fn slew(&mut self, now: Now, elapsed: Duration) {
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
        assert_eq!(clock.read(now(2, -HOUR)), now(2, -HOUR).wall, "a copy follows it, too");

        clock.tick(now(3, 0), false);
        clock.tick(now(3, 0), true);
        clock.tick(now(9, HOUR), true);
        assert_eq!(clock.at(now(9, HOUR).mono), now(9, 0).wall, "a step changes nothing");
        assert_eq!(clock.read(now(9, -HOUR)), now(9, 0).wall);

        clock.tick(now(10, HOUR), false);
        assert_eq!(
            clock.at(now(10, HOUR).mono),
            now(10, HOUR).wall,
            "no key counts by it any more"
        );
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
    fn reach_only_moves_the_clock_forward() {
        let mut clock = ExpiryClock::new(now(0, 0));
        clock.reach(now(0, 0).mono, now(0, -HOUR).wall);
        assert_eq!(clock.at(now(0, 0).mono), now(0, 0).wall);
        clock.reach(now(0, 0).mono, now(0, HOUR).wall);
        assert_eq!(clock.at(now(5, 0).mono), now(5, HOUR).wall);
    }
}
