//! When a `Defragment` call or a physical compaction may respond.

use crate::base::fitness::Impairment;
use crate::interface::View;

/// Whether a call that began at the compacted revision `compacted` has nothing left to wait for.
///
/// A member frees compacted history by itself, a moment later. etcd's procedure for a full store relies
/// on the size having fallen once `defrag` returns.
pub fn is_defragmented(view: &View, compacted: i64) -> bool {
    !view.keys.has_changes_before(compacted) || view.status.fitness.has(Impairment::DirectoryLost)
}
