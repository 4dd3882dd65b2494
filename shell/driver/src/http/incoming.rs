//! Requests as services get them.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use hyper::http::request::Parts;
use quorate_core::api::budget::{Exhausted, Reservation};
use quorate_core::base::http::Head;

use super::body::Broken;
use super::forwarded::parts;

/// A request.
pub(crate) struct Request<'a> {
    /// Its head.
    pub(crate) head: Head,
    /// Its body.
    pub(crate) body: Incoming<'a>,
}

/// The body of a request. It is read from the connection as it is asked for.
pub(crate) struct Incoming<'a> {
    source: &'a mut dyn Source,
    /// The memory of the request, until its response is known.
    pub(crate) reservation: Reservation,
}

/// The connection that brings a request.
pub(super) trait Source: Send {
    /// The head of the request, as it came.
    fn head(&self) -> &[u8];

    /// How many bytes of the body are left; `None` if the client has not said that.
    fn left(&self) -> Option<u64>;

    /// The whole body, if it has arrived as it is.
    fn whole(&self) -> Option<&[u8]> {
        None
    }

    /// As [`Incoming::can_upgrade`].
    fn can_upgrade(&self) -> bool {
        false
    }

    /// Forgets the request if nothing else has arrived.
    fn release(&mut self) {}

    /// As [`Incoming::make_anonymous`], for what the connection buffers.
    fn make_anonymous(&mut self) -> Result<(), Exhausted> {
        Ok(())
    }

    /// Returns the next part of the body, or `None` at its end.
    fn poll_part(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, Broken>>>;

    /// Ends when the client has closed its sending side. Polled after the end of the body.
    fn poll_closed(&mut self, cx: &mut Context<'_>) -> Poll<()>;
}

impl<'a> Incoming<'a> {
    pub(super) const fn new(source: &'a mut dyn Source, reservation: Reservation) -> Self {
        Self { source, reservation }
    }

    /// Moves the request into the share of clients without a login.
    ///
    /// # Errors
    /// It does not fit there.
    pub(crate) fn make_anonymous(&mut self) -> Result<(), Exhausted> {
        self.source.make_anonymous()?;
        self.reservation.make_anonymous()
    }

    /// The head of the request for another server. `None` if path and query are too long for one.
    pub(crate) fn forwarded(&self) -> Option<Parts> {
        parts(self.source.head())
    }

    /// Whether another protocol can follow on the connection: it is HTTP/1, and no body is to come.
    pub(crate) fn can_upgrade(&self) -> bool {
        self.source.can_upgrade()
    }

    /// The whole body, if it has arrived already and need not be put together.
    pub(crate) fn whole(&self) -> Option<&[u8]> {
        self.source.whole()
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
    type Error = Broken;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Broken>>> {
        self.source.poll_part(cx).map(|part| part.map(|part| part.map(Frame::data)))
    }

    fn is_end_stream(&self) -> bool {
        self.source.left() == Some(0)
    }

    fn size_hint(&self) -> SizeHint {
        self.source.left().map_or_else(SizeHint::default, SizeHint::with_exact)
    }
}
