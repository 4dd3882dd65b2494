//! Writes Raft messages to a stream that a peer has attached.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::{Bytes, BytesMut};
use prometheus::IntCounter;
use quorate_core::api::peer::secret;
use quorate_core::base::id::MemberId;
use quorate_core::base::links::StreamDirection;
use quorate_core::base::thresholds::Threshold;
use quorate_core::interface::{Input, LinkEvent};
use quorate_core::peer::checksum::{CHUNK_HEADER_BYTES, seal_chunk};
use quorate_core::peer::headers::StreamRequest;
use quorate_core::raft::Message;
use tokio::sync::mpsc;

use super::HEARTBEAT_INTERVAL;
use super::codec::StreamEncoder;
use super::handle::{OpenStream, PeerContext};
use crate::http::{BodyError, BodyStream};
use crate::platform::Platform;

/// The response body of an attached stream: queued messages, and periodic link heartbeats that show
/// the reader that the connection is alive.
pub(super) struct StreamBody<P: Platform> {
    context: PeerContext<P>,
    peer: MemberId,
    messages: mpsc::Receiver<Message>,
    pending: VecDeque<Message>,
    encoder: StreamEncoder,
    buffer: BytesMut,
    heartbeat: Pin<Box<P::Sleep>>,
    sent_bytes: IntCounter,
    has_checksums: bool,
    /// Whether the caller was admitted without the peer secret, only because auth was disabled.
    pub(super) is_tolerated: bool,
    replaced: bool,
    _open: Option<OpenStream>,
}

impl<P: Platform> StreamBody<P> {
    pub(super) fn new(
        context: PeerContext<P>,
        StreamRequest { from: peer, kind }: StreamRequest,
        has_checksums: bool,
        messages: mpsc::Receiver<Message>,
    ) -> Self {
        let heartbeat = Box::pin(context.platform.sleep(HEARTBEAT_INTERVAL));
        Self {
            _open: OpenStream::report(&context.shared, peer, kind, StreamDirection::Incoming),
            sent_bytes: context.shared.metrics.registry.bytes_sent_to(peer),
            context,
            peer,
            messages,
            pending: VecDeque::new(),
            encoder: StreamEncoder::new(kind),
            buffer: BytesMut::new(),
            heartbeat,
            has_checksums,
            is_tolerated: false,
            replaced: false,
        }
    }

    fn poll_heartbeat(&mut self, cx: &mut Context<'_>) -> bool {
        let mut due = false;
        while self.heartbeat.as_mut().poll(cx).is_ready() {
            due = true;
            self.heartbeat = Box::pin(self.context.platform.sleep(HEARTBEAT_INTERVAL));
        }
        due
    }
}

impl<P: Platform> BodyStream for StreamBody<P> {
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        _room: usize,
    ) -> Poll<Option<Result<Bytes, BodyError>>> {
        if self.is_tolerated
            && self.context.shared.published.with_view(secret::required).flatten().is_some()
        {
            return Poll::Ready(None);
        }
        let is_heartbeat_due = self.poll_heartbeat(cx);
        let thresholds = &self.context.shared.thresholds;
        if self.pending.is_empty() {
            let max = thresholds.get(Threshold::PeerBatchMessages);
            let mut batch = Vec::from(std::mem::take(&mut self.pending));
            if self.messages.poll_recv_many(cx, &mut batch, max) == Poll::Ready(0) {
                self.replaced = true;
                return Poll::Ready(None);
            }
            thresholds.mark_if(Threshold::PeerBatchMessages, batch.len() == max);
            self.pending = batch.into();
        }
        if self.pending.is_empty() && !is_heartbeat_due {
            return Poll::Pending;
        }
        if self.has_checksums {
            self.buffer.extend_from_slice(&[0; CHUNK_HEADER_BYTES]);
        }
        if is_heartbeat_due {
            self.encoder.heartbeat(&mut self.buffer);
        }
        while let Some(message) = self.pending.pop_front() {
            self.encoder.encode(&message, &mut self.buffer);
            if thresholds.is_reached(Threshold::PeerChunkBytes, self.buffer.len()) {
                break;
            }
        }
        if self.has_checksums {
            seal_chunk(&mut self.buffer);
        }
        let chunk = self.buffer.split().freeze();
        self.sent_bytes.inc_by(chunk.len() as u64);
        self.context.platform.record_peer_bytes(chunk.len());
        Poll::Ready(Some(Ok(chunk)))
    }
}

impl<P: Platform> Drop for StreamBody<P> {
    /// Reports that the connection is lost, along with any messages in flight.
    fn drop(&mut self) {
        if !self.replaced {
            self.context.notify(Input::Link { peer: self.peer, event: LinkEvent::Unreachable });
        }
    }
}
