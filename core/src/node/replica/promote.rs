//! Promotes learners to voters.
//!
//! If all members are Quorate, a new member starts as a learner, which only receives the log. So a
//! wrong URL, or a member that never starts, cannot cost the quorum. The leader makes the learner a
//! voter once it has started and caught up. A member that was added *as a learner* also waits until a
//! client asks for that.
//!
//! Only the leader knows whether a learner has caught up. So a client's request is proposed as a
//! promotion that names no member, which every release refuses when it applies it. The leader fills
//! the member in if it is ready. Either way, the client gets its response when the entry is applied.

use bytes::Bytes;

use super::Replica;
use crate::base::id::MemberId;
use crate::base::member::Member;
use crate::interface::progress::{MemberProgress, Progress, PromotionBlocker};
use crate::raft::{Entry, EntryKind, FollowerStatus, LagReason, ReplicationMode};
use crate::state::cluster::json::{ConfChangeContext, encode_member};
use crate::state::cluster::learner::{is_manual, mark_manual};
use crate::state::entry::conf_change::{ConfChange, ConfChangeKind};

/// The member in a promotion that the leader has not approved.
pub(super) const UNAPPROVED: MemberId = MemberId(0);

/// The change with this ID by which a client asks to promote a learner.
pub(super) fn promotion_request(id: u64, learner: MemberId) -> ConfChange {
    let (name, peer_urls, client_urls) = Default::default();
    let member = Member { id: learner, name, peer_urls, client_urls, learner: false };
    let context = ConfChangeContext { member, promote: true }.encode().into();
    ConfChange { id, kind: ConfChangeKind::AddNode, node: UNAPPROVED, context }
}

impl Replica {
    /// Proposes to promote the first learner that is ready, and does not wait for a client.
    pub(super) fn promote_learner(&mut self) {
        let store = self.state.store.as_image();
        let is_automatic = |id| !is_manual(store, id) || planted!(PromoteUnasked);
        let ready = |member: &&Member| self.is_promotable(member) && is_automatic(member.id);
        let Some(node) = self.state.cluster.iter().find(ready).map(|member| member.id) else {
            return;
        };
        let change = ConfChange { node, ..promotion_request(self.clients.next_request_id(), node) };
        self.raft.propose(EntryKind::ConfChange, change.encode());
    }

    /// The data of the entry for a change. A client's promotion is approved if this member leads, and
    /// the learner is ready.
    pub(super) fn encode_approved(&self, change: ConfChange) -> Bytes {
        let node = self.approve(&change).unwrap_or(change.node);
        ConfChange { node, ..change }.encode()
    }

    /// Approves the promotions that other members have forwarded.
    pub(super) fn approve_forwarded(&self, entries: &mut [Entry]) {
        for entry in entries.iter_mut().filter(|entry| entry.kind == EntryKind::ConfChange) {
            if let Ok(change) = ConfChange::decode(entry.data.clone())
                && change.node == UNAPPROVED
            {
                entry.data = self.encode_approved(change);
            }
        }
    }

    fn approve(&self, change: &ConfChange) -> Option<MemberId> {
        let ConfChangeContext { member, promote } =
            ConfChangeContext::decode(&change.context).ok()?;
        let learner = self.state.cluster.members.get(&member.id)?;
        (promote && self.is_promotable(learner)).then_some(learner.id)
    }

    fn is_promotable(&self, member: &Member) -> bool {
        member.learner && self.promotion_blocker(member).is_none()
    }

    /// Marks a learner of a mixed cluster, before the leader starts to promote learners. There, only
    /// a client can have asked for a learner. Returns false once all are marked.
    pub(super) fn mark_learner(&mut self) -> bool {
        let store = self.state.store.as_image();
        let is_unmarked = |member: &&Member| member.learner && !is_manual(store, member.id);
        let Some(learner) = self.state.cluster.iter().find(is_unmarked) else { return false };
        // This update must not undo a pending one.
        if !self.raft.change_is_pending() {
            let (node, context) = (learner.id, mark_manual(encode_member(learner)).into());
            let (id, kind) = (self.clients.next_request_id(), ConfChangeKind::UpdateNode);
            let change = ConfChange { id, kind, node, context };
            self.raft.propose(EntryKind::ConfChange, change.encode());
        }
        true
    }

    /// Why the leader does not promote a learner yet.
    fn promotion_blocker(&self, learner: &Member) -> Option<PromotionBlocker> {
        if self.state.cluster.nonce.is_none() {
            return Some(PromotionBlocker::Mixed);
        }
        if planted!(PromoteAtOnce) && !self.raft.change_is_pending() {
            return None;
        }
        if learner.name.is_empty() && !planted!(PromoteUnstarted) {
            return Some(PromotionBlocker::NotStarted);
        }
        let max_lag = self.config.bounds.raft.learner_lag;
        match self.raft.follower_status(learner.id).map(|followed| followed.lag_beyond(max_lag)) {
            Some(None) if self.raft.change_is_pending() => Some(PromotionBlocker::AnotherChange),
            Some(lag) => lag.map(PromotionBlocker::Lags),
            None => Some(PromotionBlocker::Lags(LagReason::Silent)),
        }
    }

    /// The members of the cluster and how far each has come, if this member leads.
    pub(crate) fn progress(&self) -> Option<Progress> {
        let (local, last) = (self.owner.member, self.raft.log().last().index);
        let caught_up = FollowerStatus {
            matched: last,
            behind: 0,
            feed: ReplicationMode::Log,
            heard: true,
            counts: true,
        };
        let progress_of = |member: &Member| MemberProgress {
            id: member.id,
            followed: if member.id == local {
                Some(caught_up)
            } else {
                self.raft.follower_status(member.id)
            },
            hurdle: if member.learner { self.promotion_blocker(member) } else { None },
        };
        self.raft.leads().then(|| Progress {
            committed: self.raft.commit(),
            last,
            members: self.state.cluster.iter().map(progress_of).collect(),
        })
    }
}
