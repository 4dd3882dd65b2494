//! The random 128-bit identifiers of a data directory and of a cluster.

use alloc::format;
use alloc::string::String;
use core::{array, fmt};

use serde::{Deserialize, Serialize};
use sha1::{Digest as _, Sha1};

use crate::base::time::WallTime;
use crate::base::time::rfc3339::Rfc3339;

/// The end of a nonce that has its time of creation. Those of earlier releases are wholly random.
const TIME_MARK: [u8; 4] = *b"time";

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

    /// Like [`Self::new`], with 64 random bits and the time in seconds. The time helps an operator to
    /// tell two clusters apart. Clocks can be wrong, so no decision depends on it.
    pub(crate) fn created_at(entropy: &[u8; 32], now: WallTime) -> Self {
        let Self(mut bytes) = Self::new(entropy);
        if let Ok(seconds) = u32::try_from(now.unix_nanos() / 1_000_000_000) {
            bytes[8..12].copy_from_slice(&seconds.to_be_bytes());
            bytes[12..].copy_from_slice(&TIME_MARK);
        }
        Self(bytes)
    }

    /// ` (formed TIME)`, or nothing if that time is unknown.
    pub(crate) fn describe_age(nonce: Option<Self>) -> String {
        let Some(Self(bytes)) = nonce.filter(|it| it.0.ends_with(&TIME_MARK)) else {
            return String::new();
        };
        let seconds = u32::from_be_bytes(array::from_fn(|at| bytes[8 + at]));
        format!(" (formed {})", Rfc3339(i64::from(seconds) * 1_000_000_000))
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
