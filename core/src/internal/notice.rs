//! The events for the log and the metrics that the released [`Note`] has no variant for.
//!
//! [`Note`]: crate::base::note::Note

use alloc::string::String;
use alloc::vec::Vec;

/// An event for the log and the metrics. New events go here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// The store has reached the memory limit, so writes that would grow it are refused.
    MemoryFull {
        /// The approximate size of the part of the store that stays in memory, in bytes.
        bytes: u64,
        /// The limit in bytes.
        limit: u64,
    },
    /// The store is at or near the memory limit.
    MemoryFilling {
        /// The approximate size of the part of the store that stays in memory, in bytes.
        bytes: u64,
        /// The limit in bytes.
        limit: u64,
        /// The prefixes whose keys take the most space, each with its approximate size in bytes.
        largest: Vec<(String, u64)>,
    },
}
