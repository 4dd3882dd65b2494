//! What a starting member knows about the [peer secret](crate::base::peer_secret).
//!
//! A member that waits for a repair needs the secret to fetch records, and requires it for its own.

use crate::base::peer_secret::{PeerSecret, SecretHash, SecretRecord, SecretStatus};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct BootSecret {
    /// The secret from the file, or a loan.
    held: Option<PeerSecret>,
    /// The secret in the file.
    pub(crate) saved: Option<PeerSecret>,
    /// The hash that the roster requires.
    pub(crate) roster_hash: Option<SecretHash>,
}

impl BootSecret {
    pub(crate) fn stored(file: Option<PeerSecret>, roster_hash: Option<SecretHash>) -> Self {
        Self { held: file, saved: file, roster_hash }
    }

    pub(crate) fn borrow(&mut self, loan: PeerSecret) {
        let record = self.roster_hash.map(|hash| SecretRecord { hash, is_enforced: true });
        if loan.replaces(self.held, record, false) {
            self.held = Some(loan);
        }
    }

    pub(crate) fn status(self) -> SecretStatus {
        SecretStatus { held: self.held, required: self.roster_hash, ..SecretStatus::default() }
    }
}
