//! Decodes a text file that a person has saved.

use alloc::borrow::Cow;

/// The bytes are not valid in the encoding with this name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it is not valid {0}; save it as UTF-8")]
pub struct MalformedText(&'static str);

/// Decodes UTF-8, or the UTF-16 that a byte-order mark announces. The text does not include the mark.
///
/// # Errors
/// The bytes are not valid in that encoding.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, MalformedText> {
    let (text, encoding, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    if is_malformed { Err(MalformedText(encoding.name())) } else { Ok(text) }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn byte_order_mark_selects_the_encoding() {
        let marked = "\u{feff}né";
        let little: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in ["né".as_bytes(), marked.as_bytes(), &little, &big] {
            assert_eq!(decode(bytes).as_deref(), Ok("né"));
        }
        assert_eq!(decode(b"n\xe9"), Err(MalformedText("UTF-8")));
        assert_eq!(decode(&little[..3]), Err(MalformedText("UTF-16LE")));
    }
}
