//! The request that a [`Service`](super::Service) receives, over either HTTP version.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use hyper::http::request::Parts;
use quorate_core::api::budget::Account;
use quorate_core::api::budget::{BudgetExhausted, Reservation};
use quorate_core::base::http::RequestHead;
use quorate_core::base::time::Instant;
use quorate_core::peer::checksum::BodyCheck;

use super::body::BodyError;
use super::checksum::report_mismatch;
use super::forwarded::parse_parts;

pub(crate) struct ServerRequest<'a> {
    pub(crate) head: RequestHead,
    pub(crate) body: Incoming<'a>,
}

/// The body of a request, which is read from the connection on demand.
pub(crate) struct Incoming<'a> {
    source: &'a mut dyn RequestSource,
    /// Covers the request's memory until its response is ready.
    pub(crate) reservation: Reservation,
    /// The memory for which a large body has waited.
    pub(crate) prepaid: Option<Reservation>,
    /// Makes the body end with an error, unless it matches its checksum.
    pub(crate) check: Option<Box<BodyCheck>>,
    /// When the request has arrived, if it may have to wait for the member's start.
    pub(crate) held_since: Option<Instant>,
}

/// The HTTP/1 connection or HTTP/2 stream that a request is read from.
pub(super) trait RequestSource: Send {
    /// Returns the raw request head.
    fn head(&self) -> &[u8];

    /// Returns the number of unread body bytes, or `None` if the length is unknown.
    fn remaining(&self) -> Option<u64>;

    /// See [`Incoming::buffered`].
    fn buffered(&self) -> Option<&[u8]> {
        None
    }

    /// See [`Incoming::can_upgrade`].
    fn can_upgrade(&self) -> bool {
        false
    }

    /// Frees the buffer, unless it also holds a later request.
    fn release(&mut self) {}

    /// Like [`Incoming::move_to`], for the data that the source buffers.
    fn move_to(&mut self, _account: &Account) -> Result<(), BudgetExhausted> {
        Ok(())
    }

    /// Returns the next chunk of the body, or `None` at its end.
    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, BodyError>>>;

    /// Resolves when the client has closed its sending side. Polled after the end of the body.
    fn poll_closed(&mut self, cx: &mut Context<'_>) -> Poll<()>;
}

impl<'a> Incoming<'a> {
    pub(super) const fn new(source: &'a mut dyn RequestSource, reservation: Reservation) -> Self {
        Self { source, reservation, prepaid: None, check: None, held_since: None }
    }

    /// Moves the request into the budget share of anonymous clients or of logins.
    ///
    /// # Errors
    /// That share is exhausted.
    pub(crate) fn move_to(&mut self, account: &Account) -> Result<(), BudgetExhausted> {
        self.source.move_to(account)?;
        self.reservation.move_to(account)
    }

    /// Returns the head for forwarding, or `None` if path and query are too long for that.
    pub(crate) fn forwarded_head(&self) -> Option<Parts> {
        parse_parts(self.source.head())
    }

    /// Whether the connection can switch protocols: it is HTTP/1, and no body is outstanding.
    pub(crate) fn can_upgrade(&self) -> bool {
        self.source.can_upgrade()
    }

    /// Returns the whole body, if it has already arrived and is not chunked.
    pub(crate) fn buffered(&self) -> Option<&[u8]> {
        self.source.buffered()
    }

    /// Frees the buffered head and body, if the whole body has arrived.
    pub(crate) fn release(&mut self) {
        self.source.release();
    }

    /// Resolves when the client has closed its sending side. That is the only sign of a vanished
    /// client, so unbounded waits must stop at this point.
    pub(crate) async fn closed(&mut self) {
        poll_fn(|cx| self.source.poll_closed(cx)).await;
    }
}

impl Body for Incoming<'_> {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        let chunk = ready!(self.source.poll_chunk(cx));
        if let (Some(Ok(data)), Some(check)) = (&chunk, &mut self.check) {
            check.update(data);
        }
        if chunk.is_none() && self.check.take().is_some_and(|check| check.finish().is_err()) {
            return Poll::Ready(Some(Err(BodyError::other(report_mismatch("a peer")))));
        }
        Poll::Ready(chunk).map_ok(Frame::data)
    }

    fn is_end_stream(&self) -> bool {
        self.source.remaining() == Some(0) && self.check.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        self.source.remaining().map_or_else(SizeHint::default, SizeHint::with_exact)
    }
}
