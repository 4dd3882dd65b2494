//! Compares the digests that members have reported, and keeps the latest verdict on each member.

use alloc::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::base::corruption::{StateParts, Verdict};
use crate::base::id::MemberId;
use crate::state::cluster::Cluster;
use crate::state::digest::StateDigest;

/// How many checks are kept for the reports of slow members.
const MAX_CHECKS: usize = 16;

type Digests = BTreeMap<MemberId, StateDigest>;

/// The reports of one check.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Check {
    digests: Digests,
    /// The members whose state is an unconfirmed copy of another's.
    copies: BTreeSet<MemberId>,
}

impl Check {
    /// Whether two voters have arrived at this digest independently, or all voters have it.
    fn confirms(&self, digest: StateDigest, voters: &BTreeSet<MemberId>) -> bool {
        plant!(OutvoteWithoutMajority, return true);
        let agrees = |voter: &MemberId| self.digests.get(voter) == Some(&digest);
        voters.difference(&self.copies).filter(|voter| agrees(voter)).count() >= 2
            || voters.iter().all(agrees)
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Verdicts {
    /// The reports of the latest checks, by the index at which each began.
    checks: BTreeMap<u64, Check>,
    /// The checks with reports that were not compared yet.
    pending: BTreeSet<u64>,
    latest: BTreeMap<MemberId, Verdict>,
}

impl Verdicts {
    pub(super) fn record(
        &mut self,
        member: MemberId,
        index: u64,
        digest: StateDigest,
        is_copy: bool,
    ) {
        let check = self.checks.entry(index).or_default();
        check.digests.insert(member, digest);
        check.copies.extend(is_copy.then_some(member));
        self.pending.insert(index);
        if self.checks.len() > MAX_CHECKS
            && let Some((oldest, _)) = self.checks.pop_first()
        {
            self.pending.remove(&oldest);
        }
    }

    /// The index of the last check that has confirmed the digest of `member`.
    pub(super) fn last_confirmed(
        &self,
        member: MemberId,
        voters: &BTreeSet<MemberId>,
    ) -> Option<u64> {
        let mut checks = self.checks.iter().rev();
        checks.find_map(|(index, check)| {
            check.confirms(*check.digests.get(&member)?, voters).then_some(*index)
        })
    }

    /// The members whose latest comparison found a difference.
    pub(super) fn mismatches(&self) -> impl Iterator<Item = (MemberId, Verdict)> {
        let latest = self.latest.iter().map(|(member, verdict)| (*member, *verdict));
        latest.filter(|(_, verdict)| !verdict.parts.is_empty())
    }

    /// Compares the new reports, and forgets removed members. Returns the verdicts that have
    /// changed, or `None` if there was nothing to do.
    pub(super) fn update(
        &mut self,
        cluster: &Cluster,
        voters: &BTreeSet<MemberId>,
    ) -> Option<BTreeMap<MemberId, Verdict>> {
        // A single member has no peer to differ from.
        let counts = |id: &MemberId| cluster.members.len() > 1 && cluster.members.contains_key(id);
        if self.pending.is_empty() && self.mismatches().all(|(id, _)| counts(&id)) {
            return None;
        }
        self.latest.retain(|id, _| counts(id));
        let before = self.latest.clone();
        while let Some(index) = self.pending.pop_first() {
            let mut check = self.checks.get(&index).cloned().unwrap_or_default();
            check.digests.retain(|id, _| counts(id));
            self.compare(index, check, voters);
        }
        let mut changed = self.latest.clone();
        changed.retain(|id, verdict| before.get(id) != Some(verdict));
        Some(changed)
    }

    fn compare(&mut self, index: u64, check: Check, voters: &BTreeSet<MemberId>) {
        // A diverged leader and its copies must not outvote the member that is right.
        let majority = majority_digest(&check.digests, voters).filter(|majority| {
            check.confirms(*majority, voters) || check.digests.values().all(|it| it == majority)
        });
        let mut digests = check.digests;
        if let Some(majority) = majority {
            for (member, digest) in digests {
                let parts = digest.difference(majority);
                self.set(member, Verdict { index, parts, has_majority: true });
            }
            return;
        }
        // Only a majority clears an outvoted member. Until then it casts no doubt on the others.
        digests.retain(|id, _| !self.latest.get(id).is_some_and(|latest| latest.is_outvoted()));
        let Some(first) = digests.values().next().filter(|_| digests.len() > 1) else { return };
        let differences = digests.values().map(|digest| digest.difference(*first));
        let parts = differences.fold(StateParts::default(), StateParts::union);
        for member in digests.into_keys() {
            self.set(member, Verdict { index, parts, has_majority: false });
        }
    }

    /// A late report of an earlier check changes no verdict, unless it decides a dispute. The next
    /// check may always begin before the reports of distant members complete a majority.
    fn set(&mut self, member: MemberId, verdict: Verdict) {
        let replaces = |latest: &Verdict| {
            let is_disputed = !latest.has_majority && !latest.parts.is_empty();
            latest.index <= verdict.index || is_disputed && verdict.is_outvoted()
        };
        if self.latest.get(&member).is_none_or(replaces) {
            self.latest.insert(member, verdict);
        }
    }
}

/// The digest that more than half of the voters have reported, and at least two. Learners do not
/// count, because a new member is a copy of the leader.
fn majority_digest(digests: &Digests, voters: &BTreeSet<MemberId>) -> Option<StateDigest> {
    let votes = || voters.iter().filter_map(|voter| digests.get(voter));
    let needed = (voters.len() / 2 + 1).max(2);
    plant!(OutvoteWithoutMajority, let needed = 1);
    votes().find(|digest| votes().filter(|other| other == digest).count() >= needed).copied()
}

#[cfg(test)]
mod tests {
    use alloc::string::String;
    use alloc::vec::Vec;

    use super::*;
    use crate::base::member::Member;

    /// A cluster whose members have the IDs from 1 on, the voters first.
    struct TestCluster {
        cluster: Cluster,
        voters: BTreeSet<MemberId>,
        verdicts: Verdicts,
    }

    impl TestCluster {
        fn new(voters: u64, learners: u64) -> Self {
            let member = |id| {
                let (name, peer_urls, client_urls) = Default::default();
                let member =
                    Member { id: MemberId(id), name, peer_urls, client_urls, learner: id > voters };
                (member.id, member)
            };
            let members = (1..=voters + learners).map(member).collect();
            Self {
                cluster: Cluster { members, ..Cluster::default() },
                voters: (1..=voters).map(MemberId).collect(),
                verdicts: Verdicts::default(),
            }
        }

        /// Each letter is the digest of one member, and `-` is a missing report. A capital is
        /// an unconfirmed copy. Returns `x` for
        /// each outvoted member, `?` for a mismatch without a majority, and `.` for the rest.
        fn check(&mut self, index: u64, digests: &str) -> String {
            for (id, letter) in (1..).zip(digests.bytes()).filter(|(_, letter)| *letter != b'-') {
                let digest =
                    StateDigest { keys: letter.to_ascii_lowercase().into(), leases: 0, users: 0 };
                self.verdicts.record(MemberId(id), index, digest, letter.is_ascii_uppercase());
                self.verdicts.update(&self.cluster, &self.voters);
            }
            self.verdicts.update(&self.cluster, &self.voters);
            let mismatches: BTreeMap<_, _> = self.verdicts.mismatches().collect();
            let symbol = |id| match mismatches.get(id) {
                Some(verdict) if verdict.is_outvoted() => 'x',
                Some(_) => '?',
                None => '.',
            };
            self.cluster.members.keys().map(symbol).collect()
        }

        fn remove(&mut self, id: u64) {
            self.cluster.members.remove(&MemberId(id));
            self.voters.remove(&MemberId(id));
        }
    }

    #[test]
    fn only_a_majority_of_voters_outvotes_a_member() {
        for (voters, learners, digests, expected) in [
            (3, 0, "aaa", "..."),
            (3, 0, "baa", "x.."),
            (3, 0, "aab", "..x"),
            (3, 0, "aAb", "???"),
            (3, 0, "aaB", "..x"),
            (3, 0, "aAA", "..."),
            (5, 0, "aAAbb", "?????"),
            (5, 0, "aaAbb", "...xx"),
            (3, 0, "aa-", "..."),
            (3, 0, "ab-", "??."),
            (3, 0, "abc", "???"),
            (2, 0, "ab", "??"),
            (4, 0, "aabb", "????"),
            (5, 0, "aab--", "???.."),
            (5, 0, "bcaaa", "xx..."),
            (1, 1, "ab", "??"),
            (2, 1, "aab", "..x"),
            (3, 2, "ab-aa", "??.??"),
        ] {
            assert_eq!(TestCluster::new(voters, learners).check(9, digests), expected, "{digests}");
        }
    }

    #[test]
    fn copy_is_not_confirmed_by_its_source_alone() {
        for (digests, expected) in
            [("Aa-", None), ("Aab", None), ("Aaa", Some(9)), ("AAa", Some(9))]
        {
            let mut cluster = TestCluster::new(3, 0);
            cluster.check(9, digests);
            assert_eq!(
                cluster.verdicts.last_confirmed(MemberId(1), &cluster.voters),
                expected,
                "{digests}"
            );
        }
    }

    #[test]
    fn digests_of_different_checks_are_not_compared() {
        let mut cluster = TestCluster::new(3, 0);
        cluster.check(9, "aa-");
        assert_eq!(cluster.check(20, "--b"), "...");
    }

    #[test]
    fn mismatch_lasts_until_the_member_matches_or_is_removed() {
        let mut cluster = TestCluster::new(5, 0);
        assert_eq!(cluster.check(10, "aaabb"), "...xx");
        assert_eq!(cluster.check(20, "ccc--"), "...xx", "silence resolves nothing");
        assert_eq!(cluster.check(30, "d--d-"), "...xx", "neither does a minority");
        assert_eq!(cluster.check(40, "eeee-"), "....x");
        assert_eq!(cluster.check(20, "---f-"), "....x", "a late report is outdated");
        cluster.remove(5);
        assert_eq!(cluster.check(50, ""), "....");

        let mut pair = TestCluster::new(2, 0);
        assert_eq!(pair.check(10, "ab"), "??");
        pair.remove(2);
        assert_eq!(pair.check(20, ""), ".");
    }

    #[test]
    fn only_the_latest_checks_are_kept() {
        let mut verdicts = Verdicts::default();
        for index in 0..100 {
            verdicts.record(MemberId(1), index, StateDigest::default(), false);
        }
        assert_eq!(Vec::from_iter(verdicts.checks.into_keys()), Vec::from_iter(84..100));
        assert_eq!(verdicts.pending.len(), MAX_CHECKS);
    }
}
