//! A member keeps the segments and the log of its previous snapshot, in case the newest is damaged.
//!
//! Repairs from peers would hide a missing fallback from the other oracles.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_core::base::id::LogId;

use super::Violation;
use crate::environment::disk::FileSystem;
use crate::report::Subject;

const NAME: &str = "fallback";

/// The segments of snapshots, by their last index.
type SavedSnapshots = BTreeMap<u64, Vec<Arc<str>>>;

/// The last two snapshots of each host.
#[derive(Debug, Default)]
pub(super) struct Fallback(BTreeMap<usize, SavedSnapshots>);

impl Fallback {
    /// Begins again, after a start or after the leader's snapshot has replaced the log.
    pub(super) fn forget(&mut self, node: usize) {
        self.0.remove(&node);
    }

    /// Checks what the previous snapshot has left. This one has removed no files yet.
    pub(super) fn on_save(
        &mut self,
        node: usize,
        last: LogId,
        files: &FileSystem,
    ) -> Result<(), Violation> {
        let saved = self.0.entry(node).or_default();
        saved.insert(last.index, files.snapshot_segments(last));
        let fallback = if saved.len() > 2 { saved.pop_first() } else { None };
        match fallback.and_then(|(index, segments)| files.removed_part(index, &segments)) {
            Some(part) => {
                let detail = format!("has removed {part}, which its previous snapshot needed");
                let file = Subject::file_in(&part).unwrap_or_else(|| Subject::file(".wal"));
                Err(Violation::safety(NAME, node, detail).at(last.index).about(file))
            }
            None => Ok(()),
        }
    }
}
