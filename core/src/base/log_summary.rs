//! What a member tells others about its log, so that logs can be compared without a leader.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::id::LogId;

/// The outline of one member's log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LogSummary {
    /// The member's current term.
    pub(crate) term: u64,
    /// Whether the member leads, so that its log may have grown since.
    pub(crate) is_leader: bool,
    /// Whether the member has applied a current entry since its start, so that it is no older copy.
    pub(crate) is_ready: bool,
    /// The last entry, durable or not.
    pub(crate) last: LogId,
    /// The last entry that the member knows to be committed.
    pub(crate) committed: LogId,
    /// The first known entry of each recent term, the newest first.
    pub(crate) term_starts: Vec<LogId>,
    /// Whether the member has acknowledged or voted more than it remembers.
    pub(crate) has_lost_data: bool,
    /// Whether a repair has discarded damaged data, so that the member lists those of its roster.
    pub(crate) is_discarded: bool,
    /// The index of an entry after which the members were those that this one lists.
    #[serde(default)]
    pub(crate) members_index: u64,
}

impl LogSummary {
    /// Whether the log has this entry. `None` if the entry is too old to tell.
    pub(crate) fn contains(&self, entry: LogId) -> Option<bool> {
        if entry.index > self.last.index {
            return Some(false);
        }
        match self.term_starts.iter().find(|start| start.index <= entry.index) {
            Some(start) => Some(start.term == entry.term),
            // Terms never decrease along a log.
            None => (entry.term > self.term_starts.last()?.term).then_some(false),
        }
    }

    /// Whether the two members have committed different entries at one index. Raft excludes that,
    /// unless a majority has continued from older copies of its data.
    pub(crate) fn conflicts_with(&self, other: &Self) -> bool {
        let contradicts = |one: &Self, other: &Self| {
            other.committed.index <= one.committed.index
                && one.contains(other.committed) == Some(false)
        };
        contradicts(self, other) || contradicts(other, self)
    }

    /// Whether this log, the newest of all, may replace the `other` without undoing a commit.
    ///
    /// A member that has lost data may have continued from an older copy, and compacted the entries
    /// that would show that. So its log needs proof, unless damage explains the loss.
    pub(crate) fn supersedes(&self, other: &Self) -> bool {
        self.contains(other.committed).unwrap_or(!self.has_lost_data || self.is_discarded)
    }

    /// A committed log with these terms, from index 1 on.
    #[cfg(test)]
    pub(crate) fn of_terms(terms: &[u64]) -> Self {
        let mut entries: Vec<_> =
            (1..).zip(terms).map(|(index, &term)| LogId { term, index }).collect();
        let last = entries.last().copied().unwrap_or_default();
        entries.dedup_by_key(|entry| entry.term);
        entries.reverse();
        Self { term: last.term, last, committed: last, term_starts: entries, ..Self::default() }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn logs_conflict_only_if_both_have_committed_after_their_fork(
            shared in 1usize..4, one in 0usize..4, other in 0usize..4,
        ) {
            let log = |term, length| LogSummary::of_terms(&[[2].repeat(shared), [term].repeat(length)].concat());
            prop_assert_eq!(log(2, one).conflicts_with(&log(3, other)), one > 0 && other > 0);
            let uncommitted = LogSummary { committed: log(2, 0).last, ..log(2, one) };
            prop_assert!(!uncommitted.conflicts_with(&log(3, other)));
        }
    }

    #[test]
    fn compacted_log_needs_proof_only_after_a_data_loss() {
        let (old, mut new) = (LogSummary::of_terms(&[2, 2]), LogSummary::of_terms(&[2, 2, 3]));
        new.has_lost_data = true;
        assert!(new.supersedes(&old));
        new.term_starts.pop();
        assert!(!new.supersedes(&old));
        new.has_lost_data = false;
        assert!(new.supersedes(&old));
        assert!(!new.supersedes(&LogSummary::of_terms(&[2, 4])));
    }
}
