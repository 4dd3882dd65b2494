//! Reports how far the leader has replicated its log to each member, and what keeps a learner waiting.

use super::promote::promotion_blocker;
use super::successors;
use crate::base::member::Member;
use crate::interface::progress::{MemberProgress, Progress};
use crate::node::replica::context::Context;
use crate::raft::{FollowerStatus, ReplicationMode};

/// The replication progress of all members, if this member leads.
pub(crate) fn report(cx: &Context) -> Option<Progress> {
    let last = cx.raft.log().last().index;
    let caught_up = FollowerStatus {
        matched: last,
        behind: 0,
        feed: ReplicationMode::Log,
        heard: true,
        counts: true,
    };
    let progress_of = |member: &Member| MemberProgress {
        id: member.id,
        followed: if member.id == cx.owner.member {
            Some(caught_up)
        } else {
            cx.raft.follower_status(member.id)
        },
        hurdle: if member.learner { promotion_blocker(cx, member) } else { None },
        silence: cx.silence_of(member.id),
        is_stuck_successor: successors::is_stuck(cx, member.id),
    };
    cx.raft.leads().then(|| Progress {
        committed: cx.raft.commit(),
        last,
        commit_stall: cx.raft.commit_stall(),
        members: cx.state.cluster.iter().map(progress_of).collect(),
    })
}
