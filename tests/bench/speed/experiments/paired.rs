//! Measures differences in throughput that are below the noise of one run.
//!
//! Two members take turns in many short rounds, and the result is the median of their ratios.

use std::error::Error;

use super::throughput::{CONCURRENCY, KEYS, WARMUP};
use super::{Experiment, MeasureResult};
use crate::contender::Contender;
use crate::load::{Load, LoadLimit};
use crate::metric::{MetricGoal, MetricSpec, MetricUnit};
use crate::request::{RequestKind, V3CallKind};
use crate::servers::BenchCluster;
use crate::settings::BenchSettings;

const ROUNDS: u32 = 101;
/// A turn lasts for this share of the duration of other experiments.
const TURN_DIVISOR: u32 = 20;

const REQUESTS: [(&str, RequestKind); 5] = [
    ("v3, put", RequestKind::V3(V3CallKind::Put)),
    ("v3, serializable get", RequestKind::V3(V3CallKind::SerializableGet)),
    ("v3, linearizable get", RequestKind::V3(V3CallKind::Get)),
    ("v2, PUT", RequestKind::Put),
    ("v2, GET", RequestKind::Get),
];

/// The cost of `-trace-requests`, and the comparison with `QUORATE_EARLIER` if that is set.
pub(super) fn all() -> Vec<Experiment> {
    let tracing = experiment("tracing", "to -trace-requests", 1.0, |contender, settings| {
        let start = |is_on| start(contender, &[format!("--trace-requests={is_on}")]);
        losses(&start(true)?, &start(false)?, settings)
    });
    let earlier = Contender::earlier_release().map(|earlier| {
        experiment("earlier", "since the earlier release", 5.0, move |contender, settings| {
            losses(&start(contender, &[])?, &start(&earlier, &[])?, settings)
        })
    });
    [tracing].into_iter().chain(earlier).collect()
}

fn experiment(
    name: &str,
    cause: &str,
    max_percent: f64,
    measure: impl Fn(&Contender, &BenchSettings) -> MeasureResult + 'static,
) -> Experiment {
    let row = |(request, _)| {
        let title = format!("{request}: throughput lost {cause}, in %");
        MetricSpec::new(title, MetricUnit::Number, MetricGoal::AtMost(max_percent))
    };
    Experiment::new(name, REQUESTS.map(row).into(), measure)
}

/// Starts one member, and writes the keys of both APIs.
fn start(contender: &Contender, flags: &[String]) -> Result<BenchCluster, Box<dyn Error>> {
    let (mut servers, _) = BenchCluster::start(contender, 1, flags)?;
    for kind in [RequestKind::V3(V3CallKind::Put), RequestKind::Put] {
        servers.await_serving(kind)?;
        Load::fill(kind, &servers.addresses(), 0..KEYS)?;
    }
    Ok(servers)
}

/// For each kind of request, by how many percent `subject` is slower than `control`.
fn losses(
    subject: &BenchCluster,
    control: &BenchCluster,
    settings: &BenchSettings,
) -> MeasureResult {
    let loss = |kind| -> Result<f64, Box<dyn Error>> {
        let load = Load { kind, concurrency: CONCURRENCY, keys: 0..KEYS };
        let rate = |servers: &BenchCluster, duration| {
            load.run(&servers.addresses(), LoadLimit::Elapsed(duration)).map(|run| run.rate())
        };
        rate(subject, WARMUP.min(settings.duration))?;
        rate(control, WARMUP.min(settings.duration))?;
        let duration = settings.duration / TURN_DIVISOR;
        let mut ratios = Vec::new();
        for _ in 0..ROUNDS {
            // The symmetric order cancels a drift of the machine.
            let mut rates = [0.0; 4];
            for (result, servers) in rates.iter_mut().zip([subject, control, control, subject]) {
                *result = rate(servers, duration)?;
            }
            ratios.push((rates[0] + rates[3]) / (rates[1] + rates[2]));
        }
        ratios.sort_by(f64::total_cmp);
        Ok(100.0 * (1.0 - ratios[ratios.len() / 2]))
    };
    REQUESTS.into_iter().map(|(_, kind)| loss(kind)).collect()
}
