//! The part of HPACK's Huffman code (RFC 7541, appendix B) that rewriting authorities needs.

/// For each code length in bits: the first code, and the characters with consecutive codes from
/// there. All other characters have longer codes.
const CODES: [(u32, u32, &[u8]); 10] = [
    (5, 0x0, b"012aceiost"),
    (6, 0x14, b" %-./3456789=A_bdfghlmnpru"),
    (7, 0x5c, b":BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz"),
    (8, 0xf8, b"&*,;XZ"),
    (10, 0x3f8, b"!\"()?"),
    (11, 0x7fa, b"'+|"),
    (12, 0xffa, b"#>"),
    (13, 0x1ff8, b"\0$@[]~"),
    (14, 0x3ffc, b"^}"),
    (15, 0x7ffc, b"<`{"),
];

/// The codes of 5, 6, 7 and 8 bits for four letters, which are valid in any host name.
const FILLERS: [u32; 4] = [0b0_0011, 0b10_0011, 0b111_0100, 0b1111_1100];

/// Decodes a string, and returns it with its encoded length in bits. Returns `None` if it is
/// malformed or has characters that are not in [`CODES`].
pub(super) fn decode(encoded: &[u8]) -> Option<(Vec<u8>, usize)> {
    let mut text = Vec::with_capacity(encoded.len() * 2);
    let mut bits = 0;
    let mut code = 0_u32;
    let mut length = 0_u32;
    for bit in encoded.iter().flat_map(|byte| (0..8).rev().map(move |at| (byte >> at) & 1)) {
        (code, length) = (code << 1 | u32::from(bit), length + 1);
        let found = CODES
            .iter()
            .find(|(bits, ..)| *bits == length)
            .and_then(|(_, first, all)| all.get(usize::try_from(code.checked_sub(*first)?).ok()?));
        if let Some(character) = found {
            text.push(*character);
            bits += length as usize;
            (code, length) = (0, 0);
        } else if length > 15 {
            return None;
        }
    }
    // The last byte is padded with ones.
    (length < 8 && code == (1 << length) - 1).then_some((text, bits))
}

/// Overwrites `encoded` with a filler string of exactly `characters` characters and `bits` bits.
/// Returns `None` if no such string exists.
pub(super) fn fill(encoded: &mut [u8], characters: usize, bits: usize) -> Option<()> {
    let mut extra = bits.checked_sub(5 * characters).filter(|extra| *extra <= 3 * characters)?;
    let mut code = 0_u32;
    let mut length = 0;
    let mut bytes = encoded.iter_mut();
    for _ in 0..characters {
        let more = extra.min(3);
        extra -= more;
        (code, length) = (code << (5 + more) | FILLERS[more], length + 5 + more);
        while length >= 8 {
            length -= 8;
            *bytes.next()? = (code >> length) as u8;
        }
    }
    if length > 0 {
        *bytes.next()? = (code << (8 - length)) as u8 | 0xff >> length;
    }
    Some(())
}

#[cfg(test)]
pub(super) fn encode(text: &[u8]) -> Vec<u8> {
    let mut bits = String::new();
    for character in text {
        let found = CODES.iter().find_map(|(length, first, all)| {
            let at = all.iter().position(|known| known == character)?;
            Some(format!("{:0width$b}", first + at as u32, width = *length as usize))
        });
        bits += &found.expect("a character with a short code");
    }
    while !bits.len().is_multiple_of(8) {
        bits.push('1');
    }
    let bytes = bits.as_bytes().chunks(8).map(|byte| str::from_utf8(byte).unwrap());
    bytes.map(|byte| u8::from_str_radix(byte, 2).unwrap()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The examples of RFC 7541, appendix C.
    #[test]
    fn decoder_matches_rfc_7541_examples() {
        let host = b"\xf1\xe3\xc2\xe5\xf2\x3a\x6b\xa0\xab\x90\xf4\xff";
        assert_eq!(decode(host), Some((b"www.example.com".to_vec(), 89)));
        assert_eq!(encode(b"www.example.com"), host);
        assert_eq!(decode(b"\xa8\xeb\x10\x64\x9c\xbf"), Some((b"no-cache".to_vec(), 43)));
        assert_eq!(decode(b"\xff\xff"), None);
        assert_eq!(decode(b"\x00"), None, "the padding must be ones");
    }

    #[test]
    fn fill_preserves_character_and_bit_counts() {
        for text in [&b"http://127.0.0.1:2379"[..], b"/", b"ZZZ;;", b"#[a]=1211211"] {
            let encoded = encode(text);
            let (_, bits) = decode(&encoded).unwrap();
            let mut other = encoded;
            fill(&mut other, text.len(), bits).unwrap();
            let (filled, filled_bits) = decode(&other).unwrap();
            assert_eq!((filled.len(), filled_bits), (text.len(), bits));
            assert!(filled.iter().all(u8::is_ascii_alphabetic));
        }
        assert_eq!(fill(&mut encode(b"#["), 2, 25), None);
    }
}
