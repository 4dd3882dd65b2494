//! Backs up a running cluster, and restores a backup as a new cluster.
//!
//! A backup is one member's applied state at one moment, after a header that identifies its origin.
//! Capturing that state is O(1). A restore writes the data directories of a new cluster, which has
//! the keys and users of the old one, but not its identity. The new IDs are derived from the backup
//! as well as from `-initial-cluster` and its token. So members of the old and the new cluster
//! never accept each other as peers, even if both flags are the same.
//!
//! ```text
//!   View ─▶ BackupWriter ─▶ file ─▶ BackupReader ─▶ restore ─▶ a data directory per member
//! ```

mod bump;
pub mod continuous;
mod etcd;
pub mod fetch;
mod file;
mod lineage;
mod location;
mod refusals;
mod restore;
pub mod retention;
mod seed;
mod snapshot;
mod source;
#[cfg(test)]
mod tests;

use alloc::string::String;
use alloc::vec::Vec;
use alloc::{format, vec};

use crate::base::http::reply;
use crate::base::http::{Method, Reply, RequestHead};
use crate::base::id::{ClusterId, LogId, MemberId};
use crate::base::time::WallTime;
use crate::base::time::rfc3339::Rfc3339;
use crate::interface::View;
use crate::storage::dump::StateSnapshot;

pub use bump::RevisionBump;
pub use etcd::{decode_etcd, decode_etcd_unverified, keep_way_back};
pub use file::{BackupError, BackupReader, BackupWriter, CHUNK_BYTES};
pub use lineage::Lineage;
pub use location::Location;
pub use refusals::{directory_in_use, exists, missing_flag, undeletable, unreadable, unwritable};
pub use restore::{RestoredMember, decode, restore};
pub use seed::{Seed, SeedCaller, SeedStep};
pub use snapshot::{SnapshotStatus, SnapshotVerifier};
pub use source::{BackupSource, DirContents};

const STORED_PATH: &str = "/quorate/backup/stored";

/// The metadata of a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupHeader {
    /// A partly random ID, which makes the IDs of a restored cluster unique to this backup.
    pub id: [u8; 16],
    /// The member that the backup was taken from.
    pub member: MemberId,
    /// The cluster of that member.
    pub cluster: ClusterId,
    /// The index of the last applied entry, and the member's term at that time.
    pub last: LogId,
    /// The index of the v2 store.
    pub store_index: u64,
    /// When the backup was taken, by the member's clock.
    pub taken: WallTime,
    /// The size of the encoded state in bytes, or of the database in a snapshot of etcd.
    pub len: u64,
}

impl BackupHeader {
    /// The header for a backup of `view`, whose encoded state has `len` bytes. `entropy` is random
    /// bytes from the platform. Returns `None` while the member has no ID.
    pub fn of(view: &View, len: usize, entropy: [u8; 32], taken: WallTime) -> Option<Self> {
        Some(Self {
            id: lineage::Lineage::of(view.cluster_id?, &view.cluster).backup_id(entropy),
            member: view.member?,
            cluster: view.cluster_id?,
            last: LogId { term: view.term, index: view.applied },
            store_index: view.store.index(),
            taken,
            len: len as u64,
        })
    }

    /// Whether this is an etcd snapshot, which names no member.
    fn is_from_etcd(&self) -> bool {
        self.member == MemberId::default()
    }

    /// The ID in hexadecimal digits.
    pub fn name(&self) -> String {
        format!("{:032x}", u128::from_be_bytes(self.id))
    }
}

impl core::fmt::Display for BackupHeader {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        let Self { member, cluster, last, store_index, taken, .. } = self;
        if self.is_from_etcd() {
            let name = self.name();
            let index = last.index;
            return write!(f, "snapshot {name} of etcd: log index {index}");
        }
        let taken = Rfc3339(taken.unix_nanos());
        write!(
            f,
            "backup {} of cluster {cluster}, taken at {taken} from member {member}: log index {}, \
             X-Etcd-Index {store_index}",
            self.name(),
            last.index
        )
    }
}

/// The HTTP headers of a response that carries a backup.
pub fn headers() -> Vec<(&'static str, String)> {
    vec![("Content-Type", "application/octet-stream".into())]
}

/// The response header that has [`describe_keys`] of a backup, which its receiver does not decode.
pub const KEYS_HEADER: &str = "x-quorate-backup-keys";

/// The response header that has the v3 revision of a backup.
pub const BACKUP_REVISION_HEADER: &str = "x-quorate-backup-revision";

/// Describes the v3 keys of a backup, such as `12 v3 keys at revision 40`.
pub fn describe_keys(state: &StateSnapshot) -> String {
    let Some(v3) = &state.v3 else { return "no v3 keys".into() };
    let (count, revision) = (v3.keys.len(), v3.keys.revision());
    format!("{count} v3 key{} at revision {revision}", if count == 1 { "" } else { "s" })
}

/// The response while this member has no ID.
pub fn no_id_response() -> Reply {
    reply::text(503, "this member has no ID yet: try again once it has joined its cluster\n")
}

/// Whether a request asks for this member's local state, without a quorum confirming it is current.
pub fn requests_local_state(request: &RequestHead) -> bool {
    has_switch(request, "local")
}

/// Whether the client of a backup will [confirm](is_confirmation) that it has stored it. Other clients
/// cannot, so their backup counts once it is sent.
pub fn announces_confirmation(request: &RequestHead) -> bool {
    has_switch(request, "confirms")
}

/// Whether a request says that a backup of this member is durable.
pub fn is_confirmation(request: &RequestHead) -> bool {
    request.method == Method::Post && request.path == STORED_PATH
}

fn has_switch(request: &RequestHead, switch: &str) -> bool {
    form_urlencoded::parse(request.query.as_bytes())
        .any(|(name, value)| name == switch && value == "true")
}

/// The response while this member is at its limit of concurrent backups.
pub fn busy_response() -> Reply {
    reply::text(503, "another backup is in progress on this member\n")
}

/// The state to back up. Auth sessions are omitted: anyone with the file could use their tokens.
pub fn state(view: &View) -> StateSnapshot {
    let mut state = view.state_snapshot();
    if let Some(v3) = &mut state.v3 {
        v3.users = v3.users.without_sessions();
    }
    state
}

/// The response to a user who may take a backup in the v2 API, but not in the v3 API.
pub fn both_apis_response() -> Reply {
    reply::message(
        401,
        "Insufficient credentials: a backup needs the role quorate-backup or root in both APIs",
    )
}
