//! Translates the log entries that etcd 3.5 added into entries that every Quorate member applies.

use crate::raft::{Entry, EntryKind};
use crate::state::entry::cluster::ClusterEntry;
use crate::state::v2::store::Command;

/// Translates the entries in place. Returns whether any of them shows a member of etcd 3.6 or
/// later: earlier releases write their attributes and the cluster version as v2 commands.
pub(super) fn translate(entries: &mut [Entry]) -> bool {
    let mut is_from_3_6 = false;
    for entry in entries.iter_mut().filter(|entry| entry.kind == EntryKind::Normal) {
        let Some((_, request)) = ClusterEntry::decode(&entry.data) else { continue };
        let command = request.into_command(0);
        is_from_3_6 |= command.is_some();
        entry.data = command.as_ref().map(Command::encode).unwrap_or_default();
    }
    is_from_3_6
}
