//! The `state_machine_safety` oracle: all members commit and apply the same entries in the same
//! order, and apply only entries that they have reported as committed.
//!
//! [`CommittedLog`] is the single sequence of committed entries, collected from the members' log
//! events. The other oracles compare with it.

use quorate_core::base::digest::Digest;
use quorate_core::base::id::LogId;
use quorate_core::raft::{Entry, EntryKind};

use super::Violation;
use super::configurations::ConfigHistory;
use crate::environment::machine::Machine;
use crate::report::stats::Stats;

const NAME: &str = "state_machine_safety";

/// A committed entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Committed {
    /// The term of the entry.
    pub term: u64,
    /// The digest of its kind and data.
    pub digest: u64,
    /// An upper bound of the term in which it was committed: the term of the last entry that the
    /// reporting member knew to be committed. A leader commits only through an entry of its own
    /// term.
    pub committed_in: u64,
}

/// The committed entries of a cluster, and the progress of each member.
#[derive(Debug)]
pub struct CommittedLog {
    entries: Vec<Option<Committed>>,
    configurations: ConfigHistory,
    committed: Vec<u64>,
    /// The highest index that each member reported as committed, or knew as committed in its first
    /// loop iteration.
    reported: Vec<Option<u64>>,
    applied: Vec<u64>,
    max_applied: Vec<u64>,
}

/// The digest of an entry's kind and data.
pub fn entry_digest(entry: &Entry) -> u64 {
    let mut digest = Digest::default();
    digest.add(u64::from(entry.kind == EntryKind::ConfChange));
    digest.add_bytes(&entry.data);
    digest.value()
}

impl CommittedLog {
    pub(super) fn new(members: usize) -> Self {
        Self {
            entries: Vec::new(),
            configurations: ConfigHistory::default(),
            committed: vec![0; members],
            reported: vec![None; members],
            applied: vec![0; members],
            max_applied: vec![0; members],
        }
    }

    /// The configurations that result from the committed entries.
    pub const fn configurations(&self) -> &ConfigHistory {
        &self.configurations
    }

    /// The last index known to be committed.
    pub const fn last_index(&self) -> u64 {
        self.entries.len() as u64
    }

    /// The committed entry at an index, if any member revealed it.
    pub fn get(&self, index: u64) -> Option<Committed> {
        let at = usize::try_from(index.checked_sub(1)?).ok()?;
        self.entries.get(at).copied().flatten()
    }

    /// The last index that a member applied since its start.
    pub fn applied_index(&self, node: usize) -> u64 {
        self.applied[node]
    }

    /// The highest index that a member ever applied, across restarts.
    pub fn max_applied(&self, node: usize) -> u64 {
        self.max_applied[node]
    }

    pub(super) fn on_swap(&mut self, a: usize, b: usize) {
        self.max_applied.swap(a, b);
    }

    pub(super) fn on_host_reset(&mut self, node: usize) {
        self.on_start(node);
        self.max_applied[node] = 0;
    }

    pub(super) fn on_start(&mut self, node: usize) {
        self.committed[node] = 0;
        self.reported[node] = None;
        self.applied[node] = 0;
    }

    /// Checks a member after a loop iteration, when it has reported all its work.
    ///
    /// # Errors
    /// If it has applied more than it has reported as committed.
    pub(super) fn on_loop_iteration<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
    ) -> Result<(), Violation> {
        let Some(raft) = machine.raft_status() else { return Ok(()) };
        let reported = *self.reported[node].get_or_insert(raft.commit);
        if raft.applied <= reported {
            return Ok(());
        }
        let detail =
            format!("the entry is applied, but only {reported} entries were reported as committed");
        Err(Violation::safety(NAME, node, detail).at(raft.applied))
    }

    /// Checks a member's commit up to `last`.
    ///
    /// # Errors
    /// If its log differs from the entries that another member has committed.
    pub(super) fn on_commit<M: Machine>(
        &mut self,
        node: usize,
        last: LogId,
        machine: &M,
    ) -> Result<(), Violation> {
        let from = self.committed[node];
        if last.index < from {
            let detail = format!("the commit index went back from {from}");
            return Err(Violation::safety(NAME, node, detail).at(last.index));
        }
        self.committed[node] = last.index;
        self.record_reported(node, last.index);
        self.compare(node, from, last, last.term, machine)
    }

    /// Checks the entries that a member applied up to `last`.
    ///
    /// # Errors
    /// If it applied another entry than another member, or one that is not in its log, or went
    /// back.
    pub(super) fn on_apply<M: Machine>(
        &mut self,
        node: usize,
        last: LogId,
        machine: &M,
    ) -> Result<(), Violation> {
        let from = self.applied[node];
        if last.index <= from {
            let detail = format!("applied after index {from}");
            return Err(Violation::safety(NAME, node, detail).at(last.index));
        }
        self.applied[node] = last.index;
        self.max_applied[node] = self.max_applied[node].max(last.index);
        // One batch of applied entries may end before the commit index.
        let commit = machine.raft_status().and_then(|status| machine.entry(status.commit));
        let committed_in = commit.map_or(last.term, |entry| entry.term);
        self.compare(node, from, last, committed_in, machine)
    }

    /// Checks a snapshot that a member installed.
    ///
    /// # Errors
    /// If its last entry is not the committed one.
    pub(super) fn on_install(&mut self, node: usize, last: LogId) -> Result<(), Violation> {
        let committed = self.get(last.index);
        if committed.is_none_or(|k| k.term != last.term) {
            let detail = format!(
                "the snapshot ends with an entry of term {}, but {committed:?} is committed",
                last.term
            );
            return Err(Violation::safety(NAME, node, detail).at(last.index));
        }
        self.committed[node] = self.committed[node].max(last.index);
        self.record_reported(node, last.index);
        self.applied[node] = self.applied[node].max(last.index);
        self.max_applied[node] = self.max_applied[node].max(last.index);
        Ok(())
    }

    fn record_reported(&mut self, node: usize, index: u64) {
        self.reported[node] = self.reported[node].map(|before| before.max(index));
    }

    fn compare<M: Machine>(
        &mut self,
        node: usize,
        from: u64,
        last: LogId,
        committed_in: u64,
        machine: &M,
    ) -> Result<(), Violation> {
        // Entries up to the base were compared when they were committed here. Or they came with a
        // snapshot, whose last entry is compared instead.
        for index in from.max(machine.base().index) + 1..=last.index {
            let Some(entry) = machine.entry(index) else {
                let detail = "the entry is committed or applied, but not in the log".to_owned();
                return Err(Violation::safety(NAME, node, detail).at(index));
            };
            let term = entry.term;
            let digest = entry_digest(entry);
            match self.get(index) {
                Some(committed) if (committed.term, committed.digest) != (term, digest) => {
                    let detail = format!(
                        "the entry has term {term} ({digest:x}), but {committed:x?} is committed"
                    );
                    return Err(Violation::safety(NAME, node, detail).at(index));
                }
                Some(_) => {}
                None => {
                    self.configurations.on_commit(entry);
                    self.insert(index, Committed { term, digest, committed_in });
                }
            }
        }
        Ok(())
    }

    fn insert(&mut self, index: u64, entry: Committed) {
        let at = index as usize - 1;
        if self.entries.len() <= at {
            self.entries.resize(at + 1, None);
        }
        self.entries[at] = Some(entry);
    }
}

impl Stats {
    /// Counts the commits of a run whose cluster began with `members` members, and its changes
    /// between one and two voters.
    pub(crate) fn count_commits(&mut self, committed_log: &CommittedLog, members: u64) {
        self.commits = committed_log.last_index();
        let configs = committed_log.configurations();
        let times = |change: [usize; 2]| {
            configs.voter_counts(members).filter(|voters| *voters == change).count()
        };
        self.grown_to_two = times([1, 2]) as u64;
        self.shrunk_to_one = times([2, 1]) as u64;
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::raft::EntryKind;

    use super::*;
    use crate::oracles::fake::FakeNode;

    #[test]
    fn apply_before_reported_commit_is_detected() {
        let mut committed_log = CommittedLog::new(1);
        let mut member = FakeNode::default();
        for _ in 1..=5 {
            member.push(1, EntryKind::Normal, "");
        }
        member.status.commit = 3;
        member.status.applied = 3;
        assert_eq!(
            committed_log.on_loop_iteration(0, &member),
            Ok(()),
            "the commit index at startup"
        );
        member.status.commit = 5;
        member.status.applied = 4;
        assert!(committed_log.on_loop_iteration(0, &member).is_err());
        assert_eq!(committed_log.on_commit(0, LogId { term: 1, index: 4 }, &member), Ok(()));
        assert_eq!(committed_log.on_loop_iteration(0, &member), Ok(()));
        member.status.applied = 5;
        assert!(committed_log.on_loop_iteration(0, &member).is_err());
        assert_eq!(committed_log.on_install(0, LogId { term: 1, index: 4 }), Ok(()));
        assert!(committed_log.on_loop_iteration(0, &member).is_err(), "the snapshot is older");
        committed_log.on_start(0);
        assert_eq!(committed_log.on_loop_iteration(0, &member), Ok(()));
    }
}
