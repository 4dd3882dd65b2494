//! Compares an etcd data directory with the Quorate directory that was imported from it.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::ImportedMember;
use crate::base::id::LogOwner;
use crate::raft::{Entry, Snapshot};
use crate::storage::dump::StateSnapshot;
use crate::storage::wal::RecoveredWal;

/// The result of a comparison.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportComparison {
    /// One message for each difference.
    pub differences: Vec<String>,
    /// The index of the last entry that both have.
    pub common: u64,
    /// The index of Quorate's last entry. It exceeds etcd's if the member has run since the import.
    pub last: u64,
}

/// Compares an etcd member with Quorate's recovered WAL and the readable snapshots that it names.
pub fn compare(
    etcd: &ImportedMember,
    log: &RecoveredWal,
    snapshots: &[(LogOwner, Snapshot)],
) -> ImportComparison {
    compare_with_state(etcd, None, log, snapshots)
}

/// Like [`compare`], for the result of
/// [`finish_with_state`](super::EtcdDirReader::finish_with_state).
pub fn compare_with_state(
    etcd: &ImportedMember,
    state: Option<&StateSnapshot>,
    log: &RecoveredWal,
    snapshots: &[(LogOwner, Snapshot)],
) -> ImportComparison {
    let mut differences = Vec::new();
    if log.owner != etcd.owner {
        differences.push(format!(
            "etcd's directory is of member {} of cluster {}, Quorate's of member {} of cluster {}",
            etcd.owner.member, etcd.owner.cluster, log.owner.member, log.owner.cluster
        ));
    }
    let last = log.entries.last().map_or(log.base.index, |entry| entry.index);
    if last < etcd.last_index() {
        differences.push(format!(
            "etcd's log ends with entry {}, Quorate's with entry {last}",
            etcd.last_index()
        ));
    }
    if log.hard_state.term < etcd.hard_state.term {
        differences.push(format!(
            "etcd's term is {}, Quorate's is {}",
            etcd.hard_state.term, log.hard_state.term
        ));
    }
    let our_entry = |index: u64| {
        let position = log.entries.binary_search_by_key(&index, |entry| entry.index);
        log.entries.get(position.ok()?)
    };
    let differs = |entry: &&Entry| our_entry(entry.index).is_some_and(|ours| ours != *entry);
    if let Some(entry) = etcd.entries.iter().find(differs) {
        differences.push(format!("entry {} differs", entry.index));
    }
    if let Some(theirs) = &etcd.snapshot {
        let same = snapshots.iter().find(|(_, ours)| ours.last == theirs.last);
        match same {
            Some((_, ours)) => differences.extend(snapshot_differs(theirs, state, ours)),
            None if log.base.index <= theirs.last.index && last == etcd.last_index() => {
                differences.push(format!("the snapshot at index {} is missing", theirs.last.index));
            }
            // Quorate has made newer snapshots since the import, and deleted this one.
            None => {}
        }
    }
    ImportComparison { differences, common: last.min(etcd.last_index()), last }
}

fn snapshot_differs(
    theirs: &Snapshot,
    state: Option<&StateSnapshot>,
    ours: &Snapshot,
) -> Option<String> {
    let decode = |snapshot: &Snapshot| StateSnapshot::decode_shared(&snapshot.data).ok();
    let states = state.cloned().or_else(|| decode(theirs)).zip(decode(ours));
    let is_equal = ours.conf == theirs.conf && states.is_some_and(|(a, b)| are_equal(&a, &b));
    (!is_equal).then(|| format!("the snapshot at index {} differs", theirs.last.index))
}

fn are_equal(one: &StateSnapshot, other: &StateSnapshot) -> bool {
    one.store.digest() == other.store.digest()
        && match (&one.v3, &other.v3) {
            (Some(one), Some(other)) => {
                one.alarms == other.alarms
                    && one.users.encode() == other.users.encode()
                    && one.keys.has_same_encoding(&other.keys)
            }
            (one, other) => one.is_none() && other.is_none(),
        }
}
