//! The metrics of corruption checks.

use prometheus::IntGauge;
use quorate_core::interface::View;

use super::MetricFactory;

pub(super) struct CorruptionGauges {
    has_mismatch: IntGauge,
    matched_at: IntGauge,
    confirmed_revision: IntGauge,
}

impl CorruptionGauges {
    pub(super) fn new(factory: &MetricFactory<'_>) -> Self {
        Self {
            has_mismatch: factory.gauge(
                "quorate_hash_mismatch",
                "1 while this member knows of an unresolved mismatch between members.",
            ),
            matched_at: factory.gauge(
                "quorate_hash_check_timestamp_seconds",
                "Unix time at which this member's digest last matched its peers'; 0 if never.",
            ),
            confirmed_revision: factory.gauge(
                "quorate_hash_confirmed_revision",
                "Revision up to which this member's keys equal etcd's during a migration; else 0.",
            ),
        }
    }

    pub(super) fn update(&self, view: &View) {
        let status = &view.status.corruption;
        self.has_mismatch.set(status.has_mismatch().into());
        self.confirmed_revision.set(status.confirmed_revision.unwrap_or(0));
        self.matched_at.set(status.matched_at.map_or(0, |at| at.unix_nanos() / 1_000_000_000));
    }
}
