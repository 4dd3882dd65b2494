//! The `full_disk` oracle: a follower without space for the leader's entries forwards no writes.
//!
//! The other members would apply such a write, while its client waits for a timeout.

use quorate_core::base::id::LogId;
use quorate_core::base::note::Note;
use quorate_core::proto::log::Proposal;
use quorate_core::raft::{Body, Entry, EntryKind, Message};
use quorate_core::state::entry::request::EntryRequest;

use super::Violation;
use crate::environment::machine::Machine;

const NAME: &str = "full_disk";

/// How many appends a follower must have ignored. It may ignore some for other reasons: it does
/// not know the leader yet, or is just probing the disk for space.
const MIN_IGNORED_APPENDS: u32 = 3;

/// How each member has handled the appends of its leader.
#[derive(Debug)]
pub(super) struct FullDisk {
    followers: Vec<Follower>,
}

#[derive(Clone, Debug, Default)]
struct Follower {
    /// Whether the follower has reported a lack of space or of file descriptors.
    is_full: bool,
    /// The term of the append being handled, and the entry that precedes its entries.
    append: Option<(u64, LogId)>,
    /// The last entry of the log. The fields below are reset when it changes.
    last: LogId,
    /// Whether the follower was sent a snapshot. It accepts no entries while it installs one.
    has_snapshot: bool,
    /// Whether the follower has responded to a heartbeat since it last ignored entries.
    responded: bool,
    ignored: u32,
}

impl FullDisk {
    pub(super) fn new(members: usize) -> Self {
        Self { followers: vec![Follower::default(); members] }
    }

    pub(super) fn on_start(&mut self, node: usize) {
        self.followers[node] = Follower::default();
    }

    pub(super) fn on_note(&mut self, node: usize, note: &Note) {
        let follower = &mut self.followers[node];
        match note {
            Note::DiskFull { .. } | Note::NoFiles { .. } => follower.is_full = true,
            Note::DiskRecovered => *follower = Follower { is_full: false, ignored: 0, ..*follower },
            _ => {}
        }
    }

    pub(super) fn on_deliver(&mut self, node: usize, message: &Message) {
        let follower = &mut self.followers[node];
        match &message.body {
            Body::Append { prev, entries, .. } if !entries.is_empty() => {
                follower.append = Some((message.term, *prev));
            }
            Body::Snapshot(_) => follower.has_snapshot = true,
            _ => {}
        }
    }

    pub(super) fn on_handled<M: Machine>(&mut self, node: usize, machine: &M) {
        let follower = &mut self.followers[node];
        let last = machine.last();
        if follower.last != last {
            *follower = Follower { is_full: follower.is_full, last, ..Follower::default() };
        }
        let Some(append) = follower.append.take() else { return };
        let is_next = machine.raft_status().is_some_and(|raft| append == (raft.term, last));
        if is_next && follower.is_full && !follower.has_snapshot {
            follower.ignored += u32::from(std::mem::take(&mut follower.responded));
        }
    }

    /// Checks a message that a member sends.
    ///
    /// # Errors
    /// If it forwards a write that it cannot apply.
    pub(super) fn on_send(&mut self, node: usize, message: &Message) -> Result<(), Violation> {
        let follower = &mut self.followers[node];
        match &message.body {
            Body::HeartbeatResponse { .. } => follower.responded = true,
            Body::Propose { entries }
                if follower.ignored >= MIN_IGNORED_APPENDS
                    && entries.iter().any(is_client_write) =>
            {
                let detail = "forwards a write, but has no space for the next entries".to_owned();
                return Err(Violation::safety(NAME, node, detail).at(follower.last.index));
            }
            _ => {}
        }
        Ok(())
    }
}

fn is_client_write(entry: &Entry) -> bool {
    entry.kind == EntryKind::Normal
        && match EntryRequest::decode(&entry.data) {
            Ok(EntryRequest::V2(command)) => command.path.starts_with("/1/"),
            Ok(EntryRequest::V3(request)) => {
                matches!(request.proposal, Some(Proposal::Put(_) | Proposal::Txn(_)))
            }
            Err(_) => false,
        }
}
