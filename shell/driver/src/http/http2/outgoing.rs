//! The bodies of HTTP/2 responses.

use bytes::{Buf, Bytes};
use hyper::HeaderMap;
use quorate_core::api::budget::Reservation;

use crate::http::BodyStream;

pub(crate) enum ResponseBody {
    /// A complete body and its trailers, if any.
    Full(Bytes, Option<HeaderMap>),
    Stream(Box<dyn BodyStream>),
}

impl ResponseBody {
    pub(crate) const EMPTY: Self = Self::Full(Bytes::new(), None);
}

/// A chunk that was handed to h2. The last chunk of a buffer carries the buffer's reservation,
/// which therefore lasts until the whole buffer is written.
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
