//! The metrics of the v2 store, under etcd's names.

use prometheus::{IntCounter, IntCounterVec};
use quorate_core::state::v2::store::{OpCounts, StoreStats};

use super::{MetricFactory, set_counter};

pub(super) struct StoreMetrics {
    reads: IntCounterVec,
    reads_failed: IntCounterVec,
    writes: IntCounterVec,
    writes_failed: IntCounterVec,
    expires: IntCounter,
}

impl StoreMetrics {
    pub(super) fn new(factory: &MetricFactory<'_>) -> Self {
        let counters = |name: &str, help: &str| {
            factory.counters(&format!("etcd_debugging_store_{name}_total"), help, &["action"])
        };
        Self {
            reads: counters("reads", "Reads, with or without a quorum."),
            reads_failed: counters("reads_failed", "Reads of keys that do not exist."),
            writes: counters("writes", "Writes that succeeded."),
            writes_failed: counters("writes_failed", "Writes that the store refused."),
            expires: factory.counter("etcd_debugging_store_expires_total", "Keys that expired."),
        }
    }

    pub(super) fn update(&self, stats: &StoreStats) {
        let set = |counters: &IntCounterVec, action: &str, count: u64| {
            set_counter(&counters.with_label_values(&[action]), count);
        };
        set(&self.reads, "get", stats.gets.success);
        set(&self.reads_failed, "get", stats.gets.fail);
        let StoreStats { sets, deletes, updates, creates, swaps, compared_deletes, .. } = stats;
        for (action, OpCounts { success, fail }) in [
            ("set", sets),
            ("delete", deletes),
            ("update", updates),
            ("create", creates),
            ("compareAndSwap", swaps),
            ("compareAndDelete", compared_deletes),
        ] {
            set(&self.writes, action, *success);
            set(&self.writes_failed, action, *fail);
        }
        set_counter(&self.expires, stats.expired);
    }
}
