//! The digest of a member's outputs, by which a replay detects divergence.
//!
//! It covers decisions and lengths, but no content, which may be redacted in a recording. It runs
//! for every output of a busy member, so it hashes only a few numbers from each.

use crate::base::digest::Digest;
use crate::base::disk::Op;
use crate::interface::{Output, PeerMessage, Response};
use crate::raft::{Body, Entry, Message};

pub(super) fn add(digest: &mut Digest, outputs: &[Output]) {
    for output in outputs {
        add_output(digest, output);
    }
}

fn add_output(digest: &mut Digest, output: &Output) {
    match output {
        Output::Send(PeerMessage::Raft(message)) => {
            digest.add(1);
            add_message(digest, message);
        }
        Output::Reply { id, response, last } => {
            digest.add(2);
            digest.add(id.0 << 1 | u64::from(*last));
            if let Response::Keys { result, stamp } = &**response {
                digest.add(stamp.store_index << 1 | u64::from(result.is_ok()));
            }
        }
        Output::Disk(op) => add_disk(digest, op),
        Output::Http { call, .. } | Output::Dns { call, .. } | Output::Compute { call, .. } => {
            digest.add(4);
            digest.add(call.0);
        }
        Output::Peers(peers) => {
            digest.add(5);
            for peer in peers {
                digest.add(peer.id.0);
            }
        }
        Output::Publish(view) => {
            digest.add(6);
            digest.add(view.applied);
            digest.add(view.term << 1 | u64::from(view.ready));
        }
        Output::Note(_) => digest.add(7),
        Output::Halt(exit) => digest.add(8 + u64::from(exit.code())),
        Output::Send(PeerMessage::EtcdSnapshot(snapshot)) => digest.add(snapshot.id()),
        // A running member emits neither.
        Output::Listen { .. } | Output::Route(_) => {}
    }
}

fn add_message(digest: &mut Digest, message: &Message) {
    digest.add(message.to.0);
    digest.add(message.term);
    let entries = |entries: &[Entry]| {
        entries.iter().fold(entries.len(), |sum, entry| sum.wrapping_add(entry.data.len())) as u64
    };
    let (kind, number) = match &message.body {
        Body::Propose { entries: all } => (1, entries(all)),
        Body::Append { prev, entries: all, commit } => {
            digest.add(entries(all));
            digest.add(*commit);
            (2, prev.index)
        }
        Body::Appended { index } => (3, *index),
        Body::Held { index } => (4, *index),
        Body::AppendRejected { index, hint } => (5, index.wrapping_add(hint.index << 32)),
        Body::Vote { pre, last, .. } => (6 + u64::from(*pre), last.index),
        Body::VoteResponse { pre, granted, .. } => (8 + u64::from(*pre), u64::from(*granted)),
        Body::Snapshot(snapshot) => (10, snapshot.last.index),
        Body::Heartbeat { commit, .. } => (11, *commit),
        Body::HeartbeatResponse { .. } => (12, 0),
        Body::TransferLeader => (13, 0),
        Body::TimeoutNow => (14, 0),
        Body::ReadIndex { .. } => (15, 0),
        Body::ReadIndexResponse { index, .. } => (16, *index),
    };
    digest.add(kind << 56 ^ number);
}

fn add_disk(digest: &mut Digest, op: &Op) {
    digest.add(3);
    match op {
        Op::Write { file, at, bytes } => {
            digest.add(file.0);
            digest.add(at.wrapping_add((bytes.len() as u64) << 40));
        }
        Op::Preallocate { file, len, ticket } => {
            digest.add(file.0);
            digest.add(len ^ ticket.0 << 40);
        }
        Op::Truncate { file, len } => digest.add(len ^ file.0 << 40),
        Op::Lock { ticket }
        | Op::List { ticket, .. }
        | Op::Read { ticket, .. }
        | Op::Sync { ticket, .. }
        | Op::SyncDir { ticket, .. } => digest.add(ticket.0),
        Op::Create { file, .. } | Op::Open { file, .. } | Op::Close { file } => digest.add(file.0),
        Op::MakeDir { path } | Op::Remove { path } | Op::Rename { to: path, .. } => {
            digest.add_bytes(path.as_bytes());
        }
    }
}
