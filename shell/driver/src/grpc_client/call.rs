//! The two directions of an outgoing gRPC call, and its errors.

use std::fmt::{self, Display};
use std::future::poll_fn;

use bytes::{BufMut as _, Bytes, BytesMut};
use h2::client::ResponseFuture;
use h2::{Reason, RecvStream, SendStream};
use hyper::{HeaderMap, StatusCode};
use quorate_core::api::v3::frame::FrameReader;
use quorate_core::api::v3::status::decode_message;

/// The largest message that etcd's clients accept, in bytes.
const MAX_MESSAGE_BYTES: usize = i32::MAX as usize;

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum GrpcError {
    /// The server has not seen the call, so it is safe to repeat.
    Unsent(String),
    /// The connection broke, or the response was not gRPC. The call may have taken effect.
    Broken(String),
    /// The server ended the call with an error.
    Status {
        /// The gRPC status code, never 0.
        code: u32,
        /// The server's text.
        message: String,
    },
}

impl GrpcError {
    pub(super) fn unsent(cause: impl Display) -> Self {
        Self::Unsent(cause.to_string())
    }

    fn from_transport(error: &h2::Error) -> Self {
        if is_unprocessed(error) {
            Self::Unsent("the member does not serve calls; quorate status says why".into())
        } else {
            Self::Broken(error.to_string())
        }
    }
}

/// Whether the server has not processed a stream: it has refused it, or has announced an orderly end
/// of the connection with an earlier last stream (RFC 9113, 8.7).
pub(crate) fn is_unprocessed(error: &h2::Error) -> bool {
    error.reason() == Some(Reason::REFUSED_STREAM)
        || error.is_go_away() && error.is_remote() && error.reason() == Some(Reason::NO_ERROR)
}

impl Display for GrpcError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Unsent(text) | Self::Broken(text) | Self::Status { message: text, .. }) = self;
        f.write_str(text)
    }
}

impl std::error::Error for GrpcError {}

/// Whether connecting has failed because the server does not speak HTTP/2. The first bytes of a TLS
/// alert or of an HTTP/1 response read as the length of a frame, and that length is invalid.
pub fn is_not_http2(error: &std::io::Error) -> bool {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<h2::Error>());
    cause.and_then(h2::Error::reason) == Some(Reason::FRAME_SIZE_ERROR)
}

/// Sends the messages of a call.
#[derive(Debug)]
pub struct MessageSender(SendStream<Bytes>);

impl MessageSender {
    pub(super) const fn new(stream: SendStream<Bytes>) -> Self {
        Self(stream)
    }

    /// Waits until flow control has room, and queues `message`. Canceling this sends nothing. If
    /// the call has ended, the message is dropped, and the receiver reports why.
    pub async fn send(&mut self, message: Bytes) {
        self.0.reserve_capacity(1);
        while self.0.capacity() == 0 {
            let Some(Ok(_)) = poll_fn(|cx| self.0.poll_capacity(cx)).await else { return };
        }
        let Ok(length) = u32::try_from(message.len()) else {
            return self.0.send_reset(Reason::FRAME_SIZE_ERROR);
        };
        let mut frame = BytesMut::with_capacity(5 + message.len());
        frame.put_u8(0);
        frame.put_u32(length);
        frame.put(message);
        let _ = self.0.send_data(frame.freeze(), false);
    }

    /// Tells the server that no more messages follow.
    pub fn finish(mut self) {
        let _ = self.0.send_data(Bytes::new(), true);
    }
}

/// Receives the messages of a call, and then its status.
#[derive(Debug)]
pub struct MessageReceiver {
    phase: Phase,
    frames: FrameReader,
    /// Received bytes that `frames` has not consumed.
    chunk: Bytes,
}

#[derive(Debug)]
enum Phase {
    Head(ResponseFuture),
    Body(RecvStream),
    Ended(Result<(), GrpcError>),
}

impl MessageReceiver {
    pub(super) fn new(response: ResponseFuture) -> Self {
        let frames = FrameReader::new(MAX_MESSAGE_BYTES);
        Self { phase: Phase::Head(response), frames, chunk: Bytes::new() }
    }

    /// Returns the next message, or `None` once the call has succeeded. Canceling this loses no
    /// message.
    ///
    /// # Errors
    /// The call failed. All later calls return the same error.
    pub async fn receive(&mut self) -> Result<Option<Bytes>, GrpcError> {
        loop {
            match self.frames.read(&mut self.chunk) {
                Ok(None) => {}
                Ok(message) => return Ok(message),
                Err(status) => return Err(GrpcError::Broken(status.to_string())),
            }
            if let Phase::Ended(outcome) = &self.phase {
                outcome.clone()?;
                let complete = self.frames.finish();
                return complete.map(|()| None).map_err(|end| GrpcError::Broken(end.to_string()));
            }
            if let Err(error) = self.advance().await {
                self.phase = Phase::Ended(Err(GrpcError::from_transport(&error)));
            }
        }
    }

    /// Waits for the head, the next chunk or the trailers.
    async fn advance(&mut self) -> Result<(), h2::Error> {
        match &mut self.phase {
            Phase::Head(response) => {
                let (head, body) = response.await?.into_parts();
                self.phase = match outcome(&head.headers) {
                    Some(outcome) => Phase::Ended(outcome),
                    None if head.status == StatusCode::OK => Phase::Body(body),
                    None => {
                        let cause = format!("the response is not gRPC: HTTP {}", head.status);
                        Phase::Ended(Err(GrpcError::Broken(cause)))
                    }
                };
            }
            Phase::Body(body) => {
                if let Some(chunk) = body.data().await {
                    self.chunk = chunk?;
                    return body.flow_control().release_capacity(self.chunk.len());
                }
                let trailers = body.trailers().await?.unwrap_or_default();
                let missing = || Err(GrpcError::Broken("the response has no gRPC status".into()));
                self.phase = Phase::Ended(outcome(&trailers).unwrap_or_else(missing));
            }
            Phase::Ended(_) => {}
        }
        Ok(())
    }
}

/// Reads the status from trailers, or from the head of a response without a body.
fn outcome(headers: &HeaderMap) -> Option<Result<(), GrpcError>> {
    let code = headers.get("grpc-status")?.to_str().ok()?.parse().ok()?;
    let message = headers.get("grpc-message").map(|text| decode_message(text.as_bytes()));
    let failure = GrpcError::Status { code, message: message.unwrap_or_default() };
    Some(if code == 0 { Ok(()) } else { Err(failure) })
}
