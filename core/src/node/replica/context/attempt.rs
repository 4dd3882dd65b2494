//! Proves that a proposal is lost, so that it can be repeated without being applied twice.
//!
//! Among Quorate members, a proposal names the term in which it was made, and only that term's leader
//! appends it. Terms never decrease along the log. So once this member applies an entry of a later
//! term, the proposal is either among the entries before it, or will never be committed.

use serde::{Deserialize, Serialize};

use super::Context;

/// The circumstances in which a request was proposed.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Attempt {
    pub(crate) term: u64,
    /// Whether the entry can only have that term. A deposed etcd leader passes proposals on.
    is_bound: bool,
    installed_snapshots: u64,
}

impl Context {
    /// Describes a proposal that has just been made.
    pub(crate) fn attempt(&self) -> Attempt {
        Attempt {
            term: self.raft.term(),
            is_bound: self.raft.leads() || self.mode().is_pure(),
            installed_snapshots: self.installed_snapshots,
        }
    }

    /// Whether a proposal that this member has not applied will never be applied.
    pub(crate) fn is_lost(&self, attempt: Attempt) -> bool {
        plant!(DropAtHandover, return false);
        self.can_trace(attempt) && attempt.term < self.state.term
    }

    /// Whether this member has seen each entry that could be the proposal. A snapshot hides its entries.
    pub(crate) const fn can_trace(&self, attempt: Attempt) -> bool {
        attempt.is_bound && attempt.installed_snapshots == self.installed_snapshots
    }
}
