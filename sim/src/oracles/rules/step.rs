//! One step of a running member: an input, and all that the member has done about it.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::ops::Deref;

use quorate_core::Node;
use quorate_core::base::id::MemberId;
use quorate_core::base::note::Note;
use quorate_core::interface::{LinkEvent, Output};
use quorate_core::node::Inspection;
use quorate_core::raft::{Body, Entry, Log, Message};

use super::facts::{Cause, RaftState, Received, Role, StepSummary, sent};
use super::observer::Observer;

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
    ///
    /// A rule that predicts the reaction to one input lacks its premise then, so skipping it excuses
    /// nothing. A rule that holds for any input calls [`Self::excuse_if_opaque`] once it has failed.
    pub(super) is_opaque: bool,
    pub(super) is_excused: Cell<bool>,
    pub(super) changes_conf: bool,
    pub(super) has_effect: bool,
    pub(super) unsent: (usize, usize),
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

    /// Whether a failed check passes, because the step is opaque. This records the excuse.
    pub(super) fn excuse_if_opaque(&self) -> bool {
        self.is_excused.set(self.is_opaque);
        self.is_opaque
    }

    /// Whether Raft may have sent messages that the step does not show.
    pub(super) fn may_hide_messages(&self) -> bool {
        self.is_opaque || self.view.is_none() || self.may_be_mute && self.decided.is_empty()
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
            closes_leader: self.closes_leader(),
        }
    }
}

impl Observer {
    /// The current step; `None` unless the process is a running member.
    pub(super) fn step<'a>(&'a self, node: &'a Node, outputs: &'a [Output]) -> Option<Step<'a>> {
        let (member, unsent) = (node.inspect()?, node.unsent_messages()?);
        let mut counts = (0, 0);
        let unsent = unsent.inspect(|message| {
            counts = (counts.0 + 1, counts.1 + usize::from(!is_ack(message)));
        });
        let mut decided = Vec::new();
        let add = |message| decided.push(message);
        match self.cause {
            // Acknowledgements wait for a later sync. All other messages leave in order.
            Cause::Wake => {
                let all = sent(outputs).chain(unsent);
                all.filter(|message| !is_ack(message)).skip(self.unsent.1).for_each(add);
            }
            _ => unsent.skip(self.unsent.0).for_each(add),
        }
        let after = RaftState::of(member.raft);
        let before = self.state.unwrap_or(after);
        let may_change_conf = self.state.is_none() || after.applied != before.applied;
        Some(Step {
            process: self,
            member,
            before,
            after,
            outputs,
            has_effect: before != after || !decided.is_empty(),
            decided,
            unsent: counts,
            is_opaque: self.is_opaque,
            is_excused: Cell::new(false),
            changes_conf: may_change_conf && *member.raft.conf() != self.conf,
        })
    }
}

#[inline]
const fn is_ack(message: &Message) -> bool {
    matches!(message.body, Body::Appended { .. } | Body::Held { .. })
}
