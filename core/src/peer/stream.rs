//! The two streams between peers: long-lived HTTP responses, one for appends and one for all other
//! messages. The member that dials a stream reads it.
//!
//! A decoder buffers only bytes that it has received and not yet returned: at most
//! [`MAX_FRAME_LEN`] plus one chunk. After an error, it keeps returning that error, and the stream
//! must be closed.

mod buffer;
mod msgapp;

pub(super) use buffer::FrameBuffer;
pub use msgapp::{MsgAppStreamDecoder, MsgAppStreamEncoder};

use bytes::{BufMut as _, BytesMut};

use super::message::{PeerFrame, decode_message, raw_link_heartbeat, to_raw};
use crate::raft::Message;
use crate::state::entry::error::WireError;

/// The maximum size of a frame in bytes, as in etcd 3.4.
pub const MAX_FRAME_LEN: u64 = 512 * 1024 * 1024;

/// Encodes the stream for all messages except appends: a sequence of length-prefixed messages.
#[derive(Clone, Copy, Debug, Default)]
pub struct MessageStreamEncoder;

impl MessageStreamEncoder {
    /// Appends a message to `out`.
    pub fn encode(self, message: &Message, out: &mut BytesMut) {
        put_frame(&to_raw(message), out);
    }

    /// Appends a keep-alive to `out`. etcd drops a connection that is idle for five seconds.
    pub fn link_heartbeat(self, out: &mut BytesMut) {
        put_frame(&raw_link_heartbeat(), out);
    }
}

fn put_frame(message: &impl prost::Message, out: &mut BytesMut) {
    let len = message.encoded_len();
    out.reserve(size_of::<u64>() + len);
    out.put_u64(len as u64);
    message.encode_raw(out);
}

/// Decodes the stream that [`MessageStreamEncoder`] writes.
#[derive(Debug, Default)]
pub struct MessageStreamDecoder {
    input: FrameBuffer,
}

impl MessageStreamDecoder {
    /// Creates a decoder at the start of a stream.
    pub fn new() -> Self {
        Self::default()
    }

    /// Feeds received bytes to the decoder.
    pub fn push(&mut self, bytes: &[u8]) {
        self.input.push(bytes);
    }

    /// Returns the next frame, if it is complete.
    ///
    /// # Errors
    /// The stream is corrupt, and must be closed.
    pub fn decode(&mut self) -> Result<Option<PeerFrame>, WireError> {
        self.input.check()?;
        let result =
            self.input.take_frame(0).and_then(|frame| frame.map(decode_message).transpose());
        result.inspect_err(|error| self.input.fail(error))
    }
}

#[cfg(test)]
mod tests;
