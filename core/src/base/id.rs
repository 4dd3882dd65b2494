//! The IDs of members, clusters, log entries and requests.
//!
//! As in etcd, member and cluster IDs are 64-bit numbers, printed in lower-case hexadecimal without
//! leading zeros. They are hashes, so members with the same `-initial-cluster` agree on them
//! without a protocol.

use alloc::string::ToString;
use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};
use sha1::{Digest as _, Sha1};

use super::url::Url;

/// Identifies a member within its cluster. Zero is never a member.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct MemberId(pub u64);

/// Identifies a cluster. The ID is derived from the initial members, and never changes.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct ClusterId(pub u64);

impl MemberId {
    /// Derives the ID of an initial member: SHA-1 over its peer URLs, sorted by text and joined
    /// without separator, followed by the cluster token. The name is not hashed.
    pub fn derive(urls: &[Url], token: &str) -> Self {
        Self(hash_urls(urls, token.as_bytes()))
    }

    /// Derives the ID of a member that is added to a running cluster. The Unix time of the
    /// addition, in decimal seconds, replaces the token.
    pub fn derive_added(urls: &[Url], unix_seconds: i64) -> Self {
        Self(hash_urls(urls, unix_seconds.to_string().as_bytes()))
    }

    /// Parses up to 64 bits of hexadecimal digits in either case. Leading zeros are allowed.
    pub fn parse_hex(text: &str) -> Option<Self> {
        parse_hex(text).map(Self)
    }
}

impl ClusterId {
    /// Derives the ID of the cluster with these initial members, in any order.
    pub fn derive(members: impl IntoIterator<Item = MemberId>) -> Self {
        let mut ids: Vec<MemberId> = members.into_iter().collect();
        ids.sort_unstable();
        let mut hash = Sha1::new();
        for id in ids {
            hash.update(id.0.to_be_bytes());
        }
        Self(first_eight_bytes(hash))
    }

    /// Parses the text form, as [`MemberId::parse_hex`] does.
    pub fn parse_hex(text: &str) -> Option<Self> {
        parse_hex(text).map(Self)
    }
}

fn hash_urls(urls: &[Url], suffix: &[u8]) -> u64 {
    let mut texts: Vec<&str> = urls.iter().map(Url::as_str).collect();
    texts.sort_unstable();
    let mut hash = Sha1::new();
    for text in texts {
        hash.update(text.as_bytes());
    }
    hash.update(suffix);
    first_eight_bytes(hash)
}

fn first_eight_bytes(hash: Sha1) -> u64 {
    hash.finalize().iter().take(8).fold(0, |id, byte| (id << 8) | u64::from(*byte))
}

fn parse_hex(text: &str) -> Option<u64> {
    // from_str_radix would accept a sign.
    if !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    u64::from_str_radix(text, 16).ok()
}

impl fmt::Display for MemberId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(hex(self.0, &mut [0; 16]))
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(hex(self.0, &mut [0; 16]))
    }
}

/// Formats a number much faster than `{:x}`. Every response carries the cluster ID.
pub(crate) fn hex(mut number: u64, digits: &mut [u8; 16]) -> &str {
    let mut start = digits.len();
    while number != 0 || start == digits.len() {
        start -= 1;
        digits[start] = b"0123456789abcdef"[(number & 0xf) as usize];
        number >>= 4;
    }
    str::from_utf8(&digits[start..]).unwrap_or_default()
}

/// The term and index of a log entry. Term 0, index 0 is the position before the first entry.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct LogId {
    /// The term of the entry.
    pub term: u64,
    /// The index of the entry, counted from 1.
    pub index: u64,
}

/// The member that owns a write-ahead log, as recorded in the header of every segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogOwner {
    /// The member.
    pub member: MemberId,
    /// The member's cluster.
    pub cluster: ClusterId,
}

/// Identifies a pending client request. The driver never reuses an ID within a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ClientId(pub u64);

/// Identifies an HTTP call, a DNS lookup or a computation that the driver executes for the core.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CallId(pub u64);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hex_ids_are_parsed_like_etcd() {
        assert_eq!(MemberId::parse_hex("8a0a11c6194fc77"), Some(MemberId(0x08a0_a11c_6194_fc77)));
        assert_eq!(MemberId::parse_hex("00000000000000000AbC"), Some(MemberId(0xabc)));
        assert_eq!(ClusterId::parse_hex("ffffffffffffffff"), Some(ClusterId(u64::MAX)));
        for id in [0, 9, 0xf0, 0x08a0_a11c_6194_fc77, u64::MAX] {
            assert_eq!(MemberId(id).to_string(), alloc::format!("{id:x}"));
            assert_eq!(ClusterId::parse_hex(&ClusterId(id).to_string()), Some(ClusterId(id)));
        }
        for bad in ["", "+1", "-1", "0x1", "g", " 1", "1_0", "10000000000000000", "é"] {
            assert_eq!(MemberId::parse_hex(bad), None, "{bad}");
        }
    }

    #[test]
    fn member_id_depends_on_urls_and_token_but_not_on_order() {
        let url = |text| Url::parse(text).unwrap();
        let [a, b] = ["http://a:1", "http://b:1"].map(url);
        let id = MemberId::derive(&[a.clone(), b.clone()], "1");
        assert_eq!(MemberId::derive(&[b.clone(), a.clone()], "1"), id);
        assert_eq!(MemberId::derive_added(&[b.clone(), a.clone()], 1), id);
        for other in [
            MemberId::derive(&[a.clone(), b.clone()], ""),
            MemberId::derive(core::slice::from_ref(&a), "1"),
            MemberId::derive(&[a, b.clone(), b], "1"),
        ] {
            assert_ne!(other, id);
        }
    }

    proptest::proptest! {
        #[test]
        fn member_id_round_trips_through_text(id in proptest::num::u64::ANY) {
            let text = MemberId(id).to_string();
            proptest::prop_assert_eq!(MemberId::parse_hex(&text), Some(MemberId(id)));
            proptest::prop_assert!(id == 0 || !text.starts_with('0'));
        }
    }
}
