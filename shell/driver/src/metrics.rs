//! Counters of a running node, for `/v2/stats` and for Prometheus.
//!
//! The loop reports notes, messages and disk operations. The ports report requests and bytes.
//! Nothing here has an effect on the node.

mod budget;
mod grpc;
mod keys;
mod latency;
mod process;
mod registry;
mod store;

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use quorate_core::api::budget::Budget;
use quorate_core::base::disk::{Op, OpResult};
use quorate_core::base::note::Note;
use quorate_core::base::time::{Instant, Now};
use quorate_core::interface::stats::{MemberStats, RecentStats};
use quorate_core::interface::{View, condition};
use quorate_core::raft::Message;

use crate::platform::ProcessStats;
pub(crate) use grpc::CallTracker;
use latency::{FileKind, LatencyTracker};
pub(crate) use registry::MetricsRegistry;

/// The version of the text format of Prometheus.
pub(crate) const METRICS_CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The counts of one node.
pub(crate) struct NodeMetrics {
    stats: Mutex<MemberStats>,
    latency: Mutex<LatencyTracker>,
    recent: Mutex<RecentStats>,
    pub(crate) registry: MetricsRegistry,
}

/// Values that are looked up when the metrics are requested.
pub(crate) struct ScrapeInput<'a> {
    pub(crate) view: &'a View,
    pub(crate) watchers: u64,
    pub(crate) process: Option<ProcessStats>,
    /// How many bytes the store may take.
    pub(crate) quota: Option<u64>,
    pub(crate) budget: &'a Budget,
}

impl NodeMetrics {
    pub(crate) fn new(now: Now) -> Self {
        Self {
            stats: Mutex::new(MemberStats::new(now)),
            latency: Mutex::default(),
            recent: Mutex::default(),
            registry: MetricsRegistry::new(),
        }
    }

    /// The counts for `/v2/stats`.
    pub(crate) fn stats(&self) -> MemberStats {
        lock(&self.stats).clone()
    }

    /// The text for Prometheus.
    pub(crate) fn encode(&self, input: &ScrapeInput<'_>) -> String {
        self.registry.encode(input, lock(&self.stats).leader_changes)
    }

    pub(crate) fn record_note(&self, now: Now, note: &Note) {
        lock(&self.stats).note(now, note);
        lock(&self.recent).note(now.mono, note);
        self.registry.record_note(note);
    }

    /// Counts a message that is handed to the links.
    pub(crate) fn record_sent(&self, now: Now, message: &Message) {
        lock(&self.stats).sent(now, message);
        lock(&self.latency).record_sent(now.mono, message);
    }

    /// Counts a message that was lost on its way to its peer.
    pub(crate) fn record_lost(&self, peer: quorate_core::base::id::MemberId) {
        lock(&self.stats).lost(peer);
        self.registry.record_lost(peer);
    }

    /// Counts a received message.
    pub(crate) fn record_received(&self, now: Now, message: &Message) {
        lock(&self.stats).received(now, message);
        if let Some(seconds) = lock(&self.latency).record_received(now.mono, message) {
            self.registry.record_round_trip(message.from, seconds);
        }
    }

    /// Notes that the disk starts an operation.
    pub(crate) fn record_disk_start(&self, now: Now, op: &Op) {
        let written = lock(&self.latency).record_disk_start(now.mono, op);
        if written > 0 {
            self.registry.record_wal_write(written);
        }
    }

    /// Notes that the disk has finished an operation.
    pub(crate) fn record_disk_done(&self, now: Now, done: &OpResult) {
        if let Some((kind, seconds)) = lock(&self.latency).record_disk_done(now.mono, done.ticket) {
            self.registry.record_sync(kind, seconds);
            if kind == FileKind::Log {
                lock(&self.recent).synced(now.mono, Duration::from_secs_f64(seconds));
            }
        }
    }

    /// Counts the requests that wait for the node, and those that it has answered, each with the time
    /// since when its client had waited.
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
            start_times.for_each(|started| recent.answered(now, now.since(started)));
        }
    }

    /// The last minutes.
    pub(crate) fn recent(&self, now: Instant) -> condition::RecentSeries {
        lock(&self.recent).series(now)
    }
}

/// Locks a mutex. The counts stay usable after a panic.
fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
