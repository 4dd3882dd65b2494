//! Charges a slow reader for the compacted history and the replaced v2 keys that it keeps in memory.

use std::sync::Arc;

use quorate_core::api::budget::{Account, BudgetExhausted, Reservation};
use quorate_core::api::v3::cost::PinnedHistory;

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
        let bytes = self.published.with_view(|view| self.history.bytes(view));
        self.reservation.resize(bytes.unwrap_or(0))
    }
}
