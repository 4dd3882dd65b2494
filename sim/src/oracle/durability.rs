//! A member keeps its promises across restarts.
//!
//! A promise is a message that was sent: a vote, an acknowledgement of entries, anything said in a
//! term. After every restart, the member remembers its term and vote. It does not vote twice in a
//! term or speak in an older one. It still has every entry that it acknowledged. Uncommitted
//! entries it may drop, but only for a later leader than the one that it acknowledged them to.
//!
//! A member whose directory was replaced by an older copy has forgotten some promises. Until it is
//! brought back, it is checked only when it makes a new promise: it must then hold the last entry
//! that it acknowledged, even if that is not known to be committed.

use std::collections::BTreeMap;

use quorate_core::base::id::{LogId, MemberId};
use quorate_core::raft::{Body, Message};

use super::Violation;
use super::ledger::Ledger;
use crate::machine::{Machine, RaftStatus};

const NAME: &str = "durability";

#[derive(Debug, Default)]
struct Promises {
    votes: BTreeMap<u64, Option<MemberId>>,
    /// The highest term in which it spoke.
    term: u64,
    /// The highest term in which it spoke before its last restart. Within one process a message
    /// of an older term may leave late; after a restart it shows that the term was forgotten.
    min_term: u64,
    /// Acknowledged indexes whose entries are still in the log and not known to be committed.
    acknowledged: BTreeMap<u64, AckedEntry>,
    /// The last index that was acknowledged and is committed.
    acked: u64,
    /// Whether its data was lost: it must never speak again.
    wiped: bool,
    /// Whether `acked` is still to be compared with the log after a restart.
    restarted: bool,
    /// The highest term and index that it acknowledged, and the term of the entry there.
    last_ack: Option<(u64, u64, u64)>,
    /// Whether its data was replaced by an older copy and it has not been brought back since.
    replaced: bool,
}

/// An acknowledged entry.
#[derive(Clone, Copy, Debug)]
struct AckedEntry {
    /// The term of the entry.
    term: u64,
    /// The term of the leader that it was last acknowledged to.
    to: u64,
}

/// The promises of all members.
#[derive(Debug)]
pub struct Durability {
    members: Vec<Promises>,
}

impl Durability {
    pub(super) fn new(members: usize) -> Self {
        Self { members: (0..members).map(|_| Promises::default()).collect() }
    }

    /// A member became the leader, hence voted for itself.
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

    /// A member learned that everything up to `last` is committed. A leader with these entries on
    /// disk has itself counted towards that.
    pub(super) fn on_commit<M: Machine>(&mut self, node: usize, last: LogId, machine: &M) {
        let counts = |raft: &RaftStatus| raft.is_leader && raft.durable >= last.index;
        if machine.raft_status().as_ref().is_some_and(counts) {
            let promises = &mut self.members[node];
            promises.acked = promises.acked.max(last.index);
            promises.last_ack = promises.last_ack.max(Some((last.term, last.index, last.term)));
        }
    }

    /// The data of a member is replaced by an older copy.
    pub(super) fn on_replace(&mut self, node: usize) {
        self.members[node].replaced = true;
    }

    /// The leader has brought a member back. The member again holds everything that was committed
    /// with its acknowledgement, and the candidates that it voted for can no longer win.
    pub(super) fn on_recovered(&mut self, node: usize) {
        let Promises { acked, wiped, .. } = self.members[node];
        self.members[node] = Promises { acked, wiped, restarted: true, ..Promises::default() };
    }

    /// All data of a member is lost.
    pub fn on_wipe(&mut self, node: usize) {
        self.members[node].wiped = true;
    }

    /// The directories of two members are swapped.
    pub(super) fn on_swap(&mut self, a: usize, b: usize) {
        self.members.swap(a, b);
    }

    /// The member on a host, and all that was its, is gone.
    pub(super) fn on_vacate(&mut self, node: usize) {
        self.members[node] = Promises::default();
    }

    /// A member decided how to start.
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
        // A member without data may ask the others, which refuse it.
        if restart || promises.wiped || promises.acked == 0 && promises.term == 0 {
            return Ok(());
        }
        let detail = format!(
            "starts as a new member, although it has acknowledged index {}",
            promises.acked
        );
        Err(Violation::safety(NAME, node, detail).at(promises.acked))
    }

    /// A member sent a message.
    ///
    /// # Errors
    /// If the message breaks a promise.
    pub fn on_send<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        message: &Message,
        ledger: &Ledger,
    ) -> Result<(), Violation> {
        if self.members[node].wiped {
            let detail = "takes part again after its data was lost".to_owned();
            return Err(Violation::safety(NAME, node, detail));
        }
        if !self.members[node].replaced {
            self.check_committed(node, machine, ledger)?;
        }
        match &message.body {
            Body::VoteResponse { pre: false, granted: true } => {
                self.check_last_ack(node, machine)?;
                self.vote(node, message.term, Some(message.to))?;
                self.record_term(node, message.term)
            }
            // Index 0 only says that the receiver's term is over. It promises nothing.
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
                        let acknowledged = AckedEntry { term, to: message.term };
                        promises.acknowledged.insert(*index, acknowledged);
                    }
                    promises.last_ack = promises.last_ack.max(Some((message.term, *index, term)));
                }
                self.record_term(node, message.term)
            }
            Body::Append { .. } | Body::Snapshot(_) | Body::Heartbeat { .. } => {
                self.record_term(node, message.term)
            }
            // These promise nothing: requests for votes, answers to pre-votes, refusals, and what
            // is sent on behalf of a client.
            _ => Ok(()),
        }
    }

    /// A member has handled an input.
    ///
    /// # Errors
    /// If an entry is gone that it had acknowledged to the leader of its term.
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
            let (index, AckedEntry { term, to }) = (*last.key(), *last.get());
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
        Ok(())
    }

    /// A member ends.
    pub fn on_exit(&mut self, node: usize, ledger: &Ledger) {
        let promises = &mut self.members[node];
        let is_committed = |(index, entry): &(&u64, &AckedEntry)| {
            ledger.get(**index).is_some_and(|committed| committed.term == entry.term)
        };
        // By log matching, everything before it was acknowledged and is committed too.
        if let Some((index, _)) = promises.acknowledged.iter().rev().find(is_committed) {
            promises.acked = promises.acked.max(*index);
        }
        promises.acknowledged = promises.acknowledged.split_off(&(promises.acked + 1));
        promises.min_term = promises.term;
        promises.restarted = true;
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
        // It still held its last acknowledged entry when it ended: no other leader had spoken to it
        // since.
        if let Some((index, entry)) = promises.acknowledged.last_key_value()
            && !has_entry(machine, *index, entry.term)
        {
            let actual = machine.entry(*index).map(|entry| entry.term);
            let AckedEntry { term, to } = entry;
            let detail = format!(
                "starts with an entry of term {actual:?}, after it acknowledged one of term {term} in \
                 term {to}"
            );
            return Err(Violation::safety(NAME, node, detail).at(*index));
        }
        if term >= min_term && (promised.is_none() || promised == vote) {
            return Ok(());
        }
        let detail = format!(
            "starts with term {term} and vote {vote:?}, after it promised term {min_term} and vote \
             {promised:?}"
        );
        Err(Violation::safety(NAME, node, detail))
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
        ledger: &Ledger,
    ) -> Result<(), Violation> {
        let promises = &mut self.members[node];
        if !std::mem::take(&mut promises.restarted) || promises.acked <= machine.base().index {
            return Ok(());
        }
        let index = promises.acked;
        let actual = machine.entry(index).map(|e| e.term);
        if actual.is_some() && actual == ledger.get(index).map(|e| e.term) {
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
