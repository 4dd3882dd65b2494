//! Promotes learners to voters.
//!
//! Once all members run Quorate, a new member starts as a learner. So a wrong URL, or a member that
//! never starts, cannot cost the quorum. The leader promotes the learner when it has caught up, and
//! is [linked](crate::base::links) with the leader and with a majority of the new voters. A
//! member that was explicitly added *as a learner* also waits for a client's request.
//!
//! Only the leader knows whether a learner has caught up. So a client's request is proposed as a
//! promotion that names no member, which every release rejects on apply. The leader fills in the
//! member if the learner is ready. Either way, the client gets its response when the entry is
//! applied.
//!
//! While the cluster is migrating from etcd, every promotion needs a request, and reaches the leader
//! by HTTP (see `clients::promotions`).

use bytes::Bytes;

use crate::base::id::MemberId;
use crate::base::member::Member;
use crate::interface::progress::PromotionBlocker;
use crate::node::replica::context::Context;
use crate::raft::{Entry, EntryKind, LagReason};
use crate::state::cluster::json::{ConfChangeContext, encode_member};
use crate::state::cluster::learner::{add_manual_mark, needs_manual_promotion};
use crate::state::entry::conf_change::{ConfChange, ConfChangeKind};

/// The member in a promotion that the leader has not approved.
pub(crate) const UNAPPROVED: MemberId = MemberId(0);

/// The unapproved change with which a client requests the promotion of a learner.
pub(crate) fn promotion_request(id: u64, learner: MemberId) -> ConfChange {
    let (name, peer_urls, client_urls) = Default::default();
    let member = Member { id: learner, name, peer_urls, client_urls, learner: false };
    let context = ConfChangeContext { member, promote: true }.encode().into();
    ConfChange { id, kind: ConfChangeKind::AddNode, node: UNAPPROVED, context }
}

/// Whether this member is a learner that the leader will promote without a client's request.
pub(crate) fn awaits_promotion(cx: &Context) -> bool {
    plant!(ReadyBeforePromotion, return false);
    let local = cx.owner.member;
    cx.raft.conf().learners.contains(&local)
        && cx.mode().is_pure()
        && !needs_manual_promotion(cx.state.store.as_image(), local)
}

/// Proposes to promote the first learner that is ready and needs no client request.
pub(crate) fn promote_learner(cx: &mut Context) {
    if cx.is_migrating() {
        return;
    }
    let store = cx.state.store.as_image();
    let is_automatic = |id| {
        plant!(PromoteUnasked, return true);
        !needs_manual_promotion(store, id)
    };
    let ready = |member: &&Member| is_promotable(cx, member) && is_automatic(member.id);
    let Some(node) = cx.state.cluster.iter().find(ready).map(|member| member.id) else {
        return;
    };
    let change = ConfChange { node, ..promotion_request(cx.next_request_id(), node) };
    cx.propose_entry(EntryKind::ConfChange, change.encode());
}

/// Encodes a change. The leader approves a promotion if the learner is ready.
pub(crate) fn encode_approved(cx: &Context, change: ConfChange) -> Bytes {
    let node = approve(cx, &change).unwrap_or(change.node);
    ConfChange { node, ..change }.encode()
}

/// Approves the promotions that other members have forwarded.
pub(crate) fn approve_forwarded(cx: &Context, entries: &mut [Entry]) {
    plant!(RefuseForwardedPromotion, return);
    for entry in entries.iter_mut().filter(|entry| entry.kind == EntryKind::ConfChange) {
        if let Ok(change) = ConfChange::decode(entry.data.clone())
            && change.node == UNAPPROVED
        {
            entry.data = encode_approved(cx, change);
        }
    }
}

fn approve(cx: &Context, change: &ConfChange) -> Option<MemberId> {
    let ConfChangeContext { member, promote } = ConfChangeContext::decode(&change.context).ok()?;
    let learner = cx.state.cluster.members.get(&member.id)?;
    (promote && is_promotable(cx, learner)).then_some(learner.id)
}

fn is_promotable(cx: &Context, member: &Member) -> bool {
    member.learner && promotion_blocker(cx, member).is_none()
}

/// Marks one learner of a mixed cluster for manual promotion, because only a client can have
/// added it. Returns false once all are marked, so that automatic promotion can begin.
pub(crate) fn mark_learner(cx: &mut Context) -> bool {
    let store = cx.state.store.as_image();
    let is_unmarked =
        |member: &&Member| member.learner && !needs_manual_promotion(store, member.id);
    let Some(learner) = cx.state.cluster.iter().find(is_unmarked) else { return false };
    // This update must not undo a pending one.
    if !cx.raft.change_is_pending() {
        let node = learner.id;
        let context = add_manual_mark(encode_member(learner)).into();
        let id = cx.next_request_id();
        let change = ConfChange { id, kind: ConfChangeKind::UpdateNode, node, context };
        cx.propose_entry(EntryKind::ConfChange, change.encode());
    }
    true
}

/// Why the leader does not promote a learner yet.
pub(super) fn promotion_blocker(cx: &Context, learner: &Member) -> Option<PromotionBlocker> {
    if !cx.mode().excludes_old_etcd() {
        return Some(PromotionBlocker::Mixed);
    }
    plant!(PromoteAtOnce if !cx.raft.change_is_pending(), return None);
    // A promotion can raise the quorum, and only that quorum could undo it. So the learner must
    // already run, reach its peers and keep up with the log.
    let has_started = !learner.name.is_empty();
    plant!(PromoteUnstarted, let has_started = true);
    if !has_started {
        return Some(PromotionBlocker::NotStarted);
    }
    let lacks_links = cx.mode().is_pure() && !cx.links.linked_learners.contains(&learner.id);
    plant!(PromoteUnreachable, let lacks_links = false);
    let has_predecessor = cx.state.cluster.predecessors.contains_key(&learner.id);
    plant!(PromoteBesidePredecessor, let has_predecessor = false);
    // Under load, a distant learner always lacks the entries of a round trip, however many those are.
    let max_lag = cx.config.raft_limits.learner_lag.max(cx.raft.recent_entries());
    match cx.raft.follower_status(learner.id).map(|status| status.lag_beyond(max_lag)) {
        Some(None) if cx.awaits_hash_match(learner) => {
            Some(PromotionBlocker::Lags(LagReason::Unmatched))
        }
        Some(None) if lacks_links => Some(PromotionBlocker::Unlinked),
        Some(None) if cx.raft.change_is_pending() => Some(PromotionBlocker::AnotherChange),
        Some(None) if has_predecessor => Some(PromotionBlocker::Predecessor),
        Some(lag) => lag.map(PromotionBlocker::Lags),
        None => Some(PromotionBlocker::Lags(LagReason::Silent)),
    }
}
