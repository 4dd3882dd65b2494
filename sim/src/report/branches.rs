//! The branches of boot and recovery, and how many runs take each.
//!
//! A branch is recognized by the decisions that a process reports, and by its notes, refusals and disk
//! operations. A branch that fewer than 1 % of the runs take counts as untested.

mod recognize;

use std::collections::BTreeMap;

pub(crate) use recognize::BootObserver;

/// The exemption of the branches that bootstrap runs must take instead.
pub const BOOTSTRAP_ONLY: &str = "only bootstrap runs take it";

macro_rules! branches {
    (
        $($(#[doc = $doc:literal])+ $name:ident,)+
        @not_modelled
        $($(#[doc = $other_doc:literal])+ $other:ident: $reason:expr,)+
    ) => {
        /// A branch of boot or recovery.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Branch {
            $($(#[doc = $doc])+ $name,)+
            $($(#[doc = $other_doc])+ $other,)+
        }

        impl Branch {
            /// All branches.
            pub const ALL: &[Self] = &[$(Self::$name,)+ $(Self::$other,)+];

            /// Why random runs of `lockstep` need not take this branch; `None` if they must.
            pub const fn exemption(self) -> Option<&'static str> {
                match self {
                    $(Self::$other => Some($reason),)+
                    _ => None,
                }
            }
        }
    };
}

branches! {
    /// A first start finds the identity file of an earlier attempt.
    ReuseIdentity,
    /// A start finds a log without records, and starts over.
    DiscardBlankLog,
    /// A single member forms its cluster.
    FormAlone,
    /// A member forms a cluster with peers that have no data either.
    FormTogether,
    /// A member starts after its peers have formed the cluster.
    FormLate,
    /// A member waits for its peers to form a cluster.
    WaitToForm,
    /// A peer has another member list or token.
    WaitForEqualLists,
    /// A late member waits for the responses of all voters.
    WaitAsLateMember,
    /// The SRV records are incomplete.
    WaitForRecords,
    /// A repeated SRV lookup replaces the member list.
    ReplaceSrvList,
    /// A late member adopts the SRV list with which its peers have formed the cluster.
    FormFromEarlierSrvList,
    /// A member joins with `-initial-cluster-state existing`.
    JoinListed,
    /// A member finds itself in a running cluster, or is admitted to it, and joins it.
    JoinFound,
    /// A member joins as a learner.
    JoinAsLearner,
    /// A member joins as a voter.
    JoinAsVoter,
    /// A joining member waits for a confirmation.
    WaitToJoin,
    /// A waiting voter binds its ports, to tell its peers that it has no data.
    AnnounceJoin,
    /// A restart replays the whole log.
    RestartFromLog,
    /// A restart loads a snapshot file.
    RestartFromSnapshot,
    /// A restart loads a checkpoint and its segments.
    RestartFromCheckpoint,
    /// No entry follows the snapshot of a restart.
    RestartWithoutTail,
    /// A joined member restarts before it has an entry.
    RestartBeforeFirstEntry,
    /// A restart reads more than one segment of the log.
    ReadSeveralLogSegments,
    /// A restart removes a temporary file of the log.
    RemoveTemporaryLogFile,
    /// A restart removes a temporary file of a snapshot or a checkpoint.
    RemoveTemporarySnapshotFile,
    /// A restart truncates a torn tail.
    TruncateTornTail,
    /// A restart skips a damaged snapshot for an older one.
    FallBackToOlderSnapshot,
    /// A restart skips a damaged snapshot, and replays the whole log.
    FallBackToLog,
    /// A restart skips a checkpoint that has a damaged segment.
    SkipDamagedSegment,
    /// A peer remembers a start that the directory lacks.
    LoseBoot,
    /// A peer remembers a vote or acknowledgement that the log lacks.
    LoseAcknowledgement,
    /// A member restarts before it has recovered from a data loss.
    ResumeRecovery,
    /// A member rejoins the quorum after a data loss.
    Recover,
    /// A member restarts with `-force-new-cluster`.
    ForceNewCluster,
    /// A restart ignores a `-force-new-cluster` that was left in place.
    IgnoreForceFlag,
    /// A forced start is refused: the peers have a quorum, or the directory has no member.
    RefuseForce,
    /// A founder exits: it has formed its cluster a second time.
    RefuseSecondCluster,
    /// A starting process is asked to stop.
    StopWhileBooting,
    /// A start is refused: the disk is full.
    RefuseFullDisk,
    /// A start is refused: no file can be opened.
    RefuseWithoutFiles,
    /// A start is refused: the disk has failed.
    RefuseFailedDisk,
    /// A start is refused: the member list lacks the member, or has a wrong or duplicate URL.
    RefuseInvalidList,
    /// A start is refused: another cluster runs at the listed URLs.
    RefuseOtherCluster,
    /// A start is refused: the member has run before, on another directory.
    RefuseWiped,
    /// A start is refused: the member was removed.
    RefuseRemoved,
    /// A join is refused: no peer responds.
    RefuseUnreachableCluster,
    /// A join is refused: the cluster has other members than the list.
    RefuseOtherMembers,
    /// A start is refused: the identity file is damaged.
    RefuseDamagedIdentity,
    /// A start is refused: the header of a log segment is damaged.
    RefuseDamagedLogHeader,
    /// A start is refused: a durable record of the log is damaged.
    RefuseDamagedLog,
    /// A start is refused: a file of the log, its end, or the identity file is missing.
    RefuseLostFiles,
    /// A member exits: it runs on another member's directory.
    RefuseSwapped,
    /// A member exits: its peers know it by another directory.
    RefuseReplaced,

    @not_modelled
    /// A member waits for further registrations at the discovery service.
    WaitForRegistrations: BOOTSTRAP_ONLY,
    /// A call to the discovery service is retried.
    RetryDiscovery: BOOTSTRAP_ONLY,
    /// A start finds the record of an earlier registration.
    ResumeRegistration: BOOTSTRAP_ONLY,
    /// The discovery token is full, and the process becomes a proxy.
    FallBackToProxy: BOOTSTRAP_ONLY,
    /// A proxy restarts.
    RestartProxy: BOOTSTRAP_ONLY,
    /// A start is refused: the discovery token is full or invalid, or has a conflicting registration.
    RefuseDiscovery: BOOTSTRAP_ONLY,
    /// A member that is on no list keeps wiped members from forming a second cluster.
    WaitForUnlistedMember: "the founders can usually query that member, and are refused at once",
    /// A restarted member reports that its flags differ from the membership.
    ReportStaleFlags: "a peer URL changes only between the name and the address of its host",
    /// A leader's heartbeat reveals a data loss.
    LoseCommittedEntries: "every message comes with its sender's record, which reveals the loss first",
    /// A start is refused: the SRV records stay incomplete, or keep differing.
    RefuseAfterSrvTimeout: BOOTSTRAP_ONLY,
    /// `quorate join` is refused: no endpoint responds, or the cluster does not add the member.
    RefuseEnrollment: "only the world `migration` uses that command",
    /// A member takes over a directory of etcd.
    TakeOver: "only the world `migration` has such directories",
    /// A start is refused: no snapshot that the log needs can be read.
    RefuseWithoutSnapshot: "peers repair that, except in the world `migration`",
    /// A start is refused: files are misnamed, or from different directories.
    RefuseMixedFiles: "faults damage or delete files, or replace whole directories",
    /// A join is refused: the cluster has an unsupported version, or reports none.
    RefuseIncompatible: "all members report supported versions",
    /// A start is refused: a file has a later format.
    RefuseLaterFormat: "all members write the same formats",
    /// Any other refusal, such as those of flags, ports and `-wal-dir`.
    RefuseOther: "the flags are well-formed, and each host has its own ports and directory",
}

/// How often each branch was taken.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BranchCounts(BTreeMap<Branch, u64>);

impl BranchCounts {
    /// How often a branch was taken.
    pub fn get(&self, branch: Branch) -> u64 {
        self.0.get(&branch).copied().unwrap_or(0)
    }

    fn count(&mut self, branch: Branch) {
        *self.0.entry(branch).or_default() += 1;
    }

    pub(crate) fn add(&mut self, other: &Self) {
        for (branch, count) in &other.0 {
            *self.0.entry(*branch).or_default() += count;
        }
    }

    /// Caps each count at 1.
    pub(crate) fn seen(&self) -> Self {
        Self(self.0.keys().map(|branch| (*branch, 1)).collect())
    }
}
