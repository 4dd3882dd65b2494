//! Measures differences in throughput that are below the noise of one run.
//!
//! Two clusters take many short turns, and the result is the median of their ratios. Two processes
//! of one binary can differ by 2 % for as long as they live, so the clusters are replaced often.

use std::error::Error;
use std::rc::Rc;

use super::throughput::{KEYS, WARMUP, cluster};
use super::{Experiment, MeasureResult};
use crate::contender::Contender;
use crate::load::{Load, LoadLimit};
use crate::metric::{Comparison, MetricSpec, MetricUnit};
use crate::request::{RequestKind, V3CallKind};
use crate::servers::BenchCluster;
use crate::settings::BenchSettings;

/// The pairs of clusters in one measurement, and the ratios that each pair yields.
const PAIRS: usize = 9;
const RATIOS_PER_PAIR: usize = 9;
/// A turn lasts for this share of the duration of other experiments.
const TURN_DIVISOR: u32 = 25;

/// A closed loop of one kind of request.
#[derive(Clone, Copy)]
struct Workload {
    name: &'static str,
    title: &'static str,
    kind: RequestKind,
    members: usize,
    in_flight: usize,
}

/// A binary and its flags.
type Server<'a> = (&'a Contender, &'a [String]);

/// The cost of `-trace-requests`, and the comparison with `QUORATE_EARLIER` if that is set.
pub(super) fn all() -> Vec<Experiment> {
    let single = Workload::all().into_iter().filter(|workload| workload.members == 1);
    let tracing = single.map(|workload| {
        workload.experiment("tracing", "to -trace-requests", move |contender, settings| {
            let [on, off] = [true, false].map(|is_on| [format!("--trace-requests={is_on}")]);
            workload.loss((contender, &on), (contender, &off), settings)
        })
    });
    let mut all: Vec<Experiment> = tracing.collect();
    if let Some(earlier) = Contender::earlier_release().map(Rc::new) {
        all.extend(Workload::all().map(|workload| {
            let earlier = Rc::clone(&earlier);
            workload.experiment("earlier", "since the earlier release", move |now, settings| {
                workload.loss((now, &[]), (&earlier, &[]), settings)
            })
        }));
    }
    all
}

impl Workload {
    fn all() -> [Self; 10] {
        use RequestKind::V3;
        use V3CallKind::{Get, LargePut, Put, SerializableGet, Txn};
        [
            ("v3-put-1", "v3, put", V3(Put), 1, 256),
            ("v3-serializable-get", "v3, serializable get", V3(SerializableGet), 1, 256),
            ("v3-get-1", "v3, linearizable get", V3(Get), 1, 256),
            ("v2-put-1", "v2, PUT", RequestKind::Put, 1, 256),
            ("v2-get", "v2, GET", RequestKind::Get, 1, 256),
            ("v3-put-3", "v3, put", V3(Put), 3, 256),
            ("v3-put-4k", "v3, put of 4 KiB", V3(LargePut), 3, 64),
            ("v3-txn", "v3, compare-and-put", V3(Txn), 3, 64),
            ("v3-get-3", "v3, linearizable get", V3(Get), 3, 64),
            ("v2-put-3", "v2, PUT", RequestKind::Put, 3, 256),
        ]
        .map(|(name, title, kind, members, in_flight)| Self {
            name,
            title,
            kind,
            members,
            in_flight,
        })
    }

    fn experiment(
        self,
        prefix: &str,
        cause: &str,
        measure: impl Fn(&Contender, &BenchSettings) -> MeasureResult + 'static,
    ) -> Experiment {
        let Self { name, title, members, .. } = self;
        let title = format!("{title}, {}: throughput lost {cause}, in %", cluster(members));
        let row = MetricSpec::new(title, MetricUnit::Number, Comparison::None);
        Experiment::new(format!("{prefix}-{name}"), vec![row], measure)
    }

    /// By how many percent `subject` is slower than `control`.
    fn loss(
        self,
        subject: Server<'_>,
        control: Server<'_>,
        settings: &BenchSettings,
    ) -> MeasureResult {
        let load = Load { kind: self.kind, concurrency: self.in_flight, keys: 0..KEYS };
        let rate = |servers: &BenchCluster, duration| {
            load.run(&servers.addresses(), LoadLimit::Elapsed(duration)).map(|run| run.rate())
        };
        let turn = settings.duration / TURN_DIVISOR;
        let mut ratios = Vec::new();
        for _ in 0..PAIRS {
            let [subject, control] = [self.start(subject)?, self.start(control)?];
            for servers in [&subject, &control] {
                rate(servers, WARMUP.min(2 * turn))?;
            }
            for _ in 0..RATIOS_PER_PAIR {
                // The symmetric order cancels a drift of the machine.
                let mut rates = [0.0; 4];
                for (result, servers) in
                    rates.iter_mut().zip([&subject, &control, &control, &subject])
                {
                    *result = rate(servers, turn)?;
                }
                ratios.push((rates[0] + rates[3]) / (rates[1] + rates[2]));
            }
        }
        ratios.sort_by(f64::total_cmp);
        Ok(vec![100.0 * (1.0 - ratios[ratios.len() / 2])])
    }

    /// Starts a cluster, and writes the keys.
    fn start(self, (contender, flags): Server<'_>) -> Result<BenchCluster, Box<dyn Error>> {
        let put =
            if self.kind.is_v3() { RequestKind::V3(V3CallKind::Put) } else { RequestKind::Put };
        let (mut servers, _) = BenchCluster::start(contender, self.members, flags)?;
        servers.await_serving(put)?;
        Load::fill(put, &servers.addresses(), 0..KEYS)?;
        Ok(servers)
    }
}
