//! Measures the cost of `-trace-requests`: the log of slow requests, and the busiest clients.
//!
//! The cost is below the noise of one run. So a member with tracing and one without take turns in
//! many short rounds, and the result is the median of their ratios.

use std::error::Error;

use super::throughput::{CONCURRENCY, KEYS, WARMUP};
use super::{Experiment, MeasureResult};
use crate::contender::Contender;
use crate::load::{Load, LoadLimit};
use crate::metric::{MetricGoal, MetricSpec, MetricUnit};
use crate::request::{RequestKind, V3CallKind};
use crate::servers::BenchCluster;
use crate::settings::BenchSettings;

const ROUNDS: u32 = 21;
/// A round lasts for this share of the duration of other experiments.
const ROUND_DIVISOR: u32 = 10;

const CALLS: [(&str, V3CallKind); 2] =
    [("put", V3CallKind::Put), ("serializable get", V3CallKind::SerializableGet)];

pub(super) fn experiment() -> Experiment {
    let row = |(name, _)| {
        let title = format!("v3, {name}: throughput lost to -trace-requests, in %");
        MetricSpec::new(title, MetricUnit::Number, MetricGoal::AtMost(1.0))
    };
    Experiment::new("tracing", CALLS.map(row).into(), measure)
}

fn measure(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let start = |is_on| BenchCluster::start(contender, 1, &[format!("--trace-requests={is_on}")]);
    let ((with, _), (without, _)) = (start(true)?, start(false)?);
    for servers in [&with, &without] {
        Load::fill(RequestKind::V3(V3CallKind::Put), &servers.addresses(), 0..KEYS)?;
    }
    let compare = |call| -> Result<f64, Box<dyn Error>> {
        let load = Load { kind: RequestKind::V3(call), concurrency: CONCURRENCY, keys: 0..KEYS };
        let rate = |servers: &BenchCluster, duration| {
            load.run(&servers.addresses(), LoadLimit::Elapsed(duration)).map(|run| run.rate())
        };
        rate(&with, WARMUP.min(settings.duration))?;
        rate(&without, WARMUP.min(settings.duration))?;
        let duration = settings.duration / ROUND_DIVISOR;
        let mut ratios = Vec::new();
        for _ in 0..ROUNDS {
            // The symmetric order cancels a drift of the machine.
            let mut rates = [0.0; 4];
            for (result, servers) in rates.iter_mut().zip([&with, &without, &without, &with]) {
                *result = rate(servers, duration)?;
            }
            ratios.push((rates[0] + rates[3]) / (rates[1] + rates[2]));
        }
        ratios.sort_by(f64::total_cmp);
        Ok(100.0 * (1.0 - ratios[ratios.len() / 2]))
    };
    CALLS.into_iter().map(|(_, call)| compare(call)).collect()
}
