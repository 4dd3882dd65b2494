//! A model of a member of etcd 3.5, 3.6 or 3.7, for the `migration` world.
//!
//! It is written from etcd's source, and has its own rules for what an entry may do. It reuses the
//! core's Raft, codecs, v2 store, v3 keyspace and `go_sort`, so it cannot reveal a mistake in those.
//! Where etcd panics, exits or raises the alarm `CORRUPT`, the model returns a [`Fatal`].
//!
//! The model differs from etcd in these points:
//! - Only its log waits for the disk. Snapshots and commits of the database are durable at once,
//!   and no stored byte is ever damaged.
//! - Below cluster version 3.7, every member strips the reads of a transaction. In etcd, 3.7 and
//!   the member that waits for the response keep them, and can diverge for that reason.
//! - Under an alarm, 3.5 checks no permissions. Real members of 3.5 diverge from each other here,
//!   if one of them restarts, or if two kinds of alarms are active. The model does not.
//! - A leader confirms its leadership before it renews a lease.
//! - Like patch releases before 3.5.28, it proposes compactions and lease grants without a login.
//! - Its periodic tasks run every few seconds, so that short runs reach them.

mod apply;
mod database;
mod directory;
mod entry;
mod member;
mod membership;
mod start;
mod state;
mod users;

#[cfg(test)]
mod tests;

pub(crate) use directory::EtcdStorage;
pub(crate) use entry::{LoggedRequest, decode_entry};
pub(crate) use member::{EtcdInput, EtcdMember, EtcdOutput, EtcdSettings};
use quorate_core::state::cluster::version::Version;
pub(crate) use start::EtcdStart;
pub(crate) use state::EtcdState;
pub(crate) use users::{AuthStore, fake_hash};

/// Why a member of etcd panics, exits or stops its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fatal(pub(crate) String);

impl Fatal {
    fn new(cause: impl std::fmt::Display) -> Self {
        Self(cause.to_string())
    }
}

/// A minor release of etcd, at its last patch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Release {
    V3_5,
    V3_6,
    V3_7,
}

impl Release {
    /// The version of the server.
    pub(crate) const fn server(self) -> Version {
        match self {
            Self::V3_5 => Version::new(3, 5, 33),
            Self::V3_6 => Version::new(3, 6, 14),
            Self::V3_7 => Version::new(3, 7, 1),
        }
    }

    /// The version of a cluster of such servers.
    pub(crate) const fn cluster(self) -> Version {
        self.server().without_patch()
    }

    /// Checks a cluster version that a member applies, loads or is told when it joins.
    fn check_cluster_version(self, text: &str) -> Result<Version, Fatal> {
        let version = Version::parse(text).filter(|version| version.patch == 0);
        let supported = version.filter(|version| version.major == 3 && *version <= self.cluster());
        supported.ok_or_else(|| Fatal(format!("it cannot run in a cluster of version {text}")))
    }
}

impl crate::options::Options {
    /// The release of the etcd members.
    pub(crate) const fn etcd_release(&self) -> Release {
        match self.etcd_minor {
            ..=5 => Release::V3_5,
            6 => Release::V3_6,
            _ => Release::V3_7,
        }
    }
}

/// The software that a member runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Implementation {
    Etcd,
    Quorate,
}

impl Implementation {
    pub(crate) const fn other(self) -> Self {
        match self {
            Self::Etcd => Self::Quorate,
            Self::Quorate => Self::Etcd,
        }
    }
}
