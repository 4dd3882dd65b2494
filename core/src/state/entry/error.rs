//! The errors of decoding peer messages and log entries.

use alloc::string::{String, ToString as _};

/// Why a peer message or the data of an entry is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// The bytes are not a protobuf of the expected type.
    #[error("{0}")]
    Malformed(String),
    /// A message type that no release of etcd has.
    #[error("unknown message type {0}")]
    UnknownMessage(i32),
    /// An entry of a type that no etcd server proposes: a joint configuration change (type 2), on
    /// which etcd itself panics, or something newer.
    #[error("unknown entry type {0}")]
    UnknownEntry(i32),
    /// A configuration change of unknown type.
    #[error("unknown type of configuration change {0}")]
    UnknownConfChange(i32),
    /// A message without a sender.
    #[error("message without sender")]
    NoSender,
    /// A message that lacks a term, although it is not forwarded for a client.
    #[error("message without term")]
    NoTerm,
    /// Entries that are not consecutive, or whose terms are impossible.
    #[error("entries are not consecutive")]
    Entries,
    /// A snapshot's configuration is joint, has a member with ID 0, or lists a member twice.
    #[error("impossible configuration in snapshot")]
    ConfState,
    /// A message of a type that does not belong on this channel.
    #[error("a message of this type is not allowed here")]
    Misplaced,
    /// A frame of this many bytes exceeds the limit.
    #[error("frame of {0} bytes is too large")]
    TooLarge(u64),
    /// An unknown byte at the start of a frame.
    #[error("unknown kind of frame {0:#04x}")]
    UnknownFrame(u8),
}

impl From<prost::DecodeError> for WireError {
    fn from(error: prost::DecodeError) -> Self {
        Self::Malformed(error.to_string())
    }
}
