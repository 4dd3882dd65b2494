//! Bodies of responses.

use bytes::{Buf, Bytes};
use hyper::HeaderMap;
use quorate_core::api::budget::Reservation;

use crate::http::BodyStream;

/// The body of a response.
pub(crate) enum ResponseBody {
    /// All of it is known, and the headers that follow it, if any.
    Full(Bytes, Option<HeaderMap>),
    /// It becomes known in parts.
    Stream(Box<dyn BodyStream>),
}

impl ResponseBody {
    /// No body.
    pub(crate) const EMPTY: Self = Self::Full(Bytes::new(), None);
}

/// Data that h2 has taken. The last chunk of a buffer carries its reservation, which thus lasts until all of
/// the buffer is written.
pub(super) struct ReservedChunk {
    pub(super) data: Bytes,
    pub(super) _reservation: Option<Reservation>,
}

impl Buf for ReservedChunk {
    fn remaining(&self) -> usize {
        self.data.len()
    }

    fn chunk(&self) -> &[u8] {
        &self.data
    }

    fn advance(&mut self, count: usize) {
        self.data.advance(count);
    }
}
