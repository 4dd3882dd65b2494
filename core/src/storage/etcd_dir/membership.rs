//! Builds the snapshot of a member of etcd 3.6 or later from the members in its database.
//!
//! These releases have no v2 store. Their snapshot files are made anew from the member list, and
//! 3.7 does not read them. Quorate keeps the members in its v2 store, whose index must be equal on
//! all members, although each imported database may end at another entry. So the store is built
//! from the membership alone, and no entry of the remaining log may write to it.

use alloc::vec::Vec;

use bytes::Bytes;

use super::refusals;
use crate::base::error::Refusal;
use crate::base::id::LogId;
use crate::raft::{ConfState, Entry, EntryKind, Snapshot};
use crate::state::cluster::Cluster;
use crate::state::entry::request::EntryRequest;
use crate::storage::error::corrupt;
use crate::storage::etcd_snapshot::store_of;

/// Returns the snapshot at `index`, where the database with the members of `cluster` ends, and
/// removes the entries up to there from the log. `marks` are the log's snapshot records.
///
/// # Errors
/// The log does not continue the database.
pub(super) fn snapshot_at(
    index: u64,
    cluster: &Cluster,
    marks: &[LogId],
    entries: &mut Vec<Entry>,
) -> Result<Snapshot, Refusal> {
    let ids = marks.iter().copied().chain(entries.iter().map(Entry::id));
    let Some(last) = ids.clone().find(|id| id.index == index) else {
        let end = ids.map(|id| id.index).max().unwrap_or_default();
        let base = entries.first().map_or(end, |first| first.index - 1);
        return Err(refusals::database_mismatch(index, base, end));
    };
    // A snapshot from the leader may have replaced uncommitted entries of an earlier term.
    entries.retain(|entry| entry.index > last.index && entry.term >= last.term);
    let ids = |learner| {
        let members = cluster.iter().filter(move |member| member.learner == learner);
        members.map(|member| member.id).collect()
    };
    let conf = ConfState { voters: ids(false), learners: ids(true) };
    if conf.voters.is_empty() {
        return Err(refusals::unreadable_database("db", &corrupt("it lists no voting member"))
            .into_refusal());
    }
    Ok(Snapshot { last, conf, data: store_of(cluster).image().encode() })
}

/// Ensures that no entry after the database's last, at `index`, writes to the v2 store.
///
/// # Errors
/// The log has a membership change that the database lacks.
pub(super) fn clear_v2_writes(index: u64, entries: &mut [Entry]) -> Result<(), Refusal> {
    for entry in entries {
        if entry.kind == EntryKind::ConfChange {
            return Err(refusals::pending_membership_change(entry.index, index));
        }
        // Each start publishes the member's attributes again, and the leader decides the version.
        if matches!(EntryRequest::decode(&entry.data), Ok(EntryRequest::V2(_))) {
            entry.data = Bytes::new();
        }
    }
    Ok(())
}
