//! The channels through which tasks send inputs to the driver loop and get responses.
//!
//! There are three channels, so that one kind of input cannot block another:
//! * *control*: completions, events and the stop request. It is unbounded, so the event loop never
//!   waits for a task that waits for the event loop. It stays short, because each effect or
//!   connection produces a single input.
//! * *peers*: Raft messages, each with its sender's introduction (the identity in its headers).
//!   When it is full, reading from peer connections pauses.
//! * *clients*: requests. When it is full, requests wait in their connections, which are limited.

use std::sync::Arc;

use bytes::Bytes;
use quorate_core::base::id::ClientId;
use quorate_core::base::time::Instant;
use quorate_core::interface::{Input, Request, Response};
use quorate_core::raft::Message;
use quorate_core::state::cluster::identity::Introduction;
use tokio::sync::{mpsc, oneshot};

/// The sending ends of the event loop's channels.
#[derive(Clone)]
pub(crate) struct Mailbox {
    pub(crate) control: mpsc::UnboundedSender<Input>,
    pub(crate) peers: mpsc::Sender<(Message, Introduction)>,
    pub(crate) clients: mpsc::Sender<ClientRequest>,
}

/// A client's request, and the channel for its response.
pub(crate) struct ClientRequest {
    pub(crate) id: ClientId,
    /// When the request arrived, if its latency is recorded.
    pub(crate) started: Option<Instant>,
    pub(crate) request: Request,
    pub(crate) reply: ReplyTo,
}

pub(crate) enum ReplyTo {
    Unary(oneshot::Sender<Box<Response>>),
    /// A streamed response. The channel's capacity limits how far the reader may lag.
    Stream(mpsc::Sender<StreamMessage>),
}

/// One item of a streamed response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StreamItem {
    /// A rendered event, shared by all its watchers. The `Arc` keeps their queue slots small.
    Event(Arc<Bytes>),
    Other(Box<Response>),
}

#[derive(Debug)]
pub(crate) struct StreamMessage {
    pub(crate) item: StreamItem,
    /// Whether this item ends the stream.
    pub(crate) last: bool,
}

impl ReplyTo {
    /// Whether the client has stopped waiting.
    pub(crate) fn is_closed(&self) -> bool {
        match self {
            Self::Unary(sender) => sender.is_closed(),
            Self::Stream(sender) => sender.is_closed(),
        }
    }
}
