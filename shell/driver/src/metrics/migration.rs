//! The metrics of a migration from etcd.

use prometheus::IntGauge;
use quorate_core::interface::View;

use super::MetricFactory;

pub(super) struct MigrationGauges {
    is_migrating: IntGauge,
    remaining: IntGauge,
}

impl MigrationGauges {
    pub(super) fn new(factory: &MetricFactory<'_>) -> Self {
        Self {
            is_migrating: factory
                .gauge("quorate_migrating", "1 while the way back to etcd is open."),
            remaining: factory.gauge(
                "quorate_migration_remaining_members",
                "Members of a migrating cluster that are not known to run Quorate.",
            ),
        }
    }

    pub(super) fn update(&self, view: &View) {
        let status = view.migration();
        self.is_migrating.set(status.is_some().into());
        self.remaining.set(status.map_or(0, |status| status.remaining().count() as i64));
    }
}
