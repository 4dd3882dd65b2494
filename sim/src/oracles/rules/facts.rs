//! The facts about a member and its input that the rules refer to.

use std::collections::BTreeSet;

use quorate_core::Config;
use quorate_core::base::id::{LogId, MemberId};
use quorate_core::base::time::Duration;
use quorate_core::interface::{LinkEvent, Output, PeerMessage};
use quorate_core::raft::RaftLimits;
use quorate_core::raft::{Body, Entry, Integrity, Log, Message, Raft};

/// The settings of a process that its rules depend on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Settings {
    pub(super) heartbeat_interval: Duration,
    pub(super) election_timeout: Duration,
    pub(super) priority: u64,
    pub(super) raft_limits: RaftLimits,
}

impl Settings {
    pub(super) fn of(config: &Config) -> Self {
        Self {
            heartbeat_interval: config.heartbeat_interval,
            election_timeout: config.election_timeout,
            priority: config.role.leader_priority,
            raft_limits: config.raft_limits,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Follower,
    Candidate,
    Leader,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RaftState {
    pub(super) term: u64,
    pub(super) vote: Option<MemberId>,
    pub(super) role: Role,
    pub(super) leader: Option<MemberId>,
    pub(super) integrity: Integrity,
    pub(super) vote_floor: LogId,
    pub(super) skips_terms: bool,
    pub(super) is_installing: bool,
    pub(super) base: u64,
    pub(super) last: LogId,
    pub(super) durable: u64,
    pub(super) commit: u64,
    pub(super) applied: u64,
}

impl RaftState {
    #[inline]
    pub(super) fn of(raft: &Raft) -> Self {
        let role = match (raft.leads(), raft.campaigns()) {
            (true, _) => Role::Leader,
            (_, true) => Role::Candidate,
            _ => Role::Follower,
        };
        Self {
            term: raft.term(),
            vote: raft.hard_state().vote,
            role,
            leader: raft.leader(),
            integrity: raft.integrity(),
            vote_floor: raft.vote_floor(),
            skips_terms: raft.skips_terms(),
            is_installing: raft.is_installing(),
            base: raft.log().base().index,
            last: raft.log().last(),
            durable: raft.log().durable(),
            commit: raft.commit(),
            applied: raft.applied_index(),
        }
    }

    /// The term in which the member leads.
    #[inline]
    pub(super) fn led_term(&self) -> Option<u64> {
        (self.role == Role::Leader).then_some(self.term)
    }
}

/// The input of a step.
#[derive(Debug)]
pub(super) enum Cause {
    Wake,
    Message(Received),
    Link(MemberId, LinkEvent),
    Other,
}

/// A message from a peer, and how it relates to the log at its arrival.
#[derive(Debug)]
pub(super) struct Received {
    pub(super) from: MemberId,
    pub(super) term: u64,
    /// The body, without entries.
    pub(super) body: Body,
    /// The last entry of an append, or the one that it follows.
    pub(super) tail: LogId,
    /// Whether the log has the entry that an append follows, or that a snapshot ends with.
    pub(super) fits: bool,
    /// Whether the log has another entry in the place of one of an append.
    pub(super) conflicts: bool,
    /// The first such index, that of the entry before the append included.
    pub(super) first_difference: Option<u64>,
    /// Whether the message surely reaches Raft. It does not if its sender is refused or not on
    /// record yet, or if its entries find no room in the WAL. Under backpressure, neither does an
    /// append after a gap.
    pub(super) is_certain: bool,
}

impl Received {
    pub(super) fn new(message: &Message, log: &Log, is_admitted: bool) -> Self {
        let (body, anchor, entries) = match &message.body {
            &Body::Append { prev, ref entries, commit } => {
                (Body::Append { prev, entries: Vec::new(), commit }, Some(prev), &entries[..])
            }
            Body::Propose { entries } => {
                (Body::Propose { entries: Vec::new() }, None, &entries[..])
            }
            Body::Snapshot(snapshot) => (message.body.clone(), Some(snapshot.last), &[][..]),
            body => (body.clone(), None, &[][..]),
        };
        let differs = |entry: &LogId| log.get(entry.index).is_some_and(|it| it.term != entry.term);
        Self {
            from: message.from,
            term: message.term,
            body,
            tail: entries.last().map(Entry::id).or(anchor).unwrap_or_default(),
            fits: anchor.is_some_and(|id| log.term_at(id.index) == Some(id.term)),
            conflicts: entries.iter().any(|entry| differs(&entry.id())),
            first_difference: anchor
                .into_iter()
                .chain(entries.iter().map(Entry::id))
                .find(differs)
                .map(|it| it.index),
            is_certain: is_admitted && entries.is_empty(),
        }
    }

    /// Whether only a leader sends such a message.
    #[inline]
    pub(super) const fn is_from_leader(&self) -> bool {
        matches!(self.body, Body::Append { .. } | Body::Heartbeat { .. } | Body::Snapshot(_))
    }
}

/// What the observer retains of a step.
#[derive(Clone, Copy, Debug)]
pub(super) struct StepSummary {
    pub(super) after: RaftState,
    pub(super) unsent: (usize, usize),
    pub(super) changes_conf: bool,
    pub(super) hears_leader: bool,
    pub(super) closes_leader: bool,
}

/// The messages that leave the member.
#[inline]
pub(super) fn sent(outputs: &[Output]) -> impl Iterator<Item = &Message> {
    outputs.iter().filter_map(|output| match output {
        Output::Send(PeerMessage::Raft(message)) => Some(message),
        _ => None,
    })
}

/// Whether more than half of the voters are `counted`.
pub(super) fn is_majority(voters: &BTreeSet<MemberId>, counted: impl Fn(MemberId) -> bool) -> bool {
    voters.iter().filter(|id| counted(**id)).count() * 2 > voters.len()
}
