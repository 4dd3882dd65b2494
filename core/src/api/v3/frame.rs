//! gRPC message framing: a compression flag, a four-byte length, and the message.

use alloc::format;
use alloc::vec::Vec;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use prost::Message;

use super::code::GrpcCode;
use super::status::Status;

/// The media type of gRPC requests and responses.
pub const CONTENT_TYPE: &str = "application/grpc";

const PREFIX_LEN: usize = 5;
/// The largest response that etcd's clients accept.
const MAX_RESPONSE_BYTES: usize = i32::MAX as usize;

/// Splits the body of a gRPC request into messages.
#[derive(Debug)]
pub struct FrameReader {
    /// The maximum message size.
    limit: usize,
    head: [u8; PREFIX_LEN],
    /// The number of bytes of `head` that have arrived.
    filled: usize,
    /// The received bytes of an incomplete message.
    message: Vec<u8>,
    allows_compression: bool,
}

impl FrameReader {
    /// Creates a reader for messages of up to `limit` bytes.
    pub fn new(limit: usize) -> Self {
        Self {
            limit,
            head: [0; PREFIX_LEN],
            filled: 0,
            message: Vec::new(),
            allows_compression: false,
        }
    }

    /// Makes [`read`](Self::read) return compressed messages as they are, instead of refusing them.
    pub const fn allow_compression(&mut self) {
        self.allows_compression = true;
    }

    /// Whether the message that [`read`](Self::read) has just returned is compressed.
    pub const fn is_compressed(&self) -> bool {
        self.head[0] == 1
    }

    /// Takes the next message from `data`, the latest chunk of the body. Returns `None` once `data`
    /// is consumed. A message that lies within one chunk is not copied.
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

    /// Returns the next message's length, which a driver reserves before [`read`](Self::read).
    /// Returns `None` if `data` does not complete the prefix, or if `read` will refuse the message.
    pub fn announced(&self, data: &[u8]) -> Option<usize> {
        let mut head = self.head;
        head[self.filled..].copy_from_slice(data.get(..PREFIX_LEN - self.filled)?);
        self.parse_length(head).ok()
    }

    /// Checks that the body does not end within a message.
    ///
    /// # Errors
    /// The last message is truncated.
    pub fn finish(&self) -> Result<(), Status> {
        let truncated = || Status::new(GrpcCode::Internal, "unexpected EOF");
        if self.filled == 0 { Ok(()) } else { Err(truncated()) }
    }

    fn parse_length(&self, head: [u8; PREFIX_LEN]) -> Result<usize, Status> {
        let [compression, length @ ..] = head;
        let length = usize::try_from(u32::from_be_bytes(length)).unwrap_or(usize::MAX);
        match compression {
            1 if !self.allows_compression => {
                Err(Status::new(GrpcCode::Unimplemented, "only gzip compression is supported"))
            }
            0 | 1 if length <= self.limit => Ok(length),
            0 | 1 => Err(Status::message_too_large(length, self.limit)),
            other => {
                let text = format!("grpc: received unexpected payload format {other}");
                Err(Status::new(GrpcCode::Internal, text))
            }
        }
    }
}

/// Returns the prefix of a message of `len` bytes.
///
/// # Errors
/// The message is larger than any client accepts.
pub(super) fn head(len: usize) -> Result<[u8; PREFIX_LEN], Status> {
    if len > MAX_RESPONSE_BYTES {
        let text =
            format!("trying to send message larger than max ({len} vs. {MAX_RESPONSE_BYTES})");
        return Err(Status::new(GrpcCode::ResourceExhausted, text));
    }
    let [a, b, c, d] = (len as u32).to_be_bytes();
    Ok([0, a, b, c, d])
}

/// Returns an encoded message in its frame.
///
/// # Errors
/// The message is larger than any client accepts.
pub fn wrap(message: &[u8]) -> Result<Bytes, Status> {
    Ok([&head(message.len())?[..], message].concat().into())
}

/// Appends a message in its frame.
///
/// # Errors
/// The message is larger than any client accepts. `out` is unchanged.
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
            (b"\x01\0\0\0\x01", GrpcCode::Unimplemented, "only gzip compression is supported"),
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
