//! Whether the cluster is migrating from etcd, and which servers its members run.

use alloc::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::Context;
use crate::base::corruption::HashMatch;
use crate::base::id::MemberId;
use crate::base::member::Member;
use crate::base::migration::{ETCD_DEFAULT_QUOTA, Implementation, MigrationStatus};
use crate::config::V2Keys;
use crate::raft::Message;
use crate::state::cluster::identity::Introduction;
use crate::state::cluster::mode::ClusterMode;
use crate::state::cluster::version::{DEFAULT_VERSION, Version, VersionProfile};
use crate::state::v2::store::KEYS_DIR;

/// What a member knows about a migration, apart from its replicated state.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct MigrationContext {
    /// The cluster version when this member joined, if the cluster was migrating.
    join_version: Option<Version>,
    v2_keys: V2Keys,
    implementations: BTreeMap<MemberId, Implementation>,
    /// The peers whose hash had matched when this member last polled them as the leader.
    confirmed: BTreeSet<MemberId>,
}

impl MigrationContext {
    pub(super) const fn new(join_version: Option<Version>, v2_keys: V2Keys) -> Self {
        Self { join_version, v2_keys, implementations: BTreeMap::new(), confirmed: BTreeSet::new() }
    }
}

impl Context {
    /// The mode of the cluster. A joining member knows of a migration before its state does.
    pub(crate) fn mode(&self) -> ClusterMode {
        let mode = self.state.mode();
        let has_joined = !mode.is_pure() && self.migration.join_version.is_some();
        if has_joined { ClusterMode::Migrating } else { mode }
    }

    pub(crate) fn is_migrating(&self) -> bool {
        self.mode().is_migrating()
    }

    /// The version in the applied state.
    pub(crate) fn cluster_version(&self) -> Option<Version> {
        self.state.cluster.version.as_deref().and_then(Version::parse)
    }

    /// The etcd release whose rules apply, while the cluster is migrating: 3.5.0 to 3.7.0.
    pub(crate) fn migration_version(&self) -> Option<Version> {
        self.is_migrating().then(|| {
            // Until this member's addition applies, the state shows the cluster's past.
            let is_listed = self.state.cluster.members.contains_key(&self.owner.member);
            let joined = self.migration.join_version.filter(|_| !is_listed);
            let version = joined.or_else(|| self.cluster_version());
            VersionProfile::migrating(version.unwrap_or(DEFAULT_VERSION)).cluster
        })
    }

    /// Whether the cluster has v3 data, but may still have members of etcd 3.4.
    pub(crate) fn is_migrating_before_3_5(&self) -> bool {
        self.is_migrating()
            && self.migration.join_version.is_none()
            && self.cluster_version() < Some(VersionProfile::V3_5.cluster)
    }

    /// Records the server that a peer has announced. Only Quorate sends an incarnation.
    pub(crate) fn record_implementation(&mut self, peer: MemberId, intro: Introduction) {
        let runs = match intro.incarnation {
            Some(_) => Implementation::Quorate,
            None => Implementation::Etcd(intro.server.unwrap_or(DEFAULT_VERSION)),
        };
        let has_changed = self.migration.implementations.insert(peer, runs) != Some(runs);
        self.view_dirty |= has_changed && self.is_migrating();
    }

    /// Records the server that has sent a message, unless the message may mislead.
    pub(crate) fn record_sender(&mut self, message: &Message, intro: Introduction) {
        // A message of etcd can arrive after the handshake of the Quorate that has taken over, and
        // no later message corrects that among followers. If etcd returns, its handshake says so.
        let predates_takeover = intro.incarnation.is_none()
            && self.implementation(message.from) == Implementation::Quorate;
        // etcd relays forwarded messages under the ID of their first sender.
        if !predates_takeover && !message.body.is_forwarded() {
            self.record_implementation(message.from, intro);
        }
    }

    /// Records that a peer ran Quorate before this process started.
    pub(crate) fn recall_quorate_peer(&mut self, peer: MemberId) {
        self.migration.implementations.entry(peer).or_insert(Implementation::Quorate);
    }

    pub(crate) fn implementation(&self, member: MemberId) -> Implementation {
        if member == self.owner.member {
            return Implementation::Quorate;
        }
        self.migration.implementations.get(&member).copied().unwrap_or(Implementation::Unknown)
    }

    pub(crate) fn record_confirmation(&mut self, peer: MemberId, is_confirmed: bool) {
        if is_confirmed {
            self.migration.confirmed.insert(peer);
        } else {
            self.migration.confirmed.remove(&peer);
        }
    }

    /// Whether a peer is a Quorate learner that must not vote yet, because its hash has not matched.
    pub(crate) fn awaits_hash_match(&self, peer: &Member) -> bool {
        self.is_migrating()
            && peer.learner
            && self.implementation(peer.id) == Implementation::Quorate
            && !self.migration.confirmed.contains(&peer.id)
    }

    /// The server of each member, including this one.
    pub(crate) fn implementations(&self) -> impl Iterator<Item = (MemberId, Implementation)> {
        self.members().iter().map(|member| (member.id, self.implementation(member.id)))
    }

    pub(crate) fn all_run_quorate(&self) -> bool {
        self.implementations().all(|(_, runs)| runs == Implementation::Quorate)
    }

    /// Whether a v2 entry could reach etcd 3.6, which would exit. During a rolling upgrade, such a
    /// member runs before the cluster has its version.
    pub(super) fn may_have_etcd_3_6(&self) -> bool {
        let v3_6 = VersionProfile::V3_6.cluster;
        self.migration_version() >= Some(v3_6) || self.has_etcd_since(v3_6)
    }

    /// Whether a member is known to run this release of etcd, or a later one.
    pub(super) fn has_etcd_since(&self, release: Version) -> bool {
        self.implementations()
            .any(|(_, runs)| matches!(runs, Implementation::Etcd(it) if it >= release))
    }

    /// Why clients cannot use the v2 API, if the migration forbids that.
    ///
    /// etcd 3.6 does not start on v2 data. So the first v2 key needs the operator's consent.
    pub(crate) fn v2_refusal(&self) -> Option<&'static str> {
        if !self.is_migrating() {
            return None;
        }
        if self.may_have_etcd_3_6() {
            return Some(
                "the v2 API is off while this cluster migrates from etcd 3.6 or later, which would exit at \
                 a v2 write; use the v3 API, or finish the migration",
            );
        }
        let is_in_use =
            self.state.auth.enabled || self.state.store.as_image().has_children(KEYS_DIR);
        (!is_in_use && self.migration.v2_keys != V2Keys::On).then_some(
            "the v2 API is off while this cluster migrates from etcd 3.5, because v2 keys would \
             block an upgrade to etcd 3.6; set -enable-v2, or finish the migration",
        )
    }

    /// Whether the operator has enabled etcd's downgrade of the cluster.
    pub(crate) fn is_downgrading(&self) -> bool {
        self.state.store.as_image().downgrade_target().is_some()
    }

    pub(crate) fn migration_status(
        &self,
        last_match: Option<HashMatch>,
    ) -> Option<MigrationStatus> {
        let mut status =
            MigrationStatus::new(self.migration_version()?, self.implementations().collect());
        status.v2_refusal = self.v2_refusal();
        status.is_downgrading = self.is_downgrading();
        status.etcd_quota = self.config.storage.has_default_quota.then_some(ETCD_DEFAULT_QUOTA);
        status.last_match = last_match;
        Some(status)
    }
}
