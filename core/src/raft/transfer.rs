//! Leadership transfer: the leader stops appending, and lets a voter with the whole log campaign.

use alloc::collections::BTreeMap;
use core::cmp::Reverse;

use super::leader::LeaderTransfer;
use super::progress::FollowerProgress;
use super::{Body, Gate, Raft, RaftRole};
use crate::base::id::MemberId;
use crate::base::note::Note;
use crate::base::time::Instant;

impl Raft {
    /// Makes [`Raft::transfer`] choose among the voters with the highest rank.
    pub(crate) fn set_successor_ranks(&mut self, ranks: BTreeMap<MemberId, u64>) {
        self.successor_ranks = ranks;
    }

    /// Whether this member leads, and is transferring its leadership.
    pub(crate) const fn is_transferring(&self) -> bool {
        matches!(&self.role, RaftRole::Leader(leader) if leader.transfer.is_some())
    }

    /// Tells a follower that a client has chosen it as the next leader. This must not reach etcd,
    /// which would pass it on.
    pub(crate) fn announce_choice(&mut self, to: MemberId) {
        self.send(to, Gate::HardState, Body::TransferLeader);
    }

    /// Starts a leadership transfer to the active voter with the longest log, if there is one.
    /// Returns whether a transfer is in progress.
    pub fn transfer(&mut self, now: Instant) -> bool {
        let RaftRole::Leader(leader) = &self.role else { return false };
        if leader.transfer.is_some() {
            return true;
        }
        if !self.release.has_leader_transfer() {
            return false;
        }
        let can_lead = |(id, progress): &(&MemberId, &FollowerProgress)| {
            self.conf.is_voter(**id)
                && self.is_eligible(**id)
                && progress.is_heard()
                && progress.in_quorum
        };
        let candidates = leader.progress.iter().filter(can_lead);
        let best = candidates.max_by_key(|(id, it)| {
            let rank = self.successor_ranks.get(*id).copied().unwrap_or(0);
            (Reverse(it.failed_transfers), rank, it.active, it.matched)
        });
        let Some((&to, _)) = best else { return false };
        self.transfer_to(now, to);
        true
    }

    /// Starts a leadership transfer to `to`. Returns whether one to that member is in progress.
    pub fn transfer_leadership_to(&mut self, now: Instant, to: MemberId) -> bool {
        self.transfer_to(now, to);
        matches!(&self.role, RaftRole::Leader(leader) if leader.transfer.is_some_and(|it| it.to == to))
    }

    pub(super) fn transfer_to(&mut self, now: Instant, to: MemberId) {
        let expires_at = now + self.settings.election_timeout;
        let can_lead = self.conf.is_voter(to) && self.is_eligible(to);
        let RaftRole::Leader(leader) = &mut self.role else { return };
        if !can_lead || !leader.progress.contains_key(&to) || leader.transfer.is_some() {
            return;
        }
        leader.transfer = Some(LeaderTransfer { to, expires_at, timeout_now_sent: false });
        self.notes.push(Note::Transferring { to });
        self.maybe_send_timeout_now();
    }

    /// Tells the transfer target to campaign, once it has the whole log.
    pub(super) fn maybe_send_timeout_now(&mut self) {
        let last = self.log.last().index;
        let RaftRole::Leader(leader) = &mut self.role else { return };
        let Some(transfer) = &mut leader.transfer else { return };
        let to = transfer.to;
        let ready = leader.progress.get(&to).is_some_and(|p| p.is_caught_up(last));
        plant!(TransferBeforeCatchUp, let ready = true);
        if ready && !transfer.timeout_now_sent {
            transfer.timeout_now_sent = true;
            self.send(to, Gate::HardState, Body::TimeoutNow);
        }
    }
}
