//! Imports the v3 data, which etcd keeps in a bbolt database beside the WAL.
//!
//! The database is usually newer than the snapshot of the v2 store. So the log is replayed on the
//! v2 store up to the database's last entry, and the two are merged into a new snapshot. The rest
//! of the log is kept, and the member applies it when it starts.

use alloc::vec::Vec;

use bytes::Bytes;
use prost::Message as _;

use super::refusals;
use crate::base::error::Refusal;
use crate::base::id::ClusterId;
use crate::raft::{Conf, Entry, EntryKind, Snapshot};
use crate::state::cluster::Cluster;
use crate::state::cluster::record::WriteEffect;
use crate::state::entry::command::ClockUpdate;
use crate::state::entry::conf_change::ConfChange;
use crate::state::entry::request::EntryRequest;
use crate::state::v2::auth;
use crate::state::v2::store::{Command, KEYS_DIR, LeaderClock, Store, StoreImage, Verb};
use crate::state::v3::auth::password;
use crate::storage::dump::StateSnapshot;
use crate::storage::error::{DecodeError, corrupt};
use crate::storage::etcd::EtcdDatabaseState;

/// A summary of the imported v3 data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct V3ImportSummary {
    /// The revision of the keys. The rest of the log may raise it.
    pub revision: i64,
    /// How many keys exist.
    pub keys: usize,
    /// How many leases exist.
    pub leases: usize,
    /// How many leases had to be recreated, because keys refer to them.
    pub missing_leases: usize,
}

/// Whether an entry is a request of the v3 API.
pub(super) fn is_v3(entry: &Entry) -> bool {
    entry.kind == EntryKind::Normal
        && !entry.data.is_empty()
        && matches!(EntryRequest::decode(&entry.data), Ok(EntryRequest::V3(_)))
}

/// Whether the v2 API has keys at the end of the log.
pub(super) fn has_v2_keys(before: Option<&Snapshot>, entries: &[Entry]) -> bool {
    V2Replay::new(before).is_ok_and(|mut state| {
        for entry in entries {
            state.apply(entry);
        }
        state.store.as_image().has_children(KEYS_DIR)
    })
}

/// Merges the database and the v2 store at the same entry into a snapshot, and removes the entries
/// up to there from the log. The snapshot has no data: its state is returned separately.
///
/// # Errors
/// The database is inconsistent with the log.
pub(super) fn merge_snapshot(
    before: Option<&Snapshot>,
    entries: &mut Vec<Entry>,
    database: EtcdDatabaseState,
) -> Result<(Snapshot, StateSnapshot, V3ImportSummary), Refusal> {
    let base = before.map(|snapshot| snapshot.last).unwrap_or_default();
    // A snapshot includes at least the first entry, which is always a membership change.
    let until = database.index.max(1);
    let last = match entries.iter().find(|entry| entry.index == until) {
        Some(entry) => entry.id(),
        None if until == base.index => base,
        None => {
            let last = entries.last().map_or(base, Entry::id);
            return Err(refusals::database_mismatch(database.index, base.index, last.index));
        }
    };
    let keys = &database.v3.keys;
    let data = V3ImportSummary {
        revision: keys.revision(),
        keys: keys.len(),
        leases: keys.leases().count(),
        missing_leases: database.missing_leases,
    };
    let rest = entries.partition_point(|entry| entry.index <= until);
    let mut state =
        V2Replay::new(before).map_err(|cause| refusals::unsupported_entry(base.index, &cause))?;
    for entry in entries.drain(..rest) {
        state.apply(&entry);
    }
    let snapshot = Snapshot { last, conf: (&state.conf).into(), data: Bytes::new() };
    Ok((snapshot, StateSnapshot { store: state.store.image(), v3: Some(database.v3) }, data))
}

/// The state of the v2 API while the log is applied to it.
struct V2Replay {
    store: Store,
    cluster: Cluster,
    conf: Conf,
}

impl V2Replay {
    fn new(before: Option<&Snapshot>) -> Result<Self, DecodeError> {
        let store = match before {
            Some(snapshot) => {
                Store::from_image(StoreImage::decode(&snapshot.data).map_err(corrupt)?)
            }
            None => Store::new(),
        };
        let cluster = Cluster::from_image(store.as_image());
        let conf = before.map(|snapshot| Conf::from(&snapshot.conf)).unwrap_or_default();
        Ok(Self { store, cluster, conf })
    }

    /// Applies an entry as a running member does. v3 requests are skipped: the database has them.
    fn apply(&mut self, entry: &Entry) {
        match entry.kind {
            EntryKind::Normal if entry.data.is_empty() => {}
            EntryKind::Normal => {
                if let Ok(EntryRequest::V2(command)) = EntryRequest::decode(&entry.data) {
                    self.apply_command(&command);
                }
            }
            EntryKind::ConfChange => {
                // A rejected change has no effect, as in a running member.
                if let Ok(change) = ConfChange::decode(entry.data.clone())
                    && let Ok(applied) = self.cluster.apply_change(&change, &mut self.store)
                    && let Some(change) = applied.raft
                {
                    self.conf.apply(change);
                }
            }
        }
    }

    fn apply_command(&mut self, command: &Command) {
        if let Some(ClockUpdate::Time(time)) = command.clock_update() {
            let clock = self.store.as_image().leader_clock();
            self.store.set_leader_clock(LeaderClock { time, ..clock });
        }
        if command.verb != Verb::Put
            || self.cluster.classify_write(&command.path) != WriteEffect::Stale
        {
            self.store.apply(command);
        }
    }
}

/// Replaces a plaintext password in an entry by its hash. etcd 3.4 logs the password, and each
/// member salts it differently; Quorate logs the hash. All imported members must get the same hash,
/// so the salt is derived from the cluster ID and the entry's index, which still makes it unique.
pub(super) fn hash_password(cluster: ClusterId, entry: &mut Entry) {
    if !is_v3(entry) {
        return;
    }
    let Ok(EntryRequest::V3(mut request)) = EntryRequest::decode(&entry.data) else { return };
    if let Some(proposal) = &mut request.proposal
        && password::lacks_hash(proposal)
        && let Some(text) = password::take(proposal)
    {
        let salt = u128::from(cluster.0) << 64 | u128::from(entry.index);
        password::set_hash(proposal, &auth::password::hash(&text, salt.to_be_bytes()));
        entry.data = Bytes::from(request.encode_to_vec());
    }
}
