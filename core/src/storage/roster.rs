//! The file that lists the peers that can repair a member whose log and snapshots are unreadable.
//!
//! It exists only while the member has peers, and all of them run Quorate. It may be outdated.

use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::disk::{AtomicWrite, DiskOps, SmallFile};
use crate::base::id::LogOwner;
use crate::base::member::Member;
use crate::base::peer_secret::SecretHash;
use crate::state::cluster::identity::{Incarnation, Nonce};
use crate::state::cluster::json;

pub(crate) const PATH: &str = "quorate/roster";

pub(crate) const FILE: SmallFile = SmallFile { path: PATH, magic: b"QUORRSTR", version: 1 };

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Roster {
    pub(crate) owner: LogOwner,
    pub(crate) nonce: Nonce,
    /// The value of `-wal-dir`. A reset must not delete the log in another directory.
    pub(crate) wal_dir: Option<String>,
    /// Whether damaged data was discarded, and the leader has not restored it yet.
    pub(crate) is_reset: bool,
    /// The members, in the JSON of `GET /members`.
    pub(crate) members: String,
    /// The index of an entry after which these were the members. Releases before 0.4.0 write none.
    #[serde(default)]
    pub(crate) members_index: u64,
    /// The part of the identity file that no peer can restore. Releases before 0.4.0 write none.
    #[serde(default)]
    pub(crate) incarnation: Option<Incarnation>,
    #[serde(default)]
    pub(crate) is_marked_migrating: bool,
    /// The hash of the peer secret, if callers must show that.
    #[serde(default)]
    pub(crate) required_secret: Option<SecretHash>,
}

impl Roster {
    pub(crate) fn decode(file: &[u8]) -> Option<Self> {
        serde_json::from_slice(FILE.decode(file).ok()?).ok()
    }

    pub(crate) fn members(&self) -> Vec<Member> {
        json::decode_members(self.members.as_bytes()).unwrap_or_default()
    }

    pub(crate) fn write(&self, ops: &mut DiskOps) -> AtomicWrite {
        FILE.write(&serde_json::to_vec(self).expect("a roster is always serializable"), ops)
    }
}
