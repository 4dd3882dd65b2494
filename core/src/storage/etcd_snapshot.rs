//! Converts between the replicated state and a Raft snapshot of etcd 3.5 to 3.7: a dump of the v2
//! store, and a database.
//!
//! Source: `applySnapshot` and `createMergedSnapshotMessage` in etcd's `server/etcdserver`.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::dump::{StateSnapshot, V3State};
use super::error::DecodeError;
use super::etcd;
use super::etcd_db::{DatabaseContents, DatabaseFile, DowngradeRecord};
use crate::base::id::MemberId;
use crate::base::units::format_bytes;
use crate::proto::bbolt::read::declared_size;
use crate::raft::ConfState;
use crate::state::cluster::Cluster;
use crate::state::cluster::json::{Attributes, RaftAttributes};
use crate::state::cluster::record::{
    REMOVED_DIR, VERSION_KEY, attributes_path, raft_attributes_path,
};
use crate::state::cluster::version::{FIRST_UNSUPPORTED, Version};
use crate::state::v2::store::{LeaderClock, Store, StoreImage};

const V3_4: Version = Version::new(3, 4, 0);
const V3_5: Version = Version::new(3, 5, 0);
/// From this release on, the database has the members, and the dump must have no keys.
const V3_6: Version = Version::new(3, 6, 0);

/// A snapshot from etcd, without its database.
#[derive(Clone, Debug)]
pub(crate) struct ReceivedSnapshot {
    /// The last entry that the snapshot covers.
    pub(crate) index: u64,
    pub(crate) dump: Bytes,
    /// The release of the leader.
    pub(crate) sender: Version,
    /// `-quota-backend-bytes`, if there is a limit.
    pub(crate) quota: Option<u64>,
    /// The bytes that the store may take on the heap, if the memory is known.
    pub(crate) heap_limit: Option<u64>,
}

/// Why a snapshot from etcd cannot be installed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum ConversionError {
    /// The snapshot is unusable for this reason. The leader's next one may be intact.
    #[error("{0}")]
    Unusable(String),
    #[error("the etcd cluster has v3 data, and version {0}")]
    UnsupportedVersion(Version),
    #[error(
        "the store takes {}, but -quota-backend-bytes allows {}",
        format_bytes(*.bytes),
        format_bytes(*.quota)
    )]
    ExceedsQuota { bytes: u64, quota: u64 },
    #[error("its keys need more than the {} of memory that the store may take", format_bytes(*.limit))]
    ExceedsHeap { limit: u64 },
}

impl From<DecodeError> for ConversionError {
    /// A later format is refused by its version, before the keys are read.
    fn from(cause: DecodeError) -> Self {
        Self::Unusable(format!("its database is damaged: {cause}"))
    }
}

/// Whether this release can convert the snapshots of an etcd with this version.
pub(crate) fn is_supported(server: Version) -> bool {
    (V3_5..FIRST_UNSUPPORTED).contains(&server)
}

impl ReceivedSnapshot {
    /// Builds the state. Long values stay in `database`. This takes time linear in its records.
    pub(crate) fn into_state(self, database: &Bytes) -> Result<StateSnapshot, ConversionError> {
        let len = database.len() as u64;
        if let Some(size) = declared_size(database).filter(|size| *size > len) {
            let cause = format!("its database is truncated: it has {len} of {size} bytes");
            return Err(ConversionError::Unusable(cause));
        }
        let mut store = self.read_store(database)?;
        let version = version_of(&Cluster::from_image(store.as_image()));
        if let Some(newest) =
            version.max(etcd::storage_version(database)).filter(|it| *it >= FIRST_UNSUPPORTED)
        {
            return Err(ConversionError::UnsupportedVersion(newest));
        }
        let v2_bytes = store.as_image().bytes();
        let found = etcd::read_exact(database, |heap| match self.heap_limit {
            Some(limit) if v2_bytes + heap > limit => Err(ConversionError::ExceedsHeap { limit }),
            _ => Ok(()),
        })?;
        if version < Some(V3_5) && !found.has_v3_data() {
            return Ok(StateSnapshot { store: store.image(), v3: None });
        }
        // A lower version is provisional: it holds until all members of a new cluster have started.
        if version == Some(V3_4) {
            return Err(ConversionError::UnsupportedVersion(V3_4));
        }
        // That happens while a restarted leader replays its log. A lower index is harmless: old
        // releases advance it only for entries that change the database.
        if found.index > self.index {
            return Err(ConversionError::Unusable(format!(
                "its database has the entries up to {}, but the snapshot ends at {}",
                found.index, self.index
            )));
        }
        let bytes = v2_bytes + found.v3.keys.bytes() + found.v3.keys.lease_bytes();
        if let Some(quota) = self.quota.filter(|quota| bytes > *quota) {
            return Err(ConversionError::ExceedsQuota { bytes, quota });
        }
        store.set_downgrade_target(etcd::downgrade_target(database).as_deref());
        Ok(StateSnapshot { store: store.image(), v3: Some(found.v3) })
    }

    fn read_store(&self, database: &Bytes) -> Result<Store, ConversionError> {
        if self.sender >= V3_6 {
            let version = etcd::cluster_version(database);
            return Ok(store_of(&Cluster { version, ..etcd::read_members(database)? }));
        }
        let image = StoreImage::decode(&self.dump).map_err(|cause| {
            ConversionError::Unusable(format!("its v2 store is damaged: {cause}"))
        })?;
        Ok(without_private_fields(image))
    }
}

/// Converts a database of etcd 3.6, and writes it again for a follower. Only for the fuzzer.
pub fn relay(database: &Bytes) -> Option<(StateSnapshot, Bytes)> {
    let (dump, quota, heap_limit) = Default::default();
    let snapshot = ReceivedSnapshot { index: u64::MAX, dump, sender: V3_6, quota, heap_limit };
    let state = snapshot.into_state(database).ok()?;
    let V3State { keys, users, alarms } = state.v3.clone()?;
    let cluster = Cluster::from_image(&state.store).into();
    let contents = DatabaseContents { keys, users, alarms: alarms.into(), cluster, index: 1 };
    let file = compute_layout(&contents, 1, &ConfState::default(), state.store.downgrade_target());
    Some((state, file.write().collect::<Vec<_>>().concat().into()))
}

/// Encodes the dump for a follower that runs etcd.
pub(crate) fn encode_dump(store: StoreImage, cluster: &Cluster) -> Bytes {
    let has_v2_api = version_of(cluster) < Some(V3_6);
    let store = if has_v2_api { without_private_fields(store) } else { store_of(cluster) };
    store.as_image().encode()
}

/// Computes the layout of the database for a follower that runs etcd. `term` is that of the last
/// applied entry.
pub(crate) fn compute_layout(
    contents: &DatabaseContents,
    term: u64,
    conf: &ConfState,
    downgrade_target: Option<&str>,
) -> DatabaseFile {
    let target = downgrade_target.unwrap_or_default().into();
    let downgrade = DowngradeRecord { target, enabled: downgrade_target.is_some() };
    let row = |key: &str, value: &[u8]| (key.as_bytes().to_vec(), value.to_vec());
    // etcd 3.5 has no storage version, and 3.6 infers that release from its absence.
    let storage_version = version_of(&contents.cluster).filter(|version| *version >= V3_6);
    contents.compute_follower_layout(|bucket| match bucket {
        "cluster" => [row("downgrade", &serde_json::to_vec(&downgrade).unwrap_or_default())].into(),
        "meta" => {
            let storage =
                storage_version.map(|it| row("storageVersion", it.to_string().as_bytes()));
            let raft = [row("term", &term.to_be_bytes()), row("confState", &encode_conf(conf))];
            raft.into_iter().chain(storage).collect()
        }
        _ => Vec::new(),
    })
}

fn encode_conf(conf: &ConfState) -> Vec<u8> {
    let field = |name: &str, ids: &[MemberId]| {
        let ids: Vec<_> = ids.iter().map(|id| id.0.to_string()).collect();
        if ids.is_empty() { String::new() } else { format!(r#""{name}":[{}],"#, ids.join(",")) }
    };
    let [voters, learners] = [field("voters", &conf.voters), field("learners", &conf.learners)];
    format!(r#"{{{voters}{learners}"auto_leave":false}}"#).into()
}

fn version_of(cluster: &Cluster) -> Option<Version> {
    cluster.version.as_deref().and_then(Version::parse).map(Version::without_patch)
}

fn without_private_fields(image: StoreImage) -> Store {
    let mut store = Store::from_image(image);
    store.set_identity(Bytes::new());
    store.set_leader_clock(LeaderClock::default());
    store
}

/// Builds a v2 store that has only the records of `cluster`. Its index depends on nothing else.
pub(crate) fn store_of(cluster: &Cluster) -> Store {
    let members = cluster.iter().cloned().flat_map(|member| {
        let raft = RaftAttributes { peer_urls: member.peer_urls, learner: member.learner };
        // Written even if they are empty, so that the index does not depend on who has published.
        let published = Attributes { name: member.name, client_urls: member.client_urls };
        [
            (raft_attributes_path(member.id), raft.encode()),
            (attributes_path(member.id), published.encode()),
        ]
    });
    let removed = cluster.removed.iter().map(|id| (format!("{REMOVED_DIR}/{id}"), "".into()));
    let version = cluster.version.clone().map(|version| (VERSION_KEY.into(), version));
    let mut store = Store::new();
    for (path, value) in members.chain(removed).chain(version) {
        // The paths are distinct, so no write fails.
        let _ = store.create(&path, Some(value.as_bytes()), None);
    }
    store
}

#[cfg(test)]
mod tests;
