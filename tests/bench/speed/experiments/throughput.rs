//! Measures v2 throughput, latency, and the CPU and disk cost per request.

use std::error::Error;
use std::net::SocketAddr;
use std::time::Duration;

use super::Experiment;
use crate::contender::Contender;
use crate::load::{Load, LoadLimit};
use crate::metric::{Comparison, MetricSpec, MetricUnit};
use crate::process::ResourceUsage;
use crate::request::RequestKind;
use crate::servers::BenchCluster;
use crate::settings::BenchSettings;

/// The number of keys that the requests cycle through.
pub(super) const KEYS: u64 = 10_000;
/// The number of connections at which the costs are measured.
pub(super) const CONCURRENCY: usize = 256;
/// The first second of a cluster is not representative.
pub(super) const WARMUP: Duration = Duration::from_secs(1);

pub(super) fn all() -> Vec<Experiment> {
    let mut all = Vec::new();
    for members in [1, 3] {
        all.extend([64, CONCURRENCY, 1024].map(|connections| puts(members, connections)));
    }
    for members in [1, 3] {
        all.push(reads("get", "plain GET/s", RequestKind::Get, members));
        all.push(reads("quorum-get", "quorum GET/s", RequestKind::QuorumGet, members));
    }
    all
}

fn puts(members: usize, connections: usize) -> Experiment {
    let cluster = cluster(members);
    let rate = format!("PUT/s, {cluster}, {connections} connections");
    let mut rows = vec![MetricSpec::new(&rate, MetricUnit::Number, Comparison::HigherIsBetter)];
    if connections == CONCURRENCY {
        rows.extend([
            MetricSpec::new(
                format!("median time of a PUT, {cluster}"),
                MetricUnit::Seconds,
                Comparison::LowerIsBetter,
            ),
            MetricSpec::new(
                format!("CPU for 100,000 PUTs, {cluster}"),
                MetricUnit::Seconds,
                Comparison::LowerIsBetter,
            ),
            MetricSpec::new(
                format!("bytes written per PUT, {cluster}"),
                MetricUnit::Bytes,
                Comparison::LowerIsBetter,
            ),
            MetricSpec::new(
                format!("start to first write, {cluster}"),
                MetricUnit::Seconds,
                Comparison::LowerIsBetter,
            ),
        ]);
        if members == 1 {
            let share = format!("{rate}, against the baseline");
            rows.push(MetricSpec::new(share, MetricUnit::Number, Comparison::Baseline));
        }
    }
    let count = rows.len();
    let load = Load { kind: RequestKind::Put, concurrency: connections, keys: 0..KEYS };
    let measure = move |contender: &Contender, settings: &BenchSettings| {
        let (startup, LoadMetrics { rate, median, usage }) =
            measure(contender, settings, members, &load)?;
        let mut figures = vec![rate, median, usage.cpu * 1e5, usage.written, startup, rate];
        figures.truncate(count);
        Ok(figures)
    };
    let experiment = Experiment::new(format!("put-{members}-{connections}"), rows, measure);
    if members == 1 { experiment.with_baseline() } else { experiment }
}

fn reads(name: &str, title: &str, kind: RequestKind, members: usize) -> Experiment {
    let title = format!("{title}, {}, {CONCURRENCY} connections", cluster(members));
    let rows = vec![MetricSpec::new(title, MetricUnit::Number, Comparison::HigherIsBetter)];
    let load = Load { kind, concurrency: CONCURRENCY, keys: 0..KEYS };
    let measure = move |contender: &Contender, settings: &BenchSettings| {
        Ok(vec![measure(contender, settings, members, &load)?.1.rate])
    };
    let experiment = Experiment::new(format!("{name}-{members}"), rows, measure);
    if members == 1 && kind == RequestKind::Get { experiment.with_baseline() } else { experiment }
}

/// The results of one load run.
pub(super) struct LoadMetrics {
    /// Throughput in requests per second.
    pub(super) rate: f64,
    /// The p50 latency in seconds.
    pub(super) median: f64,
    /// The resources per request, summed over all members.
    pub(super) usage: ResourceUsage,
}

/// Measures a load on a new cluster. Also returns the seconds until every member accepted a write.
fn measure(
    contender: &Contender,
    settings: &BenchSettings,
    members: usize,
    load: &Load,
) -> Result<(f64, LoadMetrics), Box<dyn Error>> {
    let (servers, startup) = BenchCluster::start(contender, members, &[])?;
    let addresses = servers.addresses();
    // Reads need the keys.
    Load::fill(RequestKind::Put, &addresses, load.keys.clone())?;
    Ok((startup.as_secs_f64(), measure_load(&servers, &addresses, load, settings)?))
}

/// Warms up, and then measures a load on the members with these addresses.
pub(super) fn measure_load(
    servers: &BenchCluster,
    addresses: &[SocketAddr],
    load: &Load,
    settings: &BenchSettings,
) -> Result<LoadMetrics, Box<dyn Error>> {
    load.run(addresses, LoadLimit::Elapsed(WARMUP.min(settings.duration)))?;
    let run = || load.run(addresses, LoadLimit::Elapsed(settings.duration));
    let (outcome, usage) = with_usage(servers, run, |outcome| outcome.succeeded)?;
    Ok(LoadMetrics { rate: outcome.rate(), median: outcome.quantile(0.5), usage })
}

/// Returns the result of `run`, and the servers' resource usage for each operation that `count`
/// finds in it.
pub(super) fn with_usage<T>(
    servers: &BenchCluster,
    run: impl FnOnce() -> Result<T, Box<dyn Error>>,
    count: impl FnOnce(&T) -> f64,
) -> Result<(T, ResourceUsage), Box<dyn Error>> {
    let servers_before = servers.usage()?;
    let load_before = ResourceUsage::of(std::process::id())?;
    let result = run()?;
    let ResourceUsage { cpu, written } = servers.usage()? - servers_before;
    // The load generator must cost much less than the server, or it becomes the bottleneck.
    let load = ResourceUsage::of(std::process::id())? - load_before;
    let count = count(&result);
    let [load_micros, server_micros] = [load.cpu, cpu].map(|seconds| seconds * 1e6 / count);
    eprint!("(µs of CPU each: {load_micros:.2} in the load, {server_micros:.2} in the servers) ");
    Ok((result, ResourceUsage { cpu: cpu / count, written: written / count }))
}

/// The size of a cluster, for a title.
pub(super) fn cluster(members: usize) -> String {
    format!("{members} member{}", if members == 1 { "" } else { "s" })
}
