//! Measures the throughput, latency and CPU cost of unary v3 calls in a closed loop.

use std::error::Error;

use crate::contender::Contender;
use crate::experiments::throughput::{KEYS, LoadMetrics, WARMUP, cluster, measure_load};
use crate::experiments::watch::median;
use crate::experiments::{Experiment, MeasureResult};
use crate::floor;
use crate::load::{Load, LoadLimit};
use crate::metric::Comparison::{self, Baseline, HigherIsBetter, LowerIsBetter};
use crate::metric::{MetricSpec, MetricUnit};
use crate::request::{RequestKind, V3CallKind};
use crate::settings::BenchSettings;

/// A closed loop of one kind of call.
#[derive(Clone, Copy)]
struct CallLoad {
    title: &'static str,
    call: V3CallKind,
    members: usize,
    in_flight: usize,
}

/// A figure that a [`CallLoad`] yields.
#[derive(Clone, Copy)]
enum Figure {
    Throughput,
    MedianLatency,
    Cpu,
}

pub(super) fn all() -> Vec<Experiment> {
    use Figure::{Cpu, MedianLatency, Throughput};
    use V3CallKind::{Get, LargePut, Put, Range, SerializableGet, Txn};
    let load = |title, call, members, in_flight| CallLoad { title, call, members, in_flight };
    let put = [
        (Throughput, HigherIsBetter),
        (Throughput, Baseline),
        (MedianLatency, LowerIsBetter),
        (Cpu, LowerIsBetter),
    ];
    let large_put = [(Throughput, HigherIsBetter), (Throughput, Baseline)];
    let quorum = [(Throughput, HigherIsBetter), (MedianLatency, LowerIsBetter)];
    let local = [(Throughput, HigherIsBetter), (MedianLatency, LowerIsBetter)];
    vec![
        load("put", Put, 1, 256).experiment("v3-put-1", &put),
        load("put", Put, 3, 256).experiment("v3-put-3", &put),
        load("put of 4 KiB", LargePut, 1, 64).experiment("v3-put-4k-1", &large_put),
        load("put of 4 KiB", LargePut, 3, 64).experiment("v3-put-4k-3", &large_put),
        load("compare-and-put", Txn, 3, 64).experiment("v3-txn", &quorum),
        load("linearizable get at the leader", Get, 3, 64).experiment("v3-get", &quorum),
        load("serializable get", SerializableGet, 1, 256).experiment("v3-serializable-get", &local),
        // The baseline has no ranges.
        load("range of 1,000 keys", Range, 1, 256).experiment("v3-range", &local).without_v2(),
        single_writer(1),
        single_writer(3),
    ]
}

impl CallLoad {
    fn experiment(self, name: &str, figures: &[(Figure, Comparison)]) -> Experiment {
        let figures = figures.to_vec();
        let rows =
            figures.iter().map(|(figure, comparison)| self.row(*figure, *comparison)).collect();
        let measure = move |contender: &Contender, settings: &BenchSettings| {
            let LoadMetrics { rate, median, usage } = self.measure(contender, settings)?;
            let values = figures.iter().map(|(figure, _)| match figure {
                Figure::Throughput => rate,
                Figure::MedianLatency => median,
                Figure::Cpu => usage.cpu * 1e5,
            });
            Ok(values.collect())
        };
        Experiment::new(name, rows, measure).for_all()
    }

    fn row(self, figure: Figure, comparison: Comparison) -> MetricSpec {
        let (quantity, unit) = match (figure, comparison) {
            (Figure::Throughput, Baseline) => ("calls/s, against the baseline", MetricUnit::Number),
            (Figure::Throughput, _) => ("calls/s", MetricUnit::Number),
            (Figure::MedianLatency, _) => ("p50 latency", MetricUnit::Seconds),
            (Figure::Cpu, _) => ("CPU per 100,000 calls", MetricUnit::Seconds),
        };
        let Self { title, members, in_flight, .. } = self;
        let title = format!("v3, {title}, {}, {in_flight} in flight: {quantity}", cluster(members));
        MetricSpec::new(title, unit, comparison)
    }

    fn measure(
        self,
        contender: &Contender,
        settings: &BenchSettings,
    ) -> Result<LoadMetrics, Box<dyn Error>> {
        let servers = super::start(contender, self.members)?;
        let addresses = match self.call {
            V3CallKind::Get => vec![servers.leader_address(contender)?],
            _ => servers.addresses(),
        };
        if !matches!(self.call, V3CallKind::Put | V3CallKind::LargePut) {
            Load::fill(RequestKind::V3(V3CallKind::Put), &addresses, 0..KEYS)?;
        }
        let kind = RequestKind::V3(self.call);
        let load = Load { kind, concurrency: self.in_flight, keys: 0..KEYS };
        measure_load(&servers, &addresses, &load, settings)
    }
}

fn single_writer(members: usize) -> Experiment {
    // The client's round trip to the leader, and the leader's to a follower.
    let (round_trips, floor) =
        if members == 1 { (1, "one round trip") } else { (2, "two round trips") };
    let title = format!("v3, single writer at the leader, {}: p50 latency", cluster(members));
    let rows = vec![
        MetricSpec::new(title, MetricUnit::Seconds, Comparison::LowerIsBetter),
        MetricSpec::new(
            format!("the floor: {floor} and one sync"),
            MetricUnit::Seconds,
            Comparison::None,
        ),
        MetricSpec::new("the latency against the floor", MetricUnit::Number, Comparison::None),
    ];
    let measure = move |contender: &Contender, settings: &BenchSettings| -> MeasureResult {
        let servers = super::start(contender, members)?;
        let leader = [servers.leader_address(contender)?];
        let load = Load { kind: RequestKind::V3(V3CallKind::Put), concurrency: 1, keys: 0..KEYS };
        // A third of the usual time yields a thousand samples, which suffice for a median.
        let duration = settings.duration / 3;
        load.run(&leader, LoadLimit::Elapsed(WARMUP.min(duration) / 2))?;
        // The disk's speed drifts, so the floor is measured before and after.
        let measure_floor = || floor::latencies(servers.data_dir(), round_trips, duration / 4);
        let before = measure_floor()?;
        let latency = load.run(&leader, LoadLimit::Elapsed(duration))?.quantile(0.5);
        let floor = median([before, measure_floor()?].concat());
        Ok(vec![latency, floor, latency / floor])
    };
    Experiment::new(format!("v3-latency-{members}"), rows, measure).for_all()
}
