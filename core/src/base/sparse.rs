//! A serde adapter that stores bytes without their trailing zeros.
//!
//! Recordings redact content by zeroing it, so that all lengths stay the same.

use bytes::{Bytes, BytesMut};
use serde::{Deserialize as _, Deserializer, Serialize as _, Serializer};

/// An upper bound on the decoded length, larger than any input that a member accepts.
const MAX_LEN: usize = 1 << 32;

pub(crate) fn serialize<S: Serializer>(bytes: &Bytes, to: S) -> Result<S::Ok, S::Error> {
    let end = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    (bytes.len(), bytes.slice(..end)).serialize(to)
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Bytes, D::Error> {
    let (len, content) = <(usize, Bytes)>::deserialize(from)?;
    if len == content.len() {
        return Ok(content);
    }
    if !(content.len()..=MAX_LEN).contains(&len) {
        return Err(serde::de::Error::custom("the length does not match the content"));
    }
    let mut bytes = BytesMut::zeroed(len);
    bytes[..content.len()].copy_from_slice(&content);
    Ok(bytes.freeze())
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use serde::{Deserialize, Serialize};

    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct SparseBytes(#[serde(with = "super")] Bytes);

    #[test]
    fn trailing_zeros_are_not_stored() {
        for (bytes, max_len) in [(vec![0; 5000], 4), (vec![7; 500], 504), (vec![], 2)] {
            let value = SparseBytes(bytes.into());
            let written = postcard::to_vec(&value).unwrap();
            assert!(written.len() <= max_len, "{} bytes", written.len());
            assert_eq!(postcard::from_bytes::<SparseBytes>(&written).unwrap(), value);
        }
        let too_long = postcard::to_vec(&(usize::MAX, Bytes::new())).unwrap();
        assert!(postcard::from_bytes::<SparseBytes>(&too_long).is_err());
    }
}
