//! The settings for slow requests, request statistics and the capacity report.

use serde::{Deserialize, Serialize};

use super::grammar::Grammar;
use super::resources::store_memory_limit;
use super::{Flag, Settings, flags, grammar};
use crate::base::time::Duration;

pub(super) const FLAGS: &[Flag] = &[
    Flag::duration(
        "warning-unary-request-duration",
        "300ms",
        "Log a request that takes longer than this, with a breakdown of its latency. 0 selects the \
         default.",
    ),
    Flag::duration(
        "warning-apply-duration",
        "100ms",
        "Log a warning if applying entries or reading keys takes longer than this. 0 selects the \
         default.",
    ),
    Flag::switch_on(
        "trace-requests",
        "Log slow requests, and sample requests to show the busiest clients, prefixes and methods.",
    ),
    Flag::new(
        "metrics",
        "LEVEL",
        Grammar::OneOf(&["basic", "extensive"]),
        "basic",
        "Level of detail of the metrics: 'basic', or 'extensive' with histograms of the v3 API.",
    )
    .without_effect("/metrics always has all metrics"),
    Flag::switch("enable-pprof", "Serve profiles of the Go runtime.")
        .without_effect("this server has no Go runtime to profile"),
];

/// How a member observes its requests and its store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Monitoring {
    /// `-trace-requests`: whether requests are timed and sampled.
    pub traces_requests: bool,
    /// `-warning-unary-request-duration`: a request that takes longer is slow.
    pub slow_request: Duration,
    /// `-warning-apply-duration`: applying entries or reading keys is slow if it takes longer.
    pub slow_apply: Duration,
    /// The bytes that the store may keep in memory; `None` if the usable memory is unknown.
    pub store_memory_limit: Option<u64>,
}

impl Monitoring {
    /// Reads the flags, whose syntax must already have been checked.
    pub(super) fn read(settings: &Settings) -> Self {
        // 0 selects the default. etcd's help shows it as the default of the unary threshold.
        let threshold = |flag| {
            let given = grammar::duration(&settings.value(flag)).ok();
            let default = || grammar::duration(flags::get(flag).default).ok();
            given.filter(|time| !time.is_zero()).or_else(default).unwrap_or_default()
        };
        Self {
            traces_requests: settings.is_on("trace-requests"),
            slow_request: threshold("warning-unary-request-duration"),
            slow_apply: threshold("warning-apply-duration"),
            store_memory_limit: settings.host.memory.map(store_memory_limit),
        }
    }
}

impl Default for Monitoring {
    fn default() -> Self {
        Self::read(&Settings::new())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thresholds_default_to_those_of_etcd() {
        let thresholds = |value| {
            let settings = Settings::new()
                .flag("warning-unary-request-duration", value)
                .flag("warning-apply-duration", value);
            let Monitoring { slow_request, slow_apply, .. } = Monitoring::read(&settings);
            [slow_request.as_millis(), slow_apply.as_millis()]
        };
        assert_eq!(thresholds("0s"), [300, 100]);
        assert_eq!(thresholds("2s"), [2000, 2000]);
    }
}
