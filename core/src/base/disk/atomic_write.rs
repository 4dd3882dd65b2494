//! Replaces the content of a small file atomically.
//!
//! The content goes to a temporary file, which is renamed only after its sync has succeeded. If the
//! rename were queued together with the sync, it would run even if the sync failed. A crash could
//! then leave the final name without its content.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{DiskOps, Op, Ticket};

/// An atomic write in progress. Start it with [`AtomicWrite::begin`], and report each successful
/// operation to [`AtomicWrite::done`]. After a failure, the file has its old or its new content.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AtomicWrite {
    path: Arc<str>,
    temporary: Arc<str>,
    phase: SyncPhase,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum SyncPhase {
    /// The content is being synced under the temporary name.
    Content(Ticket),
    /// The rename is being synced.
    Rename(BTreeSet<Ticket>),
}

impl AtomicWrite {
    /// Writes `content` to a temporary file beside `path`, and creates missing directories.
    pub fn begin(path: &str, content: Bytes, ops: &mut DiskOps) -> Self {
        let temporary: Arc<str> = Arc::from(format!("{path}.tmp"));
        let file = ops.file();
        let ticket = ops.ticket();
        if let Some((dir, _)) = path.rsplit_once('/') {
            ops.push(Op::MakeDir { path: dir.into() });
        }
        ops.push(Op::Remove { path: temporary.clone() });
        ops.push(Op::Create { file, path: temporary.clone() });
        ops.push(Op::Write { file, at: 0, bytes: content });
        ops.push(Op::Sync { file, ticket });
        ops.push(Op::Close { file });
        Self { path: path.into(), temporary, phase: SyncPhase::Content(ticket) }
    }

    /// Handles a successful operation. Returns true once the content is durable under its name.
    pub fn done(&mut self, ticket: Ticket, ops: &mut DiskOps) -> bool {
        match &mut self.phase {
            SyncPhase::Content(synced) if *synced == ticket => {
                self.phase = SyncPhase::Rename(self.rename(ops));
                false
            }
            SyncPhase::Rename(pending) => pending.remove(&ticket) && pending.is_empty(),
            SyncPhase::Content(_) => false,
        }
    }

    /// Whether the ticket belongs to this write.
    pub fn owns(&self, ticket: Ticket) -> bool {
        match &self.phase {
            SyncPhase::Content(synced) => *synced == ticket,
            SyncPhase::Rename(pending) => pending.contains(&ticket),
        }
    }

    fn rename(&self, ops: &mut DiskOps) -> BTreeSet<Ticket> {
        ops.push(Op::Rename { from: self.temporary.clone(), to: self.path.clone() });
        let mut path = &*self.path;
        let mut pending = BTreeSet::new();
        while !path.is_empty() {
            path = path.rsplit_once('/').map_or("", |(dir, _)| dir);
            let ticket = ops.ticket();
            ops.push(Op::SyncDir { path: path.into(), ticket });
            pending.insert(ticket);
        }
        pending
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    fn ticket(op: &Op) -> Option<Ticket> {
        match op {
            Op::Sync { ticket, .. } | Op::SyncDir { ticket, .. } => Some(*ticket),
            _ => None,
        }
    }

    #[test]
    fn rename_follows_file_sync_and_completes_after_all_dir_syncs() {
        let mut ops = DiskOps::default();
        let mut write = AtomicWrite::begin("a/b/c", Bytes::from_static(b"new"), &mut ops);
        let content: Vec<Op> = ops.drain().collect();
        assert!(!content.iter().any(|op| matches!(op, Op::Rename { .. })), "{content:?}");
        let synced = content.iter().find_map(ticket).unwrap();
        assert!(!write.done(Ticket(99), &mut ops));
        assert_eq!(ops.drain().count(), 0, "an unrelated ticket is ignored");

        assert!(!write.done(synced, &mut ops));
        let rename_ops: Vec<Op> = ops.drain().collect();
        assert!(
            matches!(&rename_ops[0], Op::Rename { to, .. } if &**to == "a/b/c"),
            "{rename_ops:?}"
        );
        let dirs: Vec<&str> = rename_ops
            .iter()
            .filter_map(|op| if let Op::SyncDir { path, .. } = op { Some(&**path) } else { None })
            .collect();
        assert_eq!(dirs, ["a/b", "a", ""]);
        let finished: Vec<bool> = rename_ops
            .iter()
            .filter_map(ticket)
            .map(|ticket| write.done(ticket, &mut ops))
            .collect();
        assert_eq!(finished, [false, false, true]);
        assert!(!write.done(synced, &mut ops), "a duplicate result is ignored");
    }
}
