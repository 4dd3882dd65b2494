//! Measures the memory per v2 watcher, and how long a write takes to reach all watchers.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::{Experiment, MeasureResult};
use crate::client::send_request;
use crate::contender::Contender;
use crate::metric::{Comparison, MetricSpec, MetricUnit, format_number};
use crate::request::RequestKind;
use crate::servers::BenchCluster;
use crate::settings::BenchSettings;
use crate::streams::V2Watchers;

/// Writes in one measurement.
const WRITES: u64 = 20;
/// How long a server may take until its memory has settled.
const SETTLE_DELAY: Duration = Duration::from_millis(300);

pub(super) fn experiment(settings: &BenchSettings) -> Experiment {
    let watchers = format!("{} watch streams", format_number(settings.watchers as f64));
    let rows = vec![
        MetricSpec::new(
            format!("{watchers}: a write is answered"),
            MetricUnit::Seconds,
            Comparison::LowerIsBetter,
        ),
        MetricSpec::new(
            format!("{watchers}: all have the event"),
            MetricUnit::Seconds,
            Comparison::LowerIsBetter,
        ),
        MetricSpec::new("memory of an idle watcher", MetricUnit::Bytes, Comparison::LowerIsBetter),
    ];
    Experiment::new("watch", rows, measure).with_baseline()
}

fn measure(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let (servers, _) = BenchCluster::start(contender, 1, &[])?;
    let address = servers.addresses()[0];
    sleep(SETTLE_DELAY);
    let before = servers.memory()?;
    let mut streams = V2Watchers::open(address, settings.watchers)?;
    sleep(SETTLE_DELAY);
    let memory = (servers.memory()? - before) / settings.watchers as f64;
    let mut acked = Vec::new();
    let mut delivered = Vec::new();
    let mut request = RequestKind::Put.request();
    for key in 0..WRITES {
        let started = Instant::now();
        send_request(address, request.for_key(key))?;
        acked.push(started.elapsed());
        streams.await_event()?;
        delivered.push(started.elapsed());
    }
    Ok(vec![median(acked), median(delivered), memory])
}

pub(super) fn median(mut times: Vec<Duration>) -> f64 {
    times.sort_unstable();
    times.get(times.len() / 2).copied().unwrap_or_default().as_secs_f64()
}
