//! The status of a member's checkpoint transfers, as reported to operators and peers.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::id::{LogId, MemberId};

/// The role of a member in a transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransferDirection {
    /// The member leads, and a follower fetches its checkpoint.
    Sending,
    /// The member fetches the leader's checkpoint.
    Receiving,
}

/// A follower's progress in fetching the leader's checkpoint. It is displayed as
/// `120 of 2048 MB (5 %)`, followed by the cause of a failure, if any.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct TransferStatus {
    /// The last entry that the checkpoint covers; 0 until the leader has offered a checkpoint.
    pub index: u64,
    /// Bytes that the follower has, including those from an earlier attempt.
    pub received: u64,
    /// The size of the checkpoint in bytes.
    pub total: u64,
    /// Why the transfer is stalled, if it is. The follower keeps retrying.
    pub failure: Option<String>,
}

impl fmt::Display for TransferStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const MB: u64 = 1_000_000;
        match self.received.saturating_mul(100).checked_div(self.total) {
            Some(percent) => {
                let [received, total] = [self.received, self.total].map(|bytes| bytes.div_ceil(MB));
                write!(f, "{received} of {total} MB ({percent} %)")?;
            }
            None => f.write_str("not started")?,
        }
        self.failure.as_ref().map_or(Ok(()), |failure| write!(f, ": {failure}"))
    }
}

/// Tells the driver to send the state of one view to a follower that runs etcd.
#[derive(Clone, Debug)]
pub(crate) struct EtcdSnapshotOrder {
    pub(crate) id: u64,
    pub(crate) from: MemberId,
    pub(crate) to: MemberId,
    /// The leader's term.
    pub(crate) term: u64,
    /// The last applied entry, and the configuration as of that entry.
    pub(crate) last: LogId,
    pub(crate) voters: Vec<MemberId>,
    pub(crate) learners: Vec<MemberId>,
}

/// The checkpoint transfers that a member takes part in.
#[derive(Clone, Debug, Default)]
pub struct Transfers {
    pub(crate) incoming: Option<TransferStatus>,
    /// The name of the corrupt file that aborted the incoming transfer.
    pub(crate) damaged: Option<String>,
    pub(crate) outgoing: Vec<(MemberId, TransferStatus)>,
    /// The files that the followers in `outgoing` may fetch, by name.
    pub(crate) offered: Option<Arc<BTreeMap<String, Bytes>>>,
    /// Bytes of the entries that this member has applied since its start.
    pub(crate) applied_bytes: u64,
}

impl Transfers {
    /// The transfer from the leader to this member. A failed one is kept until the next starts.
    pub const fn incoming(&self) -> Option<&TransferStatus> {
        self.incoming.as_ref()
    }

    /// The transfer from this member to a follower, as the follower has last reported it.
    pub fn outgoing(&self, to: MemberId) -> Option<&TransferStatus> {
        self.outgoing.iter().find(|(peer, _)| *peer == to).map(|(_, status)| status)
    }
}
