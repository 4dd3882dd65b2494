//! Measures the v3 API over gRPC: throughput, latency, watches, memory and pagination.

mod calls;
mod renewals;
mod watches;

use std::error::Error;
use std::thread::sleep;

use super::{Experiment, MeasureResult};
use crate::contender::Contender;
use crate::load::{Load, LoadLimit};
use crate::metric::{Comparison, MetricSpec, MetricUnit, format_number};
use crate::process::anonymous_memory;
use crate::request::{PAGE_KEYS, RequestKind, V3CallKind, VALUE_BYTES};
use crate::servers::BenchCluster;
use crate::settings::BenchSettings;

/// The number of pages read at each store size.
const PAGES: u64 = 500;

pub(super) fn all(settings: &BenchSettings) -> Vec<Experiment> {
    let mut all = calls::all();
    all.push(renewals::experiment());
    all.extend(watches::all(settings));
    let keys = format_number(settings.keys as f64);
    let memory = MetricSpec::new(
        format!("v3, memory with {keys} small keys"),
        MetricUnit::Bytes,
        Comparison::LowerIsBetter,
    );
    all.push(Experiment::new("v3-memory", vec![memory], measure_memory).without_v2());
    let heap = MetricSpec::new(
        format!("v3, anonymous memory with {keys} keys of {VALUE_BYTES} B"),
        MetricUnit::Bytes,
        Comparison::LowerIsBetter,
    );
    all.push(Experiment::new("v3-heap", vec![heap], measure_heap).without_v2());
    let pages = vec![
        MetricSpec::new(
            format!("v3, page of {PAGE_KEYS} of {keys} keys"),
            MetricUnit::Seconds,
            Comparison::LowerIsBetter,
        ),
        MetricSpec::new(
            "times that of a hundredth of the keys",
            MetricUnit::Number,
            Comparison::None,
        ),
    ];
    all.push(Experiment::new("v3-pages", pages, measure_pages).without_v2());
    all
}

/// Starts a cluster, and waits until each member has accepted a v3 write.
fn start(contender: &Contender, members: usize) -> Result<BenchCluster, Box<dyn Error>> {
    // Puts of 4 KiB can fill the default quota within seconds.
    let quota = format!("--quota-backend-bytes={}", 8_u64 << 30);
    let (mut servers, _) = BenchCluster::start(contender, members, &[quota])?;
    servers.await_serving(RequestKind::V3(V3CallKind::Put))?;
    Ok(servers)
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

fn measure_heap(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let servers = start(contender, 1)?;
    Load::fill(RequestKind::V3(V3CallKind::Put), &servers.addresses(), 0..settings.keys)?;
    // A checkpoint may still be running, and allocators return memory after a delay.
    sleep(settings.duration);
    Ok(vec![anonymous_memory(servers.pid(0)?)?])
}
