//! The body of `POST /raft/snapshot`: a length, the message, and then a database of etcd 3 up to
//! the end.
//!
//! The message has the v2 store. The database has etcd's v3 keyspace. This member sends an empty one,
//! and cannot take over one that it receives. If that has data, the snapshot is incomplete without it:
//! the decoder then replaces the snapshot's data by a marker, which no member installs.

use alloc::vec::Vec;

use bytes::{BufMut as _, Bytes, BytesMut};

use super::message::{PeerFrame, decode_message, encode_message};
use super::stream::FrameBuffer;
use crate::proto::bbolt::read::Database;
use crate::raft::{Body, Message};
use crate::state::entry::error::WireError;
use crate::storage::etcd_db;
use crate::storage::{dump, etcd};

/// Bytes that the database may have. This is the highest quota that etcd recommends
/// (`--quota-backend-bytes`).
const MAX_DATABASE_LEN: u64 = 8 << 30;

/// Bytes of the largest database that is inspected. One without v3 data has a few pages, and only v3
/// requests make it grow.
const MAX_INSPECTED_LEN: u64 = 16 << 20;

/// The body of a request that sends a snapshot to a member, be it of etcd or of Quorate.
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

/// Reads the body as it arrives.
#[derive(Debug, Default)]
pub struct SnapshotDecoder {
    input: FrameBuffer,
    result: Option<Result<Message, WireError>>,
    /// Bytes that followed the message.
    database_len: u64,
    /// Those bytes, unless they are more than [`MAX_INSPECTED_LEN`].
    database: Vec<u8>,
}

impl SnapshotDecoder {
    /// A decoder at the start of a body.
    pub fn new() -> Self {
        Self::default()
    }

    /// Takes bytes that have arrived.
    pub fn push(&mut self, bytes: &[u8]) {
        if self.result.is_some() {
            return self.push_database(bytes);
        }
        self.input.push(bytes);
        let result = match self.input.take_frame(0) {
            Ok(None) => return,
            Ok(Some(frame)) => decode_snapshot_frame(frame),
            Err(error) => Err(error),
        };
        self.result = Some(result);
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

    /// Whether the body is already refused, so that the rest need not be read.
    pub const fn is_refused(&self) -> bool {
        matches!(self.result, Some(Err(_)))
    }

    /// Returns the message, once the body has ended.
    ///
    /// # Errors
    /// The body ended too early, is too large or has no message; [`WireError::Misplaced`] if the
    /// message is not a snapshot.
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

/// Whether clients have written to a database. One that opens but cannot be read counts as written.
fn has_v3_data(database: &Bytes) -> bool {
    Database::open(database).is_ok() && etcd::read(database).ok().is_none_or(|db| db.is_used())
}

fn decode_snapshot_frame(frame: Bytes) -> Result<Message, WireError> {
    match decode_message(frame)? {
        PeerFrame::Message(message) if matches!(message.body, Body::Snapshot(_)) => Ok(message),
        _ => Err(WireError::Misplaced),
    }
}

#[cfg(test)]
mod tests;
