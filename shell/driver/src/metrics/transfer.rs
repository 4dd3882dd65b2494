//! The metrics of the snapshot that a member fetches from its leader.

use prometheus::IntGauge;
use quorate_core::interface::View;

use super::MetricFactory;

pub(super) struct TransferMetrics {
    is_pending: IntGauge,
    received: IntGauge,
    total: IntGauge,
}

impl TransferMetrics {
    pub(super) fn new(factory: &MetricFactory<'_>) -> Self {
        let gauge = |name, help| factory.gauge(&format!("quorate_transfer_{name}"), help);
        Self {
            is_pending: gauge("pending", "1 while this member fetches the leader's snapshot."),
            received: gauge("received_bytes", "Bytes of that snapshot that this member has."),
            total: gauge("size_bytes", "The size of that snapshot."),
        }
    }

    pub(super) fn update(&self, view: &View) {
        // A failed transfer stays in the view, even if the member then catches up from the log.
        let transfer =
            view.status.transfers.incoming().filter(|status| status.index > view.applied);
        self.is_pending.set(transfer.is_some().into());
        self.received.set(transfer.map_or(0, |status| status.received.cast_signed()));
        self.total.set(transfer.map_or(0, |status| status.total.cast_signed()));
    }
}
