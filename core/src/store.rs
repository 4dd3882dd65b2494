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

#[doc(hidden)]
pub use crate::compat::store::*;

use alloc::sync::Arc;
use core::fmt;

use bytes::Bytes;

pub use apply::{Applied, Command, Expiry, Verb};
pub use error::{Code, Error};
pub use event::{Action, Event, NodeView};
pub use history::History;
pub(crate) use image::Encoder;
pub use image::{Difference, Image, LeaderClock};
pub use stats::{Stats, Tally};
pub use watch::{Begun, Watch, WatchHub};
pub use write::{Condition, Ttl};

use tree::Subtree;

/// The directories that always exist and cannot be written: `/0` for the cluster, `/1` for the
/// keys. `/2`, for auth, comes with the first write to it.
const NAMESPACES: [&str; 2] = ["/0", "/1"];

/// The store of a member.
#[derive(Clone, Debug)]
pub struct Store {
    image: Image,
}

impl Store {
    /// The store of a new cluster.
    pub fn new() -> Self {
        Self { image: Image::fresh() }
    }

    /// A store that continues from an image.
    pub fn from_image(image: Image) -> Self {
        Self { image }
    }

    /// The store as it is now. O(1); later writes to the store do not change the image.
    pub fn image(&self) -> Image {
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
    pub fn as_image(&self) -> &Image {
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
pub struct Change {
    event: Arc<Event>,
    /// What was removed with a directory.
    removed: Option<Subtree>,
}

impl Change {
    /// The event of the change.
    pub fn event(&self) -> &Event {
        &self.event
    }
}

impl fmt::Debug for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Change").field(&self.event).finish()
    }
}

#[cfg(test)]
mod tests;
