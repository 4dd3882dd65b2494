//! The `old_copies` oracle: a member that has lost acknowledged data does not count in a quorum.
//!
//! Such a member's directory was replaced by an older copy. Once it reports the loss, or a peer has
//! given it evidence, it grants no vote, acknowledges nothing and is not elected until it has
//! recovered through the leader, or has announced that the newest log wins. No other
//! member reports a data loss, and a recovered member needs new evidence for another report.
//!
//! A member cannot detect a loss without evidence: for example, if the copy is from the same boot,
//! and the leader that remembers more is gone. [`super::undetected_loss`] excuses the consequences.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::Node;
use quorate_core::base::corruption::CheckEvent;
use quorate_core::base::id::{LogId, MemberId};
use quorate_core::base::note::Note;
use quorate_core::base::repair::RepairEvent;
use quorate_core::raft::{Body, Integrity, Message};
use quorate_core::state::cluster::boots::AckPosition;
use quorate_core::state::cluster::identity::Introduction;

use super::Violation;
use crate::environment::machine::Machine;

const NAME: &str = "old_copies";

/// The data loss state of all members.
#[derive(Debug)]
pub(super) struct OldCopies {
    members: Vec<CopyState>,
    /// Whether the log on each host was ever wiped or discarded. No such loss goes undetected.
    pub(super) has_lost_log: Vec<bool>,
}

#[derive(Debug, Default)]
struct CopyState {
    /// Whether the directory was ever replaced by an older copy.
    replaced: bool,
    /// The highest of its own boot numbers that the member has seen.
    max_boot: u64,
    /// If the member has recovered: its last boot number before that.
    recovered_at: Option<u64>,
    /// Whether this process has run on the data of that recovery. A crash can lose the record of a recovery.
    has_run_recovered: bool,
    /// The term and the end of the log when the process started or recovered.
    baseline: Option<AckPosition>,
    /// What the member has acknowledged to each peer since.
    acked_to: BTreeMap<MemberId, AckPosition>,
    /// The end of the log, durable or not.
    last: LogId,
    /// The evidence of a data loss, from the member itself or from a peer.
    loss: Option<String>,
    /// Whether the member has sent a message since, which implies that `loss` is durable.
    persisted: bool,
    /// Whether this process has discarded its log, and has not finished its start yet.
    is_resetting: bool,
    /// Whether this process votes for the newest log, because too few voters have their data.
    follows_newest_log: bool,
}

impl OldCopies {
    pub(super) fn new(members: usize) -> Self {
        Self {
            members: (0..members).map(|_| CopyState::default()).collect(),
            has_lost_log: vec![false; members],
        }
    }

    pub(super) fn on_replace(&mut self, node: usize) {
        self.members[node] = CopyState { replaced: true, ..CopyState::default() };
    }

    pub(super) fn on_newest_log_wins(&mut self, node: usize) {
        self.members[node].follows_newest_log = true;
    }

    pub(super) fn on_swap(&mut self, a: usize, b: usize) {
        self.members.swap(a, b);
        self.has_lost_log.swap(a, b);
    }

    pub(super) fn on_host_reset(&mut self, node: usize) {
        self.members[node] = CopyState::default();
        self.has_lost_log[node] = false;
    }

    /// Records a restart. The member remembers its data loss only if it had persisted it.
    pub(super) fn on_start(&mut self, node: usize) {
        let CopyState { replaced, max_boot, recovered_at, loss, persisted, .. } =
            std::mem::take(&mut self.members[node]);
        let loss = loss.filter(|_| persisted);
        let persisted = loss.is_some();
        self.members[node] =
            CopyState { replaced, max_boot, recovered_at, loss, persisted, ..CopyState::default() };
    }

    pub(super) const fn hosts(&self) -> std::ops::Range<usize> {
        0..self.members.len()
    }

    /// Whether a member may have lost data without knowing it.
    pub(super) fn may_have_undetected_loss(&self, node: usize) -> bool {
        let CopyState { replaced, recovered_at, loss, .. } = &self.members[node];
        *replaced && recovered_at.is_none() && loss.is_none()
    }

    /// Records the evidence in the introduction of `from`, which the member is about to receive:
    /// the last boot and the last acknowledgement of the member that this peer remembers.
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
            member.record_loss(format!("it does not remember its own boot {}", past.boot.number));
        } else if past.acked > reached && !member.has_regained(past.acked) {
            member.record_loss(format!(
                "a peer remembers its acknowledgement {:?}, and it has only reached {reached:?}",
                past.acked
            ));
        }
    }

    /// Checks a log event of a member.
    ///
    /// # Errors
    /// If it reports a data loss that it has not had or has recovered from, is elected despite a
    /// known loss, or does not know the loss of a log that it has discarded.
    pub(super) fn on_note<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        note: &Note,
    ) -> Result<(), Violation> {
        let member = &mut self.members[node];
        match note {
            // `Behind` reports a data loss, and `BroughtBack` the recovery from it.
            Note::Behind { cause } if !member.replaced && !self.has_lost_log[node] => {
                let detail =
                    format!("reports an older copy, but its directory was never replaced: {cause}");
                return Err(Violation::safety(NAME, node, detail));
            }
            Note::Behind { cause }
                if member.has_run_recovered
                    && member.loss.is_none()
                    && !self.has_lost_log[node] =>
            {
                let detail =
                    format!("has recovered, but reports the same data loss again: {cause}");
                return Err(Violation::safety(NAME, node, detail));
            }
            Note::Behind { cause } => member.record_loss(cause.clone()),
            Note::CorruptionCheck(CheckEvent::Repair(RepairEvent::Reset { .. })) => {
                self.has_lost_log[node] = true;
                member.record_loss("it has discarded its log".to_owned());
                member.is_resetting = true;
            }
            // A peer's record usually reveals the loss before the first vote, but no peer need have one.
            Note::BootDecided { .. } if member.is_resetting => {
                member.is_resetting = false;
                let raft = machine.as_node().and_then(Node::inspect).map(|it| it.raft);
                let has_peers = machine.voters().is_some_and(|voters| voters.len() != 1);
                if has_peers && raft.is_some_and(|raft| raft.integrity() != Integrity::Behind) {
                    let detail = "has discarded its log, but starts as if it had lost no data";
                    return Err(Violation::safety(NAME, node, detail.to_owned()));
                }
            }
            Note::BroughtBack => {
                *member = CopyState {
                    replaced: member.replaced,
                    max_boot: member.max_boot,
                    recovered_at: Some(member.max_boot),
                    baseline: Some(log_end(machine)),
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

    pub(super) fn on_handled<M: Machine>(&mut self, node: usize, machine: &M) {
        let member = &mut self.members[node];
        if machine.has_log() {
            member.baseline.get_or_insert_with(|| log_end(machine));
            member.last = machine.last();
            if member.recovered_at.is_some() && !member.has_run_recovered {
                let raft = machine.as_node().and_then(Node::inspect).map(|it| it.raft);
                member.has_run_recovered =
                    raft.is_some_and(|it| it.integrity() != Integrity::Behind);
            }
        }
    }

    /// Checks a message that a member sends.
    ///
    /// # Errors
    /// If it votes or acknowledges despite a known data loss.
    pub(super) fn on_send<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        message: &Message,
    ) -> Result<(), Violation> {
        let member = &mut self.members[node];
        member.persisted |= member.loss.is_some();
        let acked = match &message.body {
            Body::VoteResponse { pre: false, granted: true, .. } => {
                AckPosition { term: message.term, index: 0 }
            }
            Body::Appended { index } => AckPosition { term: message.term, index: *index },
            _ => return Ok(()),
        };
        let acked_to = member.acked_to.entry(message.to).or_default();
        *acked_to = acked.max(*acked_to);
        let action = || format!("promises {acked:?} to {}", message.to);
        member.check_no_loss(node, machine, action)
    }
}

impl CopyState {
    /// Whether the member has again received the entries that it had acknowledged. Once they are
    /// durable, it acknowledges them first.
    const fn has_regained(&self, acked: AckPosition) -> bool {
        acked.index > 0 && self.last.term == acked.term && self.last.index >= acked.index
    }

    fn record_loss(&mut self, cause: String) {
        self.loss.get_or_insert(cause);
    }

    /// Checks that a member that votes, acknowledges or is elected has no known data loss.
    fn check_no_loss<M: Machine>(
        &self,
        node: usize,
        machine: &M,
        action: impl Fn() -> String,
    ) -> Result<(), Violation> {
        // A single voter has no peer to recover from.
        let alone = |voters: &BTreeSet<MemberId>| voters.len() == 1;
        match &self.loss {
            Some(loss) if !machine.voters().is_some_and(alone) && !self.follows_newest_log => {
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
