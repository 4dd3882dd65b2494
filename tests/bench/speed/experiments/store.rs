//! Measures memory use and restart time with many v2 keys.

use super::{Experiment, MeasureResult};
use crate::contender::Contender;
use crate::load::Load;
use crate::metric::{Comparison, MetricSpec, MetricUnit, format_number};
use crate::request::RequestKind;
use crate::servers::BenchCluster;
use crate::settings::BenchSettings;

pub(super) fn experiment(settings: &BenchSettings) -> Experiment {
    let keys = |divisor| format_number((settings.keys / divisor) as f64);
    let rows = vec![
        MetricSpec::new(
            format!("memory with {} keys", keys(10)),
            MetricUnit::Bytes,
            Comparison::LowerIsBetter,
        ),
        MetricSpec::new(
            format!("restart with {} keys until the first answer", keys(5)),
            MetricUnit::Seconds,
            Comparison::LowerIsBetter,
        ),
    ];
    Experiment::new("store", rows, measure)
}

fn measure(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let (mut servers, _) = BenchCluster::start(contender, 1, &[])?;
    let addresses = servers.addresses();
    let tenth = settings.keys / 10;
    let fifth = settings.keys / 5;
    Load::fill(RequestKind::Put, &addresses, 0..tenth)?;
    let memory = servers.memory()?;
    Load::fill(RequestKind::Put, &addresses, tenth..fifth)?;
    Ok(vec![memory, servers.restart()?.as_secs_f64()])
}
