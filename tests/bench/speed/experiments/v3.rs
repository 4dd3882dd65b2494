//! Measures the v3 API over gRPC: throughput, latency, watches, memory and pagination.

use std::error::Error;
use std::time::Instant;

use super::throughput::{CONCURRENCY, LoadMetrics, measure};
use super::{Experiment, MeasureResult};
use crate::contender::Contender;
use crate::load::{Load, LoadLimit};
use crate::metric::{MetricGoal, MetricSpec, MetricUnit, format_number};
use crate::request::{PAGE_KEYS, RequestKind, V3CallKind};
use crate::servers::BenchCluster;
use crate::settings::BenchSettings;
use crate::watches::V3Watchers;

/// The number of pages read at each store size.
const PAGES: u64 = 500;
/// Writes in the measurement of watches.
const WRITES: u64 = 20;

pub(super) fn all(settings: &BenchSettings) -> Vec<Experiment> {
    let mut all = Vec::from([
        calls("v3-put", "put", V3CallKind::Put),
        calls("v3-get", "linearizable get", V3CallKind::Get),
        calls("v3-serializable-get", "serializable get", V3CallKind::SerializableGet),
        calls("v3-range", "range of 1,000 keys", V3CallKind::Range),
        calls("v3-txn", "transaction: compare, then put", V3CallKind::Txn),
    ]);
    let watches = format!("{} watches on one stream", format_number(settings.watchers as f64));
    let row = MetricSpec::new(
        format!("v3, {watches}: all have the event"),
        MetricUnit::Seconds,
        MetricGoal::LessThanEtcd(0.5),
    );
    all.push(Experiment::new("v3-watch", vec![row], watch));
    let keys = format_number(settings.keys as f64);
    let memory = MetricSpec::new(
        format!("v3, memory with {keys} small keys"),
        MetricUnit::Bytes,
        MetricGoal::LessThanEtcd(0.5),
    );
    all.push(Experiment::new("v3-memory", vec![memory], measure_memory));
    let pages = vec![
        MetricSpec::new(
            format!("v3, page of {PAGE_KEYS} of {keys} keys"),
            MetricUnit::Seconds,
            MetricGoal::LESS,
        ),
        MetricSpec::new(
            "times that of a hundredth of the keys",
            MetricUnit::Number,
            MetricGoal::AtMost(1.5),
        ),
    ];
    all.push(Experiment::new("v3-pages", pages, measure_pages));
    all
}

fn calls(name: &str, title: &str, call: V3CallKind) -> Experiment {
    let title = format!("v3, {title}, {CONCURRENCY} at once");
    let rows = vec![
        MetricSpec::new(
            format!("{title}, calls/s"),
            MetricUnit::Number,
            MetricGoal::MoreThanEtcd(2.0),
        ),
        MetricSpec::new(
            format!("{title}, median time"),
            MetricUnit::Seconds,
            MetricGoal::LessThanEtcd(0.5),
        ),
    ];
    let load = Load {
        kind: RequestKind::V3(call),
        concurrency: CONCURRENCY,
        keys: 0..super::throughput::KEYS,
    };
    Experiment::new(name, rows, move |contender: &Contender, settings: &BenchSettings| {
        let LoadMetrics { rate, median, .. } = measure(contender, settings, 1, &load)?;
        Ok(vec![rate, median])
    })
}

fn watch(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let (servers, _) = BenchCluster::start(contender, 1, &[])?;
    let addresses = servers.addresses();
    let write = Load { kind: RequestKind::V3(V3CallKind::Put), concurrency: 1, keys: 0..1 };
    write.run(&addresses, LoadLimit::Completed(1))?;
    let mut watches = V3Watchers::open(addresses[0], settings.watchers)?;
    let mut latencies = Vec::new();
    for _ in 0..WRITES {
        let started = Instant::now();
        write.run(&addresses, LoadLimit::Completed(1))?;
        watches.await_responses()?;
        latencies.push(started.elapsed());
    }
    Ok(vec![super::watch::median(latencies)])
}

fn measure_pages(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let (servers, _) = BenchCluster::start(contender, 1, &[])?;
    let addresses = servers.addresses();
    let few = (settings.keys / 100).max(2 * PAGE_KEYS);
    let page = |keys: u64| -> Result<f64, Box<dyn Error>> {
        // Spread the reads over the store, because recently read keys are faster.
        let offsets = (0..PAGES).map(|offset| offset * (keys - PAGE_KEYS) / PAGES);
        let mut latencies = Vec::new();
        for offset in offsets {
            let load = Load {
                kind: RequestKind::V3(V3CallKind::Page),
                concurrency: 1,
                keys: offset..offset + 1,
            };
            latencies.push(load.run(&addresses, LoadLimit::Completed(1))?.quantile(0.5));
        }
        latencies.sort_by(f64::total_cmp);
        Ok(latencies[latencies.len() / 2])
    };
    Load::fill(RequestKind::V3(V3CallKind::Put), &addresses, 0..few)?;
    let small = page(few)?;
    Load::fill(RequestKind::V3(V3CallKind::Put), &addresses, few..settings.keys)?;
    let large = page(settings.keys)?;
    Ok(vec![large, large / small])
}

fn measure_memory(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let (servers, _) = BenchCluster::start(contender, 1, &[])?;
    Load::fill(RequestKind::V3(V3CallKind::SmallPut), &servers.addresses(), 0..settings.keys)?;
    Ok(vec![servers.memory()?])
}
