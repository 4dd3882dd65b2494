//! The view: an immutable copy of a member's state, published to readers.
//!
//! Readers (the connection tasks) serve serializable (v3) and non-quorum (v2) reads, and status
//! requests, from the last published view, without entering the event loop. A view never changes; a
//! new one replaces it.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;

use super::IndexStamp;
use super::v3::ApplyCounters;
use crate::base::fitness::Impairment;
use crate::base::id::{ClusterId, MemberId};
use crate::base::links::{LinkStatus, PeerLink};
use crate::base::log_summary::LogSummary;
use crate::base::member::Member;
use crate::base::migration::MigrationStatus;
use crate::base::phase::Phase;
use crate::base::repair::StoredRecords;
use crate::base::status::MemberStatus;
use crate::base::time::ExpiryClock;
use crate::base::transfer::EtcdSnapshotOrder;
use crate::peer::etcd_transfer::OutgoingSnapshot;
use crate::peer::headers::LocalMember;
use crate::state::cluster::Cluster;
use crate::state::cluster::boots::KnownPeer;
use crate::state::cluster::identity::Introduction;
use crate::state::cluster::mode::ClusterMode;
use crate::state::cluster::version::VersionProfile;
use crate::state::v2::auth::Auth;
use crate::state::v2::store::{Store, StoreImage};
use crate::state::v3::alarms::Alarms;
use crate::state::v3::auth::{self, Users};
use crate::state::v3::keyspace::{self, Keyspace};
use crate::storage::dump::{StateSnapshot, V3State};
use crate::storage::etcd_db;

/// A point-in-time copy of the state that readers need.
#[derive(Clone, Debug)]
pub struct View {
    /// This member's own ID; absent until the boot decision.
    pub member: Option<MemberId>,
    /// The cluster's ID; absent until the boot decision.
    pub cluster_id: Option<ClusterId>,
    /// The versions that this member reports to its peers.
    pub personality: VersionProfile,
    /// This member's introduction to its peers: its incarnation (the random ID of its data
    /// directory) once that is durable, and the cluster's nonce (random ID) once that is known.
    pub said: Introduction,
    /// The incarnation and history that this member has recorded for each peer.
    pub peers: Arc<BTreeMap<MemberId, KnownPeer>>,
    /// Whether the cluster is formed, as far as this member knows, so that its log exists.
    pub formed: bool,
    /// The members that contacted this member during formation, but are not in its initial cluster.
    pub unlisted: BTreeSet<MemberId>,
    /// Whether serializable and non-quorum reads may be served. After a restart, the member must
    /// first reapply everything that it may have published before. Never while it is
    /// [out of service](Self::is_out_of_service).
    pub ready: bool,
    /// The cluster membership.
    pub cluster: Arc<Cluster>,
    /// The users and roles of the v2 API.
    pub auth: Arc<Auth>,
    /// The store of the v2 API.
    pub store: StoreImage,
    /// The keyspace of the v3 API.
    pub keys: keyspace::KeyspaceImage,
    /// The users and roles of the v3 API.
    pub users: auth::UsersImage,
    /// The alarms of the v3 API.
    pub alarms: Arc<Alarms>,
    /// Whether the cluster has enabled v3. Until then, `keys`, `users` and `alarms` are empty.
    pub has_v3: bool,
    /// The v3 operations that this member has applied since its start.
    pub tally: ApplyCounters,
    /// The clock by which TTLs expire.
    pub clock: ExpiryClock,
    /// The indexes to send with a read.
    pub stamp: IndexStamp,
    /// The index of the last applied entry.
    pub applied: u64,
    /// The current term.
    pub term: u64,
    /// The leader, if it is known.
    pub leader: Option<MemberId>,
    /// What this member reports about itself.
    pub status: MemberStatus,
}

impl View {
    /// This member's introduction to `peer`, including the history recorded for that peer.
    pub fn intro_for(&self, peer: MemberId) -> Introduction {
        Introduction { evidence: self.peers.get(&peer).copied(), ..self.said }
    }

    /// Whether the view can authorize access to this member. That needs no quorum, but a restarting
    /// member must have loaded its data, and a joining member must have caught up.
    pub const fn knows_users(&self) -> bool {
        self.ready || !self.users.is_provisional()
    }

    /// Whether this member serves a backup of its own state. After a restart, it first waits for a
    /// quorum for as long as an election may take, because the others may have newer data.
    pub fn serves_local_backup(&self) -> bool {
        self.ready || self.status.is_survivor && !self.is_out_of_service()
    }

    /// The mode of the cluster, according to the applied state.
    pub(crate) fn mode(&self) -> ClusterMode {
        ClusterMode::of(&self.cluster, &self.store, self.has_v3)
    }

    /// The snapshot for an `order` at the applied index of this view.
    pub(crate) fn snapshot_for_etcd(&self, order: EtcdSnapshotOrder) -> OutgoingSnapshot {
        OutgoingSnapshot { order, store: self.store.clone(), database: self.database() }
    }

    /// Whether this member is starting, serving or draining.
    pub fn phase(&self) -> Phase {
        // The verdict in a view omits this cause, because the view has a field for it.
        let is_catching_up = !self.ready && !self.is_out_of_service();
        self.status.fitness.with(Impairment::CatchingUp, is_catching_up).phase()
    }

    /// The links to the peers, once this member runs.
    pub(crate) fn links(&self) -> Option<&LinkStatus> {
        self.status.links.as_deref()
    }

    /// The link with each other member. Empty until this member runs.
    pub fn peer_links(&self) -> impl Iterator<Item = PeerLink> {
        let peers = || self.cluster.members.keys().filter(|id| Some(**id) != self.member);
        self.links().into_iter().flat_map(move |links| {
            peers().map(|peer| PeerLink {
                peer: *peer,
                is_linked: links.linked.as_ref().is_some_and(|linked| linked.contains(peer)),
                losses: links.losses.get(peer).copied().unwrap_or_default(),
            })
        })
    }

    /// The outline of the log, once that is loaded.
    pub(crate) fn log_summary(&self) -> Option<&LogSummary> {
        self.status.log.as_ref()
    }

    /// The files of a member that cannot start, and waits for a repair.
    pub(crate) fn stored_records(&self) -> Option<&StoredRecords> {
        self.status.stored_records.as_deref()
    }

    /// The state of the migration from etcd. `None` unless the cluster is migrating.
    pub fn migration(&self) -> Option<&MigrationStatus> {
        self.status.migration.as_ref()
    }

    /// Whether this member serves no data, because its state differs from that of the majority.
    pub fn is_out_of_service(&self) -> bool {
        self.status.corruption.out_of_service.is_some()
    }

    /// This member as the peer protocol sees it. `None` before the boot decision.
    pub fn local_member(&self) -> Option<LocalMember<'_>> {
        Some(LocalMember {
            member: self.member?,
            cluster_id: self.cluster_id?,
            personality: self.personality,
            cluster: &self.cluster,
            said: self.said,
            peers: &self.peers,
        })
    }

    /// The approximate size of the keys and values of both APIs, in bytes, as the quota counts it.
    pub fn bytes(&self) -> u64 {
        self.store.bytes().saturating_add(self.keys.quota_bytes())
    }

    /// The quota in effect. It is the `configured` one, unless that is the default and the store
    /// exceeded it when the member started.
    pub fn quota(&self, configured: Option<u64>) -> Option<u64> {
        self.status.extended_quota.or(configured)
    }

    /// The [size](Self::bytes) at which the store is full: the [quota](Self::quota), or less if the
    /// memory or the disk runs out first. Tools for etcd know only this one limit.
    pub fn size_limit(&self, configured: Option<u64>) -> Option<u64> {
        self.status.nearer_limit.or_else(|| self.quota(configured))
    }

    /// The replicated state, for a backup.
    pub fn state_snapshot(&self) -> StateSnapshot {
        let v3 = || V3State {
            keys: self.keys.clone(),
            users: self.users.clone(),
            alarms: (*self.alarms).clone(),
        };
        StateSnapshot { store: self.store.clone(), v3: self.has_v3.then(v3) }
    }

    /// The database that etcd would have in this state.
    pub fn database(&self) -> etcd_db::DatabaseContents {
        etcd_db::DatabaseContents {
            keys: self.keys.clone(),
            users: self.users.clone(),
            alarms: self.alarms.clone(),
            cluster: self.cluster.clone(),
            index: self.applied,
        }
    }

    /// The view before the boot decision, which has only the expected members.
    pub fn new(expected: impl IntoIterator<Item = Member>) -> Self {
        let members = expected.into_iter().map(|member| (member.id, member)).collect();
        Self {
            member: None,
            cluster_id: None,
            personality: VersionProfile::UNDECIDED,
            said: Introduction::default(),
            peers: Arc::default(),
            formed: false,
            unlisted: BTreeSet::new(),
            ready: false,
            cluster: Arc::new(Cluster { members, ..Cluster::default() }),
            auth: Arc::default(),
            store: Store::new().image(),
            keys: Keyspace::new().image(),
            users: Users::new().image(),
            alarms: Arc::default(),
            has_v3: false,
            tally: ApplyCounters::default(),
            clock: ExpiryClock::default(),
            stamp: IndexStamp::default(),
            applied: 0,
            term: 0,
            leader: None,
            status: MemberStatus::default(),
        }
    }
}
