//! Requests of the v3 API, and the streams that carry them.

use bytes::Bytes;
use quorate_core::api::v3::json::Splitter;
use quorate_core::api::v3::{RpcMethod, RpcRequest, Status, check, frame};

use crate::memory::with_alloc_limit;

/// Bytes that a message in a stream may have.
const MAX_MESSAGE_BYTES: usize = 1 << 20;

/// The first byte selects how the rest is read. The second selects the method, or for a stream the
/// size of the pieces in which it arrives.
pub fn run(input: &[u8]) {
    let [kind, selector, rest @ ..] = input else { return };
    let method = RpcMethod::ALL[usize::from(*selector) % RpcMethod::ALL.len()];
    let size = usize::from(*selector).max(1);
    match kind % 4 {
        0 => check_request(rest.len(), || RpcRequest::decode(method, Bytes::copy_from_slice(rest))),
        1 => check_request(rest.len(), || RpcRequest::from_json(method, rest)),
        2 => {
            let messages = |size| {
                let mut reader = frame::FrameReader::new(MAX_MESSAGE_BYTES);
                with_alloc_limit(rest.len(), || read_messages(rest, size, |data| reader.read(data)))
            };
            assert_eq!(messages(size), messages(usize::MAX), "pieces make no difference");
        }
        _ => {
            let mut splitter = Splitter::new(MAX_MESSAGE_BYTES);
            drop(with_alloc_limit(rest.len(), || {
                read_messages(rest, size, |data| splitter.read(data))
            }));
        }
    }
}

/// What was read must read the same once it is printed, in both forms.
fn check_request(len: usize, read: impl FnOnce() -> Result<RpcRequest, Status>) {
    let Ok(request) = with_alloc_limit(len, read) else { return };
    let method = request.method();
    let encoded = request.encode();
    assert_eq!(encoded.len(), request.encoded_len());
    assert_eq!(RpcRequest::decode(method, encoded.into()).as_ref(), Ok(&request));
    assert_eq!(RpcRequest::from_json(method, &request.to_json()).as_ref(), Ok(&request));
    // It may be refused, but at a bounded cost.
    drop(with_alloc_limit(len, || check::fields(&request, &check::RequestLimits::default())));
}

/// All messages in a stream, up to an error.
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
        assert!(data.is_empty(), "all is taken");
    }
    (messages, None)
}
