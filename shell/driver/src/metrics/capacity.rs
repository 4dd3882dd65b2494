//! Tracks the growth of the store, and exports its live data, history and memory.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use prometheus::IntGauge;
use quorate_core::api::capacity::{Capacity, CapacityTracker, SAMPLE_INTERVAL, StoreSize};
use quorate_core::base::note::Note;
use quorate_core::base::time::Instant;
use quorate_core::interface::View;

use super::MetricFactory;
use crate::channels::published::PublishedView;
use crate::concurrency::sync::lock;

pub(crate) struct CapacityMonitor {
    tracker: Mutex<CapacityTracker>,
    /// When the next sample is due, in nanoseconds. Only the event loop uses it.
    next_sample: AtomicU64,
    memory_limit: Option<u64>,
    live: IntGauge,
    history: IntGauge,
    memory: IntGauge,
}

impl CapacityMonitor {
    pub(super) fn new(factory: &MetricFactory<'_>, memory_limit: Option<u64>) -> Self {
        let limit = factory.gauge(
            "quorate_store_memory_limit_bytes",
            "Bytes that the store may keep in memory, whatever the quota is; 0 if unknown.",
        );
        limit.set(memory_limit.map_or(0, u64::cast_signed));
        Self {
            tracker: Mutex::default(),
            next_sample: AtomicU64::new(0),
            memory_limit,
            live: factory
                .gauge("quorate_store_live_bytes", "Bytes that the current keys and leases take."),
            history: factory.gauge(
                "quorate_store_history_bytes",
                "Bytes of old versions and tombstones, which a compaction frees.",
            ),
            memory: factory
                .gauge("quorate_store_memory_bytes", "Bytes that count towards the memory limit."),
        }
    }

    /// Samples the size in the view that is about to be replaced, if a sample is due.
    pub(crate) fn record_view(&self, now: Instant, published: &PublishedView) {
        if now.as_nanos() < self.next_sample.load(Ordering::Relaxed) {
            return;
        }
        // A starting member loads its store, which is no growth.
        let size = published.with_view(|view| view.ready.then(|| StoreSize::of(view)));
        if let Some(size) = size.flatten() {
            self.next_sample.store((now + SAMPLE_INTERVAL).as_nanos(), Ordering::Relaxed);
            lock(&self.tracker).record(now, size);
        }
    }

    pub(crate) fn record_note(&self, note: &Note, published: &PublishedView) {
        if matches!(note, Note::StoreFull { .. } | Note::MemoryFull { .. } | Note::StoreHasRoom) {
            lock(&self.tracker).note(note, published.with_view(StoreSize::of).unwrap_or_default());
        }
    }

    pub(crate) fn report(&self, now: Instant, view: &View, quota: Option<u64>) -> Capacity {
        lock(&self.tracker).report(now, view, quota, self.memory_limit)
    }

    /// Updates the gauges for a scrape.
    pub(super) fn update(&self, view: &View) {
        let size = StoreSize::of(view);
        self.live.set(size.live.cast_signed());
        self.history.set(size.total.saturating_sub(size.live).cast_signed());
        self.memory.set(size.memory.cast_signed());
    }
}
