//! Prefix-preserving redaction of keys.
//!
//! Each letter and digit is replaced depending on all bytes before it, so two keys keep the length
//! of their common prefix. Slashes and other punctuation stay, which preserves the structure.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;
use core::hash::Hasher as _;

use siphasher::sip::SipHasher13;

/// Kubernetes coordinates compactions through this key. It is not redacted, because the state
/// machine recognizes it by name to exempt it from the quota.
const COMPACT_REV_KEY: &[u8] = b"compact_rev_key";

/// The length of the v2 store's in-order keys. A replay regenerates them, so they stay unchanged.
const IN_ORDER_KEY_LEN: usize = 20;

fn hasher(key: &[u8; 32], domain: u8) -> SipHasher13 {
    let half = key.first_chunk().expect("the key has more than 16 bytes");
    let mut hasher = SipHasher13::new_with_key(half);
    hasher.write_u8(domain);
    hasher
}

/// Redacts a name. `prefix_hash` has already hashed everything before it.
fn substitute(mut prefix_hash: SipHasher13, name: &[u8]) -> Vec<u8> {
    let mut redacted = Vec::with_capacity(name.len());
    let mut last = 0;
    for &byte in name {
        let noise = prefix_hash.finish() >> 8;
        let rotate =
            |first: u8, count: u64| first + ((u64::from(byte - first) + noise) % count) as u8;
        redacted.push(match byte {
            b'0'..=b'9' => rotate(b'0', 10),
            b'a'..=b'z' => rotate(b'a', 26),
            b'A'..=b'Z' => rotate(b'A', 26),
            // UTF-8 continuation bytes. After these lead bytes, not all of them are valid.
            0x80..=0xbf if !matches!(last, 0xe0 | 0xed | 0xf0 | 0xf4) => rotate(0x80, 64),
            _ => byte,
        });
        // In a path, repeated slashes are equivalent to one.
        if (last, byte) != (b'/', b'/') {
            prefix_hash.write_u8(byte);
        }
        last = byte;
    }
    redacted
}

/// Redacts a v3 key.
pub(super) fn key<'a>(secret: &[u8; 32], key: &'a [u8]) -> Cow<'a, [u8]> {
    if key == COMPACT_REV_KEY { key.into() } else { substitute(hasher(secret, 3), key).into() }
}

/// Redacts the end of a range, so that a prefix range stays a prefix range.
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

/// Redacts a path in the v2 store.
pub(super) fn path<'a>(secret: &[u8; 32], path: &'a str) -> Cow<'a, str> {
    match path.strip_prefix("/1") {
        Some(rest) if !rest.is_empty() => {
            let redacted = String::from_utf8(substitute_path(secret, rest.as_bytes()));
            let redacted = redacted.expect("a character is replaced by one of the same length");
            alloc::format!("/1{redacted}").into()
        }
        _ => path.into(),
    }
}

/// Redacts a client's v2 path, which lacks the store's `/1` prefix.
fn substitute_path(secret: &[u8; 32], path: &[u8]) -> Vec<u8> {
    let mut redacted = substitute(hasher(secret, 2), path);
    let mut at = 0;
    for part in path.split(|byte| *byte == b'/') {
        if part.len() == IN_ORDER_KEY_LEN && part.iter().all(u8::is_ascii_digit) {
            redacted[at..at + IN_ORDER_KEY_LEN].copy_from_slice(part);
        }
        at += part.len() + 1;
    }
    redacted
}

/// Redacts the paths in the JSON record of a role: all strings that start with a slash.
pub(super) fn role_permissions(secret: &[u8; 32], record: &[u8]) -> Vec<u8> {
    let mut redacted = record.to_vec();
    let mut at = 0;
    for part in record.split(|byte| *byte == b'"') {
        if part.starts_with(b"/") {
            redacted[at..at + part.len()].copy_from_slice(&substitute_path(secret, part));
        }
        at += part.len() + 1;
    }
    redacted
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
        let redacted = path(&SECRET, "/1/app/_x/00000000000000000042/größe");
        let parts: Vec<&str> = redacted.split('/').collect();
        assert_eq!((parts.len(), parts[1], parts[4]), (6, "1", "00000000000000000042"));
        assert!(parts[3].starts_with('_') && !redacted.contains("app"));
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
            let [one, other] = [one.as_bytes(), other.as_bytes()];
            let [first, second] = [one, other].map(|name| key(&SECRET, name));
            prop_assert_eq!((first.len(), second.len()), (one.len(), other.len()));
            prop_assert_eq!(common_prefix_len(&first, &second), common_prefix_len(one, other));
        }

        #[test]
        fn redacted_prefix_range_covers_the_same_keys(prefix in "[a-z/]{1,6}", rest in "[a-z/]{0,6}", other in "[a-z/]{1,9}") {
            let prefix = prefix.as_bytes();
            let end = prefix_end(prefix).unwrap();
            let start = key(&SECRET, prefix);
            let redacted_end = range_end(&SECRET, prefix, &end);
            for name in [[prefix, rest.as_bytes()].concat(), other.into_bytes()] {
                let redacted = key(&SECRET, &name);
                let in_range = *start <= *redacted && *redacted < *redacted_end;
                prop_assert_eq!(in_range, name.starts_with(prefix));
            }
        }
    }
}
