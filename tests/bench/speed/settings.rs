//! The variables that change a run.

use std::time::Duration;

/// How much to measure.
pub(crate) struct Settings {
    /// Turns of each server.
    pub(crate) rounds: usize,
    /// The length of a measurement.
    pub(crate) time: Duration,
    /// The keys of the largest store.
    pub(crate) keys: u64,
    /// The bytes of values in a large store.
    pub(crate) bytes: u64,
    /// Open watch streams.
    pub(crate) watchers: usize,
}

/// The variables, for the description of the run. Those that hold paths are not among them.
pub(crate) const NUMBERS: [&str; 5] = [
    "QUORATE_BENCH_ROUNDS",
    "QUORATE_BENCH_SECONDS",
    "QUORATE_BENCH_KEYS",
    "QUORATE_BENCH_MEGABYTES",
    "QUORATE_BENCH_WATCHERS",
];

impl Settings {
    /// Reads the environment.
    ///
    /// # Errors
    /// The first variable that is not a positive number.
    pub(crate) fn read() -> Result<Self, String> {
        let [rounds, seconds, keys, megabytes, watchers] = NUMBERS;
        Ok(Self {
            rounds: usize::try_from(number(rounds, 5)?).unwrap_or(usize::MAX),
            time: Duration::from_secs(number(seconds, 3)?),
            // Tenths and fifths of it are measured too.
            keys: number(keys, 1_000_000)?.max(1000),
            bytes: number(megabytes, 2000)?.saturating_mul(1_000_000),
            watchers: usize::try_from(number(watchers, 1000)?).unwrap_or(usize::MAX),
        })
    }
}

fn number(name: &str, default: u64) -> Result<u64, String> {
    let Ok(text) = std::env::var(name) else { return Ok(default) };
    let number = text.parse().ok().filter(|number| *number > 0);
    number.ok_or_else(|| format!("{name}={text}: must be a positive whole number"))
}
