//! Charges a slow reader for the compacted history and the replaced v2 keys that it keeps in memory.

use std::sync::Arc;

use quorate_core::api::budget::{Account, BudgetExhausted, Reservation};
use quorate_core::api::v3::cost::PinnedHistory;
use tracing::warn;

use crate::channels::published::PublishedView;

/// The memory reservation for the history that one reader pins.
pub(super) struct HistoryPin {
    published: Arc<PublishedView>,
    history: PinnedHistory,
    reservation: Reservation,
}

impl HistoryPin {
    pub(super) fn new(
        published: &Arc<PublishedView>,
        history: PinnedHistory,
        account: &Account,
    ) -> Self {
        Self { published: Arc::clone(published), history, reservation: account.pins().charge(0) }
    }

    /// Resizes the reservation to the pinned history that has been compacted so far.
    ///
    /// # Errors
    /// The client's budget is exhausted. The reader must then be dropped.
    pub(super) fn check_budget(&mut self) -> Result<(), BudgetExhausted> {
        let Some(view) = self.published.view() else { return Ok(()) };
        self.reservation.set(0);
        if !self.reservation.account().fits(self.history.bytes(&view)) {
            self.history.measure(&view);
        }
        self.reservation.resize(self.history.bytes(&view)).inspect_err(|cause| {
            warn!(
                event = "slow_reader_dropped",
                "ended a backup or a snapshot whose client reads too slowly, because the keys that \
                 were replaced meanwhile take too much memory: {cause}"
            );
        })
    }
}
