//! The events for the log and the metrics that the released [`Note`] has no variant for.

use alloc::string::String;
use alloc::vec::Vec;

use crate::base::note::Note;
use crate::base::url::Url;

/// An event for the log and the metrics. New events go here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// [`Note::WaitingToForm`], with the remedy that this member's flags allow.
    FoundersMissing {
        /// The founders that are missing, each with the cause.
        missing: Vec<(String, String)>,
        /// How to end the wait.
        remedy: String,
    },
    /// Like [`Note::WaitingToForm`], but a member that is not on the list has contacted a founder.
    /// So the cluster exists already, and forming it with fewer members is no remedy.
    FormingBlocked {
        /// The members that are missing or block the formation, each with the cause.
        missing: Vec<(String, String)>,
    },
    /// Too many voters have lost data, so this one votes again, for the newest log that is left.
    NewestLogWins {
        /// Names that log, and the entries that are lost.
        warning: String,
    },
    /// The cluster may have lost writes, and has raised its revisions.
    Raised {
        /// The new v3 revision.
        revision: i64,
        /// The new v2 index.
        index: u64,
    },
    /// The leader cannot raise the revisions, so the cluster does not serve.
    RaiseWaits {
        /// The cause and the remedy.
        cause: String,
    },
    /// A forced start has raised no revision, because etcd could not apply that.
    ForcedWithoutRaise,
    /// The peer port has begun to require the peer secret.
    PeerSecretRequired,
    /// Auth is on, but the peer secret is not enforced, or the leader has lost it.
    PeerSecretObstacle {
        /// Continues a sentence whose subject is this member.
        problem: String,
        /// How to solve it.
        remedy: String,
    },
    /// The peers have a quorum, so a start with `-force-new-cluster` continues as an ordinary one.
    ForceDeclined {
        /// Names the cluster and this member.
        cause: String,
        /// The data directory.
        data_dir: String,
    },
    /// No founder in the list of a member with `-auto-join` is a member, so it keeps dialling them.
    FoundersAbsent {
        /// The founders, as `NAME=URL`.
        founders: Vec<String>,
        /// The members of the cluster, in the form of `-initial-cluster`.
        members: String,
    },
    /// The directory has no cluster yet, so this start takes the flags that it lacks from an earlier one.
    BootstrapResumed {
        /// The name and the value of each of those flags. They contain no password.
        flags: Vec<(String, String)>,
    },
    /// A start has verified the log. It now loads its newest snapshot, and the entries after that.
    ReplayingLog {
        /// The last entry of that snapshot, or 0 if there is none.
        snapshot_index: u64,
        /// The number of entries after it.
        entries: u64,
        /// About the bytes of their data.
        bytes: u64,
    },
    /// A proxy avoids a member, because another cluster responds at its address.
    ProxyMemberUsurped {
        /// The member's peer URL.
        url: Url,
        /// Names both clusters.
        cause: String,
    },
    /// A proxy has moved to another cluster.
    ProxyClusterChanged {
        /// The ID of its cluster until now.
        former: String,
        /// The ID of the other one.
        next: String,
    },
    /// A proxy cannot update its list of the members, and continues with the one in memory.
    ProxyListUnsaved {
        /// The file.
        path: String,
        /// The error.
        cause: String,
    },
    /// The disk has no resources for the identity of this start, so the member cannot serve yet.
    IdentityUnsaved {
        /// The error of the disk.
        cause: String,
    },
    /// The store has reached the memory limit, so writes that would grow it are refused.
    MemoryFull {
        /// The approximate size of the part of the store that stays in memory, in bytes.
        bytes: u64,
        /// The limit in bytes.
        limit: u64,
    },
    /// The store is at or near the memory limit.
    MemoryFilling {
        /// The approximate size of the part of the store that stays in memory, in bytes.
        bytes: u64,
        /// The limit in bytes.
        limit: u64,
        /// The prefixes whose keys take the most space, each with its approximate size in bytes.
        largest: Vec<(String, u64)>,
    },
}

impl Notice {
    /// The note for the same wait, for consumers that record what a member waits for, but offer no
    /// remedy. `None` if this event is no wait.
    pub fn as_wait(&self) -> Option<Note> {
        match self {
            Self::FoundersMissing { missing, .. } | Self::FormingBlocked { missing } => {
                Some(Note::WaitingToForm { missing: missing.clone() })
            }
            Self::NewestLogWins { .. }
            | Self::Raised { .. }
            | Self::RaiseWaits { .. }
            | Self::ForcedWithoutRaise
            | Self::PeerSecretRequired
            | Self::PeerSecretObstacle { .. }
            | Self::ForceDeclined { .. }
            | Self::FoundersAbsent { .. }
            | Self::BootstrapResumed { .. }
            | Self::ReplayingLog { .. }
            | Self::ProxyMemberUsurped { .. }
            | Self::ProxyClusterChanged { .. }
            | Self::ProxyListUnsaved { .. }
            | Self::IdentityUnsaved { .. }
            | Self::MemoryFull { .. }
            | Self::MemoryFilling { .. } => None,
        }
    }
}
