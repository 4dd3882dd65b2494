//! The environment variables that configure a benchmark run.

use std::time::Duration;

/// How much to measure.
pub(crate) struct BenchSettings {
    /// The number of measurements per server.
    pub(crate) rounds: usize,
    /// The length of a measurement.
    pub(crate) duration: Duration,
    /// The keys of the largest store.
    pub(crate) keys: u64,
    /// The bytes of values in a large store.
    pub(crate) bytes: u64,
    /// Open watch streams.
    pub(crate) watchers: usize,
}

/// The variables, for the description of the run. Those that hold paths are not among them.
pub(crate) const NUMERIC_VARS: [&str; 5] = [
    "QUORATE_BENCH_ROUNDS",
    "QUORATE_BENCH_SECONDS",
    "QUORATE_BENCH_KEYS",
    "QUORATE_BENCH_MEGABYTES",
    "QUORATE_BENCH_WATCHERS",
];

impl BenchSettings {
    /// Reads the environment.
    ///
    /// # Errors
    /// The first variable that is not a positive number.
    pub(crate) fn from_env() -> Result<Self, String> {
        let [rounds, seconds, keys, megabytes, watchers] = NUMERIC_VARS;
        Ok(Self {
            rounds: usize::try_from(env_number(rounds, 5)?).unwrap_or(usize::MAX),
            duration: Duration::from_secs(env_number(seconds, 3)?),
            // Tenths and fifths of it are measured too.
            keys: env_number(keys, 1_000_000)?.max(1000),
            bytes: env_number(megabytes, 2000)?.saturating_mul(1_000_000),
            watchers: usize::try_from(env_number(watchers, 1000)?).unwrap_or(usize::MAX),
        })
    }
}

fn env_number(name: &str, default: u64) -> Result<u64, String> {
    let Ok(text) = std::env::var(name) else { return Ok(default) };
    let number = text.parse().ok().filter(|number| *number > 0);
    number.ok_or_else(|| format!("{name}={text}: must be a positive whole number"))
}
