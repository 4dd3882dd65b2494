//! Fuzzes the parsers of HTTP/1 request heads, of their headers, and of chunked bodies.

use quorate_core::base::http::framing::BodyFraming;
use quorate_core::base::http::head::{RawHead, find_end, head_len, unfold};
use quorate_core::base::http::websocket;
use quorate_core::peer::headers::{sender_intro, sender_peer_urls, sender_versions};

use crate::memory::with_alloc_limit;

/// The first byte is the chunk size, and the rest is a request.
pub fn run(input: &[u8]) {
    let Some((size, request)) = input.split_first() else { return };
    let size = usize::from(*size) + 1;
    let end = find_end(request, 0);
    let resumed = (0..request.len())
        .step_by(size)
        .find_map(|searched| head_len(&request[..request.len().min(searched + size)], searched));
    assert_eq!(resumed, end.map(|end| end.length), "the chunk size must not matter");
    let Some(end) = end else { return };
    let (text, body) = request.split_at(end.length);
    let mut unfolded = text.to_vec();
    unfold(&mut unfolded);
    assert!(end.folds || unfolded == text, "a folded value must be noticed");
    with_alloc_limit(request.len(), || {
        let Ok(raw) = RawHead::parse(&unfolded) else { return };
        assert_eq!(read_body(raw.body, body, size), read_body(raw.body, body, usize::MAX));
        let head = raw.head();
        drop((sender_intro(&head), sender_peer_urls(&head), sender_versions(&head)));
        if websocket::is_upgrade(&head) {
            drop(websocket::accept(&head));
        }
    });
}

/// Returns the content of a body, and where the next request begins unless the body is malformed.
fn read_body(mut framing: BodyFraming, bytes: &[u8], size: usize) -> (Vec<u8>, Option<usize>) {
    let mut content = Vec::new();
    let read = |chunk| framing.read(chunk, |data| content.extend_from_slice(data)).ok();
    let consumed = bytes.chunks(size).map(read).sum();
    (content, consumed)
}
