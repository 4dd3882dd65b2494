//! The v3 keyspace: keys with all their versions since the last compaction, and leases.
//!
//! It is a state machine: the same requests in the same order make the same keyspace on every
//! member, down to the bytes that [`KeyspaceImage::hash_kv`] covers. The semantics are those of etcd. Each
//! request that changes keys takes one revision. Readers use an [`KeyspaceImage`], which never changes.
//!
//! ```text
//! keys     an ordered tree: key ──▶ its last record
//! history  all changes since the last compaction, each with the record before it
//! leases   an ordered tree: ID ──▶ times and keys
//! ```
//!
//! All three are persistent structures that share the records. Old versions of a key are found
//! through the history, so a compaction is complete for readers as soon as it is noted. After it,
//! [`Keyspace::sweep`] frees the memory in small steps.
//!
//! A checkpoint writes the records into segments. From then on, long values are read there,
//! and take no heap.
//!
//! Streams of watches are local to a member. They read the history by themselves ([`watch`]), and
//! [`watch_index`] tells which of them a change concerns.

mod builder;
mod change;
mod compaction;
mod cost;
mod encode;
mod error;
mod growth;
mod hash;
mod history;
mod image;
pub mod lease;
mod range;
mod record;
mod rows;
pub(crate) mod segment;
mod sequence;
mod txn;
mod value;
pub mod watch;
pub mod watch_index;
mod write;

use alloc::vec::Vec;

pub use change::KeyChange;
pub(crate) use compaction::DroppedRecord;
pub(crate) use cost::KEY_OVERHEAD;
pub(crate) use encode::KeyspaceEncoder;
pub use encode::{KeyspaceDecodeError, RecordError, RecordImporter};
pub use error::KeyspaceError;
pub use hash::KvHash;
pub use image::KeyspaceImage;
pub use lease::Lease;
pub(crate) use record::RecordId;
pub use rows::{KeyRow, KeyRows};
pub use value::DAMAGED_VALUE;

/// The keyspace of a member.
#[derive(Clone, Debug)]
pub struct Keyspace {
    image: KeyspaceImage,
}

/// What a request has done.
#[derive(Clone, Debug)]
pub struct WriteResult<T> {
    /// The answer. Its own header is absent; those of the operations in a transaction are there.
    pub response: T,
    /// The changes, in their order. All have the same revision. Empty if the request changed
    /// nothing, and so took no revision.
    pub changes: Vec<KeyChange>,
}

impl Keyspace {
    /// The keyspace of a new cluster, at revision 1.
    pub fn new() -> Self {
        Self { image: KeyspaceImage::initial() }
    }

    /// A keyspace that continues from an image.
    pub fn from_image(image: KeyspaceImage) -> Self {
        Self { image }
    }

    /// The keyspace as it is now. O(1); later writes do not change the image.
    pub fn image(&self) -> KeyspaceImage {
        self.image.clone()
    }

    /// The keyspace as it is now, for reading in place.
    pub fn as_image(&self) -> &KeyspaceImage {
        &self.image
    }
}

impl Default for Keyspace {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests;
