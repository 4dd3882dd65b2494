//! Bodies of requests that this program sends, and bodies that it reads.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt as _;
use hyper::body::{Frame, SizeHint};
use quorate_core::api::budget::Exhausted;
use tokio::sync::mpsc;

/// The body of a request that this program sends.
pub(crate) enum Body {
    /// All of it is known.
    Whole(Bytes),
    /// It is passed on as it comes.
    Fed(mpsc::Receiver<Piece>),
}

/// A piece of a body that is passed on.
pub(crate) enum Piece {
    Data(Bytes),
    /// The body is complete. Without this piece, it counts as broken off.
    End,
}

/// Feeds a [`Body`].
pub(crate) struct Feed(mpsc::Sender<Piece>);

/// Why a body breaks off.
#[derive(Debug)]
pub(crate) struct Broken(String);

impl Broken {
    /// Nothing came for too long.
    pub(crate) fn late() -> Self {
        Self("no data arrived in time".to_owned())
    }

    /// The other end has not sent all of it.
    pub(crate) fn cut_off() -> Self {
        Self("the connection was closed before the end of the body".to_owned())
    }

    /// The reader does not keep up with the events.
    pub(crate) fn too_slow() -> Self {
        Self("the client reads too slowly".to_owned())
    }

    /// This server stops.
    pub(crate) fn stopping() -> Self {
        Self("this server is stopping".to_owned())
    }
}

impl From<h2::Error> for Broken {
    fn from(error: h2::Error) -> Self {
        Self(error.to_string())
    }
}

impl From<Exhausted> for Broken {
    fn from(exhausted: Exhausted) -> Self {
        Self(exhausted.to_string())
    }
}

impl From<hyper::Error> for Broken {
    fn from(error: hyper::Error) -> Self {
        Self(error.to_string())
    }
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Broken {}

impl Body {
    pub(crate) const fn empty() -> Self {
        Self::Whole(Bytes::new())
    }

    /// A body that is passed on, and its source.
    pub(crate) fn fed() -> (Feed, Self) {
        let (feed, pieces) = mpsc::channel(1);
        (Feed(feed), Self::Fed(pieces))
    }
}

impl Feed {
    /// Passes data on, once the last piece is taken. Returns false if no more is wanted.
    pub(crate) async fn data(&self, data: Bytes) -> bool {
        self.0.send(Piece::Data(data)).await.is_ok()
    }

    /// Completes the body.
    pub(crate) async fn end(&self) {
        // If no more is wanted, the end is not missed either.
        let _ = self.0.send(Piece::End).await;
    }
}

impl hyper::body::Body for Body {
    type Data = Bytes;
    type Error = Broken;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Broken>>> {
        match self.get_mut() {
            Self::Whole(bytes) if bytes.is_empty() => Poll::Ready(None),
            Self::Whole(bytes) => Poll::Ready(Some(Ok(Frame::data(std::mem::take(bytes))))),
            Self::Fed(pieces) => pieces.poll_recv(cx).map(|piece| match piece {
                Some(Piece::Data(data)) => Some(Ok(Frame::data(data))),
                Some(Piece::End) => None,
                None => Some(Err(Broken::cut_off())),
            }),
        }
    }

    fn is_end_stream(&self) -> bool {
        matches!(self, Self::Whole(bytes) if bytes.is_empty())
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Whole(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Self::Fed(_) => SizeHint::default(),
        }
    }
}

/// The result of reading a whole body.
pub(crate) enum Whole {
    /// All of it.
    Bytes(Bytes),
    /// It is longer than allowed. This is the allowed part.
    TooLong(Bytes),
    /// The connection failed before its end.
    Broken(String),
}

/// Reads a body of at most `limit` bytes.
pub(crate) async fn read_body<B>(mut body: B, limit: usize) -> Whole
where
    B: hyper::body::Body<Data = Bytes> + Unpin,
    B::Error: fmt::Display,
{
    if body.is_end_stream() {
        return Whole::Bytes(Bytes::new());
    }
    // Most bodies come in one piece, which is then passed on as it is.
    let mut first: Option<Bytes> = None;
    let mut rest = BytesMut::new();
    while let Some(frame) = body.frame().await {
        let mut data = match frame.map(Frame::into_data) {
            Ok(Ok(data)) => data,
            // Nothing here needs trailers.
            Ok(Err(_)) => continue,
            Err(error) => return Whole::Broken(error.to_string()),
        };
        let room = limit.saturating_sub(first.as_ref().map_or(rest.len(), Bytes::len));
        let too_long = data.len() > room;
        data.truncate(room);
        match first.take() {
            None if rest.is_empty() => first = Some(data),
            None => rest.extend_from_slice(&data),
            Some(head) => {
                rest.extend_from_slice(&head);
                rest.extend_from_slice(&data);
            }
        }
        if too_long {
            return Whole::TooLong(first.unwrap_or_else(|| rest.freeze()));
        }
    }
    Whole::Bytes(first.unwrap_or_else(|| rest.freeze()))
}
