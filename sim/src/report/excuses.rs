//! Everything that an oracle lets pass or cannot decide. Each excuse has a ceiling, because a bug could
//! hide behind one that has become common.

macro_rules! excuses {
    ($($(#[doc = $doc:literal])+ $name:ident: $ceiling:literal,)+) => {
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
    };
}

excuses! {
    /// A history is too complex for the budget of the linearizability checker.
    Undecided: 1,
    /// No voter has intact data, so only a backup could help. The run has no liveness phase.
    AllDataLost: 1,
    /// No healthy member has applied a new peer URL, and they cannot commit without it. The operator makes the
    /// old URL work again.
    UnappliedMove: 1,
    /// An outage has wiped the last copy of the leader's damaged values, so no follower can catch up. The status
    /// says to salvage the data, which the operator cannot do here. The run has no liveness phase.
    LastCopyWiped: 1,
    /// A forced start has dropped committed entries that no running member had. The oracles that need
    /// the earlier history end.
    Fork: 6,
    /// All members have returned from volume snapshots. The same oracles end.
    Rollback: 10,
    /// After such a rollback, the newest log begins after the end of the oldest, and cannot prove that it
    /// continues that log. The operator must follow the status.
    UnprovenRollback: 1,
    /// A last phase has damaged a member or lost the quorum on purpose, so only its own checks continue.
    OraclesEnded: 65,
    /// A member on an older copy of its data has broken a promise, because no peer could tell it of the
    /// loss. The first consequence ends the run.
    UndetectedLoss: 2,
    /// The operator has interrupted a wiped founder, which cannot tell unreachable peers from lost ones.
    FoundingInterrupted: 4,
    /// The membership has changed so much that a damaged member finds no quorum, and counts as lost.
    OutdatedRoster: 3,
    /// A removed pod cannot learn that, because all peers that it knows were removed too.
    OutlivedPeers: 2,
    /// An interrupted reset of a log needs a quorum that is gone, so the operator takes over.
    ResetWithoutQuorum: 2,
    /// A pending removal has cost the healthy members their quorum, so the operator takes over. Or it has
    /// locked a pod out, and the liveness phase begins again without it.
    LateRemoval: 2,
    /// A member was removed before the leader had redialled it after a restart. The leader refuses it any new
    /// connection, so a write that it has accepted meanwhile times out.
    RemovedAtStart: 1,
    /// A late effect of a fault has restarted a member or changed the term during a last phase. Or a
    /// pending removal has taken effect then, and the removed process may accept a stream from a clone.
    OperationsDisturbed: 1,
    /// A snapshot has overtaken a request, whose result is therefore unknown. That is the operator's request, or
    /// any while service is due and the leader retains a tiny log.
    RequestOvertaken: 1,
    /// Snapshots have copied or replaced a diverged state.
    DivergenceCopied: 6,
    /// A v2 key has expired early, because a wall clock stepped while the next leader was down.
    EarlyTtl: 5,
    /// A lease is overdue, because the leader's log was stuck.
    LateLease: 1,
    /// While all disks were slow, all attempts to renew a lease have timed out, or were refused by a low limit.
    RenewalsTimedOut: 2,
    /// A leader has stayed despite a slow disk, because the network made its commits slow too.
    SlowLeader: 1,
    /// All disks have become slow while a handover by priority was due, which cost a second election.
    SlowHandover: 1,
    /// All disks have become slow, and the one election that this may cost has had a split vote.
    SlowElection: 1,
    /// A view lacks the name of a member that has not started, because etcd's snapshots omit it.
    MissingName: 18,
    /// Distant members count as current, because corruption checks never let the log rest.
    ChecksInFlight: 2,
    /// A member repairs a file without damage, after a lost directory, a damaged download, or a crash
    /// while it set its log aside.
    IndirectDamage: 5,
    /// A member is restarted to find its damage, because its scrubber would take an hour.
    HiddenDamage: 5,
    /// A member has noticed its lost directory, so its rules, health and timers are not checked.
    DirectoryLost: 25,
    /// A member on an undetected older copy has broken a promise, with or without a consequence.
    BrokenPromise: 10,
    /// A transfer has failed more than once for the same damage.
    RepeatedTransferFailure: 5,
    /// Only the fixed allowance covers the entries that a leader has resent.
    ResentEntries: 15,
    /// A leader seems to break a rule, in a step whose intermediate states the oracles cannot see.
    OpaqueStep: 2,
    /// A follower has ignored an append after a gap. Its backlog has exceeded the limit, but the oracles
    /// cannot see whether it still does. One run in twelve is aimed at that limit.
    IgnoredAppend: 12,
    /// A start has misread an intact file and waits for a repair, so it counts in no healthy quorum.
    MisledStart: 1,
    /// The last change of a v2 key is too old or unknown, so a read or a watch event has no verdict.
    UnknownLastChange: 4,
}

/// How often a batch of runs may exceed a ceiling by chance.
const FALSE_ALARM_RATE: f64 = 1e-6;

impl Excuse {
    /// Whether `excused` of `runs` random runs show that the true share is above the ceiling.
    ///
    /// A small batch often exceeds a ceiling by chance. The Chernoff bound limits that probability, so
    /// the margin shrinks as the batch grows.
    pub fn exceeds_ceiling(self, excused: u64, runs: u64) -> bool {
        let ceiling = self.ceiling() as f64 / 100.0;
        let surprise = |count: u64, share: f64| match count {
            0 => 0.0,
            _ => count as f64 * (count as f64 / runs as f64 / share).ln(),
        };
        excused * 100 > self.ceiling() * runs
            && surprise(excused, ceiling) + surprise(runs - excused, 1.0 - ceiling)
                > -FALSE_ALARM_RATE.ln()
    }
}

#[cfg(test)]
mod tests {
    use super::Excuse;

    #[test]
    fn margin_of_a_ceiling_shrinks_with_more_runs() {
        for (runs, allowed, too_many) in [(4, 2, 4), (300, 15, 17), (50_000, 600, 630)] {
            assert!(!Excuse::Undecided.exceeds_ceiling(0, runs));
            assert!(!Excuse::Undecided.exceeds_ceiling(allowed, runs));
            assert!(Excuse::Undecided.exceeds_ceiling(too_many, runs));
        }
    }
}
