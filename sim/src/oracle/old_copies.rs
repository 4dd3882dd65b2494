//! A member that has lost acknowledged data does not count.
//!
//! Its directory was replaced by an older copy of itself. Once it says that it is behind, or a peer
//! has told it of something that it lacks, it grants no vote, acknowledges nothing and is not
//! elected, until the leader has brought it back. No other member says that it is behind.
//!
//! A member cannot know what no peer has told it: for example, if the copy is of the same start,
//! and the leader that remembers more is gone. It may then break an old promise, and other promises
//! may break because of that. The first of these ends the run without a verdict. Such runs are
//! counted.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::base::id::{LogId, MemberId};
use quorate_core::base::note::Note;
use quorate_core::raft::{Body, Message};
use quorate_core::state::cluster::boots::AckPosition;
use quorate_core::state::cluster::identity::Introduction;

use super::Violation;
use crate::machine::Machine;

const NAME: &str = "old_copies";

/// What the oracle knows about the past of all members.
#[derive(Debug)]
pub(super) struct OldCopies {
    members: Vec<CopyState>,
}

#[derive(Debug, Default)]
struct CopyState {
    /// Whether its directory was ever replaced by an older copy.
    replaced: bool,
    /// The highest number of its own starts that it has heard of.
    max_boot: u64,
    /// If it was brought back: the number of its last start before that.
    recovered_at: Option<u64>,
    /// The term and the end of its log when the process started, or when it was brought back.
    baseline: Option<AckPosition>,
    /// What it has promised to each peer since.
    acked_to: BTreeMap<MemberId, AckPosition>,
    /// The end of its log, durable or not.
    last: LogId,
    /// What it lacks, as it said itself or a peer has told it.
    loss: Option<String>,
    /// Whether it has sent anything since. Then `loss` is durable.
    persisted: bool,
}

impl OldCopies {
    pub(super) fn new(members: usize) -> Self {
        Self { members: (0..members).map(|_| CopyState::default()).collect() }
    }

    /// A member's directory is replaced by an older copy.
    pub(super) fn on_replace(&mut self, node: usize) {
        self.members[node] = CopyState { replaced: true, ..CopyState::default() };
    }

    /// The directories of two members are swapped.
    pub(super) fn on_swap(&mut self, a: usize, b: usize) {
        self.members.swap(a, b);
    }

    /// The member on a host, and all that was its, is gone.
    pub(super) fn on_vacate(&mut self, node: usize) {
        self.members[node] = CopyState::default();
    }

    /// A member starts. It remembers what it lacks if it had the time to write that down.
    pub(super) fn on_start(&mut self, node: usize) {
        let CopyState { replaced, max_boot, recovered_at, loss, persisted, .. } =
            std::mem::take(&mut self.members[node]);
        let loss = loss.filter(|_| persisted);
        let persisted = loss.is_some();
        self.members[node] =
            CopyState { replaced, max_boot, recovered_at, loss, persisted, ..CopyState::default() };
    }

    /// Whether a member may have lost data without knowing it.
    pub(super) fn is_unaware(&self, node: usize) -> bool {
        let CopyState { replaced, recovered_at, loss, .. } = &self.members[node];
        *replaced && recovered_at.is_none() && loss.is_none()
    }

    /// A member with the introduction `own_intro` is about to receive that of `from`.
    pub(super) fn on_intro(
        &mut self,
        node: usize,
        own_intro: Introduction,
        from: MemberId,
        intro: Introduction,
    ) {
        let member = &mut self.members[node];
        let (Some(baseline), Some(boots)) = (member.baseline, own_intro.boots) else { return };
        let evidence =
            intro.evidence.filter(|record| own_intro.incarnation == Some(record.incarnation));
        let Some(past) = evidence.map(|record| record.past) else { return };
        let reached = baseline.max(member.acked_to.get(&from).copied().unwrap_or_default());
        member.max_boot = member.max_boot.max(past.boot.number).max(boots.last().number);
        let is_recovered =
            member.recovered_at.is_some_and(|recovered_at| past.boot.number <= recovered_at);
        if !boots.holds(past.boot) && !is_recovered {
            member.record_loss(format!("it does not know its own start {}", past.boot.number));
        } else if past.acked > reached && !member.has_regained(past.acked) {
            member.record_loss(format!(
                "a peer remembers {:?} of it, and it has {reached:?}",
                past.acked
            ));
        }
    }

    /// A member emitted a note.
    ///
    /// # Errors
    /// If it says that it is behind although its directory was never replaced, or is elected while
    /// it lacks something.
    pub(super) fn on_note<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        note: &Note,
    ) -> Result<(), Violation> {
        let member = &mut self.members[node];
        match note {
            Note::Behind { cause } if !member.replaced => {
                let detail =
                    format!("reports an older copy, but its directory was never replaced: {cause}");
                return Err(Violation::safety(NAME, node, detail));
            }
            Note::Behind { cause } => member.record_loss(cause.clone()),
            Note::BroughtBack => {
                let CopyState { replaced, max_boot, .. } = *member;
                let (baseline, recovered_at) = (Some(log_end(machine)), Some(max_boot));
                *member = CopyState {
                    replaced,
                    max_boot,
                    recovered_at,
                    baseline,
                    ..CopyState::default()
                };
            }
            Note::BecameLeader { term, .. } => {
                return member.check_no_loss(node, machine, || format!("leads in term {term}"));
            }
            _ => {}
        }
        Ok(())
    }

    /// A member has handled an input.
    pub(super) fn on_handled<M: Machine>(&mut self, node: usize, machine: &M) {
        let member = &mut self.members[node];
        if machine.has_log() {
            member.baseline.get_or_insert_with(|| log_end(machine));
            member.last = machine.last();
        }
    }

    /// A member sent a message.
    ///
    /// # Errors
    /// If it makes a promise while it lacks something.
    pub(super) fn on_send<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        message: &Message,
    ) -> Result<(), Violation> {
        let member = &mut self.members[node];
        member.persisted |= member.loss.is_some();
        let acked = match &message.body {
            Body::VoteResponse { pre: false, granted: true } => {
                AckPosition { term: message.term, index: 0 }
            }
            Body::Appended { index } => AckPosition { term: message.term, index: *index },
            _ => return Ok(()),
        };
        let acked_to = member.acked_to.entry(message.to).or_default();
        *acked_to = acked.max(*acked_to);
        // Index 0 acknowledges nothing. It only says that the receiver's term is over.
        if matches!(message.body, Body::Appended { index: 0 }) {
            return Ok(());
        }
        let action = || format!("promises {acked:?} to {}", message.to);
        member.check_no_loss(node, machine, action)
    }
}

impl CopyState {
    /// Whether it has received again what it had acknowledged. Once that is durable, it
    /// acknowledges that first.
    const fn has_regained(&self, acked: AckPosition) -> bool {
        acked.index > 0 && self.last.term == acked.term && self.last.index >= acked.index
    }

    fn record_loss(&mut self, cause: String) {
        self.loss.get_or_insert(cause);
    }

    /// Checks that a member that promises something, or is elected, lacks nothing.
    fn check_no_loss<M: Machine>(
        &self,
        node: usize,
        machine: &M,
        action: impl Fn() -> String,
    ) -> Result<(), Violation> {
        // A single voter cannot get anything back from others.
        let alone = |voters: &BTreeSet<MemberId>| voters.len() == 1;
        match &self.loss {
            Some(loss) if !machine.voters().is_some_and(alone) => {
                let detail = format!("{}, but {loss}", action());
                Err(Violation::safety(NAME, node, detail))
            }
            _ => Ok(()),
        }
    }
}

fn log_end<M: Machine>(machine: &M) -> AckPosition {
    let term = machine.raft_status().map_or(0, |status| status.term);
    AckPosition { term, index: machine.last().index }
}

#[cfg(test)]
mod tests;
