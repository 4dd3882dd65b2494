//! One step of a running member: an input, and all that the member has done about it.

use std::collections::BTreeSet;
use std::ops::Deref;

use quorate_core::Config;
use quorate_core::base::id::{LogId, MemberId};
use quorate_core::base::note::Note;
use quorate_core::base::time::Duration;
use quorate_core::config::Bounds;
use quorate_core::interface::{LinkEvent, Output};
use quorate_core::node::Inspection;
use quorate_core::raft::{Body, Entry, Integrity, Log, Message, Raft};

use super::observer::Observer;

/// The settings of a process that its rules depend on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Settings {
    pub(super) heartbeat_interval: Duration,
    pub(super) election_timeout: Duration,
    pub(super) snapshot_count: u64,
    pub(super) catch_up_entries: u64,
    pub(super) bounds: Bounds,
}

impl Settings {
    pub(super) const fn of(config: &Config) -> Self {
        Self {
            heartbeat_interval: config.heartbeat_interval,
            election_timeout: config.election_timeout,
            snapshot_count: config.snapshot_count,
            catch_up_entries: config.snapshot_catch_up_entries,
            bounds: config.bounds,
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
    /// Whether the message surely reaches Raft. It does not if its sender is refused or not on
    /// record yet, or if its entries find no room in the WAL.
    is_certain: bool,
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
        let differs = |entry: &Entry| log.get(entry.index).is_some_and(|it| it.term != entry.term);
        Self {
            from: message.from,
            term: message.term,
            body,
            tail: entries.last().map(Entry::id).or(anchor).unwrap_or_default(),
            fits: anchor.is_some_and(|id| log.term_at(id.index) == Some(id.term)),
            conflicts: entries.iter().any(differs),
            is_certain: is_admitted && entries.is_empty(),
        }
    }

    /// Whether only a leader sends such a message.
    #[inline]
    pub(super) const fn is_from_leader(&self) -> bool {
        matches!(self.body, Body::Append { .. } | Body::Heartbeat { .. } | Body::Snapshot(_))
    }
}

/// A step. It dereferences to what was known about the process before.
#[derive(Debug)]
pub(super) struct Step<'a> {
    pub(super) process: &'a Observer,
    /// The member after the step.
    pub(super) member: Inspection<'a>,
    pub(super) before: RaftState,
    pub(super) after: RaftState,
    pub(super) outputs: &'a [Output],
    /// The messages that the step has created; they may leave later. For a wake, the list lacks
    /// acknowledgements.
    pub(super) decided: Vec<&'a Message>,
    /// Whether the input alone does not explain the step: the member has just booted or learned of
    /// a data loss, or may have handled messages that it had held.
    pub(super) is_opaque: bool,
    pub(super) changes_conf: bool,
    pub(super) has_effect: bool,
    pub(super) unsent: (usize, usize),
}

/// What the observer retains of a step.
#[derive(Clone, Copy, Debug)]
pub(super) struct StepSummary {
    pub(super) after: RaftState,
    pub(super) unsent: (usize, usize),
    pub(super) changes_conf: bool,
    pub(super) hears_leader: bool,
    pub(super) may_hear_leader: bool,
    pub(super) closes_leader: bool,
}

impl Deref for Step<'_> {
    type Target = Observer;

    #[inline]
    fn deref(&self) -> &Observer {
        self.process
    }
}

impl Step<'_> {
    #[inline]
    pub(super) const fn id(&self) -> MemberId {
        self.member.raft.id()
    }

    #[inline]
    pub(super) const fn log(&self) -> &Log {
        self.member.raft.log()
    }

    /// The voters after the step.
    #[inline]
    pub(super) const fn voters(&self) -> &BTreeSet<MemberId> {
        &self.member.raft.conf().voters
    }

    /// The entries after the index `after`, up to `last`, that the log still has.
    #[inline]
    pub(super) fn entries(&self, after: u64, last: u64) -> impl Iterator<Item = &Entry> {
        (after.max(self.after.base) + 1..=last).filter_map(|index| self.log().get(index))
    }

    #[inline]
    pub(super) fn notes(&self) -> impl Iterator<Item = &Note> {
        self.outputs.iter().filter_map(|output| match output {
            Output::Note(note) => Some(note),
            _ => None,
        })
    }

    /// The message that has arrived. Raft may have got it now, may get it later, or never.
    #[inline]
    pub(super) const fn received(&self) -> Option<&Received> {
        match &self.process.cause {
            Cause::Message(message) => Some(message),
            _ => None,
        }
    }

    /// The message that Raft has surely handled, and that alone explains the step.
    #[inline]
    pub(super) fn handled(&self) -> Option<&Received> {
        self.received().filter(|it| !self.is_opaque && (it.is_certain || self.has_effect))
    }

    /// Whether the input has had no effect on Raft, and needs none.
    pub(super) const fn is_idle(&self) -> bool {
        matches!(self.process.cause, Cause::Other)
            && !self.has_effect
            && !self.is_opaque
            && self.outputs.is_empty()
    }

    /// Whether the member has surely heard the leader of its term.
    #[inline]
    pub(super) fn hears_leader(&self) -> bool {
        self.handled().is_some_and(|it| it.is_from_leader() && it.term == self.after.term)
    }

    #[inline]
    pub(super) fn may_hear_leader(&self) -> bool {
        let is_current = |it: &Received| it.is_from_leader() && it.term >= self.after.term;
        self.is_opaque || self.received().is_some_and(is_current)
    }

    /// Whether the leader of this follower has closed its connection.
    #[inline]
    pub(super) fn closes_leader(&self) -> bool {
        let leader = self.before.leader.filter(|_| self.before.role == Role::Follower);
        leader.is_some_and(|leader| self.is_link_event(leader, LinkEvent::Closed))
    }

    /// Whether the member has begun a pre-vote. The first wake logs the pre-vote of the boot.
    #[inline]
    pub(super) fn begins_pre_vote(&self) -> bool {
        if self.state.is_none() {
            return self.after.role == Role::Candidate;
        }
        let is_pre_vote = |note: &Note| matches!(note, Note::Campaigned { pre: true, .. });
        self.is_wake() && self.notes().any(is_pre_vote)
    }

    /// Whether the member has voted for itself in a new term.
    #[inline]
    pub(super) fn begins_election(&self) -> bool {
        self.after.term > self.before.term && self.after.vote == Some(self.id())
    }

    /// Whether the member has replaced its log with a snapshot.
    #[inline]
    pub(super) fn installs_snapshot(&self) -> bool {
        self.before.is_installing && !self.is_wake() && self.after.base > self.before.base
    }

    #[inline]
    pub(super) fn summary(&self) -> StepSummary {
        StepSummary {
            after: self.after,
            unsent: self.unsent,
            changes_conf: self.changes_conf,
            hears_leader: self.hears_leader(),
            may_hear_leader: self.may_hear_leader(),
            closes_leader: self.closes_leader(),
        }
    }
}

/// The messages that leave the member.
#[inline]
pub(super) fn sent(outputs: &[Output]) -> impl Iterator<Item = &Message> {
    outputs.iter().filter_map(|output| match output {
        Output::Send(message) => Some(message),
        _ => None,
    })
}

/// Whether more than half of the voters are `counted`.
pub(super) fn is_majority(voters: &BTreeSet<MemberId>, counted: impl Fn(MemberId) -> bool) -> bool {
    voters.iter().filter(|id| counted(**id)).count() * 2 > voters.len()
}
