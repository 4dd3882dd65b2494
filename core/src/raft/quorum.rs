//! Quorum arithmetic for commits and elections.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::base::id::MemberId;

/// The size of a majority of `n` voters. Any two majorities share a voter, so a term has at most one
/// leader, and every election involves a voter that holds each committed entry.
pub fn majority(n: usize) -> usize {
    plant!(ThirdIsMajority, return n.div_ceil(3));
    n / 2 + 1
}

/// The highest index that a majority of `voters` has `matched`; 0 if there are no voters.
pub(crate) fn committed_index(
    voters: &BTreeSet<MemberId>,
    matched: impl Fn(MemberId) -> u64,
) -> u64 {
    if voters.is_empty() {
        return 0;
    }
    let mut indexes: Vec<u64> = voters.iter().map(|&id| matched(id)).collect();
    indexes.sort_unstable();
    plant!(HalfCommits, return indexes[indexes.len() / 2]);
    // The indexes ascend, so the voters from here on are a majority that has reached this one.
    indexes[indexes.len() - majority(indexes.len())]
}

/// The state of an election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VoteResult {
    /// A majority has granted its vote.
    Won,
    /// So many voters have rejected the candidate that it cannot win.
    Lost,
    /// The election is still open.
    Pending,
}

/// Tallies the responses so far, ignoring those of non-voters.
pub(crate) fn vote_result(
    voters: &BTreeSet<MemberId>,
    votes: &BTreeMap<MemberId, bool>,
) -> VoteResult {
    let needed = majority(voters.len());
    let count = |wanted| voters.iter().filter(|id| votes.get(id) == Some(&wanted)).count();
    if count(true) >= needed {
        VoteResult::Won
    } else if voters.len() - count(false) < needed {
        VoteResult::Lost
    } else {
        VoteResult::Pending
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use proptest::prelude::*;

    use super::*;

    fn voters(n: u64) -> BTreeSet<MemberId> {
        (1..=n).map(MemberId).collect()
    }

    #[test]
    fn majority_is_more_than_half() {
        let table = [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3), (6, 4), (7, 4)];
        for (n, needed) in table {
            assert_eq!(majority(n), needed, "of {n}");
        }
    }

    #[test]
    fn committed_index_is_zero_without_voters() {
        assert_eq!(committed_index(&voters(0), |_| 7), 0);
    }

    proptest! {
        /// The definition: a majority holds the index, and no majority holds the next one.
        #[test]
        fn committed_index_is_the_highest_with_a_majority(matched in prop::collection::vec(0u64..9, 1..8)) {
            let voters = voters(matched.len() as u64);
            let at = |id: MemberId| matched[id.0 as usize - 1];
            let index = committed_index(&voters, at);
            let holders = |i| matched.iter().filter(|&&r| r >= i).count();
            prop_assert!(holders(index) >= majority(matched.len()));
            prop_assert!(holders(index + 1) < majority(matched.len()));
        }

        #[test]
        fn vote_result_matches_its_definition(votes in prop::collection::vec(prop::option::of(any::<bool>()), 1..8)) {
            let voters = voters(votes.len() as u64);
            let given = votes.iter().enumerate()
                .filter_map(|(i, a)| a.map(|a| (MemberId(i as u64 + 1), a))).collect();
            let yes = votes.iter().filter(|a| **a == Some(true)).count();
            let undecided = votes.iter().filter(|a| a.is_none()).count();
            let needed = majority(votes.len());
            let expected = if yes >= needed { VoteResult::Won }
                else if yes + undecided < needed { VoteResult::Lost } else { VoteResult::Pending };
            prop_assert_eq!(vote_result(&voters, &given), expected);
        }
    }

    #[test]
    fn votes_of_non_voters_are_ignored() {
        let votes = vec![(MemberId(7), true), (MemberId(8), true)].into_iter().collect();
        assert_eq!(vote_result(&voters(3), &votes), VoteResult::Pending);
    }
}
