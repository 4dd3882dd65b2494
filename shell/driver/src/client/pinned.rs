//! Reserves the history that a slow reader keeps in memory after it was compacted.

use std::sync::Arc;

use quorate_core::api::budget::{Account, BudgetExhausted, Reservation};
use quorate_core::api::v3::cost::PinnedHistory;

use crate::published::PublishedView;

/// The claim of one reader.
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
        Self { published: Arc::clone(published), history, reservation: account.charge(0) }
    }

    /// Reserves what compactions have freed for all others.
    ///
    /// # Errors
    /// It does not fit. The reader must be dropped.
    pub(super) fn check_budget(&mut self) -> Result<(), BudgetExhausted> {
        let bytes = self.published.with_view(|view| self.history.bytes(&view.keys));
        self.reservation.resize(bytes.unwrap_or(0))
    }
}
