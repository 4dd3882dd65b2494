//! The v2 store: a tree of keys, one index for all its changes, and a history of the last events.
//!
//! It is a state machine: the same commands in the same order make the same store on every member,
//! down to each index, since clients compare indexes across members. The semantics are those of
//! etcd, including its quirks, wherever a client or an etcd peer could see a difference. Watchers
//! are local to a member, and are outside the store, in [`WatchHub`].

pub mod apply;
pub mod error;
pub mod event;
pub mod history;
pub mod image;
pub mod path;
pub mod stats;
mod tree;
pub mod watch;
pub mod write;

use alloc::sync::Arc;
use core::fmt;

use bytes::Bytes;

pub use apply::{Command, CommandResult, Expiry, Verb};
pub use error::{StoreError, StoreErrorCode};
pub use event::{Action, NodeView, StoreEvent};
pub use history::StoreHistory;
pub(crate) use image::StoreEncoder;
pub use image::{LeaderClock, StoreDiff, StoreImage};
pub use stats::{OpCounts, StoreStats};
pub use watch::{Watch, WatchHub, WatchStart};
pub use write::{Precondition, Ttl};

use tree::Subtree;

/// The directories that always exist and cannot be written: `/0` for the cluster, `/1` for the
/// keys. `/2`, for auth, comes with the first write to it.
const NAMESPACES: [&str; 2] = ["/0", "/1"];

/// The store of a member.
#[derive(Clone, Debug)]
pub struct Store {
    image: StoreImage,
}

impl Store {
    /// The store of a new cluster.
    pub fn new() -> Self {
        Self { image: StoreImage::initial() }
    }

    /// A store that continues from an image.
    pub fn from_image(image: StoreImage) -> Self {
        Self { image }
    }

    /// The store as it is now. O(1); later writes to the store do not change the image.
    pub fn image(&self) -> StoreImage {
        self.image.clone()
    }

    /// Sets the cluster's identity, beyond what etcd knows of it, in any form. It is replicated and
    /// part of the dump, but it is not a key: it takes no index and makes no event.
    pub fn set_identity(&mut self, identity: Bytes) {
        self.image.state_mut().identity = identity;
    }

    /// Sets what the leader has last written about its clock for times to live. Like the identity,
    /// it is replicated and part of the dump.
    pub fn set_leader_clock(&mut self, clock: LeaderClock) {
        self.image.state_mut().clock = clock;
    }

    /// The store as it is now, for reading in place.
    pub fn as_image(&self) -> &StoreImage {
        &self.image
    }
}

impl Default for Store {
    fn default() -> Self {
        Self::new()
    }
}

/// What a write has done.
#[derive(Clone)]
pub struct StoreChange {
    event: Arc<StoreEvent>,
    /// What was removed with a directory.
    removed: Option<Subtree>,
}

impl StoreChange {
    /// The event of the change.
    pub fn event(&self) -> &StoreEvent {
        &self.event
    }
}

impl fmt::Debug for StoreChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Change").field(&self.event).finish()
    }
}

#[cfg(test)]
mod tests;
