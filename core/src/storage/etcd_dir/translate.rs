//! Translates the log entries that etcd 3.5 added into entries that every Quorate member applies.

use alloc::string::ToString as _;

use crate::raft::{Entry, EntryKind};
use crate::state::cluster::entry::ClusterEntry;
use crate::state::cluster::record::VERSION_KEY;
use crate::state::cluster::version::VersionProfile;
use crate::state::machine::begins_migration;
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

/// Replaces the cluster versions that would begin a migration in a cluster without v3 data. An
/// imported cluster has no etcd members, and its first leader lowers the version anyway.
pub(super) fn lower_versions(entries: &mut [Entry]) {
    for entry in entries.iter_mut().filter(|entry| entry.kind == EntryKind::Normal) {
        if let Ok(command) = Command::decode(&entry.data)
            && command.path == VERSION_KEY
            && begins_migration(&command.value)
        {
            let value = VersionProfile::V3_4.cluster.to_string().into();
            entry.data = Command { value, ..command }.encode();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::machine::fixture::TestState;
    use crate::state::v2::store::Verb;

    #[test]
    fn imported_log_of_3_5_begins_no_migration() {
        let data =
            Command { value: "3.5.0".into(), ..Command::new(Verb::Put, VERSION_KEY) }.encode();
        let mut entries = [Entry { term: 1, index: 1, kind: EntryKind::Normal, data }];
        lower_versions(&mut entries);
        let mut imported = TestState::empty();
        imported.apply_data(entries[0].data.clone(), false);
        assert_eq!(imported.state.cluster.version.as_deref(), Some("3.4.0"));
        assert!(!imported.state.is_migrating());
    }
}
