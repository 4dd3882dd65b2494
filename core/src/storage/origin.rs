//! The file that records how a data directory got its cluster, and under which flags.
//!
//! The log cannot hold these facts, because they differ between members. The file is optional:
//! earlier releases, restores and imports write none.

use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::disk::{AtomicWrite, DiskOps, SmallFile};
use crate::base::failure::Failure;
use crate::base::url::Url;

pub(crate) const PATH: &str = "quorate/origin";

const FILE: SmallFile = SmallFile { path: PATH, magic: b"QUORORGN", version: 1 };

/// The content of the file. The default stands for a missing file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClusterOrigin {
    pub(crate) kind: OriginKind,
    /// The flags of the start that created the log.
    pub(crate) first_flags: Option<MemberFlags>,
    /// The peer URLs in the flags of the last start that had any. Releases before 0.10 record none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) peer_url_flag: Option<PeerUrlFlag>,
}

/// The peer URLs in the flags of a start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PeerUrlFlag {
    pub(crate) urls: Vec<Url>,
    /// Whether a start has changed them, and the cluster has not followed yet.
    pub(crate) is_pending: bool,
}

/// How the directory got its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum OriginKind {
    /// By a join, a restore or an import, or under an earlier release.
    #[default]
    Other,
    /// The member formed an empty cluster, from a list of `founders` members.
    Formed { founders: usize },
    /// The member formed a cluster, and then found an earlier one with the same ID.
    Duplicate(DuplicateCluster),
    /// By `-force-new-cluster`. `is_flag_left` until the first start without the flag.
    Forced { is_flag_left: bool },
}

/// The flags that distinguish the members of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MemberFlags {
    pub(crate) name: String,
    pub(crate) peer_urls: String,
}

/// Two clusters with the same ID, as the operator sees them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DuplicateCluster {
    pub(crate) id: String,
    pub(crate) earlier_members: String,
    pub(crate) local_members: String,
}

impl ClusterOrigin {
    pub(crate) fn decode(file: &[u8]) -> Result<Self, Failure> {
        serde_json::from_slice(FILE.decode(file)?).map_err(|_| FILE.damage())
    }

    pub(crate) fn write(&self, ops: &mut DiskOps) -> AtomicWrite {
        FILE.write(&serde_json::to_vec(self).expect("an origin is always serializable"), ops)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_is_read_and_damage_is_detected() {
        let file = FILE.encode(
            br#"{"kind":{"Formed":{"founders":1}},"first_flags":{"name":"a","peer_urls":"u"}}"#,
        );
        let first_flags = Some(MemberFlags { name: "a".into(), peer_urls: "u".into() });
        let expected = ClusterOrigin {
            kind: OriginKind::Formed { founders: 1 },
            first_flags,
            peer_url_flag: None,
        };
        assert_eq!(ClusterOrigin::decode(&file), Ok(expected));
        assert!(ClusterOrigin::decode(&file[1..]).unwrap_err().is_damage());
    }
}
