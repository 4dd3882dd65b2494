//! A serializable copy of a running member: the state from which recorded inputs are replayed.

use alloc::boxed::Box;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::failed_tasks::FailedTasks;
use super::{Node, NodePhase};
use crate::base::disk::DiskOps;
use crate::base::id::LogOwner;
use crate::node::replica::Replica;
use crate::state::entry::redactor::Redactor;
use crate::storage::dump::StateSnapshot;

/// A point-in-time copy of a running member. Taking one is cheap, because the keys are shared.
///
/// A decoded copy recomputes the memory usage of its keys, without the history that the next
/// compaction frees. So at the quota, the copy may accept a write that the original refuses.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MemberCopy {
    replica: Box<Replica>,
    ops: DiskOps,
    last_call: u64,
    failed_tasks: FailedTasks,
    dirty: bool,
}

impl MemberCopy {
    /// The member ID and cluster ID.
    pub fn owner(&self) -> LogOwner {
        self.replica.cx.owner
    }

    /// Redacts secrets, and all values if `redactor` says so. Zeroes pending disk writes. The copy
    /// can then be shared and replayed, but cannot take the member's place.
    pub(crate) fn redact(&mut self, redactor: &Redactor) {
        self.replica.redact(redactor);
    }

    /// Zeroes the data of pending disk writes.
    pub(crate) fn zero_pending_writes(&mut self) {
        self.replica.zero_pending_writes();
    }

    /// The replicated state of the member.
    pub fn state(&self) -> StateSnapshot {
        StateSnapshot::of(&self.replica.cx.state)
    }

    /// Encodes everything except the [state](Self::state). Only the same release can decode it.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_vec(self).expect("a member is always serializable")
    }

    /// The approximate encoded size of the [state](Self::state) plus [the rest](Self::encode),
    /// which includes the log entries in memory.
    pub fn bytes(&self) -> u64 {
        let rest = postcard::serialized_size(self);
        self.state().bytes() + rest.unwrap_or_default() as u64
    }

    /// Decodes the output of [`encode`](Self::encode), and adds the replicated state.
    ///
    /// # Errors
    /// The bytes are corrupt, or were written by another release.
    pub fn decode(member: &[u8], state: StateSnapshot) -> Result<Self, String> {
        let mut copy: Self = postcard::from_bytes(member).map_err(|error| error.to_string())?;
        copy.replica.restore(state);
        Ok(copy)
    }
}

impl Node {
    /// Copies this member. Returns `None` unless the node is a running member, and whenever the
    /// copy would be incomplete: while a compaction is still freeing history, a snapshot from the
    /// leader is being installed, a local snapshot is partly encoded, segments are being written or
    /// offered, or writes are waiting for v3 to be enabled.
    pub fn copy(&self) -> Option<MemberCopy> {
        let NodePhase::Running(replica) = &self.phase else { return None };
        replica.is_copyable().then(|| MemberCopy {
            replica: replica.clone(),
            ops: self.ops.clone(),
            last_call: self.last_call,
            failed_tasks: self.failed_tasks.clone(),
            dirty: self.dirty,
        })
    }
}

impl From<MemberCopy> for Node {
    fn from(copy: MemberCopy) -> Self {
        let MemberCopy { replica, ops, last_call, failed_tasks, dirty } = copy;
        let config = replica.cx.config.clone();
        // Only a booting node uses the seed.
        Self {
            config,
            seed: [0; 32],
            phase: NodePhase::Running(replica),
            ops,
            last_call,
            failed_tasks,
            dirty,
        }
    }
}
