//! The replicated state, and the log entries that change it.
//!
//! The same entries in the same order produce the same state on every member. Nothing here reads a
//! clock or depends on a client, the disk or the network.

pub mod cluster;
pub(crate) mod digest;
pub mod entry;
mod lazy;
pub(crate) mod machine;
pub(crate) mod span;
pub(crate) mod tree;
pub mod v2;
pub mod v3;

use v2::store::{KEYS_DIR, StoreImage};
use v3::keyspace::KeyspaceImage;

/// Whether a state has keys in either API.
pub(crate) fn has_keys(v3: &KeyspaceImage, v2: &StoreImage) -> bool {
    !v3.is_empty() || v2.has_children(KEYS_DIR)
}
