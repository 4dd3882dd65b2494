//! The `durability` oracle: a member keeps its Raft promises across restarts.
//!
//! A *promise* is a sent message: a vote, an acknowledgement of entries, or a leader's message in a
//! term. After every restart, the member remembers its term and vote. It does not vote twice in a
//! term or send messages of an older term. It still has every entry that it acknowledged. It may
//! drop uncommitted entries, but only for a later leader than the one it acknowledged them to.
//!
//! A member whose directory was replaced by an older copy has forgotten some promises. Until it has
//! recovered, it is checked only when it makes a new promise: it must then hold the last entry that
//! it acknowledged, even if that entry is not known to be committed. An entry that a later leader has
//! overwritten binds it no longer.

use std::collections::BTreeMap;

use quorate_core::base::id::{LogId, MemberId};
use quorate_core::raft::{Body, Message};

use super::Violation;
use super::committed_log::CommittedLog;
use crate::environment::machine::{Machine, RaftStatus};
use crate::report::Subject;

const NAME: &str = "durability";

#[derive(Debug, Default)]
struct Promises {
    votes: BTreeMap<u64, Option<MemberId>>,
    /// The highest term in which the member made a promise.
    term: u64,
    /// The value of `term` at the last restart. Within one process, a message of an older term may
    /// leave late; after a restart, it shows that the term was forgotten.
    min_term: u64,
    /// Acknowledged indexes whose entries are still in the log and not known to be committed.
    acknowledged: BTreeMap<u64, AckedEntry>,
    /// The last index that was acknowledged and is committed.
    committed_ack: u64,
    /// Whether the data was wiped: the member must never send a message again.
    wiped: bool,
    /// Whether an older copy has no write, so that the member continues its first start.
    has_blank_log: bool,
    /// Whether `committed_ack` is still to be compared with the log after a restart.
    restarted: bool,
    /// The highest acknowledged term and index, and the term of the entry there.
    last_ack: Option<(u64, u64, u64)>,
    /// Whether the log of this process had that entry after the previous input.
    holds_last_ack: bool,
    /// Whether the data was replaced by an older copy, and the member has not recovered since.
    replaced: bool,
}

impl Promises {
    /// Falls back to the previous acknowledgement if a later leader has just overwritten the last one.
    /// An entry that the process has never held was lost with a directory instead, and still binds it.
    fn follow_overwrite<M: Machine>(&mut self, machine: &M) {
        let holds = |(_, index, term)| has_entry(machine, index, term);
        let term = machine.raft_status().map_or(0, |raft| raft.term);
        if self.holds_last_ack && self.last_ack.is_some_and(|ack| term > ack.0 && !holds(ack)) {
            let previous = self.acknowledged.last_key_value();
            let committed =
                machine.entry(self.committed_ack).map(|it| (it.term, it.index, it.term));
            self.last_ack =
                previous.map(|(index, it)| (it.leader_term, *index, it.term)).max(committed);
        }
        self.holds_last_ack = self.last_ack.is_some_and(holds);
    }
}

/// An acknowledged entry.
#[derive(Clone, Copy, Debug)]
struct AckedEntry {
    /// The term of the entry.
    term: u64,
    /// The term of the leader that it was last acknowledged to.
    leader_term: u64,
}

/// The promises of all members.
#[derive(Debug)]
pub struct Durability {
    members: Vec<Promises>,
    /// Whether the cluster was rolled back or has forked, so that its entries differ from the committed log.
    has_forked: bool,
}

impl Durability {
    pub(super) fn new(members: usize) -> Self {
        Self { members: (0..members).map(|_| Promises::default()).collect(), has_forked: false }
    }

    /// Voids the promises so far, which were about a history that all members have left.
    pub(super) fn on_cluster_rollback(&mut self) {
        *self = Self { has_forked: true, ..Self::new(self.members.len()) };
    }

    /// Records that a forced start has dropped committed entries, and reuses their indexes.
    pub(super) const fn on_fork(&mut self) {
        self.has_forked = true;
    }

    /// Checks a new leader, which has implicitly voted for itself.
    ///
    /// # Errors
    /// If it had voted for another member, or holds less than it acknowledged before its data was
    /// replaced.
    pub fn on_elected<M: Machine>(
        &mut self,
        node: usize,
        term: u64,
        machine: &M,
    ) -> Result<(), Violation> {
        let promises = &self.members[node];
        if promises.replaced && promises.votes.contains_key(&term) {
            let detail = format!("leads in term {term}, in which it has already voted");
            return Err(Violation::safety(NAME, node, detail));
        }
        self.vote(node, term, None)?;
        self.check_last_ack(node, machine)
    }

    /// Records a commit up to `last`. A leader with these entries on disk has counted itself toward
    /// the quorum.
    pub(super) fn on_commit<M: Machine>(&mut self, node: usize, last: LogId, machine: &M) {
        let counts = |raft: &RaftStatus| raft.is_leader && raft.durable >= last.index;
        if machine.raft_status().as_ref().is_some_and(counts) {
            let promises = &mut self.members[node];
            promises.committed_ack = promises.committed_ack.max(last.index);
            promises.last_ack = promises.last_ack.max(Some((last.term, last.index, last.term)));
        }
    }

    pub(super) fn on_replace(&mut self, node: usize) {
        self.members[node].replaced = true;
        self.members[node].holds_last_ack = false;
    }

    /// Records the recovery from a data loss. The member again holds everything that was committed
    /// with its acknowledgement, and the candidates that it voted for can no longer win.
    pub(super) fn on_recovered(&mut self, node: usize) {
        let Promises { committed_ack: acked, wiped, .. } = self.members[node];
        self.members[node] =
            Promises { committed_ack: acked, wiped, restarted: true, ..Promises::default() };
    }

    pub(super) fn on_wipe(&mut self, node: usize) {
        self.members[node].wiped = true;
    }

    pub(super) fn on_blank_log(&mut self, node: usize) {
        self.members[node].has_blank_log = true;
    }

    pub(super) fn on_traceless_loss(&mut self, node: usize) {
        let promises = &mut self.members[node];
        promises.has_blank_log |= promises.replaced;
    }

    pub(super) fn on_swap(&mut self, a: usize, b: usize) {
        self.members.swap(a, b);
    }

    pub(super) fn on_host_reset(&mut self, node: usize) {
        self.members[node] = Promises::default();
    }

    /// Checks a member's boot decision.
    ///
    /// # Errors
    /// If it starts without data although it had acknowledged some, or has forgotten its term and
    /// vote.
    pub fn on_boot<M: Machine>(
        &mut self,
        node: usize,
        own_id: MemberId,
        restart: bool,
        machine: &M,
    ) -> Result<(), Violation> {
        let promises = &self.members[node];
        if restart && !promises.wiped && !promises.replaced {
            return self.check_restart(node, own_id, machine);
        }
        // A member without data may contact its peers, which refuse it.
        let is_empty = promises.wiped || promises.has_blank_log;
        if restart || is_empty || promises.committed_ack == 0 && promises.term == 0 {
            return Ok(());
        }
        let detail = format!(
            "starts as a new member, although it has acknowledged index {}",
            promises.committed_ack
        );
        Err(Violation::safety(NAME, node, detail).at(promises.committed_ack))
    }

    /// Checks a message that a member sends.
    ///
    /// # Errors
    /// If the message breaks a promise.
    pub fn on_send<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        message: &Message,
        committed_log: &CommittedLog,
    ) -> Result<(), Violation> {
        if self.members[node].wiped {
            let detail = "takes part again after its data was lost".to_owned();
            return Err(Violation::safety(NAME, node, detail));
        }
        if !self.members[node].replaced {
            self.check_committed(node, machine, committed_log)?;
        }
        match &message.body {
            Body::VoteResponse { pre: false, granted: true, .. } => {
                self.check_last_ack(node, machine)?;
                self.vote(node, message.term, Some(message.to))?;
                self.record_term(node, message.term)
            }
            // Index 0 only tells the receiver that its term is over. It promises nothing.
            Body::Appended { index: 0 } if self.members[node].replaced => Ok(()),
            Body::Appended { index } => {
                self.check_last_ack(node, machine)?;
                // An entry of a later term was not there yet when the acknowledgement was made.
                if let Some(term) = machine.entry(*index).map(|e| e.term)
                    && term <= message.term
                {
                    let promises = &mut self.members[node];
                    // An acknowledgement that leaves late may be for an entry that is gone by now.
                    if machine.raft_status().is_some_and(|raft| raft.term == message.term) {
                        let acknowledged = AckedEntry { term, leader_term: message.term };
                        promises.acknowledged.insert(*index, acknowledged);
                    }
                    promises.last_ack = promises.last_ack.max(Some((message.term, *index, term)));
                }
                self.record_term(node, message.term)
            }
            Body::Append { .. } | Body::Snapshot(_) | Body::Heartbeat { .. } => {
                self.record_term(node, message.term)
            }
            // These promise nothing: vote requests, pre-vote responses, rejections, and forwarded
            // client requests.
            _ => Ok(()),
        }
    }

    /// Checks a member's log after an input.
    ///
    /// # Errors
    /// If the log lacks an entry that the member acknowledged to the leader of its term.
    pub(super) fn on_handled<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
    ) -> Result<(), Violation> {
        if !machine.has_log() {
            return Ok(());
        }
        let promises = &mut self.members[node];
        while let Some(last) = promises.acknowledged.last_entry() {
            let index = *last.key();
            let AckedEntry { term, leader_term: to } = *last.get();
            let Some(raft) = machine.raft_status().filter(|_| !has_entry(machine, index, term))
            else {
                break;
            };
            if raft.term <= to && !promises.replaced {
                let detail = format!(
                    "the entry was acknowledged in term {to}, and is missing in term {}",
                    raft.term
                );
                return Err(Violation::safety(NAME, node, detail).at(index));
            }
            last.remove();
        }
        promises.follow_overwrite(machine);
        Ok(())
    }

    pub(super) fn on_terminated(&mut self, node: usize, committed_log: &CommittedLog) {
        let promises = &mut self.members[node];
        let is_committed = |(index, entry): &(&u64, &AckedEntry)| {
            committed_log.get(**index).is_some_and(|committed| committed.term == entry.term)
        };
        // By log matching, everything before it was acknowledged and is committed too.
        if let Some((index, _)) = promises.acknowledged.iter().rev().find(is_committed) {
            promises.committed_ack = promises.committed_ack.max(*index);
        }
        promises.acknowledged = promises.acknowledged.split_off(&(promises.committed_ack + 1));
        promises.min_term = promises.term;
        promises.restarted = true;
        promises.holds_last_ack = false;
    }

    /// Compares what a member remembers after a restart with what it promised before.
    fn check_restart<M: Machine>(
        &self,
        node: usize,
        own_id: MemberId,
        machine: &M,
    ) -> Result<(), Violation> {
        let Some(RaftStatus { term, vote, .. }) = machine.raft_status() else { return Ok(()) };
        let promises = &self.members[node];
        let promised = promises.votes.get(&term).map(|to| to.unwrap_or(own_id));
        let voted = promises.votes.keys().next_back().copied().unwrap_or(0);
        let min_term = promises.min_term.max(voted);
        // The member still held its last acknowledged entry when it exited: no later leader had
        // overwritten it. But a member may restart to load a later leader's snapshot, which replaces the log.
        if let Some((index, entry)) = promises.acknowledged.last_key_value()
            && !has_entry(machine, *index, entry.term)
            && machine.base().term <= entry.leader_term
        {
            let actual = machine.entry(*index).map(|entry| entry.term);
            let AckedEntry { term, leader_term: to } = entry;
            let detail = format!(
                "starts with an entry of term {actual:?}, after it acknowledged one of term {term} in \
                 term {to}"
            );
            return Err(Violation::safety(NAME, node, detail)
                .at(*index)
                .about(Subject::file(".wal")));
        }
        if term >= min_term && (promised.is_none() || promised == vote) {
            return Ok(());
        }
        let detail = format!(
            "starts with term {term} and vote {vote:?}, after it promised term {min_term} and vote \
             {promised:?}"
        );
        Err(Violation::safety(NAME, node, detail).about(Subject::file(".wal")))
    }

    /// Records a forced start, by which the operator accepts the loss of data that was replaced before.
    /// That includes its votes, whose candidates the start has removed.
    pub(super) fn on_forced(&mut self, node: usize) {
        let promises = &mut self.members[node];
        if promises.replaced {
            promises.last_ack = None;
            promises.votes.clear();
        }
    }

    /// Checks that a member whose data was replaced still has the last entry that it acknowledged.
    fn check_last_ack<M: Machine>(&self, node: usize, machine: &M) -> Result<(), Violation> {
        let Promises { replaced: true, last_ack: Some((_, index, term)), .. } = self.members[node]
        else {
            return Ok(());
        };
        let actual = machine.entry(index).map(|entry| entry.term);
        if index <= machine.base().index || actual == Some(term) {
            return Ok(());
        }
        let detail = format!(
            "acknowledged an entry of term {term}, but the log now has one of term {actual:?}"
        );
        Err(Violation::safety(NAME, node, detail).at(index))
    }

    fn check_committed<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        committed_log: &CommittedLog,
    ) -> Result<(), Violation> {
        let promises = &mut self.members[node];
        if !std::mem::take(&mut promises.restarted)
            || promises.committed_ack <= machine.base().index
        {
            return Ok(());
        }
        let index = promises.committed_ack;
        let actual = machine.entry(index).map(|e| e.term);
        let is_same = self.has_forked || actual == committed_log.get(index).map(|e| e.term);
        if actual.is_some() && is_same {
            return Ok(());
        }
        let detail = format!(
            "the entry is acknowledged and committed, but the log now has one of term {actual:?}"
        );
        Err(Violation::safety(NAME, node, detail).at(index))
    }

    fn vote(&mut self, node: usize, term: u64, to: Option<MemberId>) -> Result<(), Violation> {
        let first = *self.members[node].votes.entry(term).or_insert(to);
        if first == to {
            return Ok(());
        }
        let detail =
            format!("votes for {to:?} in term {term}, after a vote for {first:?} (None is itself)");
        Err(Violation::safety(NAME, node, detail))
    }

    fn record_term(&mut self, node: usize, term: u64) -> Result<(), Violation> {
        let promises = &mut self.members[node];
        if term < promises.min_term {
            let detail = format!("sends a message of term {term} after term {}", promises.min_term);
            return Err(Violation::safety(NAME, node, detail));
        }
        promises.term = promises.term.max(term);
        Ok(())
    }
}

/// Whether a log has the entry of this index and term, or a snapshot in its place.
fn has_entry<M: Machine>(machine: &M, index: u64, term: u64) -> bool {
    index <= machine.base().index || machine.entry(index).is_some_and(|entry| entry.term == term)
}

#[cfg(test)]
mod tests;
