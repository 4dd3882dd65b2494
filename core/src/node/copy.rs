//! A running member as a value, which can be written down and run again.

use alloc::boxed::Box;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{Node, Phase};
use crate::base::disk::Script;
use crate::base::id::Owner;
use crate::entry::veil::Veil;
use crate::replica::Replica;
use crate::storage::dump::Dump;

/// A running member as it was at one moment. To take a copy costs little: the keys are shared.
///
/// A copy that was written and read again counts the memory of the keys anew, without what the next
/// compaction frees. So at its size limit, it may take a write that the original refuses.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MemberCopy {
    replica: Box<Replica>,
    script: Script,
    calls: u64,
    dirty: bool,
}

impl MemberCopy {
    /// The member and its cluster.
    pub fn owner(&self) -> Owner {
        self.replica.owner()
    }

    /// Replaces secrets and, if the veil hides them, the values of all keys. What waits for the disk
    /// becomes zeros. So the copy can be shown to others, and run again, but not in place of the member.
    pub(crate) fn cover(&mut self, veil: &Veil) {
        self.replica.cover(veil);
    }

    /// Replaces what waits for the disk by zeros.
    pub(crate) fn blank(&mut self) {
        self.replica.blank();
    }

    /// The replicated state of the member.
    pub fn state(&self) -> Dump {
        self.replica.state.dump()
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
    pub fn decode(member: &[u8], state: Dump) -> Result<Self, String> {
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
        let Phase::Running(replica) = &self.phase else { return None };
        let Self { script, calls, dirty, .. } = self;
        replica.can_be_copied().then(|| MemberCopy {
            replica: replica.clone(),
            script: script.clone(),
            calls: *calls,
            dirty: *dirty,
        })
    }
}

impl From<MemberCopy> for Node {
    fn from(copy: MemberCopy) -> Self {
        let MemberCopy { replica, script, calls, dirty } = copy;
        // Only a start draws from the seed.
        let (config, seed) = (replica.config().clone(), [0; 32]);
        Self { config, seed, phase: Phase::Running(replica), script, calls, dirty }
    }
}
