//! The requests of a call.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::vec;

use bytes::Bytes;
use quorate_core::api::budget::Reservation;
use quorate_core::api::v3::frame::FrameReader;
use quorate_core::api::v3::method::Streaming;
use quorate_core::api::v3::{GrpcCode, RpcMethod, RpcRequest, Status, cost};
use tokio::sync::mpsc;

use super::websocket::QueuedRequest;
use crate::http::RequestBody;
use crate::metrics::NodeMetrics;

/// The requests of a call that may have several.
pub(super) enum RequestStream {
    /// All are known.
    Buffered { requests: vec::IntoIter<RpcRequest>, _reservation: Reservation },
    /// They come over gRPC.
    Grpc(GrpcRequests),
    /// They come over a WebSocket. The reservation is that of the last one.
    WebSocket { queue: mpsc::Receiver<QueuedRequest>, _reservation: Option<Reservation> },
}

/// Messages that come over gRPC.
pub(super) struct GrpcRequests {
    method: RpcMethod,
    body: RequestBody,
    reader: FrameReader,
    /// What has arrived and was not looked at.
    data: Bytes,
    /// The memory of `data` and of the current message.
    reservation: Reservation,
    metrics: Arc<NodeMetrics>,
}

/// The error of a call that lacks its request.
pub(super) fn missing_request() -> Status {
    Status::new(GrpcCode::Internal, "the call has no request")
}

impl RequestStream {
    /// Returns the next request, or `None` if the client sends no more. An error is the last one.
    pub(super) fn poll_next(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<RpcRequest, Status>>> {
        match self {
            Self::Buffered { requests, .. } => Poll::Ready(requests.next().map(Ok)),
            Self::Grpc(framed) => framed.poll_request(cx),
            Self::WebSocket { queue, _reservation: last } => {
                *last = None;
                let (request, reservation) = ready!(queue.poll_recv(cx)).unzip();
                *last = reservation;
                Poll::Ready(request.map(Ok))
            }
        }
    }
}

impl GrpcRequests {
    /// The messages of a body, each with up to `limit` bytes.
    pub(super) fn new(
        method: RpcMethod,
        body: RequestBody,
        limit: usize,
        metrics: Arc<NodeMetrics>,
    ) -> Self {
        let reservation = body.account().charge(0);
        Self {
            method,
            body,
            reader: FrameReader::new(limit),
            data: Bytes::new(),
            reservation,
            metrics,
        }
    }

    /// Reads the request of a call that has only one. The reservation must last as long as the call.
    pub(super) async fn read_unary(mut self) -> Result<(RpcRequest, Reservation), Status> {
        let request = poll_fn(|cx| self.poll_request(cx)).await.ok_or_else(missing_request)??;
        Ok((request, self.reservation))
    }

    fn poll_request(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<RpcRequest, Status>>> {
        let Some(mut message) = ready!(self.poll_message(cx)).transpose()? else {
            return Poll::Ready(None);
        };
        self.metrics.registry.grpc.record_received(self.method, message.len());
        self.reservation.grow(cost::decoding(self.method, &message)).map_err(Status::from)?;
        if self.method.waits() || self.method.streams() != Streaming::None {
            // The keys of such a call are kept for long. The copy lets the connection's buffer go.
            message = Bytes::copy_from_slice(&message);
        }
        Poll::Ready(Some(RpcRequest::decode(self.method, message)))
    }

    fn poll_message(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, Status>>> {
        loop {
            let message = self.reader.announced(&self.data).map_or(0, cost::message);
            self.reservation.resize(message + self.data.len()).map_err(Status::from)?;
            if let Some(read) = self.reader.read(&mut self.data).transpose() {
                return Poll::Ready(Some(read));
            }
            // An empty slice would still keep its buffer.
            self.data = Bytes::new();
            self.reservation.release(self.reservation.bytes() - message);
            match ready!(self.body.poll_data(cx)) {
                None => return Poll::Ready(self.reader.finish().err().map(Err)),
                Some(Err(error)) => {
                    let status = Status::new(GrpcCode::Canceled, error.to_string());
                    return Poll::Ready(Some(Err(status)));
                }
                Some(Ok(data)) => self.data = data,
            }
        }
    }
}
