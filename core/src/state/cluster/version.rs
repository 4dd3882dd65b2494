//! The etcd versions that Quorate supports, and the versions that a member reports as its own.

use alloc::format;
use alloc::string::String;

pub use crate::base::version::Version;
use crate::raft::EtcdRelease;

/// What members report as the cluster's version before one is decided.
pub const NOT_DECIDED: &str = "not_decided";

/// The etcd release whose behavior clients get, and the version that they hear. It has no suffix,
/// because some clients parse only digits and dots. Peers hear a [`VersionProfile`] instead.
pub const ETCD_RELEASE: Version = Version::new(3, 6, 14);

/// The first etcd release without the v2 API. Its members exit when they apply a v2 write.
const FIRST_WITHOUT_V2: Version = Version::new(3, 6, 0);

/// The first etcd release with which Quorate cannot share v3 data.
pub(crate) const FIRST_UNSUPPORTED: Version = Version::new(3, 8, 0);

/// The version of a member that reports none.
pub(crate) const DEFAULT_VERSION: Version = Version::new(2, 0, 0);

impl Version {
    /// Explains why etcd of this version cannot share a cluster with Quorate; `None` if it can.
    pub(crate) fn incompatibility(self) -> Option<String> {
        (self >= FIRST_WITHOUT_V2).then(|| {
            format!(
                "it runs etcd {self}, but etcd {}.{} and later has no v2 API, and would exit at \
                 the first write. Run etcd 3.4 or Quorate there",
                FIRST_WITHOUT_V2.major, FIRST_WITHOUT_V2.minor
            )
        })
    }

    /// Like [`incompatibility`](Self::incompatibility), for a cluster that migrates with v3 data.
    pub(crate) fn migration_incompatibility(self) -> Option<String> {
        let remedy = if self < VersionProfile::V3_5.cluster {
            "Upgrade it to etcd 3.5 first, or stop the cluster and use `quorate import`"
        } else if self >= FIRST_UNSUPPORTED {
            "Stop the cluster and use `quorate import`"
        } else {
            return None;
        };
        Some(format!(
            "it runs etcd {self}, but Quorate shares v3 data only with etcd 3.5 to 3.7. {remedy}"
        ))
    }
}

/// The versions that a member reports to its peers. All members of a cluster use the same profile,
/// because none fits both etcd 2.3 and 3.4.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VersionProfile {
    /// The version of the server.
    pub server: Version,
    /// The version of a cluster of such servers.
    pub cluster: Version,
    /// The lowest cluster version that such a server supports.
    pub min_cluster: Version,
}

impl VersionProfile {
    /// The profile among etcd 3.4 members, and if all members run Quorate.
    ///
    /// Reporting more would lead to a cluster version that etcd 3.4 and earlier releases of Quorate
    /// refuse.
    pub const V3_4: Self = Self {
        server: Version::new(3, 4, 45),
        cluster: Version::new(3, 4, 0),
        min_cluster: Version::new(3, 0, 0),
    };

    /// The profile while a cluster migrates from etcd 3.5. The patch is the one whose rules apply.
    pub const V3_5: Self =
        Self { server: Version::new(3, 5, 33), cluster: Version::new(3, 5, 0), ..Self::V3_4 };

    /// The profile while a cluster migrates from etcd 3.6.
    pub const V3_6: Self =
        Self { server: Version::new(3, 6, 14), cluster: FIRST_WITHOUT_V2, ..Self::V3_4 };

    /// The profile while a cluster migrates from etcd 3.7.
    pub(crate) const V3_7: Self =
        Self { server: Version::new(3, 7, 1), cluster: Version::new(3, 7, 0), ..Self::V3_4 };

    /// The profile among etcd 2.3 members.
    pub const V2_3: Self = Self {
        server: Version::new(2, 3, 8),
        cluster: Version::new(2, 3, 0),
        min_cluster: Version::new(2, 2, 0),
    };

    /// The profile while the peers' versions are unknown. Both releases accept it.
    pub(crate) const UNDECIDED: Self = Self { min_cluster: Self::V2_3.min_cluster, ..Self::V3_4 };

    /// The profile among etcd members of this release.
    pub const fn among(release: EtcdRelease) -> Self {
        match release {
            EtcdRelease::V2_3 => Self::V2_3,
            EtcdRelease::V3_4 => Self::V3_4,
        }
    }

    /// The profile of a migrating member among etcd of this version.
    pub(crate) fn migrating(version: Version) -> Self {
        [Self::V3_7, Self::V3_6].into_iter().find(|it| version >= it.cluster).unwrap_or(Self::V3_5)
    }

    /// Whether a peer that reports these versions is compatible. Patch numbers are ignored.
    pub fn accepts(&self, server: Version, min_cluster: Version) -> bool {
        let is_migrating = self.cluster >= Self::V3_5.cluster;
        server < if is_migrating { FIRST_UNSUPPORTED } else { FIRST_WITHOUT_V2 }
            && server.without_patch() >= self.min_cluster.without_patch()
            && min_cluster.without_patch() <= self.server.without_patch()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString as _;

    #[test]
    fn version_is_parsed_from_three_numbers() {
        assert_eq!(Version::parse("3.4.23"), Some(Version::new(3, 4, 23)));
        assert_eq!(Version::parse("2.1.0-alpha.0+git"), Some(Version::new(2, 1, 0)));
        for bad in ["", "3", "3.4", "3.4.", "3.4.x", "3.4.5.6", "v3.4.5", "+3.4.5", "3.-4.5"] {
            assert_eq!(Version::parse(bad), None, "{bad}");
        }
        assert_eq!(Version::new(3, 4, 0).to_string(), "3.4.0");
    }

    #[test]
    fn etcd_without_the_v2_api_is_refused_by_its_version() {
        for fits in ["2.3.8", "3.4.23", "3.5.99"] {
            assert_eq!(Version::parse(fits).unwrap().incompatibility(), None, "{fits}");
        }
        for unfit in ["3.6.0", "3.6.0-rc.1", "3.7.2", "4.0.0"] {
            let version = Version::parse(unfit).unwrap();
            let cause = version.incompatibility().expect(unfit);
            assert!(cause.contains(&format!("etcd {version}")), "{cause}");
        }
    }

    #[test]
    fn version_profiles_accept_the_same_peers_as_etcd() {
        let accepts = |server, min| {
            let parse = |text| Version::parse(text).unwrap_or(DEFAULT_VERSION);
            VersionProfile::V3_4.accepts(parse(server), parse(min))
        };
        assert!(accepts("3.0.0", "3.0.0"));
        assert!(accepts("3.5.9", "3.4.99"));
        assert!(!accepts("2.3.8", "2.2.0"));
        assert!(!accepts("3.4.0", "3.5.0"));
        assert!(!accepts("3.6.0", "3.0.0"));
        assert!(!accepts("", ""));
        assert!(!VersionProfile::V2_3.accepts(DEFAULT_VERSION, DEFAULT_VERSION));
        assert!(VersionProfile::V2_3.accepts(Version::new(2, 2, 0), Version::new(2, 3, 0)));
        let both = VersionProfile::UNDECIDED;
        for other in [VersionProfile::V2_3, VersionProfile::V3_4, both] {
            assert!(both.accepts(other.server, other.min_cluster));
            assert!(other.accepts(both.server, both.min_cluster));
        }
        let patched = VersionProfile { min_cluster: Version::new(3, 0, 5), ..VersionProfile::V3_4 };
        assert!(patched.accepts(Version::new(3, 0, 4), Version::new(3, 0, 0)));
    }
}
