//! Bytes that have arrived and were not read yet.

use bytes::{Buf as _, Bytes, BytesMut};

use super::MAX_FRAME_LEN;
use crate::state::entry::error::WireError;

#[derive(Debug, Default)]
pub(in crate::peer) struct FrameBuffer {
    bytes: BytesMut,
}

impl FrameBuffer {
    pub(in crate::peer) fn push(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// Drops all bytes, and frees the memory.
    pub(in crate::peer) fn clear(&mut self) {
        self.bytes = BytesMut::new();
    }

    /// Takes all bytes.
    pub(in crate::peer) fn take_rest(&mut self) -> BytesMut {
        core::mem::take(&mut self.bytes)
    }

    /// The first byte, without removing it.
    pub(super) fn peek_u8(&self) -> Option<u8> {
        self.bytes.first().copied()
    }

    /// The big-endian number after `skip` bytes, if all of it has arrived; without removing it.
    pub(super) fn peek_u64(&self, skip: usize) -> Option<u64> {
        let (number, _) = self.bytes.get(skip..)?.split_first_chunk()?;
        Some(u64::from_be_bytes(*number))
    }

    /// Removes bytes that were peeked at.
    pub(super) fn skip(&mut self, count: usize) {
        self.bytes.advance(count);
    }

    /// Takes a frame after `skip` bytes: a length, and as many bytes. Returns `None` until all have
    /// arrived.
    ///
    /// # Errors
    /// The length is above [`MAX_FRAME_LEN`].
    pub(in crate::peer) fn take_frame(&mut self, skip: usize) -> Result<Option<Bytes>, WireError> {
        let Some(length) = self.peek_u64(skip) else { return Ok(None) };
        let too_large = WireError::TooLarge(length);
        if length > MAX_FRAME_LEN {
            return Err(too_large);
        }
        let length = usize::try_from(length).map_err(|_| too_large)?;
        let head = skip + 8;
        if self.bytes.len() < head + length {
            return Ok(None);
        }
        self.bytes.advance(head);
        Ok(Some(self.bytes.split_to(length).freeze()))
    }
}
