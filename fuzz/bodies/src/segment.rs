//! Fuzzes the reader and the verification of v3 segments.

use quorate_core::storage::fuzzing::reencode_segment;

use crate::memory::with_alloc_limit;

/// Asserts that only the encoder's own bytes pass the verification.
pub fn run(input: &[u8]) {
    let Some((encoded, is_intact)) = with_alloc_limit(input.len(), || reencode_segment(input))
    else {
        return;
    };
    assert_eq!(is_intact, encoded == input);
    assert_eq!(reencode_segment(&encoded), Some((encoded, true)), "must round-trip");
}
