//! Fuzzes the decoders of v3 requests and responses, and of their gRPC and JSON streams.

use bytes::Bytes;
use quorate_core::api::v3::gzip::GzipMessage;
use quorate_core::api::v3::json::Splitter;
use quorate_core::api::v3::{RpcMethod, RpcRequest, RpcResponse, Status, check, frame};

use crate::memory::with_alloc_limit;

const MAX_MESSAGE_BYTES: usize = 1 << 20;

const GZIP_HEADER: &[u8] = b"\x1f\x8b\x08\0\0\0\0\0\0\0";

/// The first byte selects the decoder. The second is the method, or a stream's chunk size.
pub fn run(input: &[u8]) {
    let [kind, selector, rest @ ..] = input else { return };
    let method = RpcMethod::ALL[usize::from(*selector) % RpcMethod::ALL.len()];
    let size = usize::from(*selector).max(1);
    // The input is also tried as the data of a compressed message.
    for message in [rest, &[GZIP_HEADER, rest].concat()] {
        let Ok(compressed) = GzipMessage::parse(message, MAX_MESSAGE_BYTES) else { continue };
        assert!(compressed.size() <= MAX_MESSAGE_BYTES);
        let len = compressed.decompress().map(|message| message.len());
        assert!(len.is_err() || len == Ok(compressed.size()), "the announced size must be true");
    }
    drop(with_alloc_limit(rest.len(), || {
        RpcResponse::decode(method, Bytes::copy_from_slice(rest))
    }));
    match kind % 4 {
        0 => check_request(rest.len(), || RpcRequest::decode(method, Bytes::copy_from_slice(rest))),
        1 => check_request(rest.len(), || RpcRequest::from_json(method, rest)),
        2 => {
            let messages = |size| {
                let mut reader = frame::FrameReader::new(MAX_MESSAGE_BYTES);
                with_alloc_limit(rest.len(), || read_messages(rest, size, |data| reader.read(data)))
            };
            assert_eq!(messages(size), messages(usize::MAX), "the chunk size must not matter");
        }
        _ => {
            let mut splitter = Splitter::new(MAX_MESSAGE_BYTES);
            drop(with_alloc_limit(rest.len(), || {
                read_messages(rest, size, |data| splitter.read(data))
            }));
        }
    }
}

/// Asserts that a decoded request round-trips through protobuf and JSON.
fn check_request(len: usize, read: impl FnOnce() -> Result<RpcRequest, Status>) {
    let Ok(request) = with_alloc_limit(len, read) else { return };
    let method = request.method();
    let encoded = request.encode();
    assert_eq!(encoded.len(), request.encoded_len());
    assert_eq!(RpcRequest::decode(method, encoded.into()).as_ref(), Ok(&request));
    assert_eq!(RpcRequest::from_json(method, &request.to_json()).as_ref(), Ok(&request));
    // Validation may fail, but only with bounded memory.
    drop(with_alloc_limit(len, || check::fields(&request, &check::RequestLimits::default())));
}

/// Reads all messages in a stream, up to the first error.
fn read_messages(
    stream: &[u8],
    size: usize,
    mut read: impl FnMut(&mut Bytes) -> Result<Option<Bytes>, Status>,
) -> (Vec<Bytes>, Option<Status>) {
    let mut messages = Vec::new();
    for chunk in stream.chunks(size) {
        let mut data = Bytes::copy_from_slice(chunk);
        loop {
            match read(&mut data) {
                Ok(Some(message)) => messages.push(message),
                Ok(None) => break,
                Err(status) => return (messages, Some(status)),
            }
        }
        assert!(data.is_empty(), "the chunk must be consumed");
    }
    (messages, None)
}
