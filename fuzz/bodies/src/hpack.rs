//! Fuzzes the rewriter of the `:authority` header in HTTP/2 frames.

use quorate_shell::fuzzing::rewrite_authorities;

use crate::http2::PREFACE;
use crate::memory::with_alloc_limit;

/// The longest frame that the rewriter may hold back, with its header.
const MAX_FRAME_LEN: usize = 9 + (16 << 10);

/// The first byte is the chunk size, and the rest are frames. The output must not depend on the
/// chunk size, must keep every byte's position, and must be unchanged by a second rewrite.
pub fn run(input: &[u8]) {
    let Some((size, frames)) = input.split_first() else { return };
    let bytes = [PREFACE, frames].concat();
    let rewritten = with_alloc_limit(bytes.len(), || rewrite_authorities(&bytes, bytes.len()));
    assert_eq!(rewrite_authorities(&bytes, usize::from(*size) + 1), rewritten);
    assert!(rewritten.len() <= bytes.len() && bytes.len() - rewritten.len() < MAX_FRAME_LEN);
    assert_eq!(rewrite_authorities(&rewritten, rewritten.len()), rewritten);

    // Only the payloads of HEADERS frames may change.
    let mut at = PREFACE.len();
    while let Some(header @ [a, b, c, kind, ..]) = rewritten.get(at..at + 9) {
        assert_eq!(header, &bytes[at..at + 9]);
        let end = at + 9 + (usize::from(*a) << 16 | usize::from(*b) << 8 | usize::from(*c));
        let payload = at + 9..end.min(rewritten.len());
        assert!(*kind == 1 || rewritten[payload.clone()] == bytes[payload]);
        at = end;
    }
}
