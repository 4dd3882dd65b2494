//! Why stored data cannot be decoded.

use alloc::string::{String, ToString as _};
use core::fmt::Display;

use serde::{Deserialize, Serialize};

use crate::base::failure::Text;

/// An error from decoding a snapshot, a checkpoint or etcd's files, with the operator's message.
///
/// There is no conversion from a string: each decoder must say which of the two it has found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum DecodeError {
    /// The data is corrupt or incomplete.
    #[error("{0}")]
    Corrupt(Text),
    /// A later release of Quorate or etcd wrote the data. It may be intact, so it must not be
    /// replaced or repaired.
    #[error("{0}")]
    LaterFormat(String),
}

impl From<DecodeError> for Text {
    fn from(error: DecodeError) -> Self {
        match error {
            DecodeError::Corrupt(cause) => cause,
            DecodeError::LaterFormat(cause) => cause.into(),
        }
    }
}

pub(super) fn corrupt(cause: impl Display) -> DecodeError {
    DecodeError::Corrupt(cause.to_string().into())
}
