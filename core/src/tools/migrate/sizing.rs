//! Estimates the memory and disk that a Quorate member needs for the store of an etcd cluster.

use serde::Serialize;

use super::observation::{KeyCounts, Observation, ObservedMember};
use crate::config::store_memory_limit;
use crate::state::v3::keyspace::{deletion_reserve, estimate_size};

/// What a row of etcd's database takes besides key and value: the element's header, the revision,
/// and the protobuf fields. In bytes.
const ROW_OVERHEAD: u64 = 48;
/// A member warns once its store is above this share of a limit, in percent.
const HEADROOM_PERCENT: u64 = 80;
/// The memory for the log and the clients of a member with an empty store, in bytes.
const MIN_MEMORY: u64 = 256 << 20;
/// The disk space for the log since the last two checkpoints and for its next file, in bytes.
const LOG_BYTES: u64 = 256 << 20;

/// The size of the store in Quorate, and the resources that each member needs for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Sizing {
    /// Whether a Quorate member has reported the size. Otherwise it is estimated.
    pub is_measured: bool,
    /// The current keys, if they were counted.
    pub keys: Option<u64>,
    /// The size that counts towards the quota, with the history, in bytes.
    pub store_bytes: u64,
    /// What counts towards the memory limit, in bytes: the index, and a reserve for deletions.
    pub index_bytes: u64,
    /// The least memory of the machine or container with which the store has room to grow.
    pub memory_bytes: u64,
    /// The free disk space, in bytes. It includes one database in transit from or to etcd.
    pub disk_bytes: u64,
}

impl Sizing {
    pub(super) fn of(observation: &Observation) -> Option<Self> {
        let statuses = observation.members.iter().filter_map(|member| member.status.as_ref().ok());
        let bytes = |size: i64| u64::try_from(size).unwrap_or(0);
        let file = statuses.clone().map(|status| bytes(status.db_size)).max()?;
        // A learner may not have its data yet.
        let voters = observation.members.iter().filter(|member| !member.listed.is_learner);
        let measured = voters.filter_map(ObservedMember::capacity);
        let measured = measured.filter_map(|store| Some((store.bytes, store.memory_bytes?))).max();
        let (store_bytes, index_bytes) = match measured {
            Some(measured) => measured,
            None => {
                let in_use = statuses.map(|status| bytes(status.db_size_in_use)).max()?;
                let revisions =
                    observation.common_revision()? - observation.compact_revision().max(1);
                estimate(observation.keys?, bytes(revisions), in_use)
            }
        };
        let share = store_memory_limit(100) * HEADROOM_PERCENT / 100;
        Some(Self {
            is_measured: measured.is_some(),
            keys: observation.keys.map(|keys| keys.current),
            store_bytes,
            index_bytes,
            memory_bytes: (index_bytes / share).saturating_mul(100).max(MIN_MEMORY),
            // Segments hold up to 30 % of garbage before they are rewritten.
            disk_bytes: (store_bytes / 70)
                .saturating_mul(100)
                .saturating_add(file)
                .saturating_add(LOG_BYTES),
        })
    }
}

/// Returns the size of the store and of its index, without reading the store. Each of the
/// `revisions` since the last compaction is taken to have changed one key, as in Kubernetes, unless
/// more keys than that have appeared.
fn estimate(keys: KeyCounts, revisions: u64, database_bytes: u64) -> (u64, u64) {
    let changes = revisions.max(keys.current.saturating_sub(keys.at_compaction));
    let versions = keys.at_compaction.saturating_add(changes).min(database_bytes / ROW_OVERHEAD);
    let row = database_bytes.checked_div(versions).unwrap_or(0);
    let value_len = row.saturating_sub(ROW_OVERHEAD.saturating_add(keys.key_len));
    let (store, index) = estimate_size(versions, keys.key_len, value_len, keys.leases);
    let (live, _) = estimate_size(keys.current, keys.key_len, value_len, 0);
    (store, index.saturating_add(deletion_reserve(index.min(live))))
}
