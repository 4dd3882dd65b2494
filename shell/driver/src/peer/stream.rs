//! A stream that a peer has attached: the body that this member writes.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::{Bytes, BytesMut};
use quorate_core::base::id::MemberId;
use quorate_core::interface::{Input, LinkEvent};
use quorate_core::peer::headers::StreamKind;
use quorate_core::raft::Message;
use tokio::sync::mpsc;

use super::HEARTBEAT_INTERVAL;
use super::codec::StreamEncoder;
use super::links::PeerContext;
use crate::http::{BodyError, BodyStream};
use crate::platform::Platform;

/// The most messages that are encoded together.
const MAX_BATCH_MESSAGES: usize = 2048;
/// A part of the body is complete once it has this many bytes.
const CHUNK_BYTES: usize = 1 << 20;

/// The body of an attached stream: the messages of a queue, and a heartbeat from time to time so
/// that the reader knows that the connection lives.
pub(super) struct StreamBody<P: Platform> {
    context: PeerContext<P>,
    peer: MemberId,
    messages: mpsc::Receiver<Message>,
    pending: VecDeque<Message>,
    encoder: StreamEncoder,
    buffer: BytesMut,
    heartbeat: Pin<Box<P::Sleep>>,
    replaced: bool,
}

impl<P: Platform> StreamBody<P> {
    pub(super) fn new(
        context: PeerContext<P>,
        peer: MemberId,
        kind: StreamKind,
        messages: mpsc::Receiver<Message>,
    ) -> Self {
        let heartbeat = Box::pin(context.platform.sleep(HEARTBEAT_INTERVAL));
        Self {
            context,
            peer,
            messages,
            pending: VecDeque::new(),
            encoder: StreamEncoder::new(kind),
            buffer: BytesMut::new(),
            heartbeat,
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
    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, BodyError>>> {
        if self.poll_heartbeat(cx) {
            self.encoder.heartbeat(&mut self.buffer);
        }
        if self.pending.is_empty() {
            let mut batch = Vec::from(std::mem::take(&mut self.pending));
            if self.messages.poll_recv_many(cx, &mut batch, MAX_BATCH_MESSAGES) == Poll::Ready(0) {
                self.replaced = true;
                return Poll::Ready(None);
            }
            self.pending = batch.into();
        }
        while self.buffer.len() < CHUNK_BYTES {
            let Some(message) = self.pending.pop_front() else { break };
            self.encoder.encode(&message, &mut self.buffer);
        }
        if self.buffer.is_empty() {
            Poll::Pending
        } else {
            let chunk = self.buffer.split().freeze();
            self.context.shared.metrics.registry.record_peer_sent(self.peer, chunk.len());
            Poll::Ready(Some(Ok(chunk)))
        }
    }
}

impl<P: Platform> Drop for StreamBody<P> {
    /// The connection is lost, and with it whatever was on its way.
    fn drop(&mut self) {
        if !self.replaced {
            let input = Input::Link { peer: self.peer, event: LinkEvent::Unreachable };
            let _ = self.context.shared.mailbox.control.send(input);
        }
    }
}
