//! What identifies a member beyond its ID, which is a hash and can therefore occur twice.
//!
//! Members exchange this in headers that etcd ignores. It is never a key in the v2 store, where it
//! would advance the index.

use alloc::string::{String, ToString as _};

use serde::{Deserialize, Serialize};

use super::Cluster;
use super::boots::{BootHistory, KnownPeer};
pub use super::random_id::{Incarnation, Nonce};
use super::version::Version;
use crate::base::id::MemberId;
use crate::base::release::{OLDEST_PEER, below_oldest_peer};

/// What a member tells its peers about itself, in the headers of a request or a response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Introduction {
    /// The random ID of the sender's data directory.
    pub incarnation: Option<Incarnation>,
    /// The random ID of the sender's cluster, which exists once all members run Quorate.
    pub nonce: Option<Nonce>,
    /// The sender's server version, which etcd sends too. It is only set in received introductions.
    pub server: Option<Version>,
    /// The sender's release of Quorate; `None` for etcd.
    pub release: Option<Version>,
    /// The boot history of the sender's data directory, once the member is running.
    pub boots: Option<BootHistory>,
    /// The sender's record of the receiver.
    pub evidence: Option<KnownPeer>,
}

impl Introduction {
    /// Whether the sender runs a release of Quorate before `first`.
    pub(crate) fn is_before(self, first: Version) -> bool {
        self.release.is_some_and(|release| release < first)
    }

    /// Why this release does not work with the sender `from`, which may be listed in `cluster`.
    pub(crate) fn release_refusal(self, from: MemberId, cluster: &Cluster) -> Option<String> {
        let release = self.release.filter(|release| *release < OLDEST_PEER)?;
        let name = cluster.members.get(&from).map(|member| member.name.clone());
        let name = name.filter(|name| !name.is_empty()).unwrap_or_else(|| from.to_string());
        Some(below_oldest_peer(&name, release))
    }
}

/// The content of the identity file in a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The random ID of the directory, generated when it was created.
    pub incarnation: Incarnation,
    /// The boot history of the directory.
    pub boots: BootHistory,
    /// Whether the member has lost acknowledged data, and is outside the quorum until restored.
    pub behind: bool,
    /// Whether the cluster has used a [safeguard](crate::base::safeguards). The mark is never removed.
    pub has_safeguards: bool,
}
