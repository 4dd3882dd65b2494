//! What identifies a member beyond its ID, which is a hash and can therefore occur twice.
//!
//! Members exchange this in headers that etcd ignores. It is never a key in the v2 store, where it
//! would advance the index.

use serde::{Deserialize, Serialize};

use super::boots::{BootHistory, KnownPeer};
pub use super::random_id::{Incarnation, Nonce};
use super::version::Version;

/// What a member tells its peers about itself, in the headers of a request or a response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Introduction {
    /// The random ID of the sender's data directory.
    pub incarnation: Option<Incarnation>,
    /// The random ID of the sender's cluster, which exists once all members run Quorate.
    pub nonce: Option<Nonce>,
    /// The sender's server version, which etcd sends too. It is only set in received introductions.
    pub server: Option<Version>,
    /// Whether the sender can apply v3 requests.
    pub knows_v3: bool,
    /// Whether the sender's release applies the entries of the [safeguards](crate::base::safeguards).
    pub knows_safeguards: bool,
    /// The boot history of the sender's data directory, once the member is running.
    pub boots: Option<BootHistory>,
    /// The sender's record of the receiver.
    pub evidence: Option<KnownPeer>,
}

impl Introduction {
    /// Whether the sender runs the first release of Quorate, which has only the v2 API.
    pub(crate) const fn is_quorate_without_v3(self) -> bool {
        self.incarnation.is_some() && !self.knows_v3
    }

    /// Whether the sender runs a release of Quorate that skips the entries of the safeguards.
    pub(crate) const fn is_quorate_without_safeguards(self) -> bool {
        self.incarnation.is_some() && !self.knows_safeguards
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
