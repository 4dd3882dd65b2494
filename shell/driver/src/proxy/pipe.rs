//! Streams request and response bodies through the proxy.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::{Body as _, Incoming};
use quorate_core::api::budget::{Account, Reservation};

use super::replay::Replay;
use super::spares::SpareConnections;
use crate::http::{self, BodyError, BodySender, BodyStream, ClientConnection, TimeoutBody};
use crate::platform::{Endpoint, Platform};

/// The body of a member's response. It is aborted if the upstream body fails or stalls, so the
/// client never mistakes a partial body for a complete one.
pub(super) struct ProxyBody<P: Platform> {
    pub(super) body: TimeoutBody<Incoming, P>,
    /// Stays open until the body is done. Closing it earlier tells the member that the client has left.
    connection: Option<ClientConnection>,
    /// Where the connection goes after the body, unless a part of the request may still be unsent.
    reuse: Option<(SpareConnections<P>, Endpoint)>,
    /// The member may respond before it has read the whole request. Aborting the request body then
    /// could abort the response too.
    _request: Option<BodySender>,
    /// Covers the connection's buffers while the client does not read.
    buffers: Reservation,
    last_chunk_len: usize,
}

impl<P: Platform> ProxyBody<P> {
    pub(super) fn new(
        body: TimeoutBody<Incoming, P>,
        connection: ClientConnection,
        reuse: Option<(SpareConnections<P>, Endpoint)>,
        _request: Option<BodySender>,
        account: &Account,
    ) -> Self {
        let (connection, buffers) = (Some(connection), account.charge(0));
        Self { body, connection, reuse, _request, buffers, last_chunk_len: 0 }
    }
}

impl<P: Platform> BodyStream for ProxyBody<P> {
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        _room: usize,
    ) -> Poll<Option<Result<Bytes, BodyError>>> {
        self.buffers.release(usize::MAX);
        while let Some(frame) = ready!(Pin::new(&mut self.body).poll_frame(cx)) {
            // Trailers are ignored.
            if let Ok(data) = frame?.into_data() {
                self.last_chunk_len = data.len();
                return Poll::Ready(Some(Ok(data)));
            }
        }
        if let Some(((spares, member), connection)) = self.reuse.take().zip(self.connection.take())
        {
            spares.add(member, connection);
        }
        Poll::Ready(None)
    }

    /// hyper reads one chunk ahead, into a buffer of up to twice its size.
    fn check_budget(&mut self) -> Result<(), BodyError> {
        Ok(self.buffers.resize(2 * self.last_chunk_len)?)
    }
}

/// Why a request body was not forwarded completely.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ForwardError {
    ClientAborted,
    /// The client has sent its whole request, and has hung up before the response.
    ClientGaveUp,
    Stalled,
    /// The member stopped reading the body.
    MemberClosed,
}

/// Forwards a request body to `sender`, beginning with the part that an earlier attempt has read.
/// Each chunk must be received and sent within `timeout`, unless that is zero.
pub(super) async fn forward_body<P: Platform>(
    platform: &P,
    body: &mut http::Incoming<'_>,
    replay: &mut Replay,
    sender: &BodySender,
    timeout: Duration,
) -> Result<(), ForwardError> {
    let mut earlier = replay.received().filter(|data| !data.is_empty());
    loop {
        let forward_chunk = async {
            let data = if let Some(data) = earlier.take() {
                data
            } else if let Some(frame) = body.frame().await {
                let frame = frame.map_err(|_| ForwardError::ClientAborted)?;
                let data = frame.into_data().unwrap_or_default();
                replay.record(&data);
                data
            } else {
                sender.finish().await;
                return Ok(false);
            };
            if sender.send(data).await { Ok(true) } else { Err(ForwardError::MemberClosed) }
        };
        let has_more = tokio::select! {
            biased;
            has_more = forward_chunk => has_more?,
            () = platform.sleep(timeout), if !timeout.is_zero() => return Err(ForwardError::Stalled),
        };
        if !has_more {
            return Ok(());
        }
    }
}
