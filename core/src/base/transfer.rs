//! The progress of a checkpoint transfer, for operators.

use alloc::string::String;
use core::fmt;

use serde::{Deserialize, Serialize};

/// The part of a member in a transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// It leads, and a follower fetches its checkpoint.
    Sending,
    /// It fetches the leader's checkpoint.
    Receiving,
}

/// How far a follower is with fetching the leader's checkpoint. Its text is a phrase such as
/// `120 of 2048 MB (5 %)`, followed by the cause of a failure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct TransferStatus {
    /// The last entry that the checkpoint covers. 0 before the follower has got an offer.
    pub index: u64,
    /// Bytes that the follower has, including those from an earlier attempt.
    pub received: u64,
    /// Bytes of the checkpoint.
    pub total: u64,
    /// Why the transfer makes no progress, if it does not. It is retried.
    pub failure: Option<String>,
}

impl fmt::Display for TransferStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const MB: u64 = 1_000_000;
        match self.received.saturating_mul(100).checked_div(self.total) {
            Some(percent) => {
                let (received, total) = (self.received.div_ceil(MB), self.total.div_ceil(MB));
                write!(f, "{received} of {total} MB ({percent} %)")?;
            }
            None => f.write_str("not started")?,
        }
        self.failure.iter().try_for_each(|failure| write!(f, ": {failure}"))
    }
}
