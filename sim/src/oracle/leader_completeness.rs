//! A leader's log holds every entry that was committed in an earlier term. This depends on a rule
//! that is checked too: a leader never commits an entry of an earlier term by counting.

use std::collections::BTreeMap;

use quorate_core::base::id::LogId;
use quorate_core::base::note::Note;

use super::Violation;
use super::ledger::Ledger;
use crate::machine::Machine;

const NAME: &str = "leader_completeness";

/// The leaders by their own notes, with their terms. All else comes from the ledger.
#[derive(Debug, Default)]
pub struct LeaderCompleteness {
    leaders: BTreeMap<usize, u64>,
}

impl LeaderCompleteness {
    /// A member starts.
    pub(super) fn on_start(&mut self, node: usize) {
        self.leaders.remove(&node);
    }

    /// A member emitted a note.
    pub(super) fn on_note(&mut self, node: usize, note: &Note) {
        match note {
            Note::BecameLeader { term, .. } => {
                self.leaders.insert(node, *term);
            }
            Note::BecameFollower { .. } | Note::Campaigned { .. } => {
                self.leaders.remove(&node);
            }
            _ => {}
        }
    }

    /// A member learned that everything up to `last` is committed.
    ///
    /// # Errors
    /// If it leads and `last` is an entry of an earlier term.
    pub fn on_commit(&self, node: usize, last: LogId) -> Result<(), Violation> {
        match self.leaders.get(&node) {
            Some(term) if last.term != *term => {
                let detail = format!("commits an entry of term {} in term {term}", last.term);
                Err(Violation::safety(NAME, node, detail).at(last.index))
            }
            _ => Ok(()),
        }
    }

    /// A member became the leader of `term`.
    ///
    /// # Errors
    /// If it lacks the last entry that was committed before its term; log matching extends this to
    /// all entries before.
    pub fn on_elected<M: Machine>(
        &self,
        node: usize,
        term: u64,
        machine: &M,
        ledger: &Ledger,
    ) -> Result<(), Violation> {
        // A commit of a higher term may be known already. Then late votes have won this election,
        // and its leader will be deposed.
        let last = (1..=ledger.last_index())
            .rev()
            .find_map(|i| ledger.get(i).filter(|e| e.committed_in < term).map(|e| (i, e)));
        let Some((index, committed)) = last else { return Ok(()) };
        if index <= machine.base().index {
            return Ok(());
        }
        let actual = machine.entry(index).map(|e| e.term);
        if actual == Some(committed.term) {
            return Ok(());
        }
        let detail = format!(
            "the leader of term {term} has an entry of term {actual:?}, but one of term {} was \
             committed; its last entry is {:?}",
            committed.term,
            machine.last()
        );
        Err(Violation::safety(NAME, node, detail).at(index))
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::raft::EntryKind;

    use super::*;
    use crate::oracle::fake::FakeNode;

    fn member(terms: &[u64], commit: u64) -> FakeNode {
        let mut member = FakeNode::default();
        terms.iter().for_each(|term| member.push(*term, EntryKind::Normal, ""));
        member.status.commit = commit;
        member
    }

    /// An entry of term 1 was committed in term 3, and applied before the entry that shows that.
    /// The oracle once blamed a leader of term 2, whose votes had arrived late.
    #[test]
    fn leader_may_lack_entries_committed_in_a_later_term() {
        let mut ledger = Ledger::new(2);
        let applies = LogId { term: 1, index: 2 };
        assert_eq!(ledger.on_apply(0, applies, &member(&[1, 1, 3], 3)), Ok(()));
        let elected =
            |term| LeaderCompleteness::default().on_elected(1, term, &member(&[1, 2], 1), &ledger);
        assert_eq!(elected(2), Ok(()));
        assert!(elected(4).is_err());
    }
}
