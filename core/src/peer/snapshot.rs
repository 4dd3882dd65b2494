//! The body of `POST /raft/snapshot`: a length, the Raft message, and then an etcd 3 database.
//!
//! The message holds the v2 store, and the database holds etcd's v3 keyspace. Among etcd 3.5 and
//! 3.6, the database is [streamed](super::etcd_transfer). Otherwise Quorate sends an empty one, and
//! discards a received one. If that has data, the snapshot would be incomplete without it. So the
//! decoder replaces the snapshot's data with a marker that no member installs.

use alloc::vec::Vec;

use bytes::{BufMut as _, Bytes, BytesMut};

use super::message::{PeerFrame, decode_message, encode_message};
use super::stream::FrameBuffer;
use crate::proto::bbolt::read::Database;
use crate::raft::{Body, Message};
use crate::state::cluster::identity::Introduction;
use crate::state::entry::error::WireError;
use crate::storage::{dump, etcd, etcd_db, etcd_snapshot};

/// The highest `--quota-backend-bytes` that etcd recommends.
const MAX_DATABASE_LEN: u64 = 8 << 30;

/// A larger database is assumed to have v3 data, because an unused one has only a few pages.
const MAX_INSPECTED_LEN: u64 = 16 << 20;

/// Encodes the body of a snapshot request for an etcd or Quorate member.
///
/// # Panics
/// If the message is not a snapshot.
pub fn encode_snapshot_body(message: &Message) -> Bytes {
    let Body::Snapshot(snapshot) = &message.body else {
        panic!("only snapshots are sent this way");
    };
    let bytes = encode_message(message);
    let database = etcd_db::minimal(snapshot.last.index);
    let mut out = BytesMut::with_capacity(8 + bytes.len() + database.len());
    out.put_u64(bytes.len() as u64);
    out.put_slice(&bytes);
    out.put_slice(&database);
    out.freeze()
}

/// Decodes the body of a snapshot request incrementally.
#[derive(Debug, Default)]
pub struct SnapshotDecoder {
    input: FrameBuffer,
    result: Option<Result<Message, WireError>>,
    /// The number of bytes after the message.
    database_len: u64,
    /// Those bytes, up to [`MAX_INSPECTED_LEN`].
    database: Vec<u8>,
}

impl SnapshotDecoder {
    /// Creates a decoder at the start of a body.
    pub fn new() -> Self {
        Self::default()
    }

    /// Feeds received bytes to the decoder.
    pub fn push(&mut self, bytes: &[u8]) {
        if self.result.is_some() {
            return self.push_database(bytes);
        }
        self.input.push(bytes);
        let Some(frame) = self.input.take_frame(0).transpose() else { return };
        self.result = Some(frame.and_then(decode_snapshot_frame));
        let rest = self.input.take_rest();
        self.push_database(&rest);
    }

    fn push_database(&mut self, bytes: &[u8]) {
        self.database_len = self.database_len.saturating_add(bytes.len() as u64);
        if self.database_len <= MAX_INSPECTED_LEN {
            self.database.extend_from_slice(bytes);
        } else if self.database_len > MAX_DATABASE_LEN {
            self.result = Some(Err(WireError::TooLarge(self.database_len)));
        }
    }

    /// Returns the message and the start of the database, if the rest must be
    /// [streamed](super::etcd_transfer) to the node. Call it after each [`push`](Self::push), and
    /// drop the decoder once it returns something. `intro` is the sender's.
    pub fn take_streamed(&mut self, intro: Introduction) -> Option<(Message, Bytes)> {
        let Some(Ok(Message { body: Body::Snapshot(snapshot), .. })) = &self.result else {
            return None;
        };
        // The sender may run Quorate: etcd's directory can be taken over during a transfer.
        let is_streamed = intro.nonce.is_none()
            && intro.server.is_some_and(etcd_snapshot::is_supported)
            && snapshot.data.starts_with(b"{")
            && self.database.len() as u64 == self.database_len;
        let message = self.result.take_if(|_| is_streamed)?.ok()?;
        Some((message, core::mem::take(&mut self.database).into()))
    }

    /// Whether decoding has already failed, so that the rest of the body need not be read.
    pub const fn is_refused(&self) -> bool {
        matches!(self.result, Some(Err(_)))
    }

    /// Returns the message, once the body has ended.
    ///
    /// # Errors
    /// The body is truncated, too large or malformed; [`WireError::Misplaced`] if its message is
    /// not a snapshot.
    pub fn finish(self) -> Result<Message, WireError> {
        let unfinished = || Err(WireError::Malformed("unexpected EOF".into()));
        let mut message = self.result.unwrap_or_else(unfinished)?;
        if let Body::Snapshot(snapshot) = &mut message.body
            && (self.database_len > MAX_INSPECTED_LEN || has_v3_data(&self.database.into()))
        {
            snapshot.data = Bytes::from_static(dump::ETCD_V3);
        }
        Ok(message)
    }
}

/// Whether clients have written to a database. If it opens but is unreadable, assume they have.
fn has_v3_data(database: &Bytes) -> bool {
    plant!(DropEtcdV3Data, return false);
    Database::open(database).is_ok() && etcd::read(database).ok().is_none_or(|db| db.has_v3_data())
}

fn decode_snapshot_frame(frame: Bytes) -> Result<Message, WireError> {
    match decode_message(frame)? {
        PeerFrame::Message(message) if matches!(message.body, Body::Snapshot(_)) => Ok(message),
        _ => Err(WireError::Misplaced),
    }
}

#[cfg(test)]
mod tests;
