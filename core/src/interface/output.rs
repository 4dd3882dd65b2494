//! The actions that a node asks its driver to perform.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::exit::Exit;
use super::response::Response;
use super::routes::Routes;
use super::task::Task;
use super::view::View;
use crate::base::disk::Op;
use crate::base::dns::DnsQuery;
use crate::base::http::Call;
use crate::base::id::{CallId, ClientId, MemberId};
use crate::base::note::Note;
use crate::base::url::Url;
use crate::peer::etcd_transfer::OutgoingSnapshot;
use crate::raft::Message;

/// An action for the driver, which executes outputs in the order in which they were pushed.
///
/// The documented drivers match on all variants, so a new action goes into the payload of one.
#[derive(Clone, Debug)]
pub enum Output {
    /// Send a message to a peer, on a best-effort basis: messages may be lost.
    Send(PeerMessage),
    /// Send a response, or the next part of a streaming one, to a client.
    Reply {
        /// The request.
        id: ClientId,
        /// The response. Boxed, because it is much larger than most outputs.
        response: Box<Response>,
        /// Whether it is the last part.
        last: bool,
    },
    /// Execute a disk operation.
    Disk(Op),
    /// Send an HTTP request to another server, or make a [gRPC call](crate::proto::call).
    Http {
        /// The ID that the result will carry.
        call: CallId,
        /// The request.
        request: Call,
    },
    /// Send a DNS query.
    Dns {
        /// The ID that the result will carry.
        call: CallId,
        /// The query.
        query: DnsQuery,
    },
    /// Run a task that would block the event loop for too long.
    Compute {
        /// The ID that the result will carry.
        call: CallId,
        /// The task.
        task: Task,
    },
    /// Bind the ports for peers and clients, and begin to serve.
    Listen {
        /// The listen URLs for peers.
        peer: Vec<Url>,
        /// The listen URLs for clients.
        client: Vec<Url>,
    },
    /// The current peers: keep connections to these, and to no others.
    Peers(Vec<Peer>),
    /// The view that readers see from now on.
    Publish(Arc<View>),
    /// Forward requests by these routes from now on. Only a proxy sends this; it has no peer port.
    Route(Arc<Routes>),
    /// An event for the log and the metrics. A driver may ignore it.
    Note(Note),
    /// The node has halted: no output follows, and it ignores all inputs.
    Halt(Exit),
}

/// What a node sends to a peer.
#[derive(Clone, Debug)]
pub enum PeerMessage {
    /// A message of Raft.
    Raft(Message),
    /// A snapshot for a follower that runs etcd. It has the state of the view just before it.
    EtcdSnapshot(Box<OutgoingSnapshot>),
}

/// A member to connect to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// The peer's member ID.
    pub id: MemberId,
    /// The peer's URLs. The node chooses the [current one](super::peer_url::current_url).
    pub urls: Vec<Url>,
}
