//! The bodies of HTTP/2 responses.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use std::task::Context;

use bytes::{Buf, Bytes};
use futures_util::task::AtomicWaker;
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
    pub(super) _memory: Option<BufferMemory>,
}

/// The buffers of one stream that wait for the socket.
#[derive(Default)]
pub(super) struct Backlog {
    bytes: AtomicUsize,
    sender: AtomicWaker,
}

/// The memory of a buffer, until it is written.
pub(super) struct BufferMemory {
    reservation: Reservation,
    backlog: Option<Arc<Backlog>>,
}

impl Backlog {
    /// Returns whether fewer than `limit` bytes wait. If not, the next write wakes the task.
    pub(super) fn poll_below(&self, cx: &Context<'_>, limit: usize) -> bool {
        if self.bytes.load(SeqCst) >= limit {
            self.sender.register(cx.waker());
        }
        self.bytes.load(SeqCst) < limit
    }
}

impl BufferMemory {
    pub(super) fn new(reservation: Reservation, backlog: Option<Arc<Backlog>>) -> Self {
        if let Some(backlog) = &backlog {
            backlog.bytes.fetch_add(reservation.bytes(), SeqCst);
        }
        Self { reservation, backlog }
    }
}

impl Drop for BufferMemory {
    fn drop(&mut self) {
        if let Some(backlog) = &self.backlog {
            backlog.bytes.fetch_sub(self.reservation.bytes(), SeqCst);
            backlog.sender.wake();
        }
    }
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
