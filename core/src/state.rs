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
