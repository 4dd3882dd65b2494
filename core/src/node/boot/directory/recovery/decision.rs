//! What a member does about files that it cannot load: load, fetch, rewrite, reset, wait or give up.
//!
//! The directory changes only once a repair is certain, and no step discards the last copy of an entry.
//! The first rule that fits wins, so the least destructive repair comes first.

/// What the inventory and the peers have shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct RecoveryFacts {
    pub(super) state: SnapshotCondition,
    pub(super) log: LogCondition,
    pub(super) peers: Peers,
    /// The best response since the last decision.
    pub(super) evidence: Evidence,
    pub(super) stall: Stall,
}

/// The snapshot that the log continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum SnapshotCondition {
    /// The files are intact, but their content differs from the majority's.
    Diverged,
    /// Records are missing, and not every peer has been asked for them twice.
    Fetching,
    /// Records are missing, and no peer has supplied them, or the memory cannot hold them.
    Incomplete,
    /// It is whole, and a load may succeed: it was just rebuilt, or the first failure was a misread.
    Untried,
    /// It is whole, but the same files would fail in the same way.
    Tried,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum LogCondition {
    /// Nothing of it can be used.
    Gone,
    /// Entries are missing, or writing it again would not help.
    Unrepairable,
    /// All its entries are at hand.
    Complete,
    /// So are those up to its last intact one, but later ones may have been acknowledged.
    EndLost,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Peers {
    /// The member has none, is being forced, or may run on another member's directory.
    None,
    Listed {
        has_voter: bool,
        /// Whether they are enough for a quorum without this member.
        can_form_quorum: bool,
        have_all_responded: bool,
    },
}

/// A response from this very cluster that bears on a reset, the weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Evidence {
    None,
    /// A voter has this member, and a log that is at least as new as all that is intact here.
    NewerLog,
    /// A quorum runs, and has this member.
    Quorum,
    /// A quorum has removed this member, or knows it by another directory.
    Replaced,
}

/// How long the repair has made no progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Stall {
    None,
    /// A running quorum would have responded.
    NoQuorum,
    /// Each peer has had the time to supply what is missing.
    NoCopies,
    /// The peers have had the time for several elections too.
    Long,
    /// A passing read error would be over.
    VeryLong,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecoveryDecision {
    Load,
    /// Replace the log by its rebuilt form.
    Rewrite,
    /// The same, after recording that this member has lost data.
    RewriteAndMarkLoss,
    /// Record that, and discard the log. The leader restores it.
    Reset,
    /// Keep asking the peers for copies, and for their quorum.
    Fetch,
    /// Ask only for their quorum.
    Wait,
    /// Read all files again.
    StartOver,
    /// Exit, and change nothing.
    GiveUp(DeadEnd),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DeadEnd {
    NoPeers,
    Replaced,
    /// The log is gone, and the peers are too few for a quorum.
    TooFewPeers,
    /// All peers have responded, and have neither the copies nor a quorum.
    NoCopies,
}

pub(super) fn decide(facts: RecoveryFacts) -> RecoveryDecision {
    use RecoveryDecision::{
        Fetch, GiveUp, Load, Reset, Rewrite, RewriteAndMarkLoss, StartOver, Wait,
    };
    let RecoveryFacts { state, log, peers, evidence, stall } = facts;

    // First come the repairs that keep every intact entry.
    match (state, log, peers) {
        (SnapshotCondition::Untried, ..) => return Load,
        (SnapshotCondition::Tried, LogCondition::Complete, _) => return Rewrite,
        // Only another voter can restore a lost end. Without one, the operator must accept the loss.
        (
            SnapshotCondition::Tried,
            LogCondition::EndLost,
            Peers::Listed { has_voter: true, .. },
        ) => {
            plant!(VoteWithLostEnd, return Rewrite);
            return RewriteAndMarkLoss;
        }
        _ => {}
    }
    let Peers::Listed { can_form_quorum, have_all_responded, .. } = peers else {
        return GiveUp(DeadEnd::NoPeers);
    };

    match (state, evidence) {
        // A rebuilt snapshot would save the log, so the fetches come first.
        (SnapshotCondition::Fetching, _) => {}
        // A quorum has every committed entry.
        (_, Evidence::Quorum) => return Reset,
        // The others may need this member's vote for a quorum, so it soon runs out of service.
        (SnapshotCondition::Diverged, _) => {
            return if stall >= Stall::NoQuorum { Load } else { Wait };
        }
        // No leader would fill a new log, so a reset would only destroy data.
        (_, Evidence::Replaced) => return GiveUp(DeadEnd::Replaced),
        // That log has every committed entry of this one. Without a quorum, the newest log then wins,
        // which needs all members anyway. So all have their chance to supply copies first.
        (_, Evidence::NewerLog) if have_all_responded && stall >= Stall::NoCopies => return Reset,
        (_, Evidence::NewerLog | Evidence::None) => {}
    }

    if log == LogCondition::Gone && !can_form_quorum {
        GiveUp(DeadEnd::TooFewPeers)
    } else if have_all_responded && stall >= Stall::Long {
        GiveUp(DeadEnd::NoCopies)
    } else if stall == Stall::VeryLong {
        // A peer that has never responded may still bring the copies, so the member waits without a limit.
        StartOver
    } else {
        Fetch
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::RecoveryDecision::*;
    use super::*;

    fn all_facts() -> Vec<RecoveryFacts> {
        let listed = (0..8).map(|bits| Peers::Listed {
            has_voter: bits & 1 != 0,
            can_form_quorum: bits & 2 != 0,
            have_all_responded: bits & 4 != 0,
        });
        let stalls = [Stall::None, Stall::NoQuorum, Stall::NoCopies, Stall::Long, Stall::VeryLong];
        let mut all = Vec::new();
        for peers in listed.chain([Peers::None]) {
            for state in [
                SnapshotCondition::Diverged,
                SnapshotCondition::Fetching,
                SnapshotCondition::Incomplete,
                SnapshotCondition::Untried,
                SnapshotCondition::Tried,
            ] {
                for log in [
                    LogCondition::Gone,
                    LogCondition::Unrepairable,
                    LogCondition::Complete,
                    LogCondition::EndLost,
                ] {
                    for evidence in
                        [Evidence::None, Evidence::NewerLog, Evidence::Quorum, Evidence::Replaced]
                    {
                        all.extend(stalls.map(|stall| RecoveryFacts {
                            state,
                            log,
                            peers,
                            evidence,
                            stall,
                        }));
                    }
                }
            }
        }
        all
    }

    #[test]
    fn log_is_discarded_only_if_peers_have_its_entries_and_nothing_can_save_it() {
        for facts in all_facts().into_iter().filter(|facts| decide(*facts) == Reset) {
            assert!(matches!(facts.evidence, Evidence::Quorum | Evidence::NewerLog), "{facts:?}");
            assert!(
                !matches!(facts.state, SnapshotCondition::Fetching | SnapshotCondition::Untried),
                "{facts:?}"
            );
            assert_ne!(
                (facts.state, facts.log),
                (SnapshotCondition::Tried, LogCondition::Complete)
            );
        }
    }

    #[test]
    fn member_keeps_its_vote_after_a_rewrite_only_with_all_its_entries() {
        for facts in all_facts().into_iter().filter(|facts| decide(*facts) == Rewrite) {
            assert_eq!(facts.log, LogCondition::Complete);
        }
    }

    #[test]
    fn every_wait_ends_once_all_peers_have_responded() {
        let has_heard_all = |it: &RecoveryFacts| {
            !matches!(it.peers, Peers::Listed { have_all_responded: false, .. })
        };
        for facts in all_facts().into_iter().filter(has_heard_all) {
            let decision = decide(RecoveryFacts { stall: Stall::Long, ..facts });
            assert!(!matches!(decision, Fetch | Wait | StartOver), "{facts:?}");
        }
    }
}
