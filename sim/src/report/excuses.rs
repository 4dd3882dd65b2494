//! Everything that an oracle lets pass: the limits that the manual states, and checks without a verdict.
//! Each excuse has a ceiling, because a bug could hide behind one that has become common.
//!
//! What a run does on purpose is no excuse, but a [counter](super::stats).

use super::significance::is_significantly_above;

macro_rules! excuses {
    ($($(#[doc = $doc:literal])+ $name:ident: $ceiling:literal $(, $page:literal: $words:literal)?;)+) => {
        /// Why a check has no verdict. [`Stats::excuse`](super::stats::Stats::excuse) counts it.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Excuse {
            $($(#[doc = $doc])+ $name,)+
        }

        impl Excuse {
            /// The highest percentage of a world's runs that may need this excuse.
            pub const fn ceiling(self) -> u64 {
                match self {
                    $(Self::$name => $ceiling,)+
                }
            }
        }

        /// For each limit, the page below `docs/` that states it, and its words there.
        #[cfg(test)]
        const LIMITS: &[(&str, &str)] = &[$($(($page, $words),)?)+];
    };
}

excuses! {
    // The limits of the product.

    /// No disk has an intact copy of some committed data, and no member can be forced. Only a backup
    /// could help, so the run ends.
    LastCopyLost: 1, "internals/mechanisms.md": "their last intact copy is lost";
    /// A member on an older copy of its data has broken a promise, because no peer could tell it of the
    /// loss. The first consequence ends the run.
    UndetectedLoss: 2, "operate/failures.md": "no reachable peer knows that it once had newer data";
    /// A member was removed before the leader had redialled it after a restart. The leader refuses it any new
    /// connection, so a write that it has accepted meanwhile times out.
    RemovedAtStart: 1, "internals/mechanisms.md": "A member is removed just after its restart";
    /// A snapshot has overtaken a request, whose result is therefore unknown. That is the operator's request, or
    /// any while service is due and the leader retains a tiny log.
    RequestOvertaken: 1, "internals/mechanisms.md": "Its pending writes time out, although they may be applied";
    /// A v2 key has expired early, because a wall clock stepped while the next leader was down.
    EarlyTtl: 5, "operate/failures.md": "v2 TTLs are off by the step";
    /// A lease is overdue, because the leader's log was stuck.
    LateLease: 1, "internals/mechanisms.md": "Leases do not expire, because that needs a log entry";
    /// While all disks were slow, all attempts to renew a lease have timed out, or were refused by a low limit.
    RenewalsTimedOut: 2, "internals/mechanisms.md": "Renewals can time out too";
    /// A view lacks the name of a member that has not started, because etcd's snapshots omit it.
    MissingName: 18, "internals/mechanisms.md": "lists that peer without a name until the peer starts";

    // The checks that cannot decide.

    /// A history is too complex for the budget of the linearizability checker.
    Undecided: 1;
    /// The last change of a v2 key is too old or unknown, so a read or a watch event has no verdict.
    UnknownLastChange: 4;
    /// A late effect of a fault has restarted a member or changed the term during a last phase. Or a
    /// pending removal has taken effect then, and the removed process may accept a stream from a clone.
    OperationsDisturbed: 1;
    /// Corruption checks never let the log rest, so the oracle cannot tell whether distant members are current.
    ChecksInFlight: 2;
    /// A member repairs a file that no fault has damaged directly. A lost directory, a damaged download, or a
    /// crash while the member set its log aside may have done so.
    IndirectDamage: 5;
    /// A transfer has failed more than once with the same error. The oracle cannot tell whether the leader
    /// had learned of the first failure.
    RepeatedTransferFailure: 5;
    /// A leader has resent a few entries, and the oracle cannot tell whether the follower had stored them.
    ResentEntries: 15;
}

impl Excuse {
    /// Whether `excused` of `runs` random runs show that the true share is above the ceiling.
    pub fn exceeds_ceiling(self, excused: u64, runs: u64) -> bool {
        is_significantly_above(self.ceiling(), excused, runs)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::{Excuse, LIMITS};

    #[test]
    fn manual_states_each_limit() {
        for (page, words) in LIMITS {
            let text = fs::read_to_string(format!("{}/../docs/{page}", env!("CARGO_MANIFEST_DIR")));
            assert!(text.expect("the page exists").contains(words), "{page} lacks {words:?}");
        }
    }

    #[test]
    fn margin_of_a_ceiling_shrinks_with_more_runs() {
        for (runs, allowed, too_many) in [(4, 2, 4), (300, 15, 17), (50_000, 600, 630)] {
            assert!(!Excuse::Undecided.exceeds_ceiling(0, runs));
            assert!(!Excuse::Undecided.exceeds_ceiling(allowed, runs));
            assert!(Excuse::Undecided.exceeds_ceiling(too_many, runs));
        }
    }
}
