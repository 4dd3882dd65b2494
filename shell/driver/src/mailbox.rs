//! The way into the loop: what tasks send to the node, and where its answers go.
//!
//! There are three channels, because they must not hold each other up:
//! * *control*: completions, events and the request to stop. It is unbounded, so that the loop
//!   never waits for a task that waits for the loop. It stays short, because each input is the
//!   single response to an effect or a connection.
//! * *peers*: Raft messages. When it is full, reading from the peers' connections pauses.
//! * *clients*: requests. When it is full, requests wait on their own connections, whose number is
//!   limited.

use std::sync::Arc;

use bytes::Bytes;
use quorate_core::base::id::ClientId;
use quorate_core::base::time::Instant;
use quorate_core::interface::{Input, Request, Response};
use quorate_core::raft::Message;
use quorate_core::state::cluster::identity::Introduction;
use tokio::sync::{mpsc, oneshot};

/// How many inputs one turn of the loop takes of the channels for control and for peers.
pub(crate) const MAX_BATCH_INPUTS: usize = 4096;

/// How many requests of clients are taken at once. A turn does so before and after the other tasks have
/// run. While the disk and the other processors are busy with them, the next turn takes more. If one turn
/// took all, everybody else would wait for it, and then it for them.
pub(crate) const MAX_BATCH_REQUESTS: usize = 64;

/// The sending ends of the loop's channels.
#[derive(Clone)]
pub(crate) struct Mailbox {
    pub(crate) control: mpsc::UnboundedSender<Input>,
    pub(crate) peers: mpsc::Sender<(Message, Introduction)>,
    pub(crate) clients: mpsc::Sender<ClientRequest>,
}

/// A client's request and where its answer goes.
pub(crate) struct ClientRequest {
    pub(crate) id: ClientId,
    /// Since when the client waits, if that is counted.
    pub(crate) started: Option<Instant>,
    pub(crate) request: Request,
    pub(crate) reply: ReplyTo,
}

/// Where an answer goes.
pub(crate) enum ReplyTo {
    /// An answer in one piece.
    Unary(oneshot::Sender<Box<Response>>),
    /// An answer in parts. The capacity is how far a reader may fall behind.
    Stream(mpsc::Sender<StreamMessage>),
}

/// What a part of an answer says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StreamItem {
    /// The text of an event. It is written once for all who watch. Each watcher has a queue of parts, so
    /// they are small.
    Event(Arc<Bytes>),
    /// Anything else.
    Other(Box<Response>),
}

/// A part of an answer.
#[derive(Debug)]
pub(crate) struct StreamMessage {
    pub(crate) item: StreamItem,
    /// Whether this is the last part.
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
