//! Streams request and response bodies through the proxy.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::{Body as _, Incoming};

use super::replay::Replay;
use crate::http::{self, BodyError, BodySender, BodyStream, ClientConnection, TimeoutBody};
use crate::platform::Platform;

/// The body of a member's response. It is aborted if the upstream body fails or stalls, so the
/// client never mistakes a partial body for a complete one.
pub(super) struct ProxyBody<P: Platform> {
    pub(super) body: TimeoutBody<Incoming, P>,
    /// Keeps the upstream connection open until the body is done.
    pub(super) _connection: ClientConnection,
    /// The member may respond before it has read the whole request. Aborting the request body then
    /// could abort the response too.
    pub(super) _request: Option<BodySender>,
}

impl<P: Platform> BodyStream for ProxyBody<P> {
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        _room: usize,
    ) -> Poll<Option<Result<Bytes, BodyError>>> {
        while let Some(frame) = ready!(Pin::new(&mut self.body).poll_frame(cx)) {
            // Trailers are ignored.
            if let Ok(data) = frame?.into_data() {
                return Poll::Ready(Some(Ok(data)));
            }
        }
        Poll::Ready(None)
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
