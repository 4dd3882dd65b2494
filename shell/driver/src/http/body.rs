//! Outgoing request bodies, body errors, and reading a whole body into memory.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt as _;
use hyper::body::{Frame, SizeHint};
use quorate_core::api::budget::BudgetExhausted;
use tokio::sync::mpsc;

/// The body of an outgoing request.
pub(crate) enum ClientBody {
    Full(Bytes),
    /// Forwarded chunk by chunk from a [`BodySender`].
    Channel(mpsc::Receiver<BodyChunk>),
}

pub(crate) enum BodyChunk {
    Data(Bytes),
    /// Marks the body as complete. Without it, a closed channel means that the body is truncated.
    End,
}

/// Feeds a [`ClientBody`].
pub(crate) struct BodySender(mpsc::Sender<BodyChunk>);

/// Why a body was aborted.
#[derive(Debug)]
pub(crate) struct BodyError(String);

impl BodyError {
    pub(crate) fn timed_out() -> Self {
        Self("read timed out".to_owned())
    }

    pub(crate) fn truncated() -> Self {
        Self("the connection was closed before the end of the body".to_owned())
    }

    pub(crate) const fn other(cause: String) -> Self {
        Self(cause)
    }

    pub(crate) fn too_slow() -> Self {
        Self("the client reads too slowly".to_owned())
    }

    pub(crate) fn unauthorized() -> Self {
        Self("the client may no longer read these keys".to_owned())
    }

    pub(crate) fn stopping() -> Self {
        Self("this server is stopping".to_owned())
    }
}

impl From<h2::Error> for BodyError {
    fn from(error: h2::Error) -> Self {
        Self(error.to_string())
    }
}

impl From<std::io::Error> for BodyError {
    fn from(error: std::io::Error) -> Self {
        Self(error.to_string())
    }
}

impl From<BudgetExhausted> for BodyError {
    fn from(exhausted: BudgetExhausted) -> Self {
        Self(exhausted.to_string())
    }
}

impl From<hyper::Error> for BodyError {
    fn from(error: hyper::Error) -> Self {
        Self(error.to_string())
    }
}

impl fmt::Display for BodyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for BodyError {}

impl ClientBody {
    pub(crate) const fn empty() -> Self {
        Self::Full(Bytes::new())
    }

    pub(crate) fn channel() -> (BodySender, Self) {
        let (sender, chunks) = mpsc::channel(1);
        (BodySender(sender), Self::Channel(chunks))
    }
}

impl BodySender {
    /// Sends a chunk once the previous one was consumed. Returns false if the receiver is gone.
    pub(crate) async fn send(&self, data: Bytes) -> bool {
        self.0.send(BodyChunk::Data(data)).await.is_ok()
    }

    /// Completes the body.
    pub(crate) async fn finish(&self) {
        // A receiver that is gone does not need the end marker.
        let _ = self.0.send(BodyChunk::End).await;
    }
}

impl hyper::body::Body for ClientBody {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        match self.get_mut() {
            Self::Full(bytes) if bytes.is_empty() => Poll::Ready(None),
            Self::Full(bytes) => Poll::Ready(Some(Ok(Frame::data(std::mem::take(bytes))))),
            Self::Channel(chunks) => chunks.poll_recv(cx).map(|chunk| match chunk {
                Some(BodyChunk::Data(data)) => Some(Ok(Frame::data(data))),
                Some(BodyChunk::End) => None,
                None => Some(Err(BodyError::truncated())),
            }),
        }
    }

    fn is_end_stream(&self) -> bool {
        matches!(self, Self::Full(bytes) if bytes.is_empty())
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Full(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Self::Channel(_) => SizeHint::default(),
        }
    }
}

/// The result of [`collect_body`].
pub(crate) enum CollectedBody {
    Bytes(Bytes),
    /// The body exceeds the limit. Holds the bytes up to the limit.
    TooLong(Bytes),
    /// The connection failed before the end of the body.
    Failed(String),
}

/// Reads a body of at most `limit` bytes.
pub(crate) async fn collect_body<B>(body: B, limit: usize) -> CollectedBody
where
    B: hyper::body::Body<Data = Bytes> + Unpin,
    B::Error: fmt::Display,
{
    collect_body_sized(body, limit, 0).await
}

/// Like [`collect_body`], but allocates `capacity` bytes at once if the body has several frames.
pub(crate) async fn collect_body_sized<B>(
    mut body: B,
    limit: usize,
    capacity: usize,
) -> CollectedBody
where
    B: hyper::body::Body<Data = Bytes> + Unpin,
    B::Error: fmt::Display,
{
    if body.is_end_stream() {
        return CollectedBody::Bytes(Bytes::new());
    }
    // Most bodies arrive in one frame, which is returned without copying.
    let mut first: Option<Bytes> = None;
    let mut rest = BytesMut::new();
    while let Some(frame) = body.frame().await {
        let mut data = match frame.map(Frame::into_data) {
            Ok(Ok(data)) => data,
            // Trailers are ignored.
            Ok(Err(_)) => continue,
            Err(error) => return CollectedBody::Failed(error.to_string()),
        };
        let remaining = limit.saturating_sub(first.as_ref().map_or(rest.len(), Bytes::len));
        let too_long = data.len() > remaining;
        data.truncate(remaining);
        match first.take() {
            None if rest.is_empty() => first = Some(data),
            None => rest.extend_from_slice(&data),
            Some(head) => {
                rest.reserve(capacity.min(limit));
                rest.extend_from_slice(&head);
                rest.extend_from_slice(&data);
            }
        }
        if too_long {
            return CollectedBody::TooLong(first.unwrap_or_else(|| rest.freeze()));
        }
    }
    CollectedBody::Bytes(first.unwrap_or_else(|| rest.freeze()))
}
