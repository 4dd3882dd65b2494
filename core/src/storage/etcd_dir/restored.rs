//! Recognizes a directory that is fresh from `etcdutl snapshot restore`, and names its cluster.
//!
//! Source: `snapshot/v3_snapshot.go` of etcdctl 3.4, and of etcdutl 3.5 to 3.7.

use sha2::{Digest as _, Sha256};

use super::log::EtcdLog;
use crate::base::id::{ClusterId, LogId};
use crate::base::safeguards::Safeguards;
use crate::raft::EntryKind;
use crate::state::v2::store::{Store, StoreImage};
use crate::storage::dump::StateSnapshot;
use crate::storage::etcd::EtcdDatabaseState;

impl EtcdLog {
    /// Whether the log has only what a restore writes: one committed entry for each member, a vote
    /// in term 1, and a snapshot of those entries. Any election would have raised the term.
    pub(super) fn is_fresh_from_restore(&self) -> bool {
        let last = LogId { term: 1, index: self.entries.len() as u64 };
        let hard = self.hard_state;
        (hard.term, hard.commit) == (last.term, last.index)
            && hard.vote.is_some()
            && self.entries.last().is_some_and(|entry| entry.id() == last)
            && self.entries.iter().all(|entry| entry.kind == EntryKind::ConfChange)
            && self.snapshots.last() == Some(&last)
            && self.torn_tail.is_none()
    }
}

/// Makes the restored cluster raise its revisions before it serves, unless `etcdutl` has done so.
///
/// A compaction at the current revision is no evidence of that: routine maintenance leaves one too.
pub(super) fn mark_raise(state: &mut StateSnapshot, is_bumped: bool) {
    let raised_at = state.store.safeguards().raised_at;
    let mut store = Store::from_image(state.store.clone());
    store.set_safeguards(Safeguards {
        is_raise_pending: !is_bumped,
        raised_at,
        ..Safeguards::default()
    });
    state.store = store.image();
}

/// The ID of a restored cluster, derived from the ID that etcd's tool chose and from the data.
///
/// etcd's ID depends only on the member list and the token, and its log equals that of a new
/// cluster. So the restored members would accept a member of the old cluster, one that was restored
/// from another snapshot, and one that starts empty. Each of those would serve other keys.
pub(super) fn cluster_id(etcd_id: ClusterId, database: &EtcdDatabaseState) -> ClusterId {
    let data = &database.v3;
    let keys = data.keys.hash_kv(0).map_or(0, |keys| keys.hash);
    let digest = Sha256::new()
        .chain_update(etcd_id.0.to_be_bytes())
        .chain_update(data.keys.revision().to_be_bytes())
        .chain_update(keys.to_be_bytes())
        .chain_update(data.users.revision().to_be_bytes())
        // Releases without the raise have converted the same directory to another state.
        .chain_update(if database.is_bumped { "" } else { "raised" })
        .finalize();
    ClusterId(digest.first_chunk().copied().map_or(0, u64::from_be_bytes))
}

/// The ID of a restored cluster that also has v2 data. Two snapshots may differ only in that.
pub(super) fn with_v2_store(id: ClusterId, store: &StoreImage) -> ClusterId {
    let digest =
        Sha256::new().chain_update(id.0.to_be_bytes()).chain_update(store.index().to_be_bytes());
    ClusterId(digest.finalize().first_chunk().copied().map_or(0, u64::from_be_bytes))
}
