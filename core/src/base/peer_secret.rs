//! The secret by which members recognize each other at the peer port, while clients need a login or
//! a certificate.
//!
//! Only its hash is replicated. A member sends the secret on each call to a listed peer URL, and a
//! member that lacks it borrows it from such a call. So the proof of membership is to be reachable at
//! a listed URL.

use alloc::string::String;
use core::fmt;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

const LEN: usize = 32;

fn decode(text: &str) -> Option<[u8; LEN]> {
    BASE64_URL_SAFE_NO_PAD.decode(text).ok()?.try_into().ok()
}

/// The SHA-256 of a peer secret. Anyone may see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct SecretHash([u8; LEN]);

impl SecretHash {
    /// The hash of no secret. A forced start logs it, because the removed members know the secret.
    pub const REVOKED: Self = Self([0; LEN]);
}

impl From<SecretHash> for String {
    fn from(hash: SecretHash) -> Self {
        BASE64_URL_SAFE_NO_PAD.encode(hash.0)
    }
}

impl TryFrom<String> for SecretHash {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        decode(&text).map(Self).ok_or("not the hash of a peer secret")
    }
}

/// The replicated record of the peer secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SecretRecord {
    /// The hash of the secret.
    pub hash: SecretHash,
    /// Whether members refuse a caller without the secret, while they restrict their clients.
    pub is_enforced: bool,
}

/// A peer secret.
///
/// Its serialized form has only the hash, so no recording has the secret. Every decision must
/// therefore depend only on the hash.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct PeerSecret {
    #[serde(skip)]
    bytes: [u8; LEN],
    hash: SecretHash,
}

impl PeerSecret {
    /// The secret with these bytes, which come from the platform's source of randomness.
    pub fn new(bytes: [u8; LEN]) -> Self {
        Self { bytes, hash: SecretHash(Sha256::digest(bytes).into()) }
    }

    /// Returns the hash.
    pub const fn hash(&self) -> SecretHash {
        self.hash
    }

    /// The secret itself, for its file and its header.
    pub(crate) fn to_text(self) -> String {
        BASE64_URL_SAFE_NO_PAD.encode(self.bytes)
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        decode(text).map(Self::new)
    }

    /// Whether a member that `holds` a secret, or none, takes this loan instead. `record` is the
    /// latest that the member knows, and `is_current` says that the member has caught up.
    ///
    /// Anyone can offer a loan. A member that cannot check it needs one all the same to catch up, and
    /// only sends it. A wrong one does no harm, because the next call of a real peer replaces it.
    pub(crate) fn replaces(
        self,
        holds: Option<Self>,
        record: Option<SecretRecord>,
        is_current: bool,
    ) -> bool {
        let Some(SecretRecord { hash, is_enforced }) = record else { return true };
        plant!(BorrowAnySecret, return true);
        // An enforced secret changes only while its leader has no peers.
        let is_final = is_current || is_enforced && holds.is_some_and(|held| held.hash == hash);
        self.hash == hash || !is_final
    }
}

impl PartialEq for PeerSecret {
    fn eq(&self, other: &Self) -> bool {
        self.hash == other.hash
    }
}

impl Eq for PeerSecret {}

impl fmt::Debug for PeerSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PeerSecret").finish_non_exhaustive()
    }
}

/// What a running member tells its leader about the secret, in its response to `GET /members`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SecretReport {
    /// Whether a caller can reach its peer port without a certificate that only members have.
    pub(crate) admits_strangers: bool,
    /// The hash of the secret in its file.
    pub(crate) saved: Option<SecretHash>,
}

/// What a view says about the secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SecretStatus {
    /// The secret that the member sends.
    pub(crate) held: Option<PeerSecret>,
    /// The hash of the secret that callers must show.
    pub(crate) required: Option<SecretHash>,
    /// Whether the member is too new to know the secret that its cluster requires. It then serves no
    /// repair, which is the only route that gives keys to a caller unasked by a leader.
    pub(crate) withholds_records: bool,
    /// `None` until the member runs.
    pub(crate) report: Option<SecretReport>,
    /// Why the peer port is open although clients are restricted, or why no member can be added.
    pub(crate) obstacle: Option<SecretObstacle>,
}

/// A problem with the secret, for the log and the status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SecretObstacle {
    /// Continues a sentence whose subject is the member.
    pub(crate) problem: String,
    pub(crate) remedy: String,
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;

    #[test]
    fn only_the_text_form_has_the_secret() {
        let secret = PeerSecret::new([171; LEN]);
        assert_eq!(PeerSecret::parse(&secret.to_text()).unwrap().bytes, secret.bytes);
        assert_eq!(PeerSecret::parse(&secret.to_text()[1..]), None);
        let copy: PeerSecret = postcard::from_bytes(&postcard::to_vec(&secret).unwrap()).unwrap();
        assert_eq!((copy.hash(), copy.bytes), (secret.hash(), [0; LEN]));
        assert_eq!(format!("{secret:?}"), "PeerSecret { .. }");
    }

    #[test]
    fn wrong_loan_is_taken_only_by_a_member_that_cannot_check_it() {
        let [right, wrong] = [1, 2].map(|byte| PeerSecret::new([byte; LEN]));
        let record = |is_enforced| Some(SecretRecord { hash: right.hash, is_enforced });
        assert!(right.replaces(Some(wrong), record(true), true));
        assert!(wrong.replaces(Some(right), None, true), "the record is not applied yet");
        assert!(wrong.replaces(None, record(true), false), "the record may be outdated");
        assert!(wrong.replaces(Some(right), record(false), false), "a leader may have drawn again");
        assert!(!wrong.replaces(Some(right), record(true), false));
        assert!(!wrong.replaces(None, record(false), true));
    }
}
