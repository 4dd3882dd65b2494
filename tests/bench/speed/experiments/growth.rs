//! Measures whether the cost of a write grows with the number of keys.

use super::{Experiment, MeasureResult};
use crate::contender::Contender;
use crate::load::Load;
use crate::metric::{Comparison, MetricSpec, MetricUnit, format_number};
use crate::request::RequestKind;
use crate::servers::BenchCluster;
use crate::settings::BenchSettings;

pub(super) fn experiment(settings: &BenchSettings) -> Experiment {
    let keys = format_number(settings.keys as f64);
    let rows = vec![
        MetricSpec::new(
            format!("CPU to load {keys} keys"),
            MetricUnit::Seconds,
            Comparison::LowerIsBetter,
        ),
        MetricSpec::new(
            "times the CPU to load a tenth of them",
            MetricUnit::Number,
            Comparison::None,
        ),
    ];
    Experiment::new("growth", rows, measure)
}

fn measure(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let (servers, _) = BenchCluster::start(contender, 1, &[])?;
    let addresses = servers.addresses();
    let before = servers.usage()?;
    Load::fill(RequestKind::Put, &addresses, 0..settings.keys / 10)?;
    let tenth = servers.usage()? - before;
    Load::fill(RequestKind::Put, &addresses, settings.keys / 10..settings.keys)?;
    let all = servers.usage()? - before;
    Ok(vec![all.cpu, all.cpu / tenth.cpu])
}
