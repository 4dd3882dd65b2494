//! Forwards bodies as they come.

use std::future::{Future as _, poll_fn};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Body as _, Frame, Incoming};

use crate::http::{self, BodyError, BodySender, BodyStream, ClientConnection};
use crate::platform::Platform;

/// The body of an answer. It breaks off if its source does, or if nothing comes for too long. So the
/// client never takes a part for the whole.
pub(super) struct ProxyBody<P: Platform> {
    platform: P,
    body: Incoming,
    timeout: Option<Duration>,
    sleep: Option<Pin<Box<P::Sleep>>>,
    /// The connection that brings the body, and ends with it.
    _connection: ClientConnection,
    /// The member may answer before it has the whole request. If the rest were cut off then, its
    /// answer might be, too.
    _request: Option<BodySender>,
}

impl<P: Platform> ProxyBody<P> {
    /// Forwards `body`, which comes over `connection`. It breaks off if nothing comes within
    /// `timeout`, unless that is `None`.
    pub(super) const fn new(
        platform: P,
        body: Incoming,
        timeout: Option<Duration>,
        connection: ClientConnection,
        request: Option<BodySender>,
    ) -> Self {
        Self { platform, body, timeout, sleep: None, _connection: connection, _request: request }
    }
}

impl<P: Platform> BodyStream for ProxyBody<P> {
    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, BodyError>>> {
        loop {
            match Pin::new(&mut self.body).poll_frame(cx) {
                Poll::Ready(frame) => {
                    self.sleep = None;
                    match frame.map(|frame| frame.map(Frame::into_data)) {
                        Some(Ok(Ok(data))) => return Poll::Ready(Some(Ok(data))),
                        // No answer of a member has trailers that matter.
                        Some(Ok(Err(_))) => {}
                        Some(Err(error)) => return Poll::Ready(Some(Err(error.into()))),
                        None => return Poll::Ready(None),
                    }
                }
                Poll::Pending => {
                    let Some(timeout) = self.timeout else { return Poll::Pending };
                    let platform = &self.platform;
                    let start_sleep = || Box::pin(platform.sleep(timeout));
                    let sleep = self.sleep.get_or_insert_with(start_sleep);
                    return sleep.as_mut().poll(cx).map(|()| Some(Err(BodyError::timed_out())));
                }
            }
        }
    }
}

/// Why the body of a request was not forwarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ForwardError {
    /// The client has cut it off.
    ClientAborted,
    /// Nothing has moved for too long.
    Stalled,
    /// The member wants no more of it.
    MemberClosed,
}

/// Forwards the body of a request to `sender`. Each part must come and be taken within `timeout`, unless
/// that is zero.
pub(super) async fn forward_body<P: Platform>(
    platform: &P,
    body: &mut http::Incoming<'_>,
    sender: &BodySender,
    timeout: Duration,
) -> Result<(), ForwardError> {
    let forward_chunk = async |body: &mut http::Incoming<'_>| match poll_fn(|cx| {
        Pin::new(&mut *body).poll_frame(cx)
    })
    .await
    {
        Some(Ok(frame)) => {
            let data = frame.into_data().unwrap_or_default();
            if sender.send(data).await { Ok(true) } else { Err(ForwardError::MemberClosed) }
        }
        Some(Err(_)) => Err(ForwardError::ClientAborted),
        None => {
            sender.finish().await;
            Ok(false)
        }
    };
    loop {
        let has_more = tokio::select! {
            biased;
            has_more = forward_chunk(body) => has_more?,
            () = platform.sleep(timeout), if !timeout.is_zero() => return Err(ForwardError::Stalled),
        };
        if !has_more {
            return Ok(());
        }
    }
}
