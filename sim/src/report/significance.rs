//! Tells a share of the runs that is too high from one that is high by chance.

/// How often a batch of runs may miss a floor, or exceed a ceiling, by chance.
const FALSE_ALARM_RATE: f64 = 1e-6;

/// Whether `count` of `runs` random runs show that the true share is above `percent`.
///
/// A small batch often exceeds a share by chance. The Chernoff bound limits that probability, so the
/// margin shrinks as the batch grows.
pub(super) fn is_significantly_above(percent: u64, count: u64, runs: u64) -> bool {
    let limit = percent as f64 / 100.0;
    let surprise = |count: u64, share: f64| match count {
        0 => 0.0,
        _ => count as f64 * (count as f64 / runs as f64 / share).ln(),
    };
    count * 100 > percent * runs
        && surprise(count, limit) + surprise(runs - count, 1.0 - limit) > -FALSE_ALARM_RATE.ln()
}
