//! Records the extent of a torn tail until the zeros that replace it are durable.
//!
//! If their sync fails, the next process may read the zeros from the page cache, while the disk still
//! has the tail. Batches would then be written over it, and a torn one would look like damage.
//!
//! The marker is the name of an empty file. It need not be durable: a power loss empties the cache.

use alloc::format;
use alloc::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{DIR, name};

const EXTENSION: &str = "torn";

/// A segment, and the offset at which its torn tail ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TailMarker {
    pub(super) sequence: u64,
    pub(super) end: u64,
}

impl TailMarker {
    /// Parses the name of a file in [`DIR`].
    pub(super) fn parse(file: &str) -> Option<Self> {
        name::parse(file, EXTENSION).map(|(sequence, end)| Self { sequence, end })
    }

    pub(super) fn path(self) -> Arc<str> {
        format!("{DIR}/{}", name::format(self.sequence, self.end, EXTENSION)).into()
    }
}
