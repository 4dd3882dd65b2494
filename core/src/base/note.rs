//! The typed events that a node emits for logs, metrics, the simulator's oracles and recordings.
//!
//! The core never formats a log line itself.

use alloc::boxed::Box;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::fmt;
use core::net::IpAddr;

use super::command_line::quote;
use super::corruption::CheckEvent;
use super::damage::DamagedValue;
use super::decision_event::DecisionEvent;
use super::id::{ClusterId, LogId, MemberId};
use super::member::{Member, display_name};
use super::time::Duration;
use super::transfer::{TransferDirection, TransferStatus};
use super::url::Url;

/// An event for logs and metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Note {
    /// The node has decided how to start.
    BootDecided {
        /// This member.
        member: MemberId,
        /// The cluster.
        cluster: ClusterId,
        /// Whether the data directory held a member already.
        restart: bool,
    },
    /// The data directory becomes that of a member: it is fresh from `etcdutl snapshot restore`, or
    /// etcd has run on it and `-migrate-from-etcd` is set.
    TakingOver {
        /// This member.
        member: MemberId,
        /// Its cluster.
        cluster: ClusterId,
        /// Its members.
        members: Vec<Member>,
        /// The revision of its v3 keys.
        revision: i64,
        /// The name in the data directory under which etcd's files are kept.
        kept_as: String,
    },
    /// A flag is ignored because the data directory holds a member.
    FlagIgnored {
        /// The flag, without dashes.
        flag: &'static str,
        /// The data directory, as given.
        data_dir: String,
    },
    /// The peer URLs in the flags differ from those that the cluster has for this member.
    PeerUrlsDiffer(Box<PeerUrlMismatch>),
    /// This member is alone in its cluster, but the flags list members that the cluster never had.
    AloneDespiteList {
        /// Those members, as `NAME=URL`.
        listed: Vec<String>,
        /// The data directory, as given.
        data_dir: String,
    },
    /// `-initial-cluster` lists members that the cluster does not have, or has at other URLs.
    ListDiffers {
        /// Those members, as `NAME=URL`, from the flag.
        listed: Vec<String>,
        /// All members of the cluster, as `NAME=URL`.
        known: String,
        /// Whether there is a quorum.
        quorum: bool,
    },
    /// The environment sets an HTTP proxy. Unlike etcd, this member does not use it for peers.
    ProxyNotUsed {
        /// The name of the environment variable.
        variable: &'static str,
        /// A peer URL to which the proxy would apply.
        url: Url,
    },
    /// A listen URL does not use TLS, although a certificate is configured.
    CertificateUnused {
        /// The flag with the certificate, without dashes.
        flag: &'static str,
        /// The URL.
        url: Url,
    },
    /// The peer port has no TLS, and other machines can connect to it.
    PlainPeers {
        /// The URL.
        url: Url,
    },
    /// The host name in a listen URL resolves to loopback, so other machines cannot connect.
    NameIsLoopback {
        /// The URL with the name.
        url: Url,
        /// The address of the name on this machine.
        address: IpAddr,
        /// The flag with the URL, with its dash.
        flag: &'static str,
    },
    /// The SRV records in DNS do not describe the whole initial cluster yet.
    WaitingForRecords {
        /// The domain.
        domain: String,
        /// Lines that describe the missing records, or a table of the records that were found.
        missing: Vec<String>,
    },
    /// The cluster cannot form until all members confirm that they have no data and the same
    /// initial cluster.
    WaitingToForm {
        /// The name of each member that has not confirmed, and the reason.
        missing: Vec<(String, String)>,
        /// How to end the wait, as far as this member's flags allow that.
        remedy: String,
    },
    /// Like [`Note::WaitingToForm`], but a member that is not on the list has contacted a founder.
    /// So the cluster exists already, and forming it with fewer members is no remedy.
    FormingBlocked {
        /// The members that are missing or block the formation, each with the cause.
        missing: Vec<(String, String)>,
    },
    /// The other initial members have already formed the cluster. This member may join only after
    /// every voter has confirmed that it has never seen this member.
    WaitingToComeLate {
        /// The name of each voter that has not confirmed, and the reason.
        missing: Vec<(String, String)>,
    },
    /// This member cannot join until the members respond, and a quorum confirms their responses.
    WaitingToJoin {
        /// The name of each member whose response is missing, and the reason.
        missing: Vec<(String, String)>,
    },
    /// The members that have registered with the discovery service so far.
    Discovered {
        /// The registrations, in order.
        registered: Vec<String>,
        /// How many members have yet to register.
        missing: usize,
    },
    /// A request to the discovery service failed, and will be retried.
    DiscoveryFailed {
        /// The service.
        service: String,
        /// The cause.
        cause: String,
        /// The delay before the retry.
        pause: Duration,
    },
    /// The cluster of the discovery token is full, so this member becomes a proxy.
    DiscoveryFull,
    /// The data directory was used by a proxy before, so the node starts as a proxy again.
    ProxyAgain {
        /// The data directory, as given.
        data_dir: String,
    },
    /// A proxy asks these peers for the members of its cluster.
    ProxyPeers {
        /// Their peer URLs.
        peers: Vec<Url>,
    },
    /// A proxy forwards to these URLs from now on.
    ProxyEndpoints {
        /// Client URLs of members.
        found: Vec<Url>,
    },
    /// None of the members that a proxy knows has returned a member list.
    ProxySilence {
        /// The members that were queried, each with its error.
        cause: String,
    },
    /// A proxy cannot forward requests: the advertised client URLs do not reach the members.
    ProxyMisled {
        /// The advertised URLs, and the remedy.
        cause: String,
    },
    /// The root password was reset from the password file in the data directory.
    RootChanged {
        /// Whether authentication is enabled.
        enabled: bool,
    },
    /// The file with the new root password in the data directory cannot be read.
    RootUnchanged {
        /// The cause.
        cause: String,
    },
    /// This member advertises loopback or wildcard client URLs, but its cluster spans machines.
    AdvertisedLocally {
        /// The URLs.
        urls: Vec<Url>,
    },
    /// All initial members have confirmed that they have no data, so the cluster is formed.
    Formed,
    /// This member joins a running cluster, and waits for its log.
    Joined,
    /// This member becomes a single-member cluster, because of `-force-new-cluster`.
    Forced {
        /// The members that are removed.
        removed: Vec<MemberId>,
    },
    /// This member became a follower.
    BecameFollower {
        /// The term.
        term: u64,
        /// The leader, if it is known.
        leader: Option<MemberId>,
    },
    /// This member started an election.
    Campaigned {
        /// The term of the election.
        term: u64,
        /// Whether this is only a pre-vote.
        pre: bool,
    },
    /// This member granted its vote.
    Voted {
        /// The term.
        term: u64,
        /// The candidate.
        candidate: MemberId,
    },
    /// This member became the leader.
    BecameLeader {
        /// The term.
        term: u64,
        /// The last entry of its log at the time of the election.
        last: LogId,
    },
    /// The leader stepped down, because it lost contact with a quorum.
    QuorumLost {
        /// The term.
        term: u64,
    },
    /// There has been no leader for longer than an election takes.
    NoQuorum {
        /// The unresponsive voters. If a quorum responds, elections fail for another reason.
        missing: Vec<Member>,
        /// How many voters there are.
        voters: usize,
        /// Whether this member has served clients since it started.
        served: bool,
    },
    /// There is a leader again, after [`Note::NoQuorum`].
    QuorumBack,
    /// The leader began a leadership transfer.
    Transferring {
        /// The transfer target.
        to: MemberId,
    },
    /// The commit index has advanced.
    Committed {
        /// The last committed entry.
        last: LogId,
    },
    /// Entries were applied.
    Applied {
        /// The last applied entry.
        last: LogId,
        /// The index of the v2 store afterwards.
        store_index: u64,
    },
    /// A snapshot of the applied state is durable.
    SnapshotSaved {
        /// The last entry that the snapshot covers.
        last: LogId,
    },
    /// A snapshot could not be written, and will be retried.
    SnapshotFailed {
        /// The cause.
        cause: String,
    },
    /// A snapshot that the log names is missing or corrupt; an older one is used.
    SnapshotSkipped {
        /// The last entry that the snapshot covers.
        last: LogId,
    },
    /// The state was replaced by a snapshot from the leader.
    SnapshotInstalled {
        /// The last entry that the snapshot covers.
        last: LogId,
    },
    /// The write-ahead log ended in a torn write that was never acknowledged, so it was truncated.
    TornTail {
        /// The segment.
        file: String,
        /// The offset at which the segment was truncated, in bytes.
        at: u64,
        /// The number of bytes removed.
        cut: u64,
    },
    /// The disk is full: proposals are refused until space is available.
    DiskFull {
        /// The system's error message.
        cause: String,
    },
    /// File descriptors are exhausted: proposals are refused until a log file can be opened.
    NoFiles {
        /// The system's error message.
        cause: String,
    },
    /// The log has space again.
    DiskRecovered,
    /// The store has reached its quota, so writes that would grow it are refused.
    StoreFull {
        /// Its approximate size in bytes.
        bytes: u64,
        /// The limit in bytes.
        limit: u64,
    },
    /// The store is well below its limit again.
    StoreHasRoom,
    /// The store is at or near its quota.
    StoreFilling {
        /// Its approximate size in bytes.
        bytes: u64,
        /// The limit in bytes.
        limit: u64,
        /// The prefixes whose keys take the most space, each with its approximate size in bytes.
        largest: Vec<(String, u64)>,
    },
    /// A peer was refused.
    PeerRefused {
        /// The peer, if it is known.
        peer: Option<MemberId>,
        /// The cause.
        cause: String,
    },
    /// This member has lost acknowledged data. It is outside the quorum until it is restored.
    Behind {
        /// The evidence of the loss.
        cause: String,
    },
    /// The leader has restored this member's lost data, so the member rejoins the quorum.
    BroughtBack,
    /// This leader removes a silent member, because its successor has caught up.
    MemberSucceeded {
        /// The learner that takes its place.
        successor: MemberId,
        /// The silent member.
        predecessor: MemberId,
    },
    /// This leader removes a successor, because its predecessor has responded.
    SuccessorDismissed {
        /// The learner that is removed.
        successor: MemberId,
        /// The member that keeps its place.
        predecessor: MemberId,
    },
    /// This leader publishes the new peer URLs of a member.
    MemberMoved {
        /// The member.
        member: MemberId,
        /// The URLs.
        urls: Vec<Url>,
    },
    /// The leader does not publish the new peer URLs of this member.
    MoveWaits {
        /// This member.
        member: MemberId,
        /// The cause, with its remedy.
        cause: String,
    },
    /// A committed membership change is invalid for the current membership, so it has no effect.
    ChangeRefused {
        /// The member that would have changed.
        member: MemberId,
        /// The cause.
        cause: String,
    },
    /// A member published its name and client URLs.
    Published {
        /// The member.
        member: MemberId,
        /// The published name.
        name: String,
    },
    /// The version of the cluster was decided or raised.
    ClusterVersion {
        /// For instance `3.4.0`.
        version: String,
    },
    /// The cluster has left mixed mode permanently: all its members run Quorate.
    AllQuorate,
    /// This member has applied everything that it may have served before its restart, and now
    /// serves reads.
    Ready,
    /// A checkpoint transfer has started, made progress, or failed.
    CheckpointTransfer {
        /// Whether this member sends or receives.
        direction: TransferDirection,
        /// The other member.
        peer: MemberId,
        /// The progress of the transfer.
        status: TransferStatus,
    },
    /// A segment is missing or corrupt, so the member starts from an older snapshot or the log.
    SegmentDamaged {
        /// The file, relative to the data directory.
        path: String,
    },
    /// An event of a corruption check.
    CorruptionCheck(CheckEvent),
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
    /// A decision, for `explain` and the simulator. Other notes describe it for the log.
    Decision(DecisionEvent),
    /// This member needs a start. The driver should end the process as a kill would, and start it again.
    /// Otherwise the node continues as it is.
    Restart(RestartCause),
}

/// Why a member needs a start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestartCause {
    /// Its state has diverged or its log is gone, and the other members have a quorum without it.
    PeersCanRestore,
    /// The member cannot continue without this value, and has not been able to repair it.
    DamagedValue(DamagedValue),
    /// The leader's snapshot at this index is durable, but may not fit into the memory beside the old store.
    LargeSnapshot(u64),
}

/// A restarted member's flags have other peer URLs than its record in the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerUrlMismatch {
    /// The member, as the cluster knows it.
    pub member: Member,
    /// The peer URLs in the flags.
    pub flags: Vec<Url>,
    /// Whether the member asks the leader to publish them.
    pub is_automatic: bool,
}

/// The mismatch and its remedy, for the log and for `explain`. A member without a leader cannot tell
/// whether the others have a quorum, so the remedy assumes that they do.
impl fmt::Display for PeerUrlMismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { member: Member { id, name, peer_urls, .. }, flags, is_automatic } = self;
        let join = |urls: &[Url]| Vec::from_iter(urls.iter().map(Url::to_string)).join(",");
        let (label, listed, given) = (display_name(name, *id), join(peer_urls), join(flags));
        write!(f, "other members connect to {label} at {listed}, but the flags set {given}. ")?;
        if *is_automatic {
            return f.write_str(
                "With -auto-join, the leader publishes that once it reaches this member only there. If \
                 most members have moved, follow docs/runbooks/change-address.md",
            );
        }
        write!(
            f,
            "If most members have moved, follow docs/runbooks/change-address.md. If only this one has, \
             run at a member with a leader: quorate member update {id} --peer-urls {}",
            quote(&given)
        )
    }
}

/// Whether a node serves clients, as reported to its service manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// The node waits for something external: other members, a discovery service or DNS.
    Waits,
    /// The node serves clients.
    Serves,
}

impl Note {
    /// The readiness that the note reports; `None` if it reports no change.
    pub const fn readiness(&self) -> Option<Readiness> {
        match self {
            Self::WaitingToForm { .. }
            | Self::FormingBlocked { .. }
            | Self::WaitingToComeLate { .. }
            | Self::WaitingToJoin { .. }
            | Self::WaitingForRecords { .. }
            | Self::DiscoveryFailed { .. }
            | Self::Discovered { missing: 1.., .. }
            | Self::ProxySilence { .. }
            | Self::ProxyMisled { .. }
            | Self::NoQuorum { .. } => Some(Readiness::Waits),
            Self::ProxyEndpoints { found } if found.is_empty() => Some(Readiness::Waits),
            Self::Ready | Self::QuorumBack | Self::ProxyEndpoints { .. } => Some(Readiness::Serves),
            _ => None,
        }
    }
}
