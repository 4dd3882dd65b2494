//! What a start with `-force-new-cluster` leaves of the history that the oracles compare with.
//!
//! If the new log has every committed entry, the history continues under all oracles. Otherwise it
//! has *forked*: the member reuses the indexes of log entries, and raises its revisions. Only the oracles that
//! need no history then stay on.

use super::committed_log::entry_digest;
use super::{Oracles, Violation, raise, status};
use crate::environment::machine::Machine;

/// The oracle that checks the operator's remedies.
pub(crate) const REMEDIES: &str = "remedies";

/// The oracles that also hold after a fork. Panics and unexplained exits always fail a run.
const WITHOUT_HISTORY: &[&str] = &[
    "log_matching",
    "fresh_reads",
    "responses",
    REMEDIES,
    status::NAME,
    "liveness",
    "durability",
    "health",
    "understood",
    raise::NAME,
];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum History {
    #[default]
    Continuous,
    /// The operator has stopped all members but one, for a forced start of that one.
    MayFork,
    /// The new log has the committed entries up to this index. It may have emptied those that
    /// changed the membership.
    Forked { kept: u64 },
    /// All members are on older copies, of which the newest has applied the entries up to this index.
    RolledBack { kept: u64 },
}

impl Oracles {
    /// Records that all members are stopped, except one that starts with `-force-new-cluster`.
    pub(crate) fn expect_forced_start(&mut self) {
        if self.history == History::Continuous {
            self.history = History::MayFork;
        }
    }

    /// Records that all members are on older copies, of which the newest has the entries up to `kept`.
    pub(crate) fn on_cluster_rollback(&mut self, kept: u64) {
        self.durability.on_cluster_rollback();
        self.matching = Default::default();
        self.history = History::RolledBack { kept };
    }

    pub(super) fn on_forced_start<M: Machine>(&mut self, machine: &M) {
        let is_rolled_back = matches!(self.history, History::RolledBack { .. });
        if self.history != History::MayFork && !is_rolled_back {
            return;
        }
        // The member may reuse the terms and the uncommitted positions of the removed members.
        self.election = Default::default();
        self.matching = Default::default();
        self.salvages.forget_after(self.committed_log.last_index());
        let log = &self.committed_log;
        let is_kept = |index| {
            let own = machine.entry(index).map(|entry| (entry.term, entry_digest(entry)));
            own.is_some() && log.get(index).is_none_or(|it| own == Some((it.term, it.digest)))
        };
        let is_complete =
            !is_rolled_back && (machine.base().index + 1..=log.last_index()).all(is_kept);
        // The removals that the start appends can have the term of the entries that it lacks.
        let is_emptied = |index| {
            let own = machine.entry(index).zip(log.get(index));
            own.is_some_and(|(own, it)| own.term == it.term && own.data.is_empty())
        };
        let base = machine.base().index;
        let kept = (base + 1..=log.last_index()).take_while(|it| is_kept(*it) || is_emptied(*it));
        let kept = kept.last().unwrap_or(base);
        self.history = if is_complete { History::Continuous } else { History::Forked { kept } };
        if !is_complete {
            self.durability.on_fork();
        }
    }

    /// Whether a forced start has dropped committed entries.
    pub(crate) const fn has_forked(&self) -> bool {
        self.kept_index().is_some()
    }

    /// After a fork: the index up to which the writes of the earlier history are kept.
    pub(crate) const fn kept_index(&self) -> Option<u64> {
        match self.history {
            History::Forked { kept } | History::RolledBack { kept } => Some(kept),
            History::Continuous | History::MayFork => None,
        }
    }

    /// Whether a violation only compares the member with the history that a fork has replaced.
    pub(crate) fn follows_from_fork(&self, violation: &Violation) -> bool {
        self.has_forked() && !WITHOUT_HISTORY.contains(&violation.oracle)
    }
}
