//! What tells members and clusters apart beyond their IDs. IDs are derived from lists and tokens,
//! so the same ID can be made twice.
//!
//! etcd has nothing like it. A member sends it in headers, which etcd ignores. It is never in a key
//! of the v2 store, where it would count in the index.

use core::fmt;

use serde::{Deserialize, Serialize};
use sha1::{Digest as _, Sha1};

use super::boots::{BootHistory, KnownPeer};
use super::version::Version;

/// A random number that a data directory keeps for life. It tells a wiped directory from the one
/// that peers knew.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Incarnation([u8; 16]);

/// A random number that all members of one cluster agree on through its log. It tells two clusters
/// with the same list and token apart. There is one as soon as all members are Quorate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Nonce([u8; 16]);

/// What a member tells its peers about itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Introduction {
    /// The incarnation of its data directory.
    pub incarnation: Option<Incarnation>,
    /// The nonce of its cluster, once it knows it.
    pub nonce: Option<Nonce>,
    /// The version of its server, the only part that etcd sends too. Only read here: a member sends
    /// its own with its other versions.
    pub server: Option<Version>,
    /// Whether it can apply requests of the v3 API.
    pub knows_v3: bool,
    /// The starts of its data directory, once it takes part.
    pub boots: Option<BootHistory>,
    /// What it remembers of the receiver.
    pub evidence: Option<KnownPeer>,
}

/// Contents of the identity file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// Drawn when the directory was created.
    pub incarnation: Incarnation,
    /// The starts of the directory.
    pub boots: BootHistory,
    /// Whether the member is *behind*: it has lost something that it had promised, and does not
    /// count until it is brought back.
    pub behind: bool,
}

impl Incarnation {
    /// The incarnation made of random bytes from the platform's entropy.
    pub fn new(entropy: &[u8; 32]) -> Self {
        let mut bytes = [0; 16];
        bytes.copy_from_slice(&entropy[..16]);
        Self(bytes)
    }

    pub(crate) const fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    pub(crate) const fn bytes(self) -> [u8; 16] {
        self.0
    }

    /// Reads the text form: 32 hexadecimal digits.
    pub fn parse(text: &str) -> Option<Self> {
        parse(text).map(Self)
    }
}

impl Nonce {
    /// The nonce made of random bytes from the platform's entropy.
    pub fn new(entropy: &[u8; 32]) -> Self {
        // The incarnation is made of the same entropy, so a hash makes the nonce differ from it.
        let mut hash = Sha1::new();
        hash.update(entropy);
        hash.update(b"nonce");
        let mut bytes = [0; 16];
        bytes.copy_from_slice(&hash.finalize()[..16]);
        Self(bytes)
    }

    /// Reads the text form: 32 hexadecimal digits.
    pub fn parse(text: &str) -> Option<Self> {
        parse(text).map(Self)
    }
}

fn parse(text: &str) -> Option<[u8; 16]> {
    if text.len() != 32 || !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    u128::from_str_radix(text, 16).ok().map(u128::to_be_bytes)
}

fn write(bytes: [u8; 16], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    write!(f, "{:032x}", u128::from_be_bytes(bytes))
}

impl fmt::Display for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write(self.0, f)
    }
}

impl fmt::Display for Nonce {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write(self.0, f)
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;

    use super::*;

    #[test]
    fn incarnation_and_nonce_round_trip_through_text() {
        let entropy = [0x0f; 32];
        let (incarnation, nonce) = (Incarnation::new(&entropy), Nonce::new(&entropy));
        assert_eq!(Incarnation::parse(&incarnation.to_string()), Some(incarnation));
        assert_eq!(Nonce::parse(&nonce.to_string()), Some(nonce));
        assert_ne!(incarnation.to_string(), nonce.to_string());
        for bad in
            ["", "0f", "+0000000000000000000000000000000", "0g0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f"]
        {
            assert_eq!(Nonce::parse(bad), None, "{bad}");
        }
    }
}
