//! Reads the requests of a v3 call, from gRPC, a WebSocket or a gateway body.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::vec;

use bytes::Bytes;
use quorate_core::api::budget::Reservation;
use quorate_core::api::v3::frame::FrameReader;
use quorate_core::api::v3::gzip::GzipMessage;
use quorate_core::api::v3::method::Streaming;
use quorate_core::api::v3::{GrpcCode, RpcMethod, RpcRequest, Status, cost};
use quorate_core::base::thresholds::{Threshold, Thresholds};
use tokio::sync::mpsc;

use crate::client::trace::RequestTrace;
use crate::http::RequestBody;
use crate::metrics::NodeMetrics;
use crate::platform::Platform;

/// The compression flag and the length of a gRPC message.
const PREFIX_BYTES: usize = 5;

/// A request from a WebSocket, with the reservation for its memory.
pub(super) type QueuedRequest = (RpcRequest, Reservation);

/// The requests of a streaming call.
pub(super) enum RequestStream {
    /// All requests arrived in one gateway body.
    Buffered {
        requests: vec::IntoIter<RpcRequest>,
        _reservations: (Reservation, Option<Reservation>),
    },
    Grpc(GrpcRequests),
    /// The reservation belongs to the request that was returned last.
    WebSocket {
        queue: mpsc::Receiver<QueuedRequest>,
        _reservation: Option<Reservation>,
    },
}

/// Decodes the requests in the body of a gRPC call.
pub(super) struct GrpcRequests {
    method: RpcMethod,
    body: RequestBody,
    reader: FrameReader,
    /// The maximum size of a message, also after decompression.
    limit: usize,
    /// Received bytes that are not parsed yet.
    data: Bytes,
    /// Covers `data` and the current message.
    reservation: Reservation,
    /// Covers the message instead, if it is large and has waited for its memory.
    prepaid: Option<Reservation>,
    /// The size of the last message, as it was sent.
    message_bytes: usize,
    metrics: Arc<NodeMetrics>,
}

pub(super) fn missing_request() -> Status {
    Status::new(GrpcCode::Internal, "the call has no request")
}

impl RequestStream {
    /// Returns the next request, or `None` at the end. An error terminates the stream.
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
    /// Reads messages of at most `limit` bytes from `body`.
    pub(super) fn new(
        method: RpcMethod,
        body: RequestBody,
        limit: usize,
        metrics: Arc<NodeMetrics>,
    ) -> Self {
        let reservation = body.account().charge(0);
        let reader = FrameReader::new(limit);
        Self {
            method,
            body,
            reader,
            limit,
            data: Bytes::new(),
            reservation,
            message_bytes: 0,
            prepaid: None,
            metrics,
        }
    }

    /// Accepts compressed messages if the client has announced gzip.
    pub(super) const fn with_gzip(mut self, is_announced: bool) -> Self {
        if is_announced {
            self.reader.allow_compression();
        }
        self
    }

    /// Reads the request of a unary call. The reservations must be held until the call completes.
    pub(super) async fn read_unary<P: Platform>(
        mut self,
        thresholds: &Thresholds,
        trace: &mut RequestTrace<'_, P>,
    ) -> Result<(RpcRequest, [Option<Reservation>; 2]), Status> {
        let mut polls = 0_u64;
        // Flow control may split even the prefix that has the length.
        while self.data.len() < PREFIX_BYTES {
            let next = poll_fn(|cx| {
                polls += 1;
                self.body.poll_data(cx)
            });
            let Some(data) = next.await else { break };
            let data = data.map_err(|error| Status::new(GrpcCode::Canceled, error.to_string()))?;
            self.data = if self.data.is_empty() { data } else { [self.data, data].concat().into() };
        }
        if let Some(len) = self.reader.announced(&self.data)
            && thresholds.is_reached(Threshold::LargeBodyBytes, len)
        {
            self.reservation.grow(self.data.len())?;
            let account = self.reservation.account().bodies();
            self.prepaid = Some(Box::pin(account.reserve_in_turn(len)).await);
        }
        let reading = poll_fn(|cx| {
            polls += 1;
            self.poll_request(cx)
        });
        let request = reading.await.ok_or_else(missing_request)??;
        trace.update(|record| record.request_bytes = self.message_bytes as u64);
        // Nearly every request arrives with its headers. Reading the clock for those would be a
        // third of the cost of tracing.
        if polls > 2 {
            trace.stamp(|record, now| record.received = Some(now));
        }
        Ok((request, [Some(self.reservation), self.prepaid]))
    }

    fn poll_request(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<RpcRequest, Status>>> {
        let Some(mut message) = ready!(self.poll_message(cx)).transpose()? else {
            return Poll::Ready(None);
        };
        self.message_bytes = message.len();
        self.metrics.registry.grpc.record_received(self.method, message.len());
        if self.reader.is_compressed() {
            let compressed = GzipMessage::parse(&message, self.limit)?;
            self.reservation.grow(cost::message(compressed.size())).map_err(Status::from)?;
            message = compressed.decompress()?;
        }
        self.reservation.grow(cost::decoding(self.method, &message)).map_err(Status::from)?;
        if self.method.waits() || self.method.streams() != Streaming::None {
            // These calls hold their keys for a long time. Copying frees the connection's buffer.
            message = Bytes::copy_from_slice(&message);
        }
        Poll::Ready(Some(RpcRequest::decode(self.method, message)))
    }

    fn poll_message(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, Status>>> {
        loop {
            let announced = self.reader.announced(&self.data).unwrap_or(0);
            let prepaid = self.prepaid.as_ref().map_or(0, Reservation::bytes);
            let message = cost::message(announced.saturating_sub(prepaid));
            self.reservation
                .resize(message + self.data.len().saturating_sub(prepaid))
                .map_err(Status::from)?;
            if let Some(read) = self.reader.read(&mut self.data).transpose() {
                return Poll::Ready(Some(read));
            }
            // An empty slice would still keep its buffer alive.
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
