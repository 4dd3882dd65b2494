//! The results of the decision of a start.
//!
//! A number is the index of the peer, survivor or offer that is the evidence.

/// What a starting process does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Decision {
    /// Continue from the data in the directory.
    Restart,
    /// Remove all other members, and continue alone.
    Force,
    /// Form the cluster of the list.
    Form,
    /// Start as a founder of the cluster that the others have formed.
    StartLate,
    /// Take that peer's member list in place of the own, and decide again.
    AdoptList(usize),
    /// Join under the ID that this peer lists.
    Join(usize),
    /// Ask the leader to add this process, in place of any member at its URL.
    Apply(usize),
    /// Join under the ID that the leader has just assigned.
    JoinAsAdmitted,
    /// Set the files aside, and decide again as an empty process.
    SetAside,
    /// Keep the files, and exit as a removed or damaged member.
    StayOut,
    /// Keep asking.
    Wait(WaitCause),
    /// Change nothing, and exit.
    Refuse(RefusalCause),
}

/// What a process waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum WaitCause {
    /// Calls that end by themselves.
    FirstResponses,
    /// The end of the founders' listening time.
    Listening,
    /// A founder has not said that it is empty, with the same list.
    FoundersMissing,
    /// A caller may have the data of an earlier cluster.
    CallerMayHaveData,
    /// A voter has not said that it knows no earlier directory of this member.
    VotersMissing,
    /// No quorum has confirmed that this member has never started.
    QuorumMissing,
    /// No leader of the intended cluster has admitted this process.
    Admission,
    /// Another process responds at this member's peer URL.
    OwnUrlInUse,
    /// The peer URL of the member to be replaced does not lead to this process.
    OwnUrlSilent,
    /// The cluster does not list this member's new URLs.
    MoveUnannounced,
}

/// Why a process does not start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RefusalCause {
    /// Another process runs as this member.
    AlreadyRunning,
    /// The peers of a forced start have a quorum.
    PeersHaveQuorum(usize),
    /// A peer is being forced too.
    PeerForced,
    /// This member has run before, but its directory is empty.
    DataLost(usize),
    /// Another cluster runs at a listed URL.
    OtherCluster(usize),
    /// The cluster does not list this member as the flags say.
    NotListed(usize),
    /// No member of the cluster to be joined responds.
    NoCluster,
    /// The member was told that it is removed, but its peers list it.
    StillMember,
}

/// Why `-auto-join` ignores a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Doubt {
    /// It runs at a URL that only another cluster has listed.
    UrlReused,
    /// It has dialled, but has nothing in common with the list.
    UnrelatedCaller,
    /// It has no founder, and nothing proves that it is theirs.
    NoFounderLeft,
    /// It has no founder, and not all founders are known to be empty.
    FounderMayHaveData,
    /// It has too few of the listed members.
    OtherMembers,
}
