//! Prunes messages that can no longer have an effect, however often they arrive.
//!
//! States that differ only in such messages count as one and are explored once. The receiver's
//! volatile state may be lost, so most rules depend on durable data.

use quorate_core::raft::{Body, Message};

use crate::model::member::Member;

/// Whether the message can never change anything again, whatever the cluster does. `last_term` is
/// the last term of the scope.
pub(crate) fn is_dead(
    message: &Message,
    sender: &Member,
    receiver: &Member,
    last_term: u64,
) -> bool {
    let term = message.term;
    let is_binding = !matches!(message.body, Body::Vote { pre: true, .. });
    if term == 0 || receiver.disk.hard.term < term && is_binding {
        return false;
    }
    let is_stale = receiver.disk.hard.term > term;
    let in_last_term = |member: &Member| member.disk.hard.term == last_term;
    match message.body {
        Body::Appended { .. }
        | Body::AppendRejected { .. }
        | Body::HeartbeatResponse { .. }
        | Body::VoteResponse { pre: false, .. } => cannot_count(receiver, term),
        Body::Vote { pre: false, .. } => {
            is_stale || receiver.disk.hard.vote.is_some() && cannot_count(sender, term)
        }
        // The receiver responds with its term, which may be new to the sender.
        Body::Append { .. } | Body::Heartbeat { .. } => {
            is_stale && in_last_term(receiver) && cannot_count(sender, last_term)
        }
        // No member asks for votes in a term after the last one.
        Body::Vote { pre: true, .. } => in_last_term(sender),
        Body::VoteResponse { pre: true, .. } => is_stale || in_last_term(receiver),
        _ => false,
    }
}

/// Whether the member neither leads nor campaigns in this term, and cannot do so again: that takes
/// a new term.
fn cannot_count(member: &Member, term: u64) -> bool {
    member.disk.hard.term >= term && (member.raft.term() > term || member.is_follower())
}
