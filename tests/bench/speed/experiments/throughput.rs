//! Measures v2 throughput, latency, and the CPU and disk cost per request.

use std::time::Duration;

use super::{Experiment, MeasureResult};
use crate::contender::Contender;
use crate::futexes;
use crate::load::{Load, LoadLimit};
use crate::metric::{MetricGoal, MetricSpec, MetricUnit};
use crate::process::ResourceUsage;
use crate::request::{RequestKind, V3CallKind};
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
    for (members, goal) in [(1, MetricGoal::MoreThanEtcd(2.8)), (3, MetricGoal::MoreThanEtcd(2.5))]
    {
        all.extend([64, CONCURRENCY, 1024].map(|connections| puts(members, connections, goal)));
    }
    all.push(futex_calls());
    for (members, goal) in [(1, MetricGoal::MoreThanEtcd(2.5)), (3, MetricGoal::MORE)] {
        all.push(reads("get", "plain GET/s", RequestKind::Get, members, goal));
        all.push(reads("quorum-get", "quorum GET/s", RequestKind::QuorumGet, members, goal));
    }
    all
}

fn puts(members: usize, connections: usize, goal: MetricGoal) -> Experiment {
    let cluster = cluster(members);
    let rate = format!("PUT/s, {cluster}, {connections} connections");
    let mut rows = vec![MetricSpec::new(&rate, MetricUnit::Number, goal)];
    if connections == CONCURRENCY {
        rows.extend([
            MetricSpec::new(
                format!("median time of a PUT, {cluster}"),
                MetricUnit::Seconds,
                MetricGoal::LESS,
            ),
            MetricSpec::new(
                format!("CPU for 100,000 PUTs, {cluster}"),
                MetricUnit::Seconds,
                MetricGoal::LessThanEtcd(0.35),
            ),
            MetricSpec::new(
                format!("bytes written per PUT, {cluster}"),
                MetricUnit::Bytes,
                MetricGoal::LessThanEtcd(0.8),
            ),
            MetricSpec::new(
                format!("start to first write, {cluster}"),
                MetricUnit::Seconds,
                MetricGoal::LESS,
            ),
        ]);
        if members == 1 {
            let share = format!("{rate}, against the baseline");
            rows.push(MetricSpec::new(share, MetricUnit::Number, MetricGoal::OfBaseline(0.75)));
        }
    }
    let count = rows.len();
    let load = Load { kind: RequestKind::Put, concurrency: connections, keys: 0..KEYS };
    let measure = move |contender: &Contender, settings: &BenchSettings| {
        let LoadMetrics { startup, rate, median, usage } =
            measure(contender, settings, members, &load)?;
        let mut figures = vec![rate, median, usage.cpu * 1e5, usage.written, startup, rate];
        figures.truncate(count);
        Ok(figures)
    };
    let experiment = Experiment::new(format!("put-{members}-{connections}"), rows, measure);
    if members == 1 { experiment.with_baseline() } else { experiment }
}

fn reads(
    name: &str,
    title: &str,
    kind: RequestKind,
    members: usize,
    goal: MetricGoal,
) -> Experiment {
    let title = format!("{title}, {}, {CONCURRENCY} connections", cluster(members));
    let rows = vec![MetricSpec::new(title, MetricUnit::Number, goal)];
    let load = Load { kind, concurrency: CONCURRENCY, keys: 0..KEYS };
    let measure = move |contender: &Contender, settings: &BenchSettings| {
        Ok(vec![measure(contender, settings, members, &load)?.rate])
    };
    let experiment = Experiment::new(format!("{name}-{members}"), rows, measure);
    if members == 1 && kind == RequestKind::Get { experiment.with_baseline() } else { experiment }
}

fn futex_calls() -> Experiment {
    let title = format!("futex calls per PUT, 1 member, {CONCURRENCY} connections");
    let rows = vec![MetricSpec::new(title, MetricUnit::Number, MetricGoal::LessThanEtcd(1.0))];
    let measure = |contender: &Contender, settings: &BenchSettings| -> MeasureResult {
        let (servers, _) = BenchCluster::start(contender, 1, &[])?;
        let load = Load { kind: RequestKind::Put, concurrency: CONCURRENCY, keys: 0..KEYS };
        let addresses = servers.addresses();
        load.run(&addresses, LoadLimit::Elapsed(WARMUP))?;
        let run = || load.run(&addresses, LoadLimit::Elapsed(settings.duration));
        let (calls, outcome) = futexes::count(&servers.pids(), servers.data_dir(), run)?;
        Ok(vec![calls / outcome.succeeded])
    };
    Experiment::new("futex", rows, measure).with_baseline()
}

/// The results of one load run.
pub(super) struct LoadMetrics {
    /// Seconds from the start until every member had accepted a write.
    pub(super) startup: f64,
    /// Throughput in requests per second.
    pub(super) rate: f64,
    /// The p50 latency in seconds.
    pub(super) median: f64,
    /// The resources per request, summed over all members.
    pub(super) usage: ResourceUsage,
}

pub(super) fn measure(
    contender: &Contender,
    settings: &BenchSettings,
    members: usize,
    load: &Load,
) -> Result<LoadMetrics, Box<dyn std::error::Error>> {
    let (servers, startup) = BenchCluster::start(contender, members, &[])?;
    let addresses = servers.addresses();
    // Reads need the keys.
    let write = if load.kind.is_v3() { RequestKind::V3(V3CallKind::Put) } else { RequestKind::Put };
    Load::fill(write, &addresses, load.keys.clone())?;
    load.run(&addresses, LoadLimit::Elapsed(WARMUP.min(settings.duration)))?;
    let servers_before = servers.usage()?;
    let load_before = ResourceUsage::of(std::process::id())?;
    let outcome = load.run(&addresses, LoadLimit::Elapsed(settings.duration))?;
    let ResourceUsage { cpu, written } = servers.usage()? - servers_before;
    // The load generator must cost much less than the server, or it becomes the bottleneck.
    let load_usage = ResourceUsage::of(std::process::id())? - load_before;
    eprint!(
        "({:.1} µs of CPU for each request of the load) ",
        load_usage.cpu * 1e6 / outcome.succeeded
    );
    let usage =
        ResourceUsage { cpu: cpu / outcome.succeeded, written: written / outcome.succeeded };
    let startup = startup.as_secs_f64();
    Ok(LoadMetrics { startup, rate: outcome.rate(), median: outcome.quantile(0.5), usage })
}

fn cluster(members: usize) -> String {
    format!("{members} member{}", if members == 1 { "" } else { "s" })
}
