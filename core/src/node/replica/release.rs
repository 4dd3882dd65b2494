//! The release of etcd whose rules hold, and the version that this member reports.
//!
//! No setting fits both 2.3 and 3.4, and no cluster mixes the two. The version that the cluster has
//! agreed on decides. Before there is one, the versions of the peers decide.

use super::Replica;
use crate::raft::EtcdRelease;
use crate::state::cluster::Cluster;
use crate::state::cluster::identity::Introduction;
use crate::state::cluster::version::{Version, VersionProfile};

impl Replica {
    /// Records a peer's version. It matters until the cluster has agreed on one.
    pub(crate) fn record_peer_version(&mut self, intro: Introduction) {
        if !self.has_v2_peer && intro.server.is_some_and(is_v2) {
            self.has_v2_peer = true;
            self.view_dirty = true;
        }
    }

    /// The release of etcd whose rules hold.
    pub(super) fn release(&self) -> EtcdRelease {
        let from_peers = if self.has_v2_peer { EtcdRelease::V2_3 } else { EtcdRelease::V3_4 };
        agreed_release(&self.state.cluster).unwrap_or(from_peers)
    }

    /// The versions that this member reports.
    pub(super) fn personality(&self) -> VersionProfile {
        match (self.release(), agreed_release(&self.state.cluster)) {
            (EtcdRelease::V3_4, None) => VersionProfile::UNDECIDED,
            (release, _) => VersionProfile::among(release),
        }
    }
}

/// The release that the cluster has agreed on. If all members are Quorate, the rules of 3.4 hold.
fn agreed_release(cluster: &Cluster) -> Option<EtcdRelease> {
    if cluster.nonce.is_some() {
        return Some(EtcdRelease::V3_4);
    }
    let version = cluster.version.as_deref().and_then(Version::parse)?;
    Some(if is_v2(version) { EtcdRelease::V2_3 } else { EtcdRelease::V3_4 })
}

fn is_v2(version: Version) -> bool {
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
        let all_quorate = Cluster { nonce: Some(Nonce::new(&[1; 32])), ..at("2.3.0") };
        assert_eq!(agreed_release(&all_quorate), Some(EtcdRelease::V3_4));
    }
}
