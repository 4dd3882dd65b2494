//! The stages of the boot sequence, and the paths through it.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::directory::earlier_start::EarlierStartReader;
use super::directory::lost_identity::IdentityRepair;
use super::directory::probe::DirProbe;
use super::directory::recovery::Recovery;
use super::directory::restore::LoadedMember;
use super::directory::stored_member::{StoredMember, StoredMemberReader};
use super::directory::takeover::{Preflight, SourceReader, Takeover, TakeoverPlan};
use super::sources::discovering::DiscoveryBoot;
use super::sources::enroll::Enrollment;
use super::sources::list_check::ListCheck;
use super::sources::new_cluster::{ClusterParams, NewCluster};
use super::sources::srv::SrvSearch;
use super::steps::first_log::InitialWal;
use super::steps::force::ForceNewCluster;
use super::steps::set_aside::SetAside;
use super::survey::listing::JoinInfo;
use crate::base::disk::{AtomicWrite, DiskOps, Ticket};
use crate::base::id::{LogOwner, MemberId};
use crate::base::member::Member;
use crate::base::time::Instant;
use crate::node::join_versions::VersionCheck;
use crate::state::cluster::identity::{Identity, Incarnation};
use crate::state::cluster::list::InitialCluster;
use crate::storage::disk_state::DiskState;
use crate::storage::peers::write_initial;

/// The stage that the boot sequence is in.
#[derive(Debug)]
pub(super) enum BootStage {
    /// Before the first wake.
    Idle,
    Probing(DirProbe),
    /// Looks for the flags of an earlier start, in a directory without a log.
    ReadingFlags(EarlierStartReader, DiskState),
    /// Reads the ID of a removed member, before it asks whether it was added again.
    ReadingOldId(Ticket),
    /// Reads that ID from the list of its join, because a member that was never ready has no roster.
    ReadingJoinList(Ticket),
    /// Reads the files that etcd has left in the data directory.
    ReadingEtcd(Box<SourceReader>),
    /// Looks up the member list in DNS.
    SearchingSrv(Box<SrvSearch>, ClusterParams),
    /// Checks the initial cluster against the advertised peer URLs, resolving host names.
    CheckingList(ListCheck),
    /// Asks a running cluster to add this member (`quorate join`). `Joining`, in contrast, is for a
    /// member that has already been added.
    RequestingMemberAdd(Box<Enrollment>),
    /// Awaits the decision for a member that was added, or that asks for a place and may not form.
    Joining,
    CheckingVersion(Box<VersionCheck>, JoinInfo),
    /// Gets the member list from a discovery service.
    Discovering(Box<DiscoveryBoot>),
    SettingAside(SetAside),
    Listening(BootPath),
    Locking(Ticket, BootPath),
    Reprobing(DirProbe, BootPath),
    SavingFlags(AtomicWrite, BootPath),
    /// Asks the peers whether a takeover is safe.
    CheckingTakeover(Preflight),
    /// Replaces etcd's files by those of a Quorate member.
    TakingOver(Takeover),
    /// Reads the identity file. At a first start, only an earlier attempt can have left one.
    ReadingIdentity(Ticket, BootPath),
    RepairingIdentity(Box<IdentityRepair>),
    WritingIdentity(AtomicWrite, Identity, BootPath),
    /// Awaits the decision for a founder.
    Forming(NewCluster, Identity),
    /// Asks the etcd members that have started before this founder for their versions.
    CheckingEtcdVersion(Box<VersionCheck>, Box<LateStart>),
    /// Records that the cluster is migrating, in case this founder restarts before its log shows that.
    WritingEtcdVersion(AtomicWrite, Box<LateStart>),
    /// Records the incarnations (data directory IDs) of the other members.
    WritingPeerIncarnations(AtomicWrite, NewCluster),
    /// Records the members of the cluster that this member joins.
    WritingJoinedMembers(AtomicWrite, Identity, JoinInfo),
    CreatingLog(Box<InitialWal>),
    ReadingOrigin(Ticket, Identity),
    /// Finds out whether a member that has formed alone had discovery flags then.
    ReadingFirstFlags(EarlierStartReader, Identity),
    ReadingRoster(Box<StoredMemberReader>),
    /// Awaits the decision for a member with data.
    Restarting(Box<StoredMember>),
    /// Loads the snapshot and the WAL.
    Loading(Box<Recovery>),
    /// Awaits the decision for a member that has never had a peer, but whose list names others.
    RestartingAlone(Box<LoadedMember>),
    /// Awaits the decision for `-force-new-cluster`.
    AboutToForce(Box<ForceNewCluster>),
    /// Writes the removals of the other members.
    Forcing(Box<ForceNewCluster>, Ticket),
    /// The boot sequence has a result, or was refused.
    Finished,
}

/// What a founder keeps from its survey while it checks the version of its etcd peers.
#[derive(Debug)]
pub(super) struct LateStart {
    pub(super) cluster: NewCluster,
    pub(super) incarnations: BTreeMap<MemberId, Incarnation>,
}

impl LateStart {
    /// Takes the first step towards the founder's log.
    pub(super) fn write_incarnations(self, ops: &mut DiskOps) -> BootStage {
        BootStage::WritingPeerIncarnations(write_initial(self.incarnations, ops), self.cluster)
    }
}

/// What a start does once its ports are bound, its directory is locked, and it has an identity.
#[derive(Debug)]
pub(super) enum BootPath {
    /// Restart from the WAL.
    Restart,
    /// Take over etcd's files, then restart.
    TakeOver(Box<TakeoverPlan>),
    /// Form a new cluster of these members.
    Form(NewCluster),
    /// Join a running cluster.
    Join(JoinInfo),
    /// Listen until a running cluster has a place for this member.
    AwaitPlace,
    /// Look up the SRV records and ask for a place again, now that this member's URL can lead to it.
    SearchAgain,
    /// Set the files of a removed or damaged member aside, then start as an empty one.
    SetAside,
    /// Tell the peers that this voter has no data, and continue to wait for their responses.
    Announce,
    /// Become a proxy of these members or, if the list is empty, of the cluster in the flags.
    Proxy(InitialCluster),
    /// Register with a discovery service, and form a new cluster of the registered members.
    Discover(Box<DiscoveryBoot>),
}

impl BootPath {
    /// Whether the path may leave a directory without a log.
    pub(super) const fn is_first_start(&self) -> bool {
        matches!(
            self,
            Self::Form(_)
                | Self::Join(_)
                | Self::AwaitPlace
                | Self::SearchAgain
                | Self::Announce
                | Self::Discover(_)
        )
    }

    /// Whether this member is known to be the only one.
    pub(super) fn is_single_member(&self) -> bool {
        matches!(self, Self::Form(cluster) if cluster.list.len() == 1)
    }
}

impl BootStage {
    /// Whether a decision may end this stage. It has no disk operation of its own in flight.
    pub(super) const fn awaits_decision(&self) -> bool {
        matches!(
            self,
            Self::SearchingSrv(..)
                | Self::Forming(..)
                | Self::Joining
                | Self::Restarting(_)
                | Self::RestartingAlone(_)
                | Self::AboutToForce(_)
        )
    }

    /// When the next wake is due.
    pub(super) fn deadline(&self) -> Option<Instant> {
        match self {
            Self::Idle => Some(Instant::default()),
            Self::Loading(recovery) => recovery.deadline(),
            Self::RequestingMemberAdd(enroll) => enroll.deadline(),
            Self::CheckingVersion(versions, _) | Self::CheckingEtcdVersion(versions, _) => {
                versions.deadline()
            }
            Self::Discovering(discovering) => discovering.deadline(),
            Self::SearchingSrv(srv, _) => srv.deadline(),
            _ => None,
        }
    }

    /// The member ID and cluster ID, once this member publishes them to its peers.
    pub(super) fn local_ids(&self) -> Option<LogOwner> {
        match self {
            Self::Forming(cluster, _) | Self::WritingPeerIncarnations(_, cluster) => {
                Some(cluster.local_ids())
            }
            Self::CheckingEtcdVersion(_, late) | Self::WritingEtcdVersion(_, late) => {
                Some(late.cluster.local_ids())
            }
            Self::WritingJoinedMembers(_, _, joined) => Some(joined.owner),
            Self::CreatingLog(initial_wal) => Some(initial_wal.owner),
            Self::Loading(recovery) => recovery.local_ids(),
            _ => None,
        }
    }

    /// The members of the cluster that is being formed or joined.
    pub(super) fn members(&self) -> Vec<Member> {
        match self {
            Self::Forming(cluster, _) | Self::WritingPeerIncarnations(_, cluster) => {
                cluster.members()
            }
            Self::CheckingEtcdVersion(_, late) | Self::WritingEtcdVersion(_, late) => {
                late.cluster.members()
            }
            Self::WritingJoinedMembers(_, _, joined) => joined.members.clone(),
            Self::CreatingLog(initial_wal) => initial_wal.members.clone(),
            Self::Loading(recovery) => recovery.members(),
            _ => Vec::new(),
        }
    }
}
