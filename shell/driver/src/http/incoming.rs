//! Requests as services get them.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use hyper::http::request::Parts;
use quorate_core::api::budget::{BudgetExhausted, Reservation};
use quorate_core::base::http::RequestHead;

use super::body::BodyError;
use super::forwarded::parse_parts;

/// A request.
pub(crate) struct ServerRequest<'a> {
    /// Its head.
    pub(crate) head: RequestHead,
    /// Its body.
    pub(crate) body: Incoming<'a>,
}

/// The body of a request. It is read from the connection as it is asked for.
pub(crate) struct Incoming<'a> {
    source: &'a mut dyn RequestSource,
    /// The memory of the request, until its response is known.
    pub(crate) reservation: Reservation,
}

/// The connection that brings a request.
pub(super) trait RequestSource: Send {
    /// The head of the request, as it came.
    fn head(&self) -> &[u8];

    /// How many bytes of the body are left; `None` if the client has not said that.
    fn remaining(&self) -> Option<u64>;

    /// The whole body, if it has arrived as it is.
    fn buffered(&self) -> Option<&[u8]> {
        None
    }

    /// As [`Incoming::can_upgrade`].
    fn can_upgrade(&self) -> bool {
        false
    }

    /// Forgets the request if nothing else has arrived.
    fn release(&mut self) {}

    /// As [`Incoming::make_anonymous`], for what the connection buffers.
    fn make_anonymous(&mut self) -> Result<(), BudgetExhausted> {
        Ok(())
    }

    /// Returns the next part of the body, or `None` at its end.
    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, BodyError>>>;

    /// Ends when the client has closed its sending side. Polled after the end of the body.
    fn poll_closed(&mut self, cx: &mut Context<'_>) -> Poll<()>;
}

impl<'a> Incoming<'a> {
    pub(super) const fn new(source: &'a mut dyn RequestSource, reservation: Reservation) -> Self {
        Self { source, reservation }
    }

    /// Moves the request into the share of clients without a login.
    ///
    /// # Errors
    /// It does not fit there.
    pub(crate) fn make_anonymous(&mut self) -> Result<(), BudgetExhausted> {
        self.source.make_anonymous()?;
        self.reservation.make_anonymous()
    }

    /// The head of the request for another server. `None` if path and query are too long for one.
    pub(crate) fn forwarded_head(&self) -> Option<Parts> {
        parse_parts(self.source.head())
    }

    /// Whether another protocol can follow on the connection: it is HTTP/1, and no body is to come.
    pub(crate) fn can_upgrade(&self) -> bool {
        self.source.can_upgrade()
    }

    /// The whole body, if it has arrived already and need not be put together.
    pub(crate) fn buffered(&self) -> Option<&[u8]> {
        self.source.buffered()
    }

    /// Says that neither the head nor the body is needed any more, if the body has arrived already.
    pub(crate) fn release(&mut self) {
        self.source.release();
    }

    /// Ends when the client has closed its sending side. A client that is gone gives no other sign,
    /// so nothing that may never happen is waited for after that.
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
        self.source.poll_chunk(cx).map(|chunk| chunk.map(|chunk| chunk.map(Frame::data)))
    }

    fn is_end_stream(&self) -> bool {
        self.source.remaining() == Some(0)
    }

    fn size_hint(&self) -> SizeHint {
        self.source.remaining().map_or_else(SizeHint::default, SizeHint::with_exact)
    }
}
