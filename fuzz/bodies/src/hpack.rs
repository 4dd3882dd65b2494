//! The rewriter of the `:authority` header in HTTP/2 frames.

use quorate_shell::fuzzing::rewrite_authorities;

use crate::http2::PREFACE;
use crate::memory::bounded;

/// The longest frame that the rewriter may hold back, with its header.
const FRAME_MAX: usize = 9 + (16 << 10);

/// The first byte is the size of the pieces, and the rest are frames. The output must not depend on the pieces,
/// must keep the position of every byte, and must need no second rewrite.
pub fn run(input: &[u8]) {
    let Some((size, frames)) = input.split_first() else { return };
    let bytes = [PREFACE, frames].concat();
    let whole = bounded(bytes.len(), || rewrite_authorities(&bytes, bytes.len()));
    assert_eq!(rewrite_authorities(&bytes, usize::from(*size) + 1), whole);
    assert!(whole.len() <= bytes.len() && bytes.len() - whole.len() < FRAME_MAX);
    assert_eq!(rewrite_authorities(&whole, whole.len()), whole);

    // Only the payloads of HEADERS frames may change.
    let mut at = PREFACE.len();
    while let Some(header @ [a, b, c, kind, ..]) = whole.get(at..at + 9) {
        assert_eq!(header, &bytes[at..at + 9]);
        let end = at + 9 + (usize::from(*a) << 16 | usize::from(*b) << 8 | usize::from(*c));
        let payload = at + 9..end.min(whole.len());
        assert!(*kind == 1 || whole[payload.clone()] == bytes[payload]);
        at = end;
    }
}
