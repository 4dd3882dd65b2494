//! Decides which etcd release's rules apply, and which version this member reports.
//!
//! No behavior suits both etcd 2.3 and 3.4, and no cluster mixes the two. The cluster version
//! decides or, until there is one, the versions of the peers.

use super::Versions;
use crate::base::migration::Implementation;
use crate::node::replica::context::Context;
use crate::raft::EtcdRelease;
use crate::state::cluster::Cluster;
use crate::state::cluster::version::{Version, VersionProfile};

impl Versions {
    pub(crate) fn etcd_release(&self, cx: &Context) -> EtcdRelease {
        let from_peers = if self.has_v2_peer { EtcdRelease::V2_3 } else { EtcdRelease::V3_4 };
        agreed_release(&cx.state.cluster).unwrap_or(from_peers)
    }

    /// The versions that this member reports.
    pub(crate) fn profile(&self, cx: &Context) -> VersionProfile {
        if let Some(version) = cx.migration_version() {
            return migration_profile(cx, version);
        }
        match (self.etcd_release(cx), agreed_release(&cx.state.cluster)) {
            (EtcdRelease::V3_4, None) => VersionProfile::UNDECIDED,
            (release, _) => VersionProfile::among(release),
        }
    }
}

/// The profile while a cluster of this `version` is migrating.
///
/// An etcd 3.5 leader lowers the cluster version if a member reports less. If all members report
/// more, the version rises, and no etcd of the current version can join any more. So this member
/// reports more only once the operator has upgraded all etcd members.
fn migration_profile(cx: &Context, version: Version) -> VersionProfile {
    plant!(ReportLatestVersion, return VersionProfile::migrating(Version::new(3, 6, 0)));
    let lowest = cx.implementations().filter_map(|(_, runs)| match runs {
        Implementation::Quorate => None,
        Implementation::Etcd(server) => Some(server),
        Implementation::Unknown => Some(version),
    });
    let lowest = if cx.is_downgrading() { version } else { lowest.min().unwrap_or(version) };
    VersionProfile::migrating(version.max(lowest))
}

/// The release that the cluster has agreed on. If all members run Quorate, which the cluster nonce
/// shows, that is 3.4.
fn agreed_release(cluster: &Cluster) -> Option<EtcdRelease> {
    if cluster.nonce.is_some() {
        return Some(EtcdRelease::V3_4);
    }
    let version = super::cluster_version(cluster)?;
    Some(if is_v2(version) { EtcdRelease::V2_3 } else { EtcdRelease::V3_4 })
}

pub(super) fn is_v2(version: Version) -> bool {
    version < VersionProfile::V3_4.min_cluster
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::cluster::identity::Nonce;

    #[test]
    fn cluster_version_determines_release() {
        let at = |version: &str| Cluster { version: Some(version.into()), ..Cluster::default() };
        assert_eq!(agreed_release(&Cluster::default()), None);
        assert_eq!(agreed_release(&at("nonsense")), None);
        assert_eq!(agreed_release(&at("2.2.0")), Some(EtcdRelease::V2_3));
        assert_eq!(agreed_release(&at("2.3.0")), Some(EtcdRelease::V2_3));
        assert_eq!(agreed_release(&at("3.0.0")), Some(EtcdRelease::V3_4));
        assert_eq!(agreed_release(&at("3.4.0")), Some(EtcdRelease::V3_4));
        let all_run_quorate = Cluster { nonce: Some(Nonce::new(&[1; 32])), ..at("2.3.0") };
        assert_eq!(agreed_release(&all_run_quorate), Some(EtcdRelease::V3_4));
    }
}
