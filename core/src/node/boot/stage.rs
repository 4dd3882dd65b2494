//! The stages of a start, and the courses that it can take.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::discovering::DiscoveryBoot;
use super::enroll::Enrollment;
use super::first_log::FirstLog;
use super::force::ForceNewCluster;
use super::forming::ClusterFormation;
use super::join::{ClusterJoin, JoinInfo};
use super::list_check::ListCheck;
use super::new_cluster::{ClusterParams, NewCluster};
use super::probe::DirProbe;
use super::restore::MemberLoader;
use super::srv::SrvSearch;
use crate::base::disk::{AtomicWrite, Ticket};
use crate::base::id::LogOwner;
use crate::base::member::Member;
use crate::base::time::Instant;
use crate::state::cluster::identity::Identity;
use crate::state::cluster::list::InitialCluster;

/// How far a start has come.
#[derive(Debug)]
pub(super) enum BootStage {
    /// Before the first wake.
    Idle,
    Probing(DirProbe),
    /// Looks up the member list in DNS.
    SearchingSrv(Box<SrvSearch>, ClusterParams),
    /// Checks the list, and compares its URLs by address.
    CheckingList(ListCheck),
    /// Has a running cluster add this member.
    Enrolling(Box<Enrollment>),
    /// Asks a running cluster for its members, and compares them with the list.
    Joining(Box<ClusterJoin>),
    /// Asks a discovery service for the list.
    Discovering(Box<DiscoveryBoot>),
    Listening(BootPath),
    Locking(Ticket, BootPath),
    Reprobing(DirProbe, BootPath),
    /// Reads the identity file. At a first start, only an earlier attempt can have left one.
    ReadingIdentity(Ticket, BootPath),
    WritingIdentity(AtomicWrite, Identity, BootPath),
    Forming(NewCluster, ClusterFormation),
    /// Records the incarnations of the other members.
    WritingPeers(AtomicWrite, NewCluster),
    /// Records the members of the cluster that it joins.
    WritingMembers(AtomicWrite, Identity, JoinInfo),
    CreatingLog(Box<FirstLog>),
    /// The node becomes a proxy.
    Proxying(InitialCluster),
    Restoring(Box<MemberLoader>),
    /// Changes the log to that of a cluster of this member alone.
    Forcing(Box<ForceNewCluster>),
    /// The start was refused, or has handed over its result as [`BootOutcome`](super::BootOutcome).
    Finished,
}

/// What was decided, with the data for it.
#[derive(Debug)]
pub(super) enum BootPath {
    /// Start from the log.
    Restart,
    /// Form a new cluster of these members.
    Form(NewCluster),
    /// Join a running cluster.
    Join(JoinInfo),
    /// Be a proxy of the cluster of these members, or, if the list is empty, of the one in the
    /// flags.
    Proxy(InitialCluster),
    /// Register with a discovery service, and form a new cluster of all that register.
    Discover(Box<DiscoveryBoot>),
}

impl BootPath {
    /// Whether it is known that there are no other members.
    pub(super) fn is_alone(&self) -> bool {
        matches!(self, Self::Form(cluster) if cluster.list().len() == 1)
    }
}

impl BootStage {
    /// When the start must be woken next.
    pub(super) fn deadline(&self) -> Option<Instant> {
        match self {
            Self::Idle => Some(Instant::default()),
            Self::Forming(_, forming) => forming.deadline(),
            Self::Joining(join) => join.deadline(),
            Self::Discovering(discovering) => discovering.deadline(),
            Self::SearchingSrv(srv, _) => srv.deadline(),
            _ => None,
        }
    }

    /// The IDs of this member and its cluster, once it tells them to others.
    pub(super) fn owner(&self) -> Option<LogOwner> {
        match self {
            Self::Forming(cluster, _) | Self::WritingPeers(_, cluster) => Some(cluster.owner()),
            Self::Joining(join) => join.owner(),
            Self::WritingMembers(_, _, joined) => Some(joined.owner),
            Self::CreatingLog(first) => Some(first.owner()),
            _ => None,
        }
    }

    /// The members of the cluster that is being formed or joined.
    pub(super) fn members(&self) -> Vec<Member> {
        match self {
            Self::Forming(cluster, _) | Self::WritingPeers(_, cluster) => cluster.members(),
            Self::WritingMembers(_, _, joined) => joined.members.clone(),
            Self::CreatingLog(first) => first.members().to_vec(),
            _ => Vec::new(),
        }
    }
}
