//! The key ranges that `--prefix` and `--from-key` select.

use bytes::Bytes;

/// The end of a range that has all keys from its start on. As a start, it precedes all keys.
pub(super) const OPEN_END: &[u8] = &[0];

/// Returns the range of all keys from `key` on.
pub(super) fn open_range(key: &Bytes) -> (Bytes, Bytes) {
    (if key.is_empty() { OPEN_END.into() } else { key.clone() }, OPEN_END.into())
}

/// Returns the range of all keys that begin with `prefix`.
pub(super) fn prefix_range(prefix: &Bytes) -> (Bytes, Bytes) {
    (open_range(prefix).0, prefix_end(prefix))
}

/// Returns the first key after all that begin with `prefix`.
pub(super) fn prefix_end(prefix: &[u8]) -> Bytes {
    match prefix.iter().rposition(|byte| *byte < u8::MAX) {
        Some(last) => [&prefix[..last], &[prefix[last] + 1]].concat().into(),
        None => OPEN_END.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_end_carries_over_the_largest_byte() {
        assert_eq!(prefix_end(b"a/"), "a0");
        assert_eq!(prefix_end(b"a\xff\xff"), "b");
        assert_eq!(prefix_end(b"\xff"), OPEN_END);
        assert_eq!(prefix_range(&Bytes::new()), (OPEN_END.into(), OPEN_END.into()));
    }
}
