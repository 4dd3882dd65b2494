//! Notes: what happened, as typed events.
//!
//! Logs, metrics, oracles and recordings all read the same notes. The core formats no log line.

mod readiness;

pub use crate::compat::base::note::*;
pub use readiness::Readiness;

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use super::id::{ClusterId, LogId, MemberId};
use super::member::Member;
use super::time::Duration;
use super::transfer::{TransferDirection, TransferStatus};
use super::url::Url;

/// An event for the log and the metrics.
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
    /// A flag is ignored because the data directory holds a member.
    FlagIgnored {
        /// The flag, without dashes.
        flag: &'static str,
        /// The data directory, as given.
        data_dir: String,
    },
    /// The flags give a member with data other peer URLs than the cluster has for it.
    PeerUrlsDiffer(Box<PeerUrlMismatch>),
    /// This member is the only one of its cluster, but the flags list members that the cluster
    /// never had.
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
    /// An HTTP proxy is set in the environment. etcd would reach other members through it; this
    /// member connects to them directly.
    ProxyNotUsed {
        /// The variable.
        variable: &'static str,
        /// A peer URL to which the proxy would apply.
        url: Url,
    },
    /// A listening URL has no TLS, although there is a certificate.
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
    /// A listening URL has a name that only this machine can connect to.
    NameIsLoopback {
        /// The URL with the name.
        url: Url,
        /// The address of the name on this machine.
        address: IpAddr,
        /// The flag with the URL, with its dash.
        flag: &'static str,
    },
    /// The list of members in DNS is not complete yet.
    WaitingForRecords {
        /// The domain.
        domain: String,
        /// What is missing, or a table of what is there, by lines.
        missing: Vec<String>,
    },
    /// The cluster cannot form yet: some members have not confirmed that they have no data and the
    /// same list.
    WaitingToForm {
        /// The name of each such member, and the reason.
        missing: Vec<(String, String)>,
    },
    /// The others on the list have formed the cluster already. Before this member takes its place
    /// in it, every voter must confirm that it has never seen this member, and some have not yet.
    WaitingToComeLate {
        /// The name of each such member, and the reason.
        missing: Vec<(String, String)>,
    },
    /// This member cannot join yet: the members of the cluster have not all answered, or no quorum
    /// has confirmed their answers.
    WaitingToJoin {
        /// The name of each such member, and the reason.
        missing: Vec<(String, String)>,
    },
    /// The members that have registered with the discovery service so far.
    Discovered {
        /// Their registrations, in order.
        registered: Vec<String>,
        /// How many are missing.
        missing: usize,
    },
    /// The discovery service gave no usable answer. This member will ask it again.
    DiscoveryFailed {
        /// The service.
        service: String,
        /// Why.
        cause: String,
        /// The time until then.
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
    /// A proxy has asked all members that it knows, and none has returned a list of the members.
    ProxySilence {
        /// The members that it has asked, each with the cause.
        cause: String,
    },
    /// A proxy cannot forward requests, because members advertise client URLs that do not lead to
    /// them.
    ProxyMisled {
        /// What they advertise, and the remedy.
        cause: String,
    },
    /// The user root has the new password that was left in the data directory.
    RootChanged {
        /// Whether authentication is on.
        enabled: bool,
    },
    /// The new password for root in the data directory cannot be read.
    RootUnchanged {
        /// Why.
        cause: String,
    },
    /// This member advertises client URLs that mean the client's own machine, although its cluster
    /// has members on other machines.
    AdvertisedLocally {
        /// The URLs.
        urls: Vec<Url>,
    },
    /// Every listed member is there, so the cluster is formed.
    Formed,
    /// This member joins a running cluster, and waits for its log.
    Joined,
    /// This member becomes a cluster of its own, because of `-force-new-cluster`.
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
    /// This member campaigns for an election.
    Campaigned {
        /// The term of the election.
        term: u64,
        /// Whether this is only a pre-vote.
        pre: bool,
    },
    /// This member gave its vote.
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
        /// The last entry of its log before the first one of its term.
        last: LogId,
    },
    /// The leader stepped down, because no quorum answered.
    QuorumLost {
        /// The term.
        term: u64,
    },
    /// There has been no leader for longer than an election takes.
    NoQuorum {
        /// The voters that do not answer. If a quorum answers, elections fail for another reason.
        missing: Vec<Member>,
        /// How many voters there are.
        voters: usize,
        /// Whether this member has served since it was started.
        served: bool,
    },
    /// There is a leader again, after [`Note::NoQuorum`].
    QuorumBack,
    /// The leader began a leadership transfer.
    Transferring {
        /// The member that is to lead.
        to: MemberId,
    },
    /// Entries up to here are committed as far as this member knows.
    Committed {
        /// The last of them.
        last: LogId,
    },
    /// Entries up to here are applied.
    Applied {
        /// The last of them.
        last: LogId,
        /// The store index afterwards.
        store_index: u64,
    },
    /// A snapshot of the applied state is durable.
    SnapshotSaved {
        /// The entry it stands for.
        last: LogId,
    },
    /// A snapshot could not be written. This member will try again.
    SnapshotFailed {
        /// Why.
        cause: String,
    },
    /// A snapshot that the log names is missing or damaged; an older one is used.
    SnapshotSkipped {
        /// The entry it stands for.
        last: LogId,
    },
    /// The state was replaced by a snapshot from the leader.
    SnapshotInstalled {
        /// The entry it stands for.
        last: LogId,
    },
    /// The end of the log was incomplete, and was never acknowledged, so it was cut.
    TornTail {
        /// The segment.
        file: String,
        /// Bytes from its start that were kept.
        at: u64,
        /// Bytes that were cut.
        cut: u64,
    },
    /// The disk is full: proposals are refused until space is found.
    DiskFull {
        /// The system's error message.
        cause: String,
    },
    /// No file could be opened for the log. Proposals are refused until one can be opened.
    NoFiles {
        /// The system's error message.
        cause: String,
    },
    /// The log has space again.
    DiskRecovered,
    /// The store has reached a limit: writes that would make it larger are refused. If the limit is not
    /// the quota, both numbers are about the part of the store that stays in memory.
    StoreFull {
        /// Its approximate size in bytes.
        bytes: u64,
        /// The limit in bytes.
        limit: u64,
    },
    /// The store is well below its limit again.
    StoreHasRoom,
    /// The store has reached a limit, or most of it. The numbers are as in [`Note::StoreFull`].
    StoreFilling {
        /// Its approximate size in bytes.
        bytes: u64,
        /// The limit in bytes.
        limit: u64,
        /// The prefixes whose keys take the most space, each with their approximate size in bytes.
        largest: Vec<(String, u64)>,
    },
    /// A peer was refused.
    PeerRefused {
        /// The peer, if it is known.
        peer: Option<MemberId>,
        /// Why.
        cause: String,
    },
    /// This member has lost acknowledged data. It neither votes nor counts until the leader has
    /// brought it back.
    Behind {
        /// How that is known.
        cause: String,
    },
    /// The leader has brought this member back: it votes and counts again.
    BroughtBack,
    /// A committed membership change contradicts the membership, so it has no effect.
    ChangeRefused {
        /// The member that would have changed.
        member: MemberId,
        /// Why.
        cause: String,
    },
    /// A member published its name and client URLs.
    Published {
        /// The member.
        member: MemberId,
        /// Its name.
        name: String,
    },
    /// The version of the cluster was decided or raised.
    ClusterVersion {
        /// For instance `3.4.0`.
        version: String,
    },
    /// The cluster has agreed, for ever, that all its members are Quorate.
    AllQuorate,
    /// This member has applied everything that it may have shown before it stopped, and now serves
    /// reads.
    Ready,
    /// A checkpoint transfer has begun, made progress, or failed.
    CheckpointTransfer {
        /// Whether this member sends or receives.
        direction: TransferDirection,
        /// The other member.
        peer: MemberId,
        /// How far it is.
        status: TransferStatus,
    },
    /// A segment is missing or damaged. The start uses an older snapshot, or the log.
    SegmentDamaged {
        /// The file, relative to the data directory.
        path: String,
    },
}

/// A member with data, to which the flags give other peer URLs than the cluster has for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerUrlMismatch {
    /// The member, as the cluster knows it.
    pub member: Member,
    /// Its peer URLs in the flags.
    pub flags: Vec<Url>,
    /// A client URL of the member, if it has one.
    pub client: Option<Url>,
    /// Whether there is a quorum that could agree on a change.
    pub quorum: bool,
}
