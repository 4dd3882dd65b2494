//! The actions that a node asks its driver to perform, in their released form.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::usage::largest_prefixes;
use super::{Routes, TaskResult, View};
use crate::base::disk::Op;
use crate::base::dns::DnsQuery;
use crate::base::error::Refusal;
use crate::base::http::Call;
use crate::base::id::{CallId, ClientId, MemberId};
use crate::base::note::Note;
use crate::base::url::Url;
use crate::raft::Message;
use crate::state::v2::auth::password;
use crate::state::v2::store;
use crate::state::v3::keyspace;
use crate::storage::checkpoint;
use crate::storage::dump::StateSnapshot;
use crate::storage::etcd_db;
use crate::storage::snap::SnapshotEncoder;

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
        response: Box<super::Response>,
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
    /// An event for the log and the metrics.
    Note(Note),
    /// The node has halted: no output follows, and it ignores all inputs.
    Halt(Exit),
}

/// A pure computation that may take long.
#[derive(Clone, Debug)]
pub enum Task {
    /// Encode the replicated state: [`StateSnapshot::encode`].
    Encode(StateSnapshot),
    /// Decode the replicated state: [`StateSnapshot::decode`].
    Decode(Bytes),
    /// Encode the next chunk of a snapshot file: [`SnapshotEncoder::encode`].
    EncodePiece {
        /// The encoder of the rest of the file.
        rest: SnapshotEncoder,
        /// The approximate size of the chunk.
        bytes: usize,
    },
    /// Hash a password with the given cost: [`password::NewPassword::hash`].
    HashPassword {
        /// The bcrypt cost.
        cost: u32,
        /// The password.
        password: password::NewPassword,
        /// Random bytes.
        salt: [u8; 16],
    },
    /// Verify a password: [`password::verify`].
    VerifyPassword {
        /// The password.
        password: String,
        /// The hash that is stored.
        hash: String,
    },
    /// Compute the checksum of the v3 keyspace: [`keyspace::KeyspaceImage::hash_kv`].
    HashKeys {
        /// The keyspace.
        keys: keyspace::KeyspaceImage,
        /// The last revision to include; 0 for the current one.
        revision: i64,
    },
    /// Compute the layout of a snapshot: [`etcd_db::DatabaseContents::compute_snapshot_layout`].
    LayOut(etcd_db::DatabaseContents, store::StoreImage),
    /// Find the prefixes whose keys take the most space.
    FindLargest {
        /// The keyspace of the v3 API.
        keys: keyspace::KeyspaceImage,
        /// The store of the v2 API.
        store: store::StoreImage,
    },
    /// Do a step of a checkpoint: [`checkpoint::CheckpointTask::run`].
    Checkpoint(checkpoint::CheckpointTask),
}

impl Task {
    /// Computes the result. Drivers call this on a separate thread, or in place.
    pub fn run(self) -> TaskResult {
        match self {
            Self::Encode(state) => TaskResult::Encoded(state.encode()),
            Self::Decode(bytes) => TaskResult::Decoded(StateSnapshot::decode(&bytes)),
            Self::EncodePiece { rest, bytes } => TaskResult::Piece(rest.encode(bytes)),
            Self::HashPassword { cost, password, salt } => {
                TaskResult::Hashed(password.hash(cost, salt))
            }
            Self::VerifyPassword { password, hash } => {
                TaskResult::Verified(password::verify(&password, &hash))
            }
            Self::HashKeys { keys, revision } => TaskResult::HashedKeys(keys.hash_kv(revision)),
            Self::Checkpoint(work) => TaskResult::Checkpoint(work.run()),
            Self::LayOut(contents, store) => {
                TaskResult::LaidOut(contents.compute_snapshot_layout(store))
            }
            Self::FindLargest { keys, store } => {
                TaskResult::Largest(largest_prefixes(&keys, &store))
            }
        }
    }
}

/// A member to connect to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// The peer's member ID.
    pub id: MemberId,
    /// The peer's URLs. After a failure, the driver tries the next one.
    pub urls: Vec<Url>,
}

/// The reason why the process exits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exit {
    /// The node was asked to stop, or left the cluster: status 0.
    Stopped {
        /// Lines for the log, if any.
        lines: Vec<&'static str>,
    },
    /// The node refuses to start or to continue: status 1, or 2 for a malformed command line.
    Refused(Refusal),
    /// A write or sync failed, or an invariant is broken: status 70.
    Fault(Refusal),
}

impl Exit {
    /// The exit status.
    pub const fn code(&self) -> u8 {
        match self {
            Self::Stopped { .. } => 0,
            Self::Refused(refusal) => refusal.code(),
            Self::Fault(_) => 70,
        }
    }
}
