//! Converts Raft messages between their typed form and etcd's `raftpb.Message`.

use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;
use prost::Message as _;

use super::state::{check_entries, entry_from_raw, entry_to_raw};
use super::state::{non_empty, snapshot_from_raw, snapshot_to_raw};
use crate::base::id::{LogId, MemberId};
use crate::raft::{Body, Entry, EntryKind, Message};
use crate::state::entry::error::WireError;
use crate::state::entry::raftpb;

/// etcd's `MessageType`, including the local types that a member never sends to a peer.
mod kind {
    pub(super) const HUP: i32 = 0;
    pub(super) const BEAT: i32 = 1;
    pub(super) const PROP: i32 = 2;
    pub(super) const APP: i32 = 3;
    pub(super) const APP_RESP: i32 = 4;
    pub(super) const VOTE: i32 = 5;
    pub(super) const VOTE_RESP: i32 = 6;
    pub(super) const SNAP: i32 = 7;
    pub(super) const HEARTBEAT: i32 = 8;
    pub(super) const HEARTBEAT_RESP: i32 = 9;
    pub(super) const UNREACHABLE: i32 = 10;
    pub(super) const SNAP_STATUS: i32 = 11;
    pub(super) const CHECK_QUORUM: i32 = 12;
    pub(super) const TRANSFER_LEADER: i32 = 13;
    pub(super) const TIMEOUT_NOW: i32 = 14;
    pub(super) const READ_INDEX: i32 = 15;
    pub(super) const READ_INDEX_RESP: i32 = 16;
    pub(super) const PRE_VOTE: i32 = 17;
    pub(super) const PRE_VOTE_RESP: i32 = 18;
    /// The first and the last of the local types that etcd 3.6 has added.
    pub(super) const STORAGE_APPEND: i32 = 19;
    pub(super) const FORGET_LEADER: i32 = 23;
}

/// The context of a vote request that is part of a leadership transfer.
const CAMPAIGN_TRANSFER: &[u8] = b"CampaignTransfer";

/// The context of an acknowledgement from a member that has lost data.
const DATA_LOST_CONTEXT: &[u8] = b"Behind";

/// A decoded frame from a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerFrame {
    /// A Raft message.
    Message(Message),
    /// A keep-alive of the connection, which must not reach Raft.
    LinkHeartbeat,
    /// A message type that is local to a member. It is meaningless when it comes from a peer.
    Local,
}

/// Encodes a message as a `raftpb.Message`.
pub fn encode_message(message: &Message) -> Bytes {
    to_raw(message).encode_to_vec().into()
}

pub(super) fn raw_link_heartbeat() -> raftpb::Message {
    raftpb::Message { kind: kind::HEARTBEAT, ..raftpb::Message::default() }
}

/// Decodes a `raftpb.Message`. The result shares `bytes` without copying.
///
/// # Errors
/// The protobuf is malformed, the message or an entry has an unknown type, the sender or the term
/// is missing, or the content violates Raft's invariants.
pub fn decode_message(bytes: Bytes) -> Result<PeerFrame, WireError> {
    from_raw(raftpb::Message::decode(bytes)?)
}

pub(super) fn to_raw(message: &Message) -> raftpb::Message {
    let mut raw = raftpb::Message {
        to: message.to.0,
        from: message.from.0,
        term: message.term,
        ..raftpb::Message::default()
    };
    match &message.body {
        Body::Propose { entries } => {
            raw.kind = kind::PROP;
            raw.entries = entries.iter().map(entry_to_raw).collect();
        }
        Body::Append { prev, entries, commit } => {
            raw.kind = kind::APP;
            raw.log_term = prev.term;
            raw.index = prev.index;
            raw.entries = entries.iter().map(entry_to_raw).collect();
            raw.commit = *commit;
        }
        Body::Appended { index } => {
            raw.kind = kind::APP_RESP;
            raw.index = *index;
        }
        Body::Held { index } => {
            raw.kind = kind::APP_RESP;
            raw.index = *index;
            raw.context = Some(Bytes::from_static(DATA_LOST_CONTEXT));
        }
        Body::AppendRejected { index, hint } => {
            raw.kind = kind::APP_RESP;
            raw.index = *index;
            raw.reject = true;
            raw.reject_hint = hint.index;
            raw.log_term = hint.term;
        }
        Body::Vote { pre, last, transfer } => {
            raw.kind = if *pre { kind::PRE_VOTE } else { kind::VOTE };
            raw.log_term = last.term;
            raw.index = last.index;
            raw.context = transfer.then(|| Bytes::from_static(CAMPAIGN_TRANSFER));
        }
        Body::VoteResponse { pre, granted, despite_loss } => {
            raw.kind = if *pre { kind::PRE_VOTE_RESP } else { kind::VOTE_RESP };
            raw.reject = !granted;
            raw.context = despite_loss.then(|| Bytes::from_static(DATA_LOST_CONTEXT));
        }
        Body::Snapshot(snapshot) => {
            raw.kind = kind::SNAP;
            raw.snapshot = snapshot_to_raw(snapshot);
        }
        Body::Heartbeat { commit, context } => {
            raw.kind = kind::HEARTBEAT;
            raw.commit = *commit;
            raw.context = non_empty(context);
        }
        Body::HeartbeatResponse { context } => {
            raw.kind = kind::HEARTBEAT_RESP;
            raw.context = non_empty(context);
        }
        Body::TransferLeader => raw.kind = kind::TRANSFER_LEADER,
        Body::TimeoutNow => raw.kind = kind::TIMEOUT_NOW,
        Body::ReadIndex { context } => {
            raw.kind = kind::READ_INDEX;
            raw.entries = vec![read_index_entry(context)];
        }
        Body::ReadIndexResponse { index, context } => {
            raw.kind = kind::READ_INDEX_RESP;
            raw.index = *index;
            raw.entries = vec![read_index_entry(context)];
        }
    }
    raw
}

fn from_raw(raw: raftpb::Message) -> Result<PeerFrame, WireError> {
    if raw.kind == kind::HEARTBEAT && raw.from == 0 && raw.to == 0 {
        return Ok(PeerFrame::LinkHeartbeat);
    }
    let raftpb::Message { from, to, term, .. } = raw;
    let context = raw.context.clone().unwrap_or_default();
    let body = match raw.kind {
        kind::HUP
        | kind::BEAT
        | kind::UNREACHABLE
        | kind::SNAP_STATUS
        | kind::CHECK_QUORUM
        | kind::STORAGE_APPEND..=kind::FORGET_LEADER => {
            return Ok(PeerFrame::Local);
        }
        kind::PROP => Body::Propose { entries: proposals_from_raw(raw.entries)? },
        kind::APP => append_from_raw(raw)?,
        kind::APP_RESP if raw.reject => Body::AppendRejected {
            index: raw.index,
            hint: LogId { term: raw.log_term, index: raw.reject_hint },
        },
        kind::APP_RESP if context == DATA_LOST_CONTEXT => Body::Held { index: raw.index },
        kind::APP_RESP => Body::Appended { index: raw.index },
        kind::VOTE | kind::PRE_VOTE => Body::Vote {
            pre: raw.kind == kind::PRE_VOTE,
            last: LogId { term: raw.log_term, index: raw.index },
            transfer: context == CAMPAIGN_TRANSFER,
        },
        kind::VOTE_RESP | kind::PRE_VOTE_RESP => Body::VoteResponse {
            pre: raw.kind == kind::PRE_VOTE_RESP,
            granted: !raw.reject,
            despite_loss: context == DATA_LOST_CONTEXT,
        },
        kind::SNAP => Body::Snapshot(snapshot_from_raw(raw.snapshot)?),
        kind::HEARTBEAT => Body::Heartbeat { commit: raw.commit, context },
        kind::HEARTBEAT_RESP => Body::HeartbeatResponse { context },
        kind::TRANSFER_LEADER => Body::TransferLeader,
        kind::TIMEOUT_NOW => Body::TimeoutNow,
        kind::READ_INDEX => Body::ReadIndex { context: read_index_context(raw.entries)? },
        kind::READ_INDEX_RESP => {
            Body::ReadIndexResponse { index: raw.index, context: read_index_context(raw.entries)? }
        }
        other => return Err(WireError::UnknownMessage(other)),
    };
    if from == 0 {
        return Err(WireError::NoSender);
    }
    if term == 0 && !body.is_forwarded() {
        return Err(WireError::NoTerm);
    }
    Ok(PeerFrame::Message(Message { from: MemberId(from), to: MemberId(to), term, body }))
}

fn append_from_raw(raw: raftpb::Message) -> Result<Body, WireError> {
    let prev = LogId { term: raw.log_term, index: raw.index };
    let entries = raw.entries.into_iter().map(entry_from_raw).collect::<Result<Vec<_>, _>>()?;
    check_entries(prev, &entries, raw.term)?;
    Ok(Body::Append { prev, entries, commit: raw.commit })
}

/// Drops the sender's term and index, because the leader assigns them.
fn proposals_from_raw(raw: Vec<raftpb::Entry>) -> Result<Vec<Entry>, WireError> {
    let strip_id = |entry| Ok(Entry { term: 0, index: 0, ..entry_from_raw(entry)? });
    raw.into_iter().map(strip_id).collect()
}

fn read_index_entry(context: &Bytes) -> raftpb::Entry {
    entry_to_raw(&Entry { term: 0, index: 0, kind: EntryKind::Normal, data: context.clone() })
}

fn read_index_context(entries: Vec<raftpb::Entry>) -> Result<Bytes, WireError> {
    let first = entries.into_iter().next().ok_or(WireError::Entries)?;
    Ok(first.data.unwrap_or_default())
}

#[cfg(test)]
pub(crate) mod tests;
