//! The checkpoint transfers of a member, as its readers see them.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::base::id::MemberId;
use crate::base::transfer::TransferStatus;

/// The checkpoint transfers that a member takes part in.
#[derive(Clone, Debug, Default)]
pub struct Transfers {
    pub(crate) incoming: Option<TransferStatus>,
    /// The offered file whose damage has ended the incoming transfer.
    pub(crate) damaged: Option<String>,
    pub(crate) outgoing: Vec<(MemberId, TransferStatus)>,
    /// The files that the followers in `outgoing` may fetch, by name.
    pub(crate) offered: Option<Arc<BTreeMap<String, Bytes>>>,
    /// Bytes of the entries that this member has applied since its start.
    pub(crate) applied_bytes: u64,
}

impl Transfers {
    /// The transfer from the leader to this member. One that has failed stays until the next begins.
    pub const fn incoming(&self) -> Option<&TransferStatus> {
        self.incoming.as_ref()
    }

    /// The transfer from this member to a follower, as the follower has last reported it.
    pub fn outgoing(&self, to: MemberId) -> Option<&TransferStatus> {
        self.outgoing.iter().find(|(peer, _)| *peer == to).map(|(_, status)| status)
    }
}
