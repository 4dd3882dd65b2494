//! The events that a driver passes to a node, in their released form.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::base::disk::OpResult;
use crate::base::dns;
use crate::base::http::CallResponse;
use crate::base::id::{CallId, ClientId, MemberId};
use crate::base::url::Url;
use crate::raft::Message;
use crate::state::cluster::identity::Introduction;
use crate::state::v3::keyspace::{self, KvHash};
use crate::storage::checkpoint;
use crate::storage::dump::StateSnapshot;
use crate::storage::etcd_db;
use crate::storage::snap::SnapshotChunk;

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
        request: super::Request,
    },
    /// The client has disconnected, so the response is no longer needed.
    Gone {
        /// The request.
        id: ClientId,
    },
    /// The result of a disk operation that carried a ticket.
    Disk(OpResult),
    /// The result of an HTTP call: a response, or an error message.
    Http {
        /// The call.
        call: CallId,
        /// The result.
        result: Result<CallResponse, String>,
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
    /// Shut down gracefully: transfer leadership, respond to pending requests, then halt.
    Stop,
    /// As [`Input::Unlisted`], with the sender's address. The node can then ask the sender whether
    /// it belongs to an earlier cluster with the same ID.
    UnlistedAt {
        /// The ID that the sender claims.
        from: MemberId,
        /// The peer URLs that the sender claims.
        urls: Vec<Url>,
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

/// The result of a [`Task`](super::Task).
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum TaskResult {
    /// The encoded state snapshot.
    Encoded(#[serde(with = "crate::base::sparse")] Bytes),
    /// The decoded state snapshot, or why the bytes are invalid.
    Decoded(Result<StateSnapshot, String>),
    /// The hash of a password.
    Hashed(String),
    /// Whether the password was correct.
    Verified(bool),
    /// The checksum of the v3 keyspace, or why there is none.
    HashedKeys(Result<KvHash, keyspace::KeyspaceError>),
    /// The prefixes whose keys take the most space, each with their approximate size in bytes.
    Largest(Vec<(String, u64)>),
    /// The next chunk of a snapshot file.
    Piece(SnapshotChunk),
    /// The result of a step of a checkpoint.
    Checkpoint(checkpoint::CheckpointResult),
    /// The etcd database file of a snapshot. Only the driver requests it, never a node.
    #[serde(skip)]
    LaidOut(etcd_db::DatabaseFile),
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
