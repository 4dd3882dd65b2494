//! The random 128-bit identifiers of a data directory and of a cluster.

use core::{array, fmt};

use serde::{Deserialize, Serialize};
use sha1::{Digest as _, Sha1};

/// The permanent random ID of a data directory, by which peers detect that it was wiped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Incarnation([u8; 16]);

/// The random ID of a cluster, which distinguishes two clusters with the same initial members and
/// token. The leader writes it to the log once all members run Quorate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Nonce([u8; 16]);

impl Incarnation {
    /// Creates an incarnation from the platform's entropy.
    pub fn new(entropy: &[u8; 32]) -> Self {
        Self(array::from_fn(|at| entropy[at]))
    }

    pub(crate) const fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    pub(crate) const fn bytes(self) -> [u8; 16] {
        self.0
    }

    /// Parses 32 hexadecimal digits.
    pub fn parse(text: &str) -> Option<Self> {
        parse_hex(text).map(Self)
    }
}

impl Nonce {
    /// Creates a nonce from the platform's entropy.
    pub fn new(entropy: &[u8; 32]) -> Self {
        // The incarnation comes from the same entropy, so hash it to get a different value.
        let hash = Sha1::new().chain_update(entropy).chain_update(b"nonce").finalize();
        Self(array::from_fn(|at| hash[at]))
    }

    /// Parses 32 hexadecimal digits.
    pub fn parse(text: &str) -> Option<Self> {
        parse_hex(text).map(Self)
    }
}

fn parse_hex(text: &str) -> Option<[u8; 16]> {
    if text.len() != 32 || !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    u128::from_str_radix(text, 16).ok().map(u128::to_be_bytes)
}

impl fmt::Display for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}

impl fmt::Display for Nonce {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;

    use super::*;

    #[test]
    fn incarnation_and_nonce_round_trip_through_text() {
        let entropy = [0x0f; 32];
        let incarnation = Incarnation::new(&entropy);
        let nonce = Nonce::new(&entropy);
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
