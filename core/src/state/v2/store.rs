//! The v2 store: a tree of keys, one index for all its changes, and a history of the last events.
//!
//! [`Store`] is a deterministic state machine, down to each index, since clients compare indexes
//! across members. It has etcd's semantics, including the quirks that a client or an etcd peer
//! could observe. Watchers are local to a member, and live outside the store in a [`WatchHub`].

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

use crate::base::safeguards::Safeguards;
pub use apply::{Command, CommandResult, Expiry, Verb};
pub use error::{StoreError, StoreErrorCode};
pub use event::{Action, NodeView, StoreEvent};
pub use history::StoreHistory;
pub(crate) use image::StoreEncoder;
pub use image::{LeaderClock, StoreDiff, StoreImage};
pub use stats::{OpCounts, StoreStats};
pub use watch::{Watch, WatchHub, WatchStart};
pub use write::{Precondition, Ttl};

pub(crate) use tree::NodeCursor;
use tree::Subtree;

/// The directory that holds all client keys.
pub(crate) const KEYS_DIR: &str = "/1";

/// The directories that always exist and cannot be written: `/0` for the cluster, `/1` for the
/// keys. The auth directory `/2` is created by the first write to it.
const NAMESPACES: [&str; 2] = ["/0", KEYS_DIR];

/// The mutable v2 store of a member.
#[derive(Clone, Debug)]
pub struct Store {
    /// The live data, which writes modify.
    image: StoreImage,
}

impl Store {
    /// Creates the store of a new cluster.
    pub fn new() -> Self {
        Self { image: StoreImage::initial() }
    }

    /// Creates a store that continues from `image`.
    pub fn from_image(image: StoreImage) -> Self {
        Self { image }
    }

    /// Returns an image of the current state in O(1). Later writes do not affect it.
    pub fn image(&self) -> StoreImage {
        self.image.clone()
    }

    /// Sets the opaque cluster identity that Quorate adds to etcd's state. It is replicated and
    /// included in snapshots, but it is not a key: it takes no index and creates no event.
    pub fn set_identity(&mut self, identity: Bytes) {
        self.image.state_mut().identity = identity;
    }

    /// Marks the cluster as [migrating](StoreImage::is_migrating).
    pub(crate) fn begin_migration(&mut self) {
        self.set_identity(Bytes::from_static(image::MIGRATING));
    }

    /// Marks the cluster as migrating, and its first members as etcd 3.6.
    pub(crate) fn mark_formed_by_3_6(&mut self) {
        self.set_identity([image::MIGRATING, image::FORMED_BY_3_6].concat().into());
    }

    /// Marks the cluster as migrating, with this [downgrade](StoreImage::downgrade_target).
    pub(crate) fn set_downgrade_target(&mut self, target: Option<&str>) {
        let Some(target) = target else { return self.begin_migration() };
        self.set_identity(
            [image::MIGRATING, image::DOWNGRADING, target.as_bytes()].concat().into(),
        );
    }

    /// Continues from this store index, with no history.
    pub(crate) fn restart_at(&mut self, index: u64) {
        let state = self.image.state_mut();
        state.index = index;
        state.history.restart_at(index);
    }

    /// Moves up to `count` nodes in memory, and advances `cursor`. The content stays the same.
    pub(crate) fn repack(&mut self, cursor: &mut NodeCursor, count: usize) {
        self.image.state_mut().tree.repack(cursor, count);
    }

    /// Keeps at most this many bytes of past events, if that is less than the default.
    pub(crate) fn limit_history(&mut self, max_bytes: u64) {
        self.image.state_mut().history.limit(max_bytes);
    }

    /// Sets the last logged reading of the leader's TTL clock. It is stored like the identity.
    pub fn set_leader_clock(&mut self, clock: LeaderClock) {
        self.image.state_mut().clock = clock;
    }

    /// Sets the records of the safeguards. They are stored like the identity.
    pub(crate) fn set_safeguards(&mut self, safeguards: Safeguards) {
        self.image.state_mut().safeguards = safeguards;
    }

    /// Borrows the current state.
    pub fn as_image(&self) -> &StoreImage {
        &self.image
    }
}

impl Default for Store {
    fn default() -> Self {
        Self::new()
    }
}

/// The result of a successful write, to be passed to the [`WatchHub`].
#[derive(Clone)]
pub struct StoreChange {
    event: Arc<StoreEvent>,
    /// The removed subtree, if a directory was deleted.
    removed: Option<Subtree>,
}

impl StoreChange {
    /// Returns the event of the change.
    pub fn event(&self) -> &StoreEvent {
        &self.event
    }
}

impl fmt::Debug for StoreChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("StoreChange").field(&self.event).finish()
    }
}

#[cfg(test)]
mod tests;
