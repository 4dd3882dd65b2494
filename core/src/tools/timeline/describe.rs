//! Describes Raft messages as text, for timelines and traces.

use alloc::format;
use alloc::string::String;
use core::fmt::Write as _;

use crate::raft::{Body, Message};

/// The kind of a message, in the terms of the Raft papers.
pub const fn message_kind(body: &Body) -> &'static str {
    match body {
        Body::Propose { .. } => "propose",
        Body::Append { .. } => "append",
        Body::Appended { .. } => "appended",
        Body::Held { .. } => "held",
        Body::AppendRejected { .. } => "append rejected",
        Body::Vote { pre: true, .. } => "pre-vote",
        Body::Vote { pre: false, .. } => "vote",
        Body::VoteResponse { pre: true, .. } => "pre-vote response",
        Body::VoteResponse { pre: false, .. } => "vote response",
        Body::Snapshot(_) => "snapshot",
        Body::Heartbeat { .. } => "heartbeat",
        Body::HeartbeatResponse { .. } => "heartbeat response",
        Body::TransferLeader => "transfer leader",
        Body::TimeoutNow => "timeout now",
        Body::ReadIndex { .. } => "read index",
        Body::ReadIndexResponse { .. } => "read index response",
    }
}

/// The kind, term and details of a message.
pub fn describe_message(message: &Message) -> String {
    let mut text = format!("term {} {}", message.term, message_kind(&message.body));
    // Writing to a string cannot fail.
    let _ = match &message.body {
        Body::Propose { entries } => write!(text, " of {} entries", entries.len()),
        Body::Append { prev, entries, commit } => {
            let last = entries.last().map_or(prev.index, |entry| entry.index);
            write!(
                text,
                " after {} of term {} up to {last}, commit {commit}",
                prev.index, prev.term
            )
        }
        Body::Appended { index } | Body::Held { index } => write!(text, " up to {index}"),
        Body::AppendRejected { index, hint } => {
            write!(text, " at {index}, try {} of term {}", hint.index, hint.term)
        }
        Body::Vote { last, transfer, .. } => {
            let forced = if *transfer { ", requested by the leader" } else { "" };
            write!(text, ", last is {} of term {}{forced}", last.index, last.term)
        }
        Body::VoteResponse { granted, .. } => {
            write!(text, " {}", if *granted { "granted" } else { "refused" })
        }
        Body::Snapshot(snapshot) => {
            let bytes = snapshot.data.len();
            write!(
                text,
                " of {} of term {}, {bytes} bytes",
                snapshot.last.index, snapshot.last.term
            )
        }
        Body::Heartbeat { commit, .. } => write!(text, ", commit {commit}"),
        Body::ReadIndexResponse { index, .. } => write!(text, " {index}"),
        Body::HeartbeatResponse { .. }
        | Body::TransferLeader
        | Body::TimeoutNow
        | Body::ReadIndex { .. } => Ok(()),
    };
    text
}
