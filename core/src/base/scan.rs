//! Searches for bytes eight at a time (SWAR).
//!
//! Encoding and decoding a v2 snapshot spend most of their time looking for the next byte that
//! needs a JSON escape.

const LOW_BITS: u64 = u64::MAX / 0xff;
const HIGH_BITS: u64 = LOW_BITS << 7;

/// Returns the offset of the first match, or the length of `text`. `mask` gets little-endian words,
/// and sets the top bit of each matching byte. Bits after the first match are ignored.
pub(crate) fn first_match(text: &[u8], mask: impl Fn(u64) -> u64) -> usize {
    let first = |word| (mask(word).trailing_zeros() / 8) as usize;
    let (words, rest) = text.as_chunks::<8>();
    for (word, at) in words.iter().zip((0..).step_by(8)) {
        let first = first(u64::from_le_bytes(*word));
        if first < 8 {
            return at + first;
        }
    }
    if rest.is_empty() {
        return text.len();
    }
    if let Some(last) = text.last_chunk() {
        // This word overlaps bytes that were already scanned, and did not match.
        return text.len() - 8 + first(u64::from_le_bytes(*last));
    }
    let mut last = [0; 8];
    last[..rest.len()].copy_from_slice(rest);
    first(u64::from_le_bytes(last)).min(rest.len())
}

pub(crate) fn find(text: &[u8], byte: u8) -> Option<usize> {
    let at = first_match(text, |word| mask_eq(word, byte));
    (at < text.len()).then_some(at)
}

/// Whether any byte satisfies `is_special`. There is no early exit within a chunk, so the loop is
/// vectorized, and beats [`first_match`] on long text without a match.
pub(crate) fn any_byte(text: &[u8], is_special: impl Fn(u8) -> bool) -> bool {
    // The compiler leaves some folds over `bool` scalar, which is fifteen times as slow.
    let mark = |found: u8, byte: &u8| found | u8::from(is_special(*byte));
    let any = |chunk: &[u8]| chunk.iter().fold(0, mark) != 0;
    let (chunks, rest) = text.as_chunks::<32>();
    chunks.iter().any(|chunk| any(chunk)) || any(rest)
}

/// Marks the bytes that equal `byte`.
pub(crate) const fn mask_eq(word: u64, byte: u8) -> u64 {
    mask_lt(word ^ (LOW_BITS * byte as u64), 1)
}

/// Marks the bytes that are less than `limit`, which is at most 128.
pub(crate) const fn mask_lt(word: u64, limit: u8) -> u64 {
    word.wrapping_sub(LOW_BITS * limit as u64) & !word & HIGH_BITS
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn scan_agrees_with_bytewise_search(text in prop::collection::vec(any::<u8>(), 0..80), byte: u8, limit in 0..=128_u8) {
            let at = |found: &dyn Fn(u8) -> bool| text.iter().position(|b| found(*b)).unwrap_or(text.len());
            prop_assert_eq!(first_match(&text, |word| mask_eq(word, byte)), at(&|b| b == byte));
            prop_assert_eq!(first_match(&text, |word| mask_lt(word, limit)), at(&|b| b < limit));
            prop_assert_eq!(find(&text, byte), text.iter().position(|b| *b == byte));
            let both = |word| mask_eq(word, byte) | mask_lt(word, limit);
            prop_assert_eq!(first_match(&text, both), at(&|b| b == byte || b < limit));
            prop_assert_eq!(any_byte(&text, |b| b == byte), text.contains(&byte));
        }
    }
}
