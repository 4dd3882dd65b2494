//! The data of the v3 API, which etcd keeps in a database beside the log.
//!
//! The database is usually newer than the snapshot of the v2 store. So the v2 store is brought forward
//! by the log, up to the last entry that the database has, and both together make a new snapshot. The
//! rest of the log stays, and the member applies it when it starts.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use prost::Message as _;

use super::refusals;
use crate::auth;
use crate::base::error::Refusal;
use crate::base::id::ClusterId;
use crate::cluster::Cluster;
use crate::cluster::record::Meaning;
use crate::entry::command::ClockNews;
use crate::entry::conf_change::ConfChange;
use crate::entry::request::Request;
use crate::raft::{Conf, Entry, EntryKind, Snapshot};
use crate::storage::dump::Dump;
use crate::storage::etcd::Found;
use crate::store::{Command, Image, Store, Verb};
use crate::users::password;

/// What was imported for the v3 API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct V3Data {
    /// The revision of the keys. The rest of the log may raise it.
    pub revision: i64,
    /// How many keys exist.
    pub keys: usize,
    /// How many leases exist.
    pub leases: usize,
    /// How many leases had to be made up, because keys name them.
    pub missing_leases: usize,
}

/// Whether an entry is a request of the v3 API.
pub(super) fn is_v3(entry: &Entry) -> bool {
    entry.kind == EntryKind::Normal
        && !entry.data.is_empty()
        && matches!(Request::decode(&entry.data), Ok(Request::V3(_)))
}

/// Makes a snapshot of the database and of the v2 store at the same entry. Removes the entries up to
/// there from the log. The snapshot has no data: its state is returned beside it.
///
/// # Errors
/// The database does not fit the log.
pub(super) fn join(
    cluster: ClusterId,
    before: Option<&Snapshot>,
    entries: &mut Vec<Entry>,
    found: Found,
) -> Result<(Snapshot, Dump, V3Data), Refusal> {
    let base = before.map(|snapshot| snapshot.last).unwrap_or_default();
    // No snapshot ends before the first entry, which is always a change of the members.
    let until = found.index.max(1);
    let last = match entries.iter().find(|entry| entry.index == until) {
        Some(entry) => entry.id(),
        None if until == base.index => base,
        None => {
            let last = entries.last().map_or(base, Entry::id);
            return Err(refusals::apart(found.index, base.index, last.index));
        }
    };
    let keys = &found.v3.keys;
    let data = V3Data {
        revision: keys.revision(),
        keys: keys.len(),
        leases: keys.leases().count(),
        missing_leases: found.missing_leases,
    };
    let rest = entries.partition_point(|entry| entry.index <= until);
    let mut state = Applied::new(before).map_err(|cause| refusals::foreign(base.index, &cause))?;
    entries.drain(..rest).for_each(|entry| state.apply(&entry));
    entries.iter_mut().for_each(|entry| hash_password(cluster, entry));
    let snapshot = Snapshot { last, conf: (&state.conf).into(), data: Bytes::new() };
    Ok((snapshot, Dump { store: state.store.image(), v3: Some(found.v3) }, data))
}

/// The state of the v2 API while the log is applied to it.
struct Applied {
    store: Store,
    cluster: Cluster,
    conf: Conf,
}

impl Applied {
    fn new(before: Option<&Snapshot>) -> Result<Self, String> {
        let store = match before {
            Some(snapshot) => Store::from_image(Image::decode(&snapshot.data)?),
            None => Store::new(),
        };
        let cluster = Cluster::from_image(store.as_image());
        let conf = before.map(|snapshot| Conf::from(&snapshot.conf)).unwrap_or_default();
        Ok(Self { store, cluster, conf })
    }

    /// Applies an entry as a running member does. Requests of the v3 API are in the database.
    fn apply(&mut self, entry: &Entry) {
        match entry.kind {
            EntryKind::Normal if entry.data.is_empty() => {}
            EntryKind::Normal => {
                if let Ok(Request::V2(command)) = Request::decode(&entry.data) {
                    self.command(&command);
                }
            }
            EntryKind::ConfChange => {
                let change = ConfChange::decode(entry.data.clone()).ok();
                // A refused change has no effect, here as when it is applied.
                let carried = change.map(|change| self.cluster.carry_out(&change, &mut self.store));
                if let Some(Ok(carried)) = carried {
                    carried.raft.into_iter().for_each(|change| self.conf.apply(change));
                }
            }
        }
    }

    fn command(&mut self, command: &Command) {
        if let Some(ClockNews::Time(time)) = command.clock_news() {
            let clock = self.store.as_image().leader_clock();
            self.store.set_leader_clock(crate::store::LeaderClock { time, ..clock });
        }
        let meaning = match command.verb {
            Verb::Put => self.cluster.meaning(&command.path),
            _ => Meaning::None,
        };
        if meaning != Meaning::Stale {
            self.store.apply(command);
        }
    }
}

/// etcd 3.4 writes new passwords to the log, and each member hashes them with a salt of its own. Here,
/// the log has the hash. All imported members must have the same one, so the salt comes from the place
/// of the entry. It is still the only one of its kind.
pub(super) fn hash_password(cluster: ClusterId, entry: &mut Entry) {
    if !is_v3(entry) {
        return;
    }
    let Ok(Request::V3(mut request)) = Request::decode(&entry.data) else { return };
    let Some(proposal) =
        request.proposal.as_mut().filter(|proposal| password::lacks_hash(proposal))
    else {
        return;
    };
    if let Some(text) = password::take(proposal) {
        let salt = u128::from(cluster.0) << 64 | u128::from(entry.index);
        password::set_hash(proposal, &auth::password::hash(&text, salt.to_be_bytes()));
        entry.data = Bytes::from(request.encode_to_vec());
    }
}
