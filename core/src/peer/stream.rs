//! The two streams between peers: HTTP replies with an endless body. One carries appends, the other
//! all other messages.
//!
//! The member that dials a stream reads it. A decoder takes bytes as they arrive. It never holds
//! more than has arrived and was not returned yet, nor more than [`MAX_FRAME_LEN`] and one piece of
//! input. After an error the stream must be closed: the decoder returns the same error from then
//! on.

mod buffer;
mod message;
mod msgapp;

pub(super) use buffer::FrameBuffer;
pub use message::{MessageStreamDecoder, MessageStreamEncoder};
pub use msgapp::{MsgAppStreamDecoder, MsgAppStreamEncoder};

/// The largest frame that is read, in bytes. etcd 3.4 has the same limit.
pub const MAX_FRAME_LEN: u64 = 512 * 1024 * 1024;

#[cfg(test)]
mod tests;
