//! Keeps members from leading whose state machine is corrupt, or whose disk is stalled.
//!
//! Their log is intact, so they still vote and acknowledge. But a leader sends its state to other
//! members as a snapshot, and derives entries from it.

use alloc::collections::BTreeSet;

use super::progress::{FollowerProgress, ProgressState};
use super::quorum::majority;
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

    /// Gives up leadership if the other voters are a quorum, and do not wait for their disks too. The
    /// leader steps down if the transfer fails, or the release has none.
    pub(crate) fn resign_if_replaceable(&mut self, now: Instant) {
        let RaftRole::Leader(leader) = &mut self.role else { return };
        let unsynced = self.log.last().index.min(self.log.durable() + 1);
        let is_working = |progress: &&FollowerProgress| {
            // A follower that needs a snapshot may be waiting for this member's disk.
            let needs_snapshot = matches!(progress.state, ProgressState::Snapshot { .. });
            (progress.matched >= unsynced || needs_snapshot)
                && progress.is_heard()
                && progress.in_quorum
        };
        let others = self.conf.voters.iter().filter_map(|id| leader.progress.get(id));
        if !leader.is_resigning
            && others.filter(is_working).count() >= majority(self.conf.voters.len())
        {
            leader.is_resigning = true;
            self.transfer(now);
            self.step_down_if_ineligible(now);
        }
    }

    pub(super) fn is_eligible(&self, id: MemberId) -> bool {
        !self.ineligible.contains(&id)
    }

    /// Makes an ineligible or resigning member a follower, unless it is transferring leadership.
    pub(super) fn step_down_if_ineligible(&mut self, now: Instant) {
        let is_ineligible = !self.is_eligible(self.settings.id);
        let must_step_down = match &self.role {
            RaftRole::Leader(leader) => {
                leader.transfer.is_none() && (is_ineligible || leader.is_resigning)
            }
            RaftRole::Candidate(_) => is_ineligible,
            RaftRole::Follower => false,
        };
        if must_step_down {
            self.become_follower(now, self.term, None);
        }
    }
}
