//! Begins and ends the migration from etcd, as part of applying the log.
//!
//! A member may replay etcd's log from its first entry, where the cluster version is not yet
//! decided. So the first entry that needs v3 state begins the migration too.

use alloc::sync::Arc;

use super::{Applied, State};
use crate::base::time::Duration;
use crate::proto::log::Proposal;
use crate::proto::maintenance::AlarmAction;
use crate::state::cluster::entry::ClusterEntry;
use crate::state::cluster::mode::ClusterMode;
use crate::state::cluster::version::Version;
use crate::state::v3::keyspace::lease::min_ttl;

/// The lowest cluster version that begins a migration.
const FIRST_MIGRATING_VERSION: Version = Version::new(3, 5, 0);

/// Whether a cluster of this version is migrating, unless it has a nonce or was imported.
pub(crate) fn begins_migration(version: &[u8]) -> bool {
    str::from_utf8(version).ok().and_then(Version::parse) >= Some(FIRST_MIGRATING_VERSION)
}

/// Whether a request changes nothing, so that a cluster with only v2 data can skip it.
pub(super) fn is_read(proposal: &Proposal) -> bool {
    match proposal {
        Proposal::Alarm(request) => request.action == i32::from(AlarmAction::Get),
        Proposal::Range(_)
        | Proposal::UserGet(_)
        | Proposal::UserList(_)
        | Proposal::RoleGet(_)
        | Proposal::RoleList(_) => true,
        _ => false,
    }
}

impl State {
    /// Begins the migration, unless the cluster has a nonce or v3 state already.
    pub(super) fn begin_migration(&mut self) {
        if self.mode() == ClusterMode::Mixed {
            self.store.begin_migration();
            self.has_v3_state = true;
        }
    }

    /// Gives a lease that was just granted this member's minimum TTL, if the cluster is migrating. An
    /// etcd member proposes the TTL as its client has sent it.
    pub(crate) fn raise_short_ttl(&mut self, lease: i64, election_timeout: Duration) {
        plant!(KeepShortTtl, return);
        if self.is_migrating() {
            self.keys.raise_ttl(lease, min_ttl(election_timeout));
        }
    }

    /// Whether the members of etcd apply entries as 3.6 does. They serve writes even before the
    /// cluster has their version, but only after they have published themselves.
    pub(super) fn follows_3_6(&self) -> bool {
        self.has_version_3_6() || self.awaits_version() && self.store.as_image().is_formed_by_3_6()
    }

    /// Whether a member of etcd drops the ranges of a transaction for which it has no client.
    pub(super) fn strips_ranges(&self) -> bool {
        self.cluster.version.as_deref().and_then(Version::parse) < Some(Version::new(3, 7, 0))
    }

    /// Whether the cluster has no version, or the minimum that it gets while a member is unreachable.
    fn awaits_version(&self) -> bool {
        self.cluster.version.as_deref().and_then(Version::parse) < Some(FIRST_MIGRATING_VERSION)
    }

    /// Whether the cluster version is 3.6 or later.
    fn has_version_3_6(&self) -> bool {
        self.cluster.version.as_deref().and_then(Version::parse) >= Some(Version::new(3, 6, 0))
    }

    /// Ends the migration at the entry `index`. Each member discards what it may hold differently
    /// from the others, because Quorate's rules depend on it.
    pub(super) fn end_migration(&mut self, index: u64) {
        // A snapshot of etcd 3.6 has no v2 store, so each member has built its own. No entry has
        // made more than two changes to it.
        if self.has_version_3_6() {
            self.store.restart_at(index.saturating_mul(2));
        }
        self.users.end_migration();
        Arc::make_mut(&mut self.alarms).forget_origins();
        self.cluster.mark_learners(&mut self.store);
    }

    /// Applies an entry of etcd 3.5 or later. It does so after the migration too, because its
    /// proposer may not have known of the end.
    pub(super) fn apply_cluster_entry(&mut self, id: u64, entry: ClusterEntry) -> Applied {
        if entry != ClusterEntry::Read {
            self.begin_migration();
        }
        // etcd 3.5 publishes a member with a v2 command instead.
        if matches!(entry, ClusterEntry::Attributes(..))
            && self.is_migrating()
            && self.awaits_version()
        {
            self.store.mark_formed_by_3_6();
        }
        if let ClusterEntry::Downgrade(target) = &entry
            && self.is_migrating()
        {
            self.store.set_downgrade_target(target.as_deref());
        }
        entry.into_command(id).map_or(Applied::Nothing, |command| self.apply_v2(&command))
    }
}

#[cfg(test)]
mod tests;
