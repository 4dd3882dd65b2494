//! Measures the overhead of `-record`. etcd runs twice without it, so its ratio shows the noise.

use super::throughput::{CONCURRENCY, KEYS, WARMUP};
use super::{Experiment, MeasureResult};
use crate::cleanup;
use crate::contender::Contender;
use crate::load::{Load, LoadLimit};
use crate::metric::{Comparison, MetricSpec, MetricUnit};
use crate::request::RequestKind;
use crate::servers::BenchCluster;
use crate::settings::BenchSettings;

pub(super) fn experiment() -> Experiment {
    let title = format!("PUT/s, 1 member, {CONCURRENCY} connections");
    let rows = vec![
        MetricSpec::new(
            format!("{title}, while it is recorded"),
            MetricUnit::Number,
            Comparison::HigherIsBetter,
        ),
        MetricSpec::new(format!("{title}, against that"), MetricUnit::Number, Comparison::None),
    ];
    Experiment::new("recording", rows, measure)
}

fn measure(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let directory = cleanup::directory()?;
    let record = format!("--record={}", directory.path().join("recording").display());
    let flags = if contender.is_quorate() { vec![record] } else { Vec::new() };
    let rate = |flags: &[String]| -> Result<f64, Box<dyn std::error::Error>> {
        let (servers, _) = BenchCluster::start(contender, 1, flags)?;
        let load = Load { kind: RequestKind::Put, concurrency: CONCURRENCY, keys: 0..KEYS };
        let addresses = servers.addresses();
        load.run(&addresses, LoadLimit::Elapsed(WARMUP))?;
        Ok(load.run(&addresses, LoadLimit::Elapsed(settings.duration))?.rate())
    };
    let without = rate(&[])?;
    let with = rate(&flags)?;
    Ok(vec![with, without / with])
}
