//! Fuzzes the decoder of a client's WebSocket frames.

use bytes::Bytes;
use quorate_core::base::http::websocket::{WebSocketDecoder, WebSocketEvent};

use crate::memory::with_alloc_limit;

/// The first byte is the chunk size, and the rest are frames.
pub fn run(input: &[u8]) {
    let Some((size, frames)) = input.split_first() else { return };
    let decode = |size| with_alloc_limit(frames.len(), || decode(frames, size));
    assert_eq!(
        decode(usize::from(*size) + 1),
        decode(usize::MAX),
        "the chunk size must not matter"
    );
}

/// Returns the payload and the frames that the server sends, up to a close frame.
fn decode(frames: &[u8], size: usize) -> (Vec<u8>, Vec<Bytes>) {
    let mut decoder = WebSocketDecoder::default();
    let mut payload = Vec::new();
    let mut sent = Vec::new();
    for mut chunk in frames.chunks(size).map(Bytes::copy_from_slice) {
        while let Some(event) = decoder.read(&mut chunk) {
            match event {
                WebSocketEvent::Data(data) => payload.extend(data),
                WebSocketEvent::Reply(pong) => sent.push(pong),
                WebSocketEvent::Close(close) => return (payload, [sent, vec![close]].concat()),
                other => panic!("this target must handle {other:?}"),
            }
        }
        assert!(chunk.is_empty(), "the chunk must be consumed");
    }
    (payload, sent)
}
