//! The frames of gRPC: a byte for compression, four bytes for the length, and the message.

use alloc::format;
use alloc::vec::Vec;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use prost::Message;

use super::status::{GrpcCode, Status};
pub use crate::compat::api::v3::frame::*;

/// The media type of requests and answers.
pub const CONTENT_TYPE: &str = "application/grpc";

/// Bytes before each message.
const PREFIX_LEN: usize = 5;
/// The longest answer that clients of etcd accept, in bytes.
const MAX_RESPONSE_BYTES: usize = i32::MAX as usize;

/// Cuts the body of a request into messages.
#[derive(Debug)]
pub struct FrameReader {
    /// Bytes that a message may have.
    limit: usize,
    head: [u8; PREFIX_LEN],
    /// How much of the head has arrived.
    filled: usize,
    /// What has arrived of a message that is not complete.
    message: Vec<u8>,
}

impl FrameReader {
    /// A reader of messages with up to `limit` bytes.
    pub fn new(limit: usize) -> Self {
        Self { limit, head: [0; PREFIX_LEN], filled: 0, message: Vec::new() }
    }

    /// Takes the next message from `data`, the newest piece of the body. `None` means that `data`
    /// is used up. A message that is complete in one piece is not copied.
    ///
    /// # Errors
    /// The message is too long or compressed. All later calls return the same error.
    pub fn read(&mut self, data: &mut Bytes) -> Result<Option<Bytes>, Status> {
        let taken = data.len().min(PREFIX_LEN - self.filled);
        data.copy_to_slice(&mut self.head[self.filled..self.filled + taken]);
        self.filled += taken;
        if self.filled < PREFIX_LEN {
            return Ok(None);
        }
        let missing = self.parse_length(self.head)? - self.message.len();
        let message = if data.len() < missing {
            self.append(data, missing);
            data.clear();
            return Ok(None);
        } else if self.message.is_empty() {
            data.split_to(missing)
        } else {
            self.append(&data.split_to(missing), missing);
            core::mem::take(&mut self.message).into()
        };
        self.filled = 0;
        Ok(Some(message))
    }

    /// Grows the message in proportion to what has arrived, but never beyond its announced length.
    fn append(&mut self, data: &[u8], missing: usize) {
        if self.message.capacity() - self.message.len() < data.len() {
            self.message.reserve_exact((3 * (self.message.len() + data.len())).min(missing));
        }
        self.message.extend_from_slice(data);
    }

    /// The length of the next message, if its head is complete with `data`. A driver reserves that much
    /// before it calls [`read`](Self::read). `None` too if `read` will refuse the message.
    pub fn announced(&self, data: &[u8]) -> Option<usize> {
        let mut head = self.head;
        head[self.filled..].copy_from_slice(data.get(..PREFIX_LEN - self.filled)?);
        self.parse_length(head).ok()
    }

    /// Checks that the body does not end within a message.
    ///
    /// # Errors
    /// It does.
    pub fn finish(&self) -> Result<(), Status> {
        if self.filled == 0 {
            Ok(())
        } else {
            Err(Status::new(GrpcCode::Internal, "unexpected EOF"))
        }
    }

    /// The length of the message that a head announces.
    fn parse_length(&self, head: [u8; PREFIX_LEN]) -> Result<usize, Status> {
        let [compression, length @ ..] = head;
        let length = usize::try_from(u32::from_be_bytes(length)).unwrap_or(usize::MAX);
        match compression {
            0 if length <= self.limit => Ok(length),
            0 => Err(Status::message_too_large(length, self.limit)),
            1 => Err(Status::new(GrpcCode::Unimplemented, "compressed messages are not supported")),
            other => {
                let text = format!("grpc: received unexpected payload format {other}");
                Err(Status::new(GrpcCode::Internal, text))
            }
        }
    }
}

/// The bytes before a message of `len` bytes.
///
/// # Errors
/// It is larger than any client accepts.
pub(super) fn head(len: usize) -> Result<[u8; PREFIX_LEN], Status> {
    let length =
        u32::try_from(len).ok().filter(|_| len <= MAX_RESPONSE_BYTES).ok_or_else(|| {
            let text =
                format!("trying to send message larger than max ({len} vs. {MAX_RESPONSE_BYTES})");
            Status::new(GrpcCode::ResourceExhausted, text)
        })?;
    let [a, b, c, d] = length.to_be_bytes();
    Ok([0, a, b, c, d])
}

/// Appends a message in its frame.
///
/// # Errors
/// It is larger than any client accepts. `out` is as before.
pub(super) fn write(message: &impl Message, out: &mut BytesMut) -> Result<(), Status> {
    let len = message.encoded_len();
    let head = head(len)?;
    out.reserve(PREFIX_LEN + len);
    out.put_slice(&head);
    message.encode(out).map_err(|error| Status::new(GrpcCode::Internal, format!("{error}")))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::proto::kv::PutRequest;

    fn framed(message: &[u8]) -> Vec<u8> {
        let length = u32::try_from(message.len()).unwrap();
        [&[0], &length.to_be_bytes()[..], message].concat()
    }

    #[test]
    fn frame_has_a_length_prefix() {
        let put = PutRequest { key: "foo".into(), value: "bar".into(), ..PutRequest::default() };
        let mut out = BytesMut::new();
        write(&put, &mut out).unwrap();
        assert_eq!(out, &b"\0\0\0\0\x0a\x0a\x03foo\x12\x03bar"[..]);
    }

    #[test]
    fn refused_message_fails_all_later_reads() {
        let long = "grpc: received message larger than max (2097153 vs. 2097152)";
        for (head, code, text) in [
            (b"\0\0\x20\0\x01", GrpcCode::ResourceExhausted, long),
            (b"\x01\0\0\0\x01", GrpcCode::Unimplemented, "compressed messages are not supported"),
            (b"\x02\0\0\0\x01", GrpcCode::Internal, "grpc: received unexpected payload format 2"),
        ] {
            let mut reader = FrameReader::new(2 << 20);
            for data in [&head[..], b"x", b"", &framed(b"x")] {
                let read = reader.read(&mut Bytes::copy_from_slice(data));
                assert_eq!(read, Err(Status::new(code, text)));
            }
        }
    }

    proptest! {
        #[test]
        fn messages_are_reassembled_from_any_chunks(
            messages in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..9), 0..6),
            size in 1..12_usize,
            cut in 0..6_usize,
        ) {
            let mut body: Vec<u8> = messages.iter().flat_map(|message| framed(message)).collect();
            let whole = body.len();
            body.truncate(whole.saturating_sub(cut));
            let mut reader = FrameReader::new(8);
            let mut read = Vec::new();
            for chunk in body.chunks(size) {
                let mut data = Bytes::copy_from_slice(chunk);
                while let Some(message) = reader.read(&mut data).unwrap() {
                    read.push(message);
                }
                prop_assert!(data.is_empty());
            }
            prop_assert_eq!(&read[..], &messages[..read.len()]);
            let seen: usize = read.iter().map(|message| PREFIX_LEN + message.len()).sum();
            prop_assert_eq!(reader.finish().is_ok(), seen == body.len());
            prop_assert!(cut > 0 || read.len() == messages.len());
        }

        #[test]
        fn reader_never_panics(body in prop::collection::vec(0..4_u8, 0..60), size in 1..9_usize) {
            let mut reader = FrameReader::new(20);
            for chunk in body.chunks(size) {
                let mut data = Bytes::copy_from_slice(chunk);
                while let Ok(Some(_)) = reader.read(&mut data) {}
            }
        }
    }
}
