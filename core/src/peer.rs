//! etcd's peer protocol: the headers, streams and encodings by which members exchange messages.
//!
//! The rest of the core sees only the typed messages of [`raft`](crate::raft). The codecs accept
//! bytes as they arrive. They never panic on input, and never allocate for bytes not yet received.

pub(crate) mod candidacy;
pub mod channel;
pub mod checksum;
pub mod etcd_transfer;
pub mod hash;
pub mod headers;
pub mod intro;
pub mod join;
pub mod leases;
pub mod members;
pub mod message;
pub(crate) mod poll;
pub mod records;
pub mod report;
pub(crate) mod secret;
pub mod snapshot;
pub mod state;
pub mod stream;
pub mod transfer;

#[cfg(test)]
mod captured;

/// Decodes the offer of a checkpoint and returns its size, for a fuzz target.
#[cfg(feature = "fuzzing")]
pub fn offered_bytes(data: &[u8]) -> Option<u64> {
    transfer::CheckpointOffer::from_data(data).map(|offer| offer.total())
}
