//! The actions that a node asks its driver to perform.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::decision_event::DecisionEvent;
use super::exit::Exit;
use super::notice::Notice;
use super::task::NodeTask;
use crate::base::disk::Op;
use crate::base::dns::DnsQuery;
use crate::base::http::Call;
use crate::base::id::{CallId, ClientId};
use crate::base::note::Note;
use crate::base::url::Url;
use crate::interface::{Peer, Response, Routes, View};
use crate::peer::etcd_transfer::OutgoingSnapshot;
use crate::raft::Message;
use crate::state::v3::keyspace::damage::DamagedValue;

/// An action for the driver, which executes outputs in the order in which they were pushed.
#[derive(Clone, Debug)]
pub enum Output {
    /// Send a message to a peer, on a best-effort basis: messages may be lost.
    Send(Message),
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
        task: NodeTask,
    },
    /// Send a snapshot to a follower that runs etcd. It has the state of the view just before it.
    SendSnapshot(Box<OutgoingSnapshot>),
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
    /// An event for the log and the metrics.
    Note(Note),
    /// A newer kind of event for the log and the metrics.
    Notice(Notice),
    /// A decision, for `explain` and the simulator.
    Decision(DecisionEvent),
    /// End the process as a kill would, and start it again, because only a start can repair this
    /// member. If the driver cannot do that, the node continues as it is.
    Restart(RestartCause),
    /// The node has halted: no output follows, and it ignores all inputs.
    Halt(Exit),
}

/// Why only a start can repair a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestartCause {
    /// Its state has diverged or its log is gone, and the other members have a quorum without it.
    PeersCanRestore,
    /// The member cannot continue without this value, and has not been able to repair it.
    DamagedValue(DamagedValue),
}
