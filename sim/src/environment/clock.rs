//! The simulated clocks of a host: a monotonic clock that drifts, and a wall clock that is skewed
//! and can jump.

use quorate_core::base::time::{Instant, Now, WallTime};

use crate::options::Options;
use crate::rng::SimRng;

/// A billion nanoseconds: the rate of a clock that does not drift.
const SECOND: u64 = 1_000_000_000;

/// 2030-01-01, the true time at the start of every run, in nanoseconds since the Unix epoch.
pub(crate) const START_UNIX_NANOS: i64 = 1_893_456_000_000_000_000;

/// The clocks of one host. True times are nanoseconds since the start of the run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    /// The reading of the monotonic clock at the true time `since`.
    origin: u64,
    since: u64,
    /// Nanoseconds that this clock counts in a true second.
    rate: u64,
    /// Wall clock minus true time.
    skew: i64,
}

impl Clock {
    /// Creates clocks with `drift` in parts per million and `skew` in nanoseconds.
    pub(crate) const fn new(drift: i64, skew: i64) -> Self {
        let rate = SECOND.saturating_add_signed(drift * 1000);
        Self { origin: 0, since: 0, rate, skew }
    }

    /// Creates clocks with random drift and skew.
    pub(crate) fn random(options: &Options, rng: &mut SimRng) -> Self {
        let drift = rng.below(2 * options.drift_ppm + 1) as i64 - options.drift_ppm as i64;
        let skew = rng.below(2 * options.skew_ms + 1) as i64 - options.skew_ms as i64;
        Self::new(drift, skew * 1_000_000)
    }

    /// Starts the monotonic clock of a new process, which has another origin.
    pub(crate) const fn restart(&mut self, time: u64, origin: u64) {
        self.origin = origin;
        self.since = time;
    }

    pub(crate) const fn jump(&mut self, by: i64) {
        self.skew += by;
    }

    const fn mono(&self, time: u64) -> u64 {
        self.origin + scale(time - self.since, self.rate, SECOND)
    }

    pub(crate) const fn now(&self, time: u64) -> Now {
        Now {
            mono: Instant::from_nanos(self.mono(time)),
            wall: WallTime::from_unix_nanos(START_UNIX_NANOS + time as i64 + self.skew),
        }
    }

    /// The first true time at which the monotonic clock shows `instant` or later.
    pub(crate) fn time_of(&self, instant: Instant) -> u64 {
        let local = instant.as_nanos().saturating_sub(self.origin);
        let elapsed = scale(local, SECOND, self.rate);
        let mut time = self.since.saturating_add(elapsed.min(u64::MAX / 2));
        while self.mono(time) < instant.as_nanos() {
            time += 1;
        }
        time
    }
}

/// Computes `number * by / of`, where `by` and `of` are about a billion. Every event reads the
/// clocks, so this avoids a slow 128-bit division.
const fn scale(number: u64, by: u64, of: u64) -> u64 {
    (number / of).saturating_mul(by).saturating_add(number % of * by / of)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_of_returns_first_time_at_deadline() {
        for drift in [-20_000, -1, 0, 7, 20_000] {
            let mut clock = Clock::new(drift, 0);
            clock.restart(1_234_567, 99_000_000_000);
            for after in [0, 1, 999, 1_000_000_007] {
                let instant = Instant::from_nanos(99_000_000_000 + after);
                let time = clock.time_of(instant);
                assert!(clock.now(time).mono >= instant);
                assert!(time == 1_234_567 || clock.now(time - 1).mono < instant);
            }
        }
    }

    #[test]
    fn jump_moves_only_the_wall_clock() {
        let mut clock = Clock::new(0, 0);
        let before = clock.now(5);
        clock.jump(-1_000_000);
        assert_eq!(clock.now(5).mono, before.mono);
        assert_eq!(clock.now(5).wall.unix_nanos(), before.wall.unix_nanos() - 1_000_000);
    }
}
