//! The events that a driver passes to a node.

use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::request::Request;
use super::task::TaskResult;
use super::task_failure::{PanicCause, TaskRemedy};
use crate::base::damage::DamagedValue;
use crate::base::disk::OpResult;
use crate::base::dns;
use crate::base::http::CallResponse;
use crate::base::http::call_error::CallError;
use crate::base::id::{CallId, ClientId, MemberId};
use crate::base::links::StreamDirection;
use crate::base::peer_secret::PeerSecret;
use crate::base::url::Url;
use crate::raft::Message;
use crate::state::cluster::identity::Introduction;

/// An event for a node to handle.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Input {
    /// The end of a batch of inputs, or a deadline that has passed. The node now acts on everything
    /// since the last wake: one write to the log, one sync, one message for each follower.
    Wake,
    /// A Raft message came in from a peer whose headers were valid.
    Peer {
        /// The message.
        message: Message,
        /// The peer's introduction (its identity and capabilities) that came with the message.
        said: Introduction,
    },
    /// A peer has introduced itself on a connection.
    Met {
        /// The peer.
        peer: MemberId,
        /// Its introduction.
        said: Introduction,
    },
    /// The driver refused a request from a member of another cluster.
    Stranger {
        /// The ID that the sender claims.
        from: MemberId,
        /// The cause, for the log.
        cause: String,
    },
    /// The driver refused a sender that claims to belong to this cluster, but that this member does
    /// not know.
    Unlisted {
        /// The ID that the sender claims.
        from: MemberId,
    },
    /// A client sent a request.
    Client {
        /// The ID that the response will carry.
        id: ClientId,
        /// The request.
        request: Request,
    },
    /// The client has disconnected, so the response is no longer needed.
    Gone {
        /// The request.
        id: ClientId,
    },
    /// The result of a disk operation that carried a ticket.
    Disk(OpResult),
    /// The result of an HTTP call: a response, or why there is none.
    Http {
        /// The call.
        call: CallId,
        /// The result.
        result: Result<CallResponse, CallError>,
    },
    /// The result of a DNS lookup.
    Dns {
        /// The lookup.
        call: CallId,
        /// The result.
        answer: dns::DnsResult,
    },
    /// A proxy could not forward a request to a member: the connection failed or broke off.
    EndpointFailed {
        /// The client URL of the member.
        endpoint: Url,
    },
    /// The result of a background [`Task`](super::Task).
    Computed {
        /// The task.
        call: CallId,
        /// The result.
        result: TaskResult,
    },
    /// A background task has panicked, and the driver follows `remedy`. After a retry, it reports
    /// the result or the next failure under the same ID.
    TaskFailed {
        /// The task, or `None` if the driver has run it for a client or a peer.
        call: Option<CallId>,
        /// Why the task has panicked.
        cause: PanicCause,
        /// The [decision](super::TaskFailure::remedy) about the task.
        remedy: TaskRemedy,
    },
    /// A read outside the node has met a damaged value.
    DamagedValue(DamagedValue),
    /// An event on the link to a peer.
    Link {
        /// The peer.
        peer: MemberId,
        /// What happened.
        event: LinkEvent,
    },
    /// All listeners are bound, or one has failed.
    Listening {
        /// The result.
        result: Result<(), ListenError>,
    },
    /// Drain: transfer leadership, finish the pending requests, then halt.
    Stop,
    /// As [`Input::Unlisted`], with the sender's address. The node can then ask the sender whether
    /// it belongs to an earlier cluster with the same ID.
    UnlistedAt {
        /// The ID that the sender claims.
        from: MemberId,
        /// The peer URLs that the sender claims.
        urls: Vec<Url>,
    },
    /// A member has dialled this process, which has no log yet, and another cluster ID or none.
    ForeignCall {
        /// The ID that the sender claims.
        from: MemberId,
        /// The peer URLs that the sender claims.
        urls: Vec<Url>,
    },
    /// A stream for Raft's messages has opened or closed. Each stream is reported once for either.
    Stream {
        /// The peer.
        peer: MemberId,
        /// Which side has dialled.
        direction: StreamDirection,
        /// Whether it has opened.
        is_open: bool,
    },
    /// The client of a write has given up, so the node must not propose the write from now on.
    /// Unlike after [`Input::Gone`], the node still responds once the write is applied or dropped.
    Abandoned {
        /// The request.
        id: ClientId,
    },
    /// The client port has opened, or has closed its listeners and its last connection. A draining
    /// member waits for that, because a call may still be on its way to the node.
    ClientPort {
        /// Whether it has opened.
        is_open: bool,
    },
    /// A caller has shown this member a peer secret that it does not hold.
    SecretLoan(PeerSecret),
    /// Describes the peer port of a running member, again after each change.
    PeerPort {
        /// A random secret, in case this member has to draw one. The node's own randomness is recorded.
        spare: PeerSecret,
        /// Whether a caller can reach the port without a certificate that only members have.
        admits_strangers: bool,
    },
    /// The driver has tried a URL of a peer. The next view has the
    /// [current URL](super::peer_url::current_url).
    UrlTried {
        /// The peer URL.
        url: Url,
        /// True if a stream at this URL works. False if a stream, message or snapshot has failed there.
        works: bool,
    },
}

/// Why a listener failed. The text names the URL or the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ListenError {
    /// An address cannot be bound.
    Address(String),
    /// Two URLs of this member resolve to the same address and port.
    Overlap(String),
    /// A certificate, key or CA file cannot be used.
    Certificate(String),
}

/// An event on the link to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LinkEvent {
    /// A message to the peer was dropped, or could not be delivered.
    Unreachable,
    /// The last snapshot was delivered.
    SnapshotDelivered,
    /// The last snapshot could not be delivered.
    SnapshotFailed,
    /// The peer accepted a connection.
    Connected,
    /// The peer's stream was closed, by the peer or because its process exited.
    Closed,
    /// The peer responded that this member was removed from the cluster (403 or 410).
    SaysRemoved,
    /// The peer responded that it knows this member with another data directory (412).
    SaysReplaced,
}
