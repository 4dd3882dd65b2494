//! etcd's peer protocol.
//!
//! The rest of the core uses the typed messages of [`raft`](crate::raft), and never sees protobuf.
//! All codecs are sans-I/O: they take bytes as they arrive, and return messages or a typed error.
//! None panics on any input, and none allocates memory for bytes that have not arrived.

pub mod channel;
pub mod headers;
pub mod intro;
pub mod leases;
pub mod members;
pub mod message;
pub mod snapshot;
pub mod state;
pub mod stream;
pub mod transfer;

#[cfg(test)]
mod captured;
