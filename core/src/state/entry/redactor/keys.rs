//! Other names for keys.
//!
//! Each letter and digit is replaced by another one, which depends on all that comes before it. So two
//! names differ from the same place on as before. Everything else stays: slashes and other signs give keys
//! their structure.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;
use core::hash::Hasher as _;

use siphasher::sip::SipHasher13;

/// The key by which the API servers of Kubernetes agree on the next compaction. The quota lets it pass.
const COMPACT_REV_KEY: &[u8] = b"compact_rev_key";

/// How many digits the names have that the v2 store makes up. A replay makes them up again.
const IN_ORDER_KEY_LEN: usize = 20;

/// The bytes that go on with a character beyond ASCII.
const UTF8_CONTINUATION: core::ops::RangeInclusive<u8> = 0x80..=0xbf;

fn hasher(key: &[u8; 32], domain: u8) -> SipHasher13 {
    let half = key.first_chunk().expect("a key is longer");
    let mut hasher = SipHasher13::new_with_key(half);
    hasher.write_u8(domain);
    hasher
}

/// Replaces a name. `prefix_hash` has hashed what comes before it.
fn substitute(mut prefix_hash: SipHasher13, name: &[u8]) -> Vec<u8> {
    let rotate = |byte: u8, first: u8, count: u8, noise: u64| {
        let offset = (u64::from(byte - first) + noise) % u64::from(count);
        first + u8::try_from(offset).unwrap_or_default()
    };
    let mut last = 0;
    name.iter()
        .map(|byte| {
            let noise = prefix_hash.finish() >> 8;
            let other = match *byte {
                b'0'..=b'9' => rotate(*byte, b'0', 10, noise),
                b'a'..=b'z' => rotate(*byte, b'a', 26, noise),
                b'A'..=b'Z' => rotate(*byte, b'A', 26, noise),
                // After some bytes, not all of these are valid.
                0x80..=0xbf if !matches!(last, 0xe0 | 0xed | 0xf0 | 0xf4) => {
                    rotate(*byte, *UTF8_CONTINUATION.start(), 64, noise)
                }
                _ => *byte,
            };
            // A path may have several slashes for one.
            if (last, *byte) != (b'/', b'/') {
                prefix_hash.write_u8(*byte);
            }
            last = *byte;
            other
        })
        .collect()
}

/// Another key for one of the v3 API.
pub(super) fn key<'a>(secret: &[u8; 32], key: &'a [u8]) -> Cow<'a, [u8]> {
    if key == COMPACT_REV_KEY { key.into() } else { substitute(hasher(secret, 3), key).into() }
}

/// The end of a range, so that it still has all keys with a prefix, if it had.
pub(super) fn range_end<'a>(secret: &[u8; 32], start: &[u8], end: &'a [u8]) -> Cow<'a, [u8]> {
    if end.is_empty() || end == b"\0" {
        return end.into();
    }
    if prefix_end(start).as_deref() == Some(end) {
        return prefix_end(&key(secret, start)).unwrap_or_default().into();
    }
    key(secret, end)
}

/// The first key after all those with a prefix.
fn prefix_end(prefix: &[u8]) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|byte| *byte < 0xff)?;
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    Some(end)
}

/// Another path for one of the v2 store.
pub(super) fn path<'a>(secret: &[u8; 32], path: &'a str) -> Cow<'a, str> {
    match path.strip_prefix("/1") {
        Some(rest) if !rest.is_empty() => {
            let other = String::from_utf8(substitute_path(secret, rest.as_bytes()));
            let other = other.expect("a character is replaced by one of the same length");
            alloc::format!("/1{other}").into()
        }
        _ => path.into(),
    }
}

/// Replaces a path of the v2 API, which has no `/1` at its beginning.
fn substitute_path(secret: &[u8; 32], path: &[u8]) -> Vec<u8> {
    let mut other = substitute(hasher(secret, 2), path);
    let mut at = 0;
    for part in path.split(|byte| *byte == b'/') {
        if part.len() == IN_ORDER_KEY_LEN && part.iter().all(u8::is_ascii_digit) {
            other[at..at + IN_ORDER_KEY_LEN].copy_from_slice(part);
        }
        at += part.len() + 1;
    }
    other
}

/// The record of a role with other paths in its permissions: all texts that begin with a slash.
pub(super) fn role_permissions(secret: &[u8; 32], record: &[u8]) -> Vec<u8> {
    let mut other = record.to_vec();
    let mut at = 0;
    for part in record.split(|byte| *byte == b'"') {
        if part.starts_with(b"/") {
            other[at..at + part.len()].copy_from_slice(&substitute_path(secret, part));
        }
        at += part.len() + 1;
    }
    other
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SECRET: [u8; 32] = [9; 32];

    fn common_prefix_len(one: &[u8], other: &[u8]) -> usize {
        one.iter().zip(other).take_while(|(one, other)| one == other).count()
    }

    #[test]
    fn redacted_paths_keep_their_structure() {
        let other = path(&SECRET, "/1/app/_x/00000000000000000042/größe");
        let parts: Vec<&str> = other.split('/').collect();
        assert_eq!((parts.len(), parts[1], parts[4]), (6, "1", "00000000000000000042"));
        assert!(parts[3].starts_with('_') && !other.contains("app"));
        assert_eq!(path(&SECRET, "/1//app"), path(&SECRET, "/1/app").replace("/1/", "/1//"));
        assert_eq!(path(&SECRET, "/0/members"), "/0/members");
        let role = br#"{"role":"r","permissions":{"kv":{"read":["/app/*"],"write":[]}}}"#;
        let role = String::from_utf8(role_permissions(&SECRET, role)).unwrap();
        let app = path(&SECRET, "/1/app/*").replace("/1", "");
        assert_eq!(
            role,
            alloc::format!(
                r#"{{"role":"r","permissions":{{"kv":{{"read":["{app}"],"write":[]}}}}}}"#
            )
        );
    }

    proptest! {
        #[test]
        fn redacted_keys_keep_their_common_prefix_length(one in ".{0,12}", other in ".{0,12}") {
            let (one, other) = (one.as_bytes(), other.as_bytes());
            let (first, second) = (key(&SECRET, one), key(&SECRET, other));
            prop_assert_eq!((first.len(), second.len()), (one.len(), other.len()));
            prop_assert_eq!(common_prefix_len(&first, &second), common_prefix_len(one, other));
        }

        #[test]
        fn redacted_prefix_range_covers_the_same_keys(prefix in "[a-z/]{1,6}", rest in "[a-z/]{0,6}", other in "[a-z/]{1,9}") {
            let prefix = prefix.as_bytes();
            let end = prefix_end(prefix).unwrap();
            let (start, redacted_end) = (key(&SECRET, prefix), range_end(&SECRET, prefix, &end));
            for name in [[prefix, rest.as_bytes()].concat(), other.into_bytes()] {
                let redacted = key(&SECRET, &name);
                let in_range = *start <= *redacted && *redacted < *redacted_end;
                prop_assert_eq!(in_range, name.starts_with(prefix));
            }
        }
    }
}
