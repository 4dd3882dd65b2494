//! Measures the Kubernetes-shaped workload on three members with mutual TLS: first its throughput,
//! then its latency at a fixed rate.
//!
//! Filling a store takes minutes, so each contender's cluster runs through all rounds. It is idle
//! while the others are measured.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::error::Error;
use std::rc::Rc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::throughput::{WARMUP, with_usage};
use super::{Experiment, MeasureResult};
use crate::contender::Contender;
use crate::kubernetes::{self, Objects, Pace};
use crate::load::LoadResult;
use crate::metric::{Comparison, MetricSpec, MetricUnit};
use crate::process::ResourceUsage;
use crate::servers::BenchCluster;
use crate::settings::BenchSettings;

const MEMBERS: usize = 3;
/// A run lasts this many times as long as in other experiments. A shorter run would measure little
/// but its compaction, which slows etcd for several seconds.
const DURATION_FACTOR: u32 = 10;
/// A cluster is idle if it uses less than a tenth of a core, and hardly writes, for this long.
const IDLE_INTERVAL: Duration = Duration::from_millis(400);
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// A run includes the wait for its last responses, so no server reaches the full rate.
const MIN_SUSTAINED_SHARE: f64 = 0.95;

pub(super) type BenchResult<T> = Result<T, Box<dyn Error>>;

/// The state that outlives a round, by the name of the contender.
#[derive(Default)]
struct Session {
    stores: BTreeMap<String, Store>,
    /// The throughput of each contender in each round.
    rates: BTreeMap<String, Vec<f64>>,
}

/// A cluster with all objects.
pub(super) struct Store {
    pub(super) servers: BenchCluster,
    pub(super) objects: Objects,
}

/// Two experiments with one name, because the second needs the results of the first.
pub(super) fn all(settings: &BenchSettings) -> [Experiment; 2] {
    let size = MetricUnit::Bytes.format(store_bytes(settings) as f64);
    let title = format!("Kubernetes workload, {size}, {MEMBERS} members, mutual TLS");
    let throughput = vec![
        MetricSpec::new(
            format!("{title}: requests/s"),
            MetricUnit::Number,
            Comparison::HigherIsBetter,
        ),
        MetricSpec::new("CPU per 100,000 requests", MetricUnit::Seconds, Comparison::LowerIsBetter),
    ];
    let latency = vec![
        MetricSpec::new(
            "a fixed rate, half of the slowest server's: requests/s",
            MetricUnit::Number,
            Comparison::None,
        ),
        completed_rate_row(),
        MetricSpec::new("p50 latency at that rate", MetricUnit::Seconds, Comparison::LowerIsBetter),
        MetricSpec::new("p99 latency at that rate", MetricUnit::Seconds, Comparison::LowerIsBetter),
    ];
    let session = Rc::new(RefCell::new(Session::default()));
    let experiment = |rows, measure: fn(&mut Session, &Contender, &BenchSettings) -> _| {
        let session = session.clone();
        Experiment::new("kubernetes", rows, move |contender, settings| {
            measure(&mut session.borrow_mut(), contender, settings)
        })
        .without_v2()
    };
    [experiment(throughput, Session::throughput), experiment(latency, Session::latency)]
}

const fn store_bytes(settings: &BenchSettings) -> u64 {
    settings.bytes / 2
}

/// Shows in the table whether a round was left out of the latencies.
pub(super) fn completed_rate_row() -> MetricSpec {
    MetricSpec::new("requests/s completed at that rate", MetricUnit::Number, Comparison::None)
}

/// Whether the server has kept up with a fixed rate. Otherwise its queue grows, and its latency
/// measures only the length of the run.
pub(super) fn check_sustained(result: &LoadResult, rate: f64) -> bool {
    let is_sustained = result.rate() >= MIN_SUSTAINED_SHARE * rate;
    if !is_sustained {
        eprint!("(LEFT OUT: the server does not sustain {rate:.0} requests/s) ");
    }
    is_sustained
}

impl Session {
    fn throughput(&mut self, contender: &Contender, settings: &BenchSettings) -> MeasureResult {
        let (result, usage) = self.run(contender, settings, Pace::ClosedLoop)?;
        self.rates.entry(contender.name.clone()).or_default().push(result.rate());
        Ok(vec![result.rate(), usage.cpu * 1e5])
    }

    fn latency(&mut self, contender: &Contender, settings: &BenchSettings) -> MeasureResult {
        let medians = self.rates.values_mut().map(|rates| {
            rates.sort_by(f64::total_cmp);
            f64::midpoint(rates[(rates.len() - 1) / 2], rates[rates.len() / 2])
        });
        let Some(sustained) = medians.min_by(f64::total_cmp) else {
            eprint!("(LEFT OUT: no throughput was measured) ");
            return Ok(Vec::new());
        };
        let rate = sustained / 2.0;
        let (result, _) = self.run(contender, settings, Pace::Rate(rate))?;
        if !check_sustained(&result, rate) {
            return Ok(vec![rate, result.rate()]);
        }
        Ok(vec![rate, result.rate(), result.quantile(0.5), result.quantile(0.99)])
    }

    /// Runs the workload once. Also returns the servers' resource usage per request.
    fn run(
        &mut self,
        contender: &Contender,
        settings: &BenchSettings,
        pace: Pace,
    ) -> BenchResult<(LoadResult, ResourceUsage)> {
        // After a failure, the revisions of the objects are unknown, so the store is not kept.
        let store = self.stores.remove(&contender.name);
        let mut store = store.map_or_else(|| Store::fill(contender, store_bytes(settings)), Ok)?;
        let Store { servers, objects } = &mut store;
        let duration = DURATION_FACTOR * settings.duration;
        let run = || kubernetes::run(&servers.endpoints(), objects, pace, duration);
        let measured = with_usage(servers, run, |result| result.succeeded)?;
        store.await_idle()?;
        self.stores.insert(contender.name.clone(), store);
        Ok(measured)
    }
}

impl Store {
    pub(super) fn fill(contender: &Contender, bytes: u64) -> BenchResult<Self> {
        // The snapshot count is kubeadm's.
        let quota = format!("--quota-backend-bytes={}", 3 * bytes + (5 << 30));
        let flags = [quota, "--snapshot-count=10000".into()];
        let servers = BenchCluster::start_with_tls(contender, MEMBERS, &flags)?;
        let endpoints = servers.endpoints();
        let mut objects = Objects::new(bytes);
        let started = Instant::now();
        kubernetes::create_objects(&endpoints, &mut objects)?;
        eprint!("(loaded in {}) ", MetricUnit::Seconds.format(started.elapsed().as_secs_f64()));
        kubernetes::run(&endpoints, &mut objects, Pace::ClosedLoop, WARMUP)?;
        let store = Self { servers, objects };
        store.await_idle()?;
        Ok(store)
    }

    /// Waits for background work to end, which would otherwise slow the next measurement.
    pub(super) fn await_idle(&self) -> BenchResult<()> {
        let started = Instant::now();
        while started.elapsed() < IDLE_TIMEOUT {
            let before = self.servers.usage()?;
            sleep(IDLE_INTERVAL);
            let ResourceUsage { cpu, written } = self.servers.usage()? - before;
            if cpu < IDLE_INTERVAL.as_secs_f64() / 10.0 && written < 1e6 {
                return Ok(());
            }
        }
        eprint!("(still busy after {IDLE_TIMEOUT:?}, which slows the next measurement) ");
        Ok(())
    }
}
