//! The metrics of the clients' memory.

use prometheus::{IntCounter, IntGauge};
use quorate_core::api::budget::Budget;

use super::registry::MetricFactory;

/// Copies of the figures of a [`Budget`].
pub(super) struct BudgetMetrics {
    used: IntGauge,
    limit: IntGauge,
    refusals: IntCounter,
}

impl BudgetMetrics {
    pub(super) fn new(factory: &MetricFactory<'_>) -> Self {
        Self {
            used: factory
                .gauge("quorate_client_memory_bytes", "Memory that is reserved for clients."),
            limit: factory
                .gauge("quorate_client_memory_limit_bytes", "Memory that clients may use."),
            refusals: factory.counter(
                "quorate_client_memory_refusals_total",
                "Connections, requests and responses for which that memory had no room.",
            ),
        }
    }

    pub(super) fn update(&self, budget: &Budget) {
        self.used.set(i64::try_from(budget.used()).unwrap_or(i64::MAX));
        self.limit.set(i64::try_from(budget.limit()).unwrap_or(i64::MAX));
        self.refusals.reset();
        self.refusals.inc_by(budget.refusals());
    }
}
