//! Everything that a node can ask its driver to do.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Routes, View};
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

/// An action for the driver. The driver carries out outputs in the order in which they were pushed.
#[derive(Clone, Debug)]
pub enum Output {
    /// Send a message to a peer, if it can be done at once; messages may be lost.
    Send(Message),
    /// Send a client its answer, or the next part of it.
    Reply {
        /// The request.
        id: ClientId,
        /// The answer. It is boxed because it is many times as large as most outputs.
        response: Box<super::Response>,
        /// Whether it is the last part.
        last: bool,
    },
    /// Carry out a disk operation.
    Disk(Op),
    /// Make a call to another server.
    Http {
        /// The ID under which the answer comes in.
        call: CallId,
        /// The request.
        request: Call,
    },
    /// Ask a DNS resolver.
    Dns {
        /// The ID under which the answer comes in.
        call: CallId,
        /// The query.
        query: DnsQuery,
    },
    /// Compute something that takes too long for the loop.
    Compute {
        /// The ID under which the result comes in.
        call: CallId,
        /// What to compute.
        task: Task,
    },
    /// Bind the ports for peers and clients, and begin to serve.
    Listen {
        /// Where peers connect.
        peer: Vec<Url>,
        /// Where clients connect.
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
    /// Write the replicated state as bytes: [`StateSnapshot::encode`].
    Encode(StateSnapshot),
    /// Read such bytes: [`StateSnapshot::decode`].
    Decode(Bytes),
    /// Encode the next piece of a snapshot file: [`SnapshotEncoder::encode`].
    EncodePiece {
        /// What is left of the file.
        rest: SnapshotEncoder,
        /// About how many bytes the piece has.
        bytes: usize,
    },
    /// Hash a password: [`password::hash`].
    HashPassword {
        /// The password.
        password: String,
        /// Random bytes.
        salt: [u8; 16],
    },
    /// Hash a password with another cost than the default: [`password::hash_with_cost`].
    HashPasswordAt {
        /// The cost.
        cost: u32,
        /// The password.
        password: String,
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
    /// Compute the checksum of the v3 keyspace: [`keyspace::Image::hash_kv`].
    HashKeys {
        /// The keyspace.
        keys: keyspace::KeyspaceImage,
        /// The last revision that counts; 0 for the current one.
        revision: i64,
    },
    /// Lay out the database of a snapshot: [`etcd_db::DatabaseContents::lay_out`].
    LayOut(etcd_db::DatabaseContents),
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
    pub fn run(self) -> super::TaskResult {
        match self {
            Self::Encode(state) => super::TaskResult::Encoded(state.encode()),
            Self::Decode(bytes) => super::TaskResult::Decoded(StateSnapshot::decode(&bytes)),
            Self::EncodePiece { rest, bytes } => super::TaskResult::Piece(rest.encode(bytes)),
            Self::HashPassword { password, salt } => {
                super::TaskResult::Hashed(password::hash(&password, salt))
            }
            Self::HashPasswordAt { cost, password, salt } => {
                super::TaskResult::Hashed(password::hash_with_cost(cost, &password, salt))
            }
            Self::VerifyPassword { password, hash } => {
                super::TaskResult::Verified(password::verify(&password, &hash))
            }
            Self::HashKeys { keys, revision } => {
                super::TaskResult::HashedKeys(keys.hash_kv(revision))
            }
            Self::Checkpoint(work) => super::TaskResult::Checkpoint(work.run()),
            Self::LayOut(contents) => super::TaskResult::LaidOut(contents.lay_out()),
            Self::FindLargest { keys, store } => {
                super::TaskResult::Largest(super::usage::largest_prefixes(&keys, &store))
            }
        }
    }
}

/// A member to connect to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// Its ID.
    pub id: MemberId,
    /// Its peer URLs. After a failure, the driver tries the next one.
    pub urls: Vec<Url>,
}

/// How the process ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exit {
    /// The node was asked to stop, or left the cluster: status 0.
    Stopped {
        /// Lines for the log, if any.
        lines: Vec<&'static str>,
    },
    /// The node refuses to start or to go on: status 1, or 2 if the command line is malformed.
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
