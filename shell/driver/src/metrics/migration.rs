//! The metrics of a migration from etcd.

use prometheus::IntGauge;
use quorate_core::interface::View;

use super::MetricFactory;

pub(super) struct MigrationGauges {
    is_migrating: IntGauge,
    remaining: IntGauge,
    etcd_quota: IntGauge,
}

impl MigrationGauges {
    pub(super) fn new(factory: &MetricFactory<'_>) -> Self {
        Self {
            is_migrating: factory
                .gauge("quorate_migrating", "1 while the way back to etcd is open."),
            etcd_quota: factory.gauge(
                "quorate_migration_etcd_quota_bytes",
                "etcd's default quota, while the way back is open and no quota is set; otherwise 0.",
            ),
            remaining: factory.gauge(
                "quorate_migration_remaining_members",
                "Members of a migrating cluster that are not known to run Quorate.",
            ),
        }
    }

    pub(super) fn update(&self, view: &View) {
        let status = view.migration();
        self.is_migrating.set(status.is_some().into());
        self.etcd_quota.set(status.and_then(|status| status.etcd_quota).unwrap_or(0) as i64);
        self.remaining.set(status.map_or(0, |status| status.remaining().count() as i64));
    }
}
