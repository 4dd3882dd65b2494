//! Keeps the request body that a member has been sent, in case that member refuses it unapplied.

use bytes::Bytes;
use quorate_core::api::budget::{Account, Reservation};

/// The longest body that is kept. It is more than etcd recommends for `-max-request-bytes`.
const MAX_BYTES: usize = 16 << 20;

pub(super) struct Replay {
    /// `None` once a part of the body has been dropped.
    data: Option<Vec<u8>>,
    reservation: Reservation,
}

impl Replay {
    pub(super) fn new(account: &Account) -> Self {
        Self { data: Some(Vec::new()), reservation: account.charge(0) }
    }

    /// Keeps the next chunk. Without memory for it, the request has only this attempt.
    pub(super) fn record(&mut self, chunk: &[u8]) {
        let Some(data) = &mut self.data else { return };
        if data.len() + chunk.len() <= MAX_BYTES && self.reservation.grow(chunk.len()).is_ok() {
            data.extend_from_slice(chunk);
        } else {
            self.discard();
        }
    }

    pub(super) fn discard(&mut self) {
        self.data = None;
        self.reservation.release(usize::MAX);
    }

    /// All that has been read from the client, if it was kept.
    pub(super) fn received(&self) -> Option<Bytes> {
        self.data.as_deref().map(Bytes::copy_from_slice)
    }
}
