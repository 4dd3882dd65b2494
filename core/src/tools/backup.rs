//! Backups of a running cluster, and new clusters made from them.
//!
//! A backup is what one member has applied at one moment: a dump of its store, and a head that says
//! where it comes from. Taking it is O(1). A restore writes the data directories of a new cluster,
//! which has the keys and users of the old one, but not its identity. Its IDs are derived from the
//! backup, as well as from the list and the token. So members of the old and the new cluster never
//! take each other for their own, even if list and token are the same.
//!
//! ```text
//!   view ─▶ Head ─▶ pieces ─▶ file ─▶ Reader ─▶ restore ─▶ a directory of each member
//! ```

mod bump;
mod etcd;
pub mod fetch;
mod file;
mod refusals;
mod restore;
#[cfg(test)]
mod tests;

use alloc::string::String;
use alloc::vec::Vec;
use alloc::{format, vec};

use crate::base::http::reply;
use crate::base::http::{Reply, RequestHead as Request};
use crate::base::id::{ClusterId, LogId, MemberId};
use crate::base::time::WallTime;
use crate::base::time::rfc3339::Rfc3339;
use crate::interface::View;
use crate::storage::dump::StateSnapshot;

pub use bump::RevisionBump;
pub use etcd::{decode_etcd, decode_etcd_unbumped, read_etcd};
pub use file::{BackupError, BackupReader, BackupWriter, CHUNK_BYTES};
pub use refusals::{exists, missing_flag, unreadable, unwritable};
pub use restore::{RestoredMember, decode, restore, restore_bumped, restore_state};

/// The description of a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupHeader {
    /// A random ID. It tells what was made from this backup from everything else.
    pub id: [u8; 16],
    /// The member that gave it.
    pub member: MemberId,
    /// The cluster of that member.
    pub cluster: ClusterId,
    /// The index of the last applied entry, and the member's term at that time.
    pub last: LogId,
    /// The index of the store.
    pub store_index: u64,
    /// When it was taken, by the clock of the member.
    pub taken: WallTime,
    /// Bytes of the dump.
    pub len: u64,
}

impl BackupHeader {
    /// The head of a backup of `view`, whose dump has `len` bytes. `entropy` is random bytes from
    /// the platform. Returns `None` as long as the member has no ID.
    pub fn of(view: &View, len: usize, entropy: [u8; 32], taken: WallTime) -> Option<Self> {
        let mut id = [0; 16];
        id.copy_from_slice(&entropy[..16]);
        Some(Self {
            id,
            member: view.member?,
            cluster: view.cluster_id?,
            last: LogId { term: view.term, index: view.applied },
            store_index: view.store.index(),
            taken,
            len: len as u64,
        })
    }

    /// Whether it describes a snapshot of etcd, which names no member.
    fn is_from_etcd(&self) -> bool {
        self.member == MemberId::default()
    }

    /// The ID in hexadecimal digits.
    pub fn name(&self) -> String {
        format!("{:032x}", u128::from_be_bytes(self.id))
    }
}

impl core::fmt::Display for BackupHeader {
    /// One line for people.
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        let Self { member, cluster, last, store_index, taken, .. } = self;
        if self.is_from_etcd() {
            let (name, index) = (self.name(), last.index);
            return write!(f, "snapshot {name} of etcd: v3 keys, and all entries up to {index}");
        }
        let taken = Rfc3339(taken.unix_nanos());
        write!(
            f,
            "backup {} of cluster {cluster}, taken at {taken} from member {member}: all entries \
             up to {}, X-Etcd-Index {store_index}",
            self.name(),
            last.index
        )
    }
}

/// The headers of a reply that is a backup.
pub fn headers() -> Vec<(&'static str, String)> {
    vec![("Content-Type", "application/octet-stream".into())]
}

/// The reply while this member has no ID.
pub fn no_id_response() -> Reply {
    reply::text(503, "this member has no ID yet: try again once it has joined its cluster\n")
}

/// The reply if the store cannot be encoded.
pub fn encode_error_response() -> Reply {
    reply::text(500, "this member could not encode its store\n")
}

/// Whether a request wants what this member has, without asking the others whether that is all.
pub fn is_local(request: &Request) -> bool {
    form_urlencoded::parse(request.query.as_bytes())
        .any(|(name, value)| name == "local" && value == "true")
}

/// The reply while this member is taking as many backups as it can.
pub fn busy_response() -> Reply {
    reply::text(503, "another backup is being taken from this member\n")
}

/// What a backup of `view` holds. Logins are left out: a reader of the file could use their tokens.
pub fn state(view: &View) -> StateSnapshot {
    let mut state = view.dump();
    if let Some(v3) = &mut state.v3 {
        v3.users = v3.users.without_sessions();
    }
    state
}

/// The reply to a root of the v2 API who is not root in the v3 API.
pub fn both_roots_response() -> Reply {
    reply::message(401, "Insufficient credentials: a backup needs the role root in both APIs")
}
