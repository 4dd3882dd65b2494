//! Reserves the history that a slow reader keeps in memory after it was compacted.

use std::sync::Arc;

use quorate_core::api::budget::{Account, Exhausted, Reservation};
use quorate_core::api::v3::cost::PinnedHistory;

use crate::published::Published;

/// The claim of one reader.
pub(super) struct Pinned {
    published: Arc<Published>,
    history: PinnedHistory,
    reservation: Reservation,
}

impl Pinned {
    pub(super) fn new(
        published: &Arc<Published>,
        history: PinnedHistory,
        account: &Account,
    ) -> Self {
        Self { published: Arc::clone(published), history, reservation: account.charge(0) }
    }

    /// Reserves what compactions have freed for all others.
    ///
    /// # Errors
    /// It does not fit. The reader must be dropped.
    pub(super) fn review(&mut self) -> Result<(), Exhausted> {
        let bytes = self.published.look(|view| self.history.bytes(&view.keys));
        self.reservation.resize(bytes.unwrap_or(0))
    }
}
