//! Streams snapshots with v3 data from and to etcd 3.5 to 3.7. A body can have several GiB, so the
//! driver moves it in chunks, and the node decides by [`TransferRequest`]s.
//!
//! **Receiving.** If [`SnapshotDecoder::take_streamed`](super::snapshot::SnapshotDecoder::take_streamed)
//! returns the message, the driver sends `Begin`, a `Chunk` for each part of the database, and `End`
//! or `Abort`. It stops at the first error. A driver that never does so refuses such snapshots.
//!
//! **Sending.** The node outputs an [`OutgoingSnapshot`], and the driver posts its
//! [body](OutgoingSnapshot::into_body). It reports `Progress` every few seconds, and then `Sent`.

use alloc::string::String;

use bytes::{BufMut as _, Bytes, BytesMut};
use serde::{Deserialize, Serialize};

use super::message::encode_message;
use crate::base::id::MemberId;
use crate::base::transfer::EtcdSnapshotOrder;
use crate::raft::{Body, ConfState, Message, Snapshot};
use crate::state::cluster::identity::Introduction;
use crate::state::v2::store::StoreImage;
use crate::storage::etcd_db::{DatabaseChunks, DatabaseContents};
use crate::storage::etcd_snapshot;

/// A chunk of a [`SnapshotBody`] ends with the page that brings it to this size.
const CHUNK_BYTES: usize = 64 << 10;

/// A step of a transfer, which the driver reports to the node. An error in the
/// [response](crate::interface::Response::Transfer) ends the transfer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
#[allow(clippy::large_enum_variant, reason = "`Request::Transfer` boxes the whole request")]
pub enum TransferRequest {
    /// A snapshot begins to arrive. It replaces one that is still arriving.
    Begin {
        /// Identifies the transfer. The driver chooses it, and does not reuse it.
        id: u64,
        /// The snapshot message, whose sender has passed the checks of the peer port.
        message: Message,
        /// The sender's introduction.
        intro: Introduction,
    },
    /// The next part of the database has arrived. The response follows once it is on disk.
    Chunk {
        /// The transfer.
        id: u64,
        /// The bytes.
        #[serde(with = "crate::base::sparse")]
        bytes: Bytes,
    },
    /// The body is complete. The response follows once the snapshot is installed, or is known to be
    /// outdated. etcd keeps its log for as long as it waits for that.
    End {
        /// The transfer.
        id: u64,
    },
    /// The body has broken off.
    Abort {
        /// The transfer.
        id: u64,
        /// The cause, for the log.
        cause: String,
    },
    /// The driver is still sending a snapshot.
    Progress {
        /// [`OutgoingSnapshot::id`].
        id: u64,
        /// The bytes sent so far.
        sent: u64,
        /// The size of the body in bytes, or 0 while it is being computed.
        total: u64,
    },
    /// The driver has finished sending a snapshot.
    Sent {
        /// [`OutgoingSnapshot::id`].
        id: u64,
        /// Whether the follower has accepted it, or the cause of the failure.
        result: Result<(), String>,
    },
}

/// One applied state of the leader, which a follower that runs etcd needs.
#[derive(Clone, Debug)]
pub struct OutgoingSnapshot {
    pub(crate) order: EtcdSnapshotOrder,
    pub(crate) store: StoreImage,
    pub(crate) database: DatabaseContents,
}

impl OutgoingSnapshot {
    /// Identifies the transfer in [`TransferRequest`]s.
    pub const fn id(&self) -> u64 {
        self.order.id
    }

    /// The follower.
    pub const fn to(&self) -> MemberId {
        self.order.to
    }

    /// Prepares the body of `POST /raft/snapshot`. This takes time linear in the number of records.
    /// Call it before connecting, because etcd waits only 5 s for each read.
    pub fn into_body(self) -> SnapshotBody {
        let EtcdSnapshotOrder { from, to, term, last, voters, learners, .. } = self.order;
        let conf = ConfState { voters, learners };
        let downgrade = self.store.downgrade_target();
        let file = etcd_snapshot::compute_layout(&self.database, last.term, &conf, downgrade);
        let data = etcd_snapshot::encode_dump(self.store, &self.database.cluster);
        let body = Body::Snapshot(Snapshot { last, conf, data });
        let message = encode_message(&Message { from, to, term, body });
        let mut head = BytesMut::with_capacity(8 + message.len());
        head.put_u64(message.len() as u64);
        head.put_slice(&message);
        SnapshotBody {
            size: head.len() as u64 + file.size(),
            head: head.freeze(),
            pages: file.write(),
        }
    }
}

/// The body of a snapshot request, in chunks. Producing a chunk may read values from the disk.
pub struct SnapshotBody {
    size: u64,
    /// The rest of the message and of its length.
    head: Bytes,
    pages: DatabaseChunks,
}

impl SnapshotBody {
    /// The total length of all chunks, in bytes.
    pub const fn size(&self) -> u64 {
        self.size
    }
}

impl Iterator for SnapshotBody {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        if !self.head.is_empty() {
            return Some(self.head.split_to(CHUNK_BYTES.min(self.head.len())));
        }
        let mut chunk = BytesMut::with_capacity(CHUNK_BYTES);
        while chunk.len() < CHUNK_BYTES
            && let Some(page) = self.pages.next()
        {
            chunk.put_slice(&page);
        }
        (!chunk.is_empty()).then(|| chunk.freeze())
    }
}
