//! Lets a learner take the place of a silent member, with `-auto-join`.
//!
//! A successor [is admitted](crate::api::peer::join) as a learner whose record names its predecessor.
//! So any later leader can finish the change, after it has measured the silence for itself:
//!
//! - If the predecessor responds, the leader removes the learner.
//! - Once the learner could be promoted, the leader removes the predecessor. The learner is then an
//!   ordinary one, and its promotion follows.

use bytes::Bytes;

use super::promote::promotion_blocker;
use crate::base::id::MemberId;
use crate::base::note::Note;
use crate::interface::Effects;
use crate::interface::progress::PromotionBlocker;
use crate::node::replica::context::Context;
use crate::raft::EntryKind;
use crate::state::entry::conf_change::{ConfChange, ConfChangeKind};
use crate::state::entry::safeguard::SafeguardEntry;

/// Returns whether a successor may be added. If not, the leader logs the entry that allows it.
pub(crate) fn prepare(cx: &mut Context) -> bool {
    let is_prepared = cx.state.store.as_image().safeguards().has_successors;
    if !is_prepared && cx.raft.leads() && cx.prepared_successors_in != cx.raft.term() {
        let is_logged = cx.propose_safeguard(SafeguardEntry::Successors);
        cx.prepared_successors_in = if is_logged { cx.raft.term() } else { 0 };
    }
    is_prepared
}

/// Whether a member is a successor that has had its chance. One that is linked with the leader may be
/// copying a large store, so it gets longer.
///
/// However short the waits are, it also gets the time to pass a peer URL that does not respond. Otherwise
/// two successors could remove each other for ever.
pub(super) fn is_stuck(cx: &Context, member: MemberId) -> bool {
    plant!(AwaitStuckSuccessor, return false);
    let waits = cx.config.succession_waits();
    let is_copying = cx.silence_of(member).is_none() && cx.links.is_connected(member);
    let patience = if is_copying { waits.new_name } else { waits.same_name };
    cx.state.cluster.predecessors.contains_key(&member)
        && cx.contacts.since_listing(member) >= patience + cx.request_timeout()
}

/// Proposes the next step of a succession, if one is due. The caller is an established leader.
pub(crate) fn advance(cx: &mut Context, fx: &mut Effects<'_>) {
    let pending = &cx.state.cluster.predecessors;
    if pending.is_empty() || cx.raft.change_is_pending() || cx.config.auto_join_token().is_none() {
        return;
    }
    let due = pending.iter().find_map(|(&successor, &predecessor)| {
        let has_returned = predecessor == cx.owner.member
            || cx.contacts.has_heard_within(predecessor, cx.contacts.since_listing(successor));
        plant!(ReplaceReturnedMember, let has_returned = predecessor == cx.owner.member);
        if has_returned {
            Some((successor, Note::SuccessorDismissed { successor, predecessor }))
        } else {
            let note = Note::MemberSucceeded { successor, predecessor };
            may_take_over(cx, successor, predecessor).then_some((predecessor, note))
        }
    });
    let Some((node, note)) = due else { return };
    let id = cx.next_request_id();
    let change = ConfChange { id, kind: ConfChangeKind::RemoveNode, node, context: Bytes::new() };
    cx.propose_entry(EntryKind::ConfChange, change.encode());
    if cx.raft.change_is_pending() {
        fx.log(note);
    }
}

fn may_take_over(cx: &Context, successor: MemberId, predecessor: MemberId) -> bool {
    let members = &cx.state.cluster.members;
    let (learner, old) = (&members[&successor], &members[&predecessor]);
    let is_ready = promotion_blocker(cx, learner) == Some(PromotionBlocker::Predecessor);
    plant!(RemoveBeforeCatchUp, return true);
    let wait = cx.config.succession_waits().before_succeeding(old, &learner.name);
    let is_silent = cx.silence_of(predecessor).is_some_and(|silence| silence >= wait);
    plant!(ReplaceReturnedMember, let is_silent = true);
    is_ready && is_silent && has_current_quorum(cx)
}

/// A removal that cannot commit now could commit when the predecessor returns, and take away the only
/// quorum that is left. So a majority must have responded to the latest heartbeats.
fn has_current_quorum(cx: &Context) -> bool {
    let is_current = |voter: &&MemberId| {
        **voter == cx.owner.member
            || cx.silence_of(**voter).is_none()
                && cx.contacts.has_heard_within(**voter, cx.config.heartbeat_interval * 2)
                && cx.raft.follower_status(**voter).is_some_and(|it| it.counts)
    };
    let voters = &cx.raft.conf().voters;
    voters.iter().filter(is_current).count() * 2 > voters.len()
}
