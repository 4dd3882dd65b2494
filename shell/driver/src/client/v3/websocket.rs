//! Serves the streaming calls of the JSON gateway over WebSockets.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
use quorate_core::api::budget::Reservation;
use quorate_core::api::v3::gateway::{body_limit, error_line};
use quorate_core::api::v3::json::Splitter;
use quorate_core::api::v3::{RpcMethod, RpcRequest, Status, cost};
use quorate_core::base::http::websocket::{self, WebSocketDecoder, WebSocketEvent};
use quorate_core::base::http::{Reply, RequestHead};
use tokio::sync::mpsc;

use super::gateway_limit::StreamPermit;
use super::requests::QueuedRequest;
use super::{CallMetadata, Outbox, RequestStream};
use crate::client::ClientPort;
use crate::http::{BodyError, BodyStream, ServerResponse};
use crate::metrics::NodeMetrics;
use crate::platform::Platform;

enum CallState<P: Platform> {
    Starting(Pin<Box<dyn Future<Output = Result<Outbox<P>, Status>> + Send>>),
    Running(Box<Outbox<P>>),
    /// The last message was sent, and the close frame is next.
    Closing,
    Closed,
}

/// An upgraded connection, which carries one call.
struct WebSocket<P: Platform> {
    method: RpcMethod,
    call: CallState<P>,
    /// Whether only the first fragments of a message were sent.
    is_in_message: bool,
    /// Received bytes that are not processed yet: raw frames, and decoded payload.
    input: Bytes,
    payload: Bytes,
    decoder: WebSocketDecoder,
    splitter: Splitter,
    /// Covers the partially received request.
    partial: Reservation,
    requests: mpsc::Sender<QueuedRequest>,
    metrics: Arc<NodeMetrics>,
    _permit: StreamPermit,
}

impl<P: Platform> ClientPort<P> {
    /// Upgrades the connection and starts a call on it.
    pub(super) fn upgrade_websocket(
        &self,
        method: RpcMethod,
        head: &RequestHead,
        metadata: CallMetadata,
        permit: StreamPermit,
    ) -> Result<ServerResponse, Reply> {
        let accepted = websocket::accept(head)?;
        let (requests, queue) = mpsc::channel(1);
        let port = self.clone();
        let partial = metadata.account.charge(0);
        let starting = async move {
            let requests = RequestStream::WebSocket { queue, _reservation: None };
            port.start_json_stream(method, requests, &metadata).await
        };
        let socket = WebSocket {
            method,
            call: CallState::Starting(Box::pin(starting)),
            is_in_message: false,
            input: Bytes::new(),
            payload: Bytes::new(),
            decoder: WebSocketDecoder::default(),
            splitter: Splitter::new(body_limit(self.shared.options.v3.limits.message_bytes())),
            partial,
            requests,
            metrics: self.shared.metrics.clone(),
            _permit: permit,
        };
        Ok(ServerResponse::streaming(accepted, socket))
    }
}

impl<P: Platform> WebSocket<P> {
    /// Passes requests to the call while its queue has room. Returns a control frame to send.
    fn receive(&mut self) -> Result<Option<Bytes>, Status> {
        while self.requests.capacity() > 0 {
            // The splitter's buffer doubles when it grows.
            self.partial.resize(2 * (self.splitter.buffered() + self.payload.len()))?;
            if let Some(text) = self.splitter.read(&mut self.payload)? {
                let bytes = cost::message(text.len()) + cost::decoding_json(&text);
                let reservation = self.partial.account().reserve(bytes)?;
                let request = RpcRequest::from_json(self.method, &text)?;
                self.metrics.registry.grpc.record_received(self.method, text.len());
                // Sending fails only if the call has already failed.
                drop(self.requests.try_send((request, reservation)));
                continue;
            }
            match self.decoder.read(&mut self.input) {
                Some(WebSocketEvent::Data(payload)) => self.payload = payload,
                Some(WebSocketEvent::Reply(frame)) => return Ok(Some(frame)),
                Some(WebSocketEvent::Close(frame)) => {
                    self.call = CallState::Closed;
                    return Ok(Some(frame));
                }
                _ => break,
            }
        }
        Ok(None)
    }

    /// Returns the next frame, or `None` after the last.
    fn poll_frame(
        &mut self,
        cx: &mut Context<'_>,
        room: usize,
    ) -> Poll<Option<Result<Bytes, Status>>> {
        loop {
            if matches!(self.call, CallState::Starting(_) | CallState::Running(_))
                && let Some(frame) = self.receive()?
            {
                return Poll::Ready(Some(Ok(frame)));
            }
            let was_full = self.requests.capacity() == 0;
            match &mut self.call {
                CallState::Starting(starting) => {
                    self.call = CallState::Running(Box::new(ready!(starting.as_mut().poll(cx))?));
                }
                CallState::Running(responses) => {
                    let mut chunk = BytesMut::new();
                    match responses.poll_into(cx, room, &mut chunk)? {
                        Poll::Ready(true) => {
                            let is_last = responses.unsent() == 0;
                            let is_first = !std::mem::replace(&mut self.is_in_message, !is_last);
                            let text = chunk.strip_suffix(b"\n").unwrap_or(&chunk);
                            return Poll::Ready(Some(Ok(websocket::text_fragment(
                                text, is_first, is_last,
                            ))));
                        }
                        Poll::Ready(false) => self.call = CallState::Closing,
                        // The call consumed a request, so the queue has room for the next one.
                        Poll::Pending if was_full && self.requests.capacity() > 0 => {}
                        Poll::Pending => return Poll::Pending,
                    }
                }
                CallState::Closing => {
                    self.call = CallState::Closed;
                    return Poll::Ready(Some(Ok(websocket::close())));
                }
                CallState::Closed => return Poll::Ready(None),
            }
        }
    }
}

/// Wraps a JSON line in a text frame.
fn text_frame(line: &[u8]) -> Bytes {
    websocket::text(line.trim_ascii_end())
}

impl<P: Platform> BodyStream for WebSocket<P> {
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        room: usize,
    ) -> Poll<Option<Result<Bytes, BodyError>>> {
        Poll::Ready(ready!(self.poll_frame(cx, room)).map(|frame| {
            if frame.is_err() && self.is_in_message {
                return Err(BodyError::truncated());
            }
            Ok(frame.unwrap_or_else(|status| {
                self.call = CallState::Closing;
                text_frame(&error_line(&status))
            }))
        }))
    }

    fn poll_stalled(&mut self, cx: &mut Context<'_>) {
        if let CallState::Running(responses) = &mut self.call {
            responses.poll_stalled(cx);
        }
    }

    fn may_stall(&self) -> bool {
        matches!(&self.call, CallState::Running(responses) if responses.may_stall())
    }

    fn check_budget(&mut self) -> Result<(), BodyError> {
        match &mut self.call {
            CallState::Running(responses) => responses.check_budget(),
            _ => Ok(()),
        }
    }

    fn upgrade_input(&mut self) -> Option<&mut Bytes> {
        self.input.is_empty().then_some(&mut self.input)
    }
}
