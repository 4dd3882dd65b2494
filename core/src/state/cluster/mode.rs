//! The mode of a cluster: which servers its members may run, and which APIs its log may hold.
//!
//! ```text
//! Mixed ──nonce──▶ PureV2 ──enable v3──▶ Pure ◀──nonce── Restored
//!   └───v3 data or version 3.5───▶ Migrating ──nonce──▶ Pure
//! ```

use super::Cluster;
use crate::state::v2::store::StoreImage;

/// The mode is derived from the replicated state, and is not stored itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClusterMode {
    /// The cluster has only v2 data, and may have etcd members. A new cluster begins so.
    Mixed,
    /// The cluster has v3 data, and may have members of etcd 3.5 to 3.7. It follows etcd's rules
    /// until the operator finishes the migration.
    Migrating,
    /// The cluster has v3 data from a restore or an import, and its leader has yet to log a nonce.
    Restored,
    /// All members run Quorate, but some may not support the v3 API.
    PureV2,
    /// All members run Quorate with the v3 API.
    Pure,
}

impl ClusterMode {
    pub(crate) fn of(cluster: &Cluster, store: &StoreImage, has_v3_state: bool) -> Self {
        match (cluster.nonce, has_v3_state) {
            (Some(_), true) => Self::Pure,
            (Some(_), false) => Self::PureV2,
            (None, _) if store.is_migrating() => Self::Migrating,
            (None, true) => Self::Restored,
            (None, false) => Self::Mixed,
        }
    }

    /// Whether the cluster has a nonce, and so refuses etcd members.
    pub(crate) const fn is_pure(self) -> bool {
        matches!(self, Self::PureV2 | Self::Pure)
    }

    /// Whether etcd's rules apply, because etcd 3.5 to 3.7 may be a member, now or later.
    pub(crate) const fn is_migrating(self) -> bool {
        matches!(self, Self::Migrating)
    }

    /// Whether no member can run an old etcd that lacks the read index or learners.
    pub(crate) const fn excludes_old_etcd(self) -> bool {
        matches!(self, Self::Migrating | Self::PureV2 | Self::Pure)
    }

    /// Whether the v3 keys, users and alarms exist, and the log may hold the v3 requests of clients.
    pub(crate) const fn has_v3(self) -> bool {
        matches!(self, Self::Migrating | Self::Restored | Self::Pure)
    }
}
