//! The metrics of a running node, for `/v2/stats` and for Prometheus.
//!
//! The loop records notes (log events), messages and disk operations. The ports record requests and
//! bytes. Metrics never affect the node's behavior.

mod capacity;
mod corruption;
mod grpc;
mod health;
mod keys;
mod latency;
mod migration;
mod process;
mod refusals;
mod registry;
mod requests;
mod server;
mod store;
mod transfer;

use std::sync::Mutex;

use prometheus::core::Collector;
use prometheus::{
    Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts,
    Registry, exponential_buckets,
};
use quorate_core::api::budget::Budget;
use quorate_core::api::health::HealthReport;
use quorate_core::api::usage::{Interval, StallKind};
use quorate_core::base::disk::{Op, OpResult};
use quorate_core::base::http::RequestHead;
use quorate_core::base::id::MemberId;
use quorate_core::base::note::Note;
use quorate_core::base::time::{Instant, Now};
use quorate_core::config::Monitoring;
use quorate_core::interface::stats::{MemberStats, RecentStats};
use quorate_core::interface::{View, condition};
use quorate_core::raft::Message;

use crate::concurrency::sync::lock;
use crate::platform::ProcessStats;
use capacity::CapacityMonitor;
pub(crate) use grpc::CallTracker;
use health::HealthMonitor;
pub(crate) use health::ProbeResult;
pub(crate) use keys::GaugeShare;
use latency::{FileKind, LatencyTracker};
use refusals::RefusalMonitor;
pub(crate) use registry::MetricsRegistry;
use requests::RequestMonitor;

/// The content type of the Prometheus text format.
pub(crate) const METRICS_CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

pub(crate) struct NodeMetrics {
    stats: Mutex<MemberStats>,
    latency: Mutex<LatencyTracker>,
    recent: Mutex<RecentStats>,
    pub(crate) capacity: CapacityMonitor,
    pub(crate) health: HealthMonitor,
    pub(crate) refusals: RefusalMonitor,
    pub(crate) requests: RequestMonitor,
    pub(crate) registry: MetricsRegistry,
}

/// The values that are sampled at scrape time.
pub(crate) struct ScrapeInput<'a> {
    pub(crate) view: &'a View,
    pub(crate) watchers: u64,
    pub(crate) process: Option<ProcessStats>,
    /// The storage quota in bytes.
    pub(crate) quota: Option<u64>,
    pub(crate) budget: &'a Budget,
    pub(crate) health: HealthReport,
    pub(crate) certificates: &'a [condition::CertificateSummary],
}

impl NodeMetrics {
    pub(crate) fn new(now: Now, monitoring: Monitoring) -> Self {
        let registry = MetricsRegistry::new();
        Self {
            stats: Mutex::new(MemberStats::new(now)),
            latency: Mutex::default(),
            recent: Mutex::default(),
            capacity: CapacityMonitor::new(&registry.factory(), monitoring.store_memory_limit),
            health: HealthMonitor::default(),
            refusals: RefusalMonitor::new(&registry.factory()),
            requests: RequestMonitor::new(&registry.factory(), monitoring, now.mono),
            registry,
        }
    }

    /// Returns the statistics for `/v2/stats`.
    pub(crate) fn stats(&self) -> MemberStats {
        lock(&self.stats).clone()
    }

    /// Renders the metrics in the Prometheus text format.
    pub(crate) fn encode(&self, input: &ScrapeInput<'_>) -> String {
        self.capacity.update(input.view);
        self.registry.encode(input, lock(&self.stats).leader_changes)
    }

    pub(crate) fn record_note(&self, now: Now, note: &Note) {
        lock(&self.stats).note(now, note);
        lock(&self.recent).note(now.mono, note);
        self.registry.record_note(note);
        if let Note::Applied { last, .. } = note {
            self.requests.record_applied(last.index);
        }
    }

    /// Records an iteration of the event loop that has applied entries.
    pub(crate) fn record_apply(&self, started: Instant, now: Instant) {
        self.registry.server.record_apply(now.since(started), self.requests.settings.slow_apply);
    }

    pub(crate) fn record_sent(&self, now: Now, message: &Message) {
        lock(&self.stats).record_sent(now, message);
        lock(&self.latency).record_sent(now.mono, message);
    }

    pub(crate) fn record_release(&self, peer: MemberId, head: &RequestHead) {
        lock(&self.stats).record_release(peer, head);
    }

    pub(crate) fn record_lost(&self, peer: MemberId) {
        lock(&self.stats).record_lost(peer);
        self.registry.record_lost(peer);
    }

    pub(crate) fn record_received(&self, now: Now, message: &Message) {
        lock(&self.stats).record_received(now, message);
        if let Some(seconds) = lock(&self.latency).record_received(now.mono, message) {
            self.registry.record_round_trip(message.from, seconds);
        }
    }

    pub(crate) fn record_disk_start(&self, now: Now, op: &Op) {
        let written = lock(&self.latency).record_disk_start(now.mono, op);
        if written > 0 {
            self.registry.record_wal_write(written);
        }
    }

    pub(crate) fn record_disk_done(&self, now: Now, done: &OpResult) {
        let Some((kind, started)) = lock(&self.latency).record_disk_done(done.ticket) else {
            return;
        };
        let latency = now.mono.since(started);
        self.registry.record_sync(kind, latency.as_secs_f64());
        if kind == FileKind::Log {
            lock(&self.recent).record_sync(now.mono, latency);
            self.requests.record_stall(StallKind::Sync, Interval::new(started, now.mono));
        }
    }

    /// Returns when the oldest unfinished sync of the log began.
    pub(crate) fn oldest_log_sync(&self) -> Option<Instant> {
        lock(&self.latency).oldest_log_sync()
    }

    /// Records the number of pending requests, and the latency of those that were just completed.
    pub(crate) fn record_responses(
        &self,
        now: Instant,
        pending: usize,
        start_times: impl Iterator<Item = Instant>,
    ) {
        self.registry.pending.set(i64::try_from(pending).unwrap_or(i64::MAX));
        let mut start_times = start_times.peekable();
        if start_times.peek().is_some() {
            let mut recent = lock(&self.recent);
            for started in start_times {
                recent.record_request(now, now.since(started));
            }
        }
    }

    /// Returns the time series of the last minutes, for the status page.
    pub(crate) fn recent(&self, now: Instant) -> condition::RecentSeries {
        lock(&self.recent).series(now)
    }
}

/// Creates Prometheus metrics and registers them. Panics if a name is invalid or used twice, which
/// would be a bug in this crate.
pub(crate) struct MetricFactory<'a>(pub(crate) &'a Registry);

impl MetricFactory<'_> {
    fn register<M: Collector + Clone + 'static>(&self, metric: prometheus::Result<M>) -> M {
        let metric = metric.expect("the name is valid");
        self.0.register(Box::new(metric.clone())).expect("the name is unique");
        metric
    }

    pub(crate) fn gauge(&self, name: &str, help: &str) -> IntGauge {
        self.register(IntGauge::new(name, help))
    }

    fn gauges(&self, name: &str, help: &str, labels: &[&str]) -> IntGaugeVec {
        self.register(IntGaugeVec::new(Opts::new(name, help), labels))
    }

    fn counter(&self, name: &str, help: &str) -> IntCounter {
        self.register(IntCounter::new(name, help))
    }

    pub(crate) fn counters(&self, name: &str, help: &str, labels: &[&str]) -> IntCounterVec {
        self.register(IntCounterVec::new(Opts::new(name, help), labels))
    }

    /// Creates a histogram with etcd's buckets for disk latency.
    fn disk_latency(&self, name: &str, help: &str) -> Histogram {
        self.histogram(name, help, doubling_buckets(0.001, 14))
    }

    fn histogram(&self, name: &str, help: &str, buckets: Vec<f64>) -> Histogram {
        self.register(Histogram::with_opts(HistogramOpts::new(name, help).buckets(buckets)))
    }

    fn histograms(
        &self,
        name: &str,
        help: &str,
        buckets: Vec<f64>,
        labels: &[&str],
    ) -> HistogramVec {
        self.register(HistogramVec::new(HistogramOpts::new(name, help).buckets(buckets), labels))
    }
}

/// Returns `count` bucket bounds that double, starting at `first` seconds, as in etcd.
fn doubling_buckets(first: f64, count: usize) -> Vec<f64> {
    exponential_buckets(first, 2.0, count).expect("the first bound and the count are positive")
}

/// Overwrites a counter with a total that is maintained elsewhere.
fn set_counter(counter: &IntCounter, total: u64) {
    counter.reset();
    counter.inc_by(total);
}
