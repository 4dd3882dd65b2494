//! Keeps members from leading whose state machine is corrupt.
//!
//! Their log is intact, so they still vote and acknowledge. But a leader sends its state to other
//! members as a snapshot, and derives entries from it.

use alloc::collections::BTreeSet;

use super::{Raft, RaftRole};
use crate::base::id::MemberId;
use crate::base::time::Instant;

impl Raft {
    /// Sets the members that get no leadership transfer. If this member is one of them, it does not
    /// campaign, and gives up its leadership.
    pub(crate) fn set_ineligible(&mut self, now: Instant, members: BTreeSet<MemberId>) {
        self.ineligible = members;
        if !self.is_eligible(self.settings.id) {
            self.timeout_now_pending = false;
            // A transfer spares the cluster an election timeout. The leader appends nothing meanwhile.
            self.transfer(now);
            self.step_down_if_ineligible(now);
        }
    }

    pub(super) fn is_eligible(&self, id: MemberId) -> bool {
        !self.ineligible.contains(&id)
    }

    /// Makes an ineligible member a follower, unless it is transferring its leadership.
    pub(super) fn step_down_if_ineligible(&mut self, now: Instant) {
        let must_step_down = match &self.role {
            RaftRole::Leader(leader) => leader.transfer.is_none(),
            RaftRole::Candidate(_) => true,
            RaftRole::Follower => false,
        };
        if must_step_down && !self.is_eligible(self.settings.id) {
            self.become_follower(now, self.term, None);
        }
    }
}
