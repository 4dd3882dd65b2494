//! A node's decisions and their causes, as values.
//!
//! The log has the same decisions in words, which may change with any release. `explain` and the
//! simulator read these values instead.

use super::decision::{Decision, WaitCause};

/// A decision of a node. It precedes the outputs that carry it out, and needs no action by the driver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecisionEvent {
    /// A start takes its next step, which may still fail. This is never [`Decision::Wait`].
    Start(Decision),
    /// A start has waited for longer than every start does.
    Wait {
        /// What the process waits for.
        cause: WaitCause,
        /// Whether the process is in the list of a new cluster.
        is_founder: bool,
        /// Whether another founder has a different list or token.
        lists_differ: bool,
    },
    /// A founder asks no peer before it forms, because of `-initial-cluster-form majority`.
    SkipConfirmations,
    /// A founder continues with another member list.
    ReplaceList(ListSource),
    /// A joining voter opens its ports early, to tell its peers that it has no data.
    AnnounceJoin,
    /// This member has lost acknowledged data, and stays out of the quorum until it has recovered.
    DataLost(DataLossCause),
}

/// The source of the list that replaces a founder's own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListSource {
    /// The SRV records, which have changed during the wait.
    NewSrvRecords,
    /// The SRV records from which the peers have formed the cluster.
    EarlierSrvRecords,
    /// A running cluster, to which this member was added.
    RunningCluster,
}

/// How a member knows that it has lost data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataLossCause {
    /// A peer remembers a start that the directory lacks.
    UnknownBoot,
    /// A peer remembers a vote or an acknowledgement that the log lacks.
    MissingAcknowledgement,
    /// The commit index in a heartbeat is beyond the end of the log.
    MissingCommittedEntry,
    /// A repair has discarded damaged data.
    Repair,
    /// The member has restarted before it had recovered from an earlier loss.
    UnfinishedRecovery,
}
