//! The metrics of the clients' memory.

use prometheus::{IntCounter, IntGauge};
use quorate_core::api::budget::Budget;

use super::metrics::Maker;

/// Copies of the figures of a [`Budget`].
pub(super) struct BudgetUsage {
    used: IntGauge,
    limit: IntGauge,
    refusals: IntCounter,
}

impl BudgetUsage {
    pub(super) fn new(make: &Maker<'_>) -> Self {
        Self {
            used: make.gauge("quorate_client_memory_bytes", "Memory that is reserved for clients."),
            limit: make.gauge("quorate_client_memory_limit_bytes", "Memory that clients may use."),
            refusals: make.counter(
                "quorate_client_memory_refusals_total",
                "Connections, requests and responses for which that memory had no room.",
            ),
        }
    }

    pub(super) fn take(&self, budget: &Budget) {
        self.used.set(i64::try_from(budget.used()).unwrap_or(i64::MAX));
        self.limit.set(i64::try_from(budget.limit()).unwrap_or(i64::MAX));
        self.refusals.reset();
        self.refusals.inc_by(budget.refusals());
    }
}
