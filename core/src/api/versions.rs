//! The versions that clients hear: those of the etcd release whose behavior they get.
//!
//! Peers hear older versions, which describe the peer protocol and the log. Those stay the same for
//! all releases of Quorate, and for etcd 3.4. During a migration, both hear the cluster's release.

use crate::interface::View;
use crate::interface::migration::MigrationStatus;
use crate::state::cluster::version::{ETCD_RELEASE, Version, VersionProfile};

/// The version of the data in the v3 API, as in `Status` and `Snapshot`.
pub(crate) const STORAGE_VERSION: Version = ETCD_RELEASE.without_patch();

/// The versions that a member reports to clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClientVersions {
    /// The version of this member.
    pub server: Version,
    /// The version of the cluster, once it is decided.
    pub cluster: Option<Version>,
    /// The version of the data. Absent among etcd 2.3 members.
    pub storage: Option<Version>,
}

impl ClientVersions {
    /// The versions of the member that has published `view`.
    pub fn of(view: &View) -> Self {
        let agreed = view.cluster.version.as_deref().and_then(Version::parse);
        if view.personality == VersionProfile::V2_3 {
            return Self { server: view.personality.server, cluster: agreed, storage: None };
        }
        // The release whose rules apply. etcd reports a storage version only from 3.6 on.
        if let Some(MigrationStatus { version, .. }) = view.migration() {
            let server = VersionProfile::migrating(*version).server;
            let storage = (*version >= STORAGE_VERSION).then_some(*version);
            return Self { server, cluster: agreed, storage };
        }
        // While etcd may be a member, the cluster has the version of its oldest member.
        let all_run_quorate = view.mode().is_pure();
        let cluster = agreed.map(|agreed| if all_run_quorate { STORAGE_VERSION } else { agreed });
        Self { server: ETCD_RELEASE, cluster, storage: Some(STORAGE_VERSION) }
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::{String, ToString as _};

    use super::*;
    use crate::api::v2::fixture::{text, view, with_cluster};
    use crate::api::{peer, status};
    use crate::state::cluster::identity::Nonce;

    /// `/version` on the client port and on the peer port.
    fn versions(view: &View) -> [String; 2] {
        [status::version(view), peer::version(view)].map(|reply| text(&reply).to_string())
    }

    #[test]
    fn clients_hear_3_6_and_peers_hear_the_cluster_version() {
        let pure = with_cluster(&view(), |cluster| cluster.nonce = Some(Nonce::new(&[1; 32])));
        let for_peers = r#"{"etcdserver":"3.4.45","etcdcluster":"3.4.0"}"#;
        assert_eq!(
            versions(&pure),
            [r#"{"etcdserver":"3.6.14","etcdcluster":"3.6.0","storage":"3.6.0"}"#, for_peers]
        );
        assert_eq!(
            versions(&view()),
            [r#"{"etcdserver":"3.6.14","etcdcluster":"3.4.0","storage":"3.6.0"}"#, for_peers]
        );
        assert_eq!(
            versions(&with_cluster(&pure, |cluster| cluster.version = None)),
            [
                r#"{"etcdserver":"3.6.14","etcdcluster":"not_decided","storage":"3.6.0"}"#,
                r#"{"etcdserver":"3.4.45","etcdcluster":"not_decided"}"#
            ]
        );
    }

    #[test]
    fn clients_and_peers_hear_2_3_among_etcd_2_3_members() {
        let old = with_cluster(&view(), |cluster| cluster.version = Some("2.3.0".into()));
        let old = View { personality: VersionProfile::V2_3, ..old };
        assert_eq!(versions(&old), [r#"{"etcdserver":"2.3.8","etcdcluster":"2.3.0"}"#; 2]);
    }
}
