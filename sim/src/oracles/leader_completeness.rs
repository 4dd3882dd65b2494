//! The `leader_completeness` oracle: a leader's log holds every entry committed in an earlier term.
//! A leader also never commits an entry of an earlier term by counting replicas.

use std::collections::BTreeMap;

use quorate_core::base::id::LogId;
use quorate_core::base::note::Note;

use super::Violation;
use super::committed_log::CommittedLog;
use crate::environment::machine::Machine;

const NAME: &str = "leader_completeness";

/// The current leaders according to their log events, with their terms.
#[derive(Debug, Default)]
pub struct LeaderCompleteness {
    leaders: BTreeMap<usize, u64>,
}

impl LeaderCompleteness {
    pub(super) fn on_start(&mut self, node: usize) {
        self.leaders.remove(&node);
    }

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

    /// Checks a member's commit up to `last`.
    ///
    /// # Errors
    /// If the member is the leader and `last` is an entry of an earlier term.
    pub fn on_commit(&self, node: usize, last: LogId) -> Result<(), Violation> {
        match self.leaders.get(&node) {
            Some(term) if last.term != *term => {
                let detail = format!("commits an entry of term {} in term {term}", last.term);
                Err(Violation::safety(NAME, node, detail).at(last.index))
            }
            _ => Ok(()),
        }
    }

    /// Checks the log of the new leader of `term`.
    ///
    /// # Errors
    /// If it lacks the last entry that was committed before its term; log matching extends this to
    /// all entries before.
    pub fn on_elected<M: Machine>(
        &self,
        node: usize,
        term: u64,
        machine: &M,
        committed_log: &CommittedLog,
    ) -> Result<(), Violation> {
        // A commit of a higher term may be known already. Then late votes have won this election,
        // and its leader will be deposed.
        let last = (1..=committed_log.last_index())
            .rev()
            .find_map(|i| committed_log.get(i).filter(|e| e.committed_in < term).map(|e| (i, e)));
        let Some((index, committed)) = last else { return Ok(()) };
        let actual = machine.entry(index).map(|e| e.term);
        if index <= machine.base().index || actual == Some(committed.term) {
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
    use crate::oracles::fake::FakeNode;

    fn member(terms: &[u64], commit: u64) -> FakeNode {
        let mut member = FakeNode::default();
        for term in terms {
            member.push(*term, EntryKind::Normal, "");
        }
        member.status.commit = commit;
        member
    }

    /// An entry of term 1 was committed in term 3, and applied before the entry that shows that.
    /// The oracle must not blame a leader of term 2 whose votes arrived late.
    #[test]
    fn leader_may_lack_entries_committed_in_a_later_term() {
        let mut committed_log = CommittedLog::new(2);
        let applies = LogId { term: 1, index: 2 };
        assert_eq!(committed_log.on_apply(0, applies, &member(&[1, 1, 3], 3)), Ok(()));
        let elected = |term| {
            LeaderCompleteness::default().on_elected(1, term, &member(&[1, 2], 1), &committed_log)
        };
        assert_eq!(elected(2), Ok(()));
        assert!(elected(4).is_err());
    }
}
