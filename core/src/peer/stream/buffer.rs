//! The receive buffer of a peer stream, which splits it into length-prefixed frames.

use bytes::{Buf as _, Bytes, BytesMut};

use super::MAX_FRAME_LEN;
use crate::state::entry::error::WireError;

#[derive(Debug, Default)]
pub(in crate::peer) struct FrameBuffer {
    bytes: BytesMut,
    error: Option<WireError>,
}

impl FrameBuffer {
    pub(in crate::peer) fn push(&mut self, bytes: &[u8]) {
        if self.error.is_none() {
            self.bytes.extend_from_slice(bytes);
        }
    }

    /// Marks the stream as corrupt. This frees the buffer, and further input is discarded.
    pub(super) fn fail(&mut self, error: &WireError) {
        *self = Self { bytes: BytesMut::new(), error: Some(error.clone()) };
    }

    /// Returns the error that was passed to [`Self::fail`], if any.
    pub(super) fn check(&self) -> Result<(), WireError> {
        self.error.clone().map_or(Ok(()), Err)
    }

    pub(in crate::peer) fn take_rest(&mut self) -> BytesMut {
        core::mem::take(&mut self.bytes)
    }

    pub(super) fn peek_u8(&self) -> Option<u8> {
        self.bytes.first().copied()
    }

    /// Peeks at the big-endian number after `skip` bytes, if it is complete.
    pub(super) fn peek_u64(&self, skip: usize) -> Option<u64> {
        let (number, _) = self.bytes.get(skip..)?.split_first_chunk()?;
        Some(u64::from_be_bytes(*number))
    }

    pub(super) fn skip(&mut self, count: usize) {
        self.bytes.advance(count);
    }

    /// Takes the length-prefixed frame after `skip` bytes. Returns `None` while it is incomplete.
    pub(in crate::peer) fn take_frame(&mut self, skip: usize) -> Result<Option<Bytes>, WireError> {
        let Some(length) = self.peek_u64(skip) else { return Ok(None) };
        if length > MAX_FRAME_LEN {
            return Err(WireError::TooLarge(length));
        }
        let length = length as usize;
        let head = skip + 8;
        if self.bytes.len() < head + length {
            return Ok(None);
        }
        self.bytes.advance(head);
        Ok(Some(self.bytes.split_to(length).freeze()))
    }
}
