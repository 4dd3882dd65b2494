//! Parses a member's metrics from the Prometheus text format.

use alloc::collections::BTreeMap;
use alloc::string::String;

/// Sample values, keyed by the metric name with its labels as written in the text.
#[derive(Clone, Debug, Default)]
pub(super) struct ScrapedMetrics(BTreeMap<String, f64>);

/// The summary of a latency histogram, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Timing {
    pub(super) mean: f64,
    pub(super) p99: f64,
}

impl ScrapedMetrics {
    /// Parses the text, ignoring comments and malformed lines.
    pub(super) fn parse(text: &str) -> Self {
        let samples = text.lines().map(str::trim).filter(|line| !line.starts_with('#'));
        let samples = samples.filter_map(|line| line.rsplit_once(' '));
        Self(samples.filter_map(|(name, value)| Some((name.into(), value.parse().ok()?))).collect())
    }

    pub(super) fn get(&self, name: &str) -> Option<f64> {
        self.0.get(name).copied()
    }

    /// Returns a counter or gauge, unless it is negative.
    pub(super) fn count(&self, name: &str) -> Option<u64> {
        self.get(name).filter(|value| *value >= 0.0).map(|value| value as u64)
    }

    /// Summarizes a histogram of seconds. `labels` is empty, or like `To="8211f1d0f64f3269"`.
    pub(super) fn timing(&self, name: &str, labels: &str) -> Option<Timing> {
        let series = |suffix: &str| match labels {
            "" => alloc::format!("{name}_{suffix}"),
            labels => alloc::format!("{name}_{suffix}{{{labels}}}"),
        };
        let sum = self.get(&series("sum"))?;
        let count = self.get(&series("count"))?;
        if count <= 0.0 {
            return None;
        }
        let prefix = match labels {
            "" => alloc::format!("{name}_bucket{{le=\""),
            labels => alloc::format!("{name}_bucket{{{labels},le=\""),
        };
        let buckets =
            self.0.range(prefix.clone()..).take_while(|(key, _)| key.starts_with(&prefix));
        let within = buckets.filter(|(_, within)| **within >= count * 0.99);
        let limits =
            within.filter_map(|(key, _)| key[prefix.len()..].split('"').next()?.parse().ok());
        let p99 = limits.fold(f64::INFINITY, f64::min);
        Some(Timing { mean: sum / count * 1e3, p99: p99 * 1e3 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn histograms_and_counts_are_read() {
        let metrics = ScrapedMetrics::parse(
            "# HELP a text\n# TYPE a counter\na 12\nb 1.5e+09\nnonsense\n\n\
             h_bucket{le=\"0.001\"} 98\nh_bucket{le=\"0.002\"} 99\nh_bucket{le=\"16.384\"} 100\n\
             h_bucket{le=\"+Inf\"} 100\nh_sum 0.5\nh_count 100\n\
             r_bucket{To=\"b0b\",le=\"0.1\"} 1\nr_sum{To=\"b0b\"} 0.05\nr_count{To=\"b0b\"} 1\n",
        );
        assert_eq!((metrics.count("a"), metrics.count("b")), (Some(12), Some(1_500_000_000)));
        assert_eq!(metrics.count("c"), None);
        assert_eq!(metrics.timing("h", ""), Some(Timing { mean: 5.0, p99: 2.0 }));
        assert_eq!(metrics.timing("r", "To=\"b0b\""), Some(Timing { mean: 50.0, p99: 100.0 }));
        assert_eq!(metrics.timing("r", "To=\"a\""), None);
    }
}
