//! Escapes the long values of a response chunk by chunk, while the client reads them.
//!
//! JSON takes up to six bytes for each byte of a value, so a whole response could exceed a small member's memory.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::base::json::JsonWriter;

/// The bytes of a value that are escaped at a time.
const CHUNK_BYTES: usize = 64 << 10;

/// A value that belongs between two quotation marks of a body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OmittedValue {
    /// The offset of the closing quotation mark.
    at: usize,
    value: Bytes,
}

impl OmittedValue {
    pub(super) const fn is_long(value: &[u8]) -> bool {
        value.len() > CHUNK_BYTES
    }

    /// Writes an empty string in place of the value.
    pub(super) fn write(writer: &mut JsonWriter, value: &Bytes) -> Self {
        writer.string(b"");
        Self { at: writer.len() - 1, value: value.clone() }
    }
}

/// The chunks of a body with its omitted values.
#[derive(Debug)]
pub struct ChunkedBody {
    rest: VecDeque<Segment>,
}

#[derive(Debug)]
enum Segment {
    Json(Bytes),
    Unescaped(Bytes),
}

impl ChunkedBody {
    /// Joins the two fields of a [`KeysReply`](super::KeysReply).
    pub fn new(body: Vec<u8>, omitted: Vec<OmittedValue>) -> Self {
        let (body, mut from) = (Bytes::from(body), 0);
        let mut rest = VecDeque::new();
        for OmittedValue { at, value } in omitted {
            rest.extend([Segment::Json(body.slice(from..at)), Segment::Unescaped(value)]);
            from = at;
        }
        rest.push_back(Segment::Json(body.slice(from..)));
        Self { rest }
    }

    /// The bytes that remain, before they are escaped.
    pub fn unescaped_len(&self) -> usize {
        self.rest.iter().map(|(Segment::Json(it) | Segment::Unescaped(it))| it.len()).sum()
    }
}

impl Iterator for ChunkedBody {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        let mut value = match self.rest.pop_front()? {
            Segment::Json(text) => return Some(text),
            Segment::Unescaped(value) => value,
        };
        let chunk = value.split_to(chunk_len(&value));
        if !value.is_empty() {
            self.rest.push_front(Segment::Unescaped(value));
        }
        Some(JsonWriter::escape(chunk))
    }
}

/// A chunk must not end within a character, whose halves would each be invalid UTF-8.
fn chunk_len(value: &[u8]) -> usize {
    let is_boundary = |at: &usize| value.get(*at).is_none_or(|byte| byte & 0xc0 != 0x80);
    let end = CHUNK_BYTES.min(value.len());
    // No character has more than three continuation bytes.
    (end..end + 3).find(is_boundary).unwrap_or(end + 3)
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use proptest::prelude::*;

    use super::*;

    const CHARACTERS: [&[u8]; 7] =
        [b"<", b"a", b"\x80", b"\xe2\x80", "é".as_bytes(), "\u{2028}".as_bytes(), "😀".as_bytes()];

    proptest! {
        #[test]
        fn chunks_equal_the_whole_text(
            before in 0..8_usize,
            characters in prop::collection::vec(prop::sample::select(&CHARACTERS[..]), 0..12),
        ) {
            let value = Bytes::from([vec![b'x'; CHUNK_BYTES - before], characters.concat()].concat());
            let (mut whole, mut body) = (JsonWriter::default(), JsonWriter::default());
            whole.array([&value; 2], |writer, value| writer.string(value));
            let mut omitted = Vec::new();
            body.array([&value; 2], |writer, value| omitted.push(OmittedValue::write(writer, value)));
            let chunks = Vec::from_iter(ChunkedBody::new(body.into_buffer(), omitted));
            prop_assert!(chunks.concat() == whole.into_buffer());
        }
    }
}
