//! The v3 keyspace: keys with all their versions since the last compaction, and leases.
//!
//! It is a state machine: the same requests in the same order make the same keyspace on every
//! member, down to the bytes that [`Image::hash_kv`] covers. The semantics are those of etcd. Each
//! request that changes keys takes one revision. Readers use an [`Image`], which never changes.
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
//! [`interest`] tells which of them a change concerns.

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
pub mod interest;
pub mod lease;
mod range;
mod record;
mod rows;
pub(crate) mod segment;
mod sequence;
mod txn;
mod value;
pub mod watch;
mod write;

use alloc::vec::Vec;

pub use change::Change;
pub(crate) use compaction::Dropped;
pub(crate) use cost::KEY_OVERHEAD;
pub(crate) use encode::Encoder;
pub use encode::{Damaged, Records, Unfit};
pub use error::Error;
pub use hash::KvHash;
pub use image::Image;
pub use lease::Lease;
pub(crate) use record::RecordId;
pub use rows::{Row, Rows};
pub use value::DAMAGED_VALUE;

/// The keyspace of a member.
#[derive(Clone, Debug)]
pub struct Keyspace {
    image: Image,
}

/// What a request has done.
#[derive(Clone, Debug)]
pub struct Written<T> {
    /// The answer. Its own header is absent; those of the operations in a transaction are there.
    pub response: T,
    /// The changes, in their order. All have the same revision. Empty if the request changed
    /// nothing, and so took no revision.
    pub changes: Vec<Change>,
}

impl Keyspace {
    /// The keyspace of a new cluster, at revision 1.
    pub fn new() -> Self {
        Self { image: Image::fresh() }
    }

    /// A keyspace that continues from an image.
    pub fn from_image(image: Image) -> Self {
        Self { image }
    }

    /// The keyspace as it is now. O(1); later writes do not change the image.
    pub fn image(&self) -> Image {
        self.image.clone()
    }

    /// The keyspace as it is now, for reading in place.
    pub fn as_image(&self) -> &Image {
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
