//! A running member as a value, which can be written down and run again.

use alloc::boxed::Box;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{Node, NodePhase};
use crate::base::disk::DiskOps;
use crate::base::id::LogOwner;
use crate::node::replica::Replica;
use crate::state::entry::redactor::Redactor;
use crate::storage::dump::StateSnapshot;

/// A running member as it was at one moment. To take a copy costs little: the keys are shared.
///
/// A copy that was written and read again counts the memory of the keys anew, without what the next
/// compaction frees. So at its size limit, it may take a write that the original refuses.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MemberCopy {
    replica: Box<Replica>,
    ops: DiskOps,
    last_call: u64,
    dirty: bool,
}

impl MemberCopy {
    /// The member and its cluster.
    pub fn owner(&self) -> LogOwner {
        self.replica.owner()
    }

    /// Replaces secrets and, if the veil hides them, the values of all keys. What waits for the disk
    /// becomes zeros. So the copy can be shown to others, and run again, but not in place of the member.
    pub(crate) fn redact(&mut self, redactor: &Redactor) {
        self.replica.redact(redactor);
    }

    /// Replaces what waits for the disk by zeros.
    pub(crate) fn zero(&mut self) {
        self.replica.zero();
    }

    /// The replicated state of the member.
    pub fn state(&self) -> StateSnapshot {
        self.replica.state.snapshot()
    }

    /// Everything else that the member knows, as bytes. Only the same release can read them.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_allocvec(self).expect("a member has nothing that cannot be written")
    }

    /// About how many bytes the [state](Self::state) and [the rest](Self::encode) take when they are
    /// written. The rest has the entries of the log that are in memory.
    pub fn bytes(&self) -> u64 {
        let rest = postcard::serialize_with_flavor(self, postcard::ser_flavors::Size::default());
        self.state().bytes() + rest.unwrap_or_default() as u64
    }

    /// Reads what [`encode`](Self::encode) has written, and adds the replicated state.
    ///
    /// # Errors
    /// The bytes are damaged, or another release has written them.
    pub fn decode(member: &[u8], state: StateSnapshot) -> Result<Self, String> {
        let mut copy: Self = postcard::from_bytes(member).map_err(|error| error.to_string())?;
        copy.replica.restore(state);
        Ok(copy)
    }
}

impl Node {
    /// A copy of this member. `None` while it starts or after it has halted, for a proxy, and in moments
    /// in which a copy would lack something: after a compaction, while history is still to be freed; while
    /// a snapshot from the leader is installed; between two pieces of its own snapshot; while it writes or
    /// offers segments; while writes wait for the switch to the v3 API.
    pub fn copy(&self) -> Option<MemberCopy> {
        let NodePhase::Running(replica) = &self.phase else { return None };
        let Self { ops, last_call, dirty, .. } = self;
        replica.is_copyable().then(|| MemberCopy {
            replica: replica.clone(),
            ops: ops.clone(),
            last_call: *last_call,
            dirty: *dirty,
        })
    }
}

impl From<MemberCopy> for Node {
    fn from(copy: MemberCopy) -> Self {
        let MemberCopy { replica, ops, last_call, dirty } = copy;
        // Only a start draws from the seed.
        let (config, seed) = (replica.config().clone(), [0; 32]);
        Self { config, seed, phase: NodePhase::Running(replica), ops, last_call, dirty }
    }
}
