//! Manages the segment directory: tracks, writes and removes the segment files of checkpoints.
//!
//! A checkpoint takes effect with its *mark*, the log record that says that its files are durable.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::mem;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Catalog;
use crate::base::disk::{DirEntry, DiskError, DiskOps, FileId, Op, OpResult, Ticket};
use crate::state::v3::keyspace::segment::{DIR, SegmentId};
use crate::storage::disk_state::ROOT;
use crate::storage::{sync_dir, sync_dirs};

const TEMP_SUFFIX: &str = ".tmp";

/// The segments on the disk.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SegmentFiles {
    /// The size of each file, in bytes.
    present: BTreeMap<SegmentId, u64>,
    /// The segments whose files a download has failed to verify.
    #[serde(default)]
    suspects: BTreeSet<SegmentId>,
    /// The segments of the last checkpoint.
    newest: BTreeSet<SegmentId>,
    /// The segments of the previous checkpoint, which a restart can fall back to.
    previous: BTreeSet<SegmentId>,
    /// The size of the segments that the next checkpoint will remove, as of the last checkpoint.
    obsolete: u64,
}

impl SegmentFiles {
    /// Scans the directory listing, and removes temporary files. `catalog` belongs to the loaded
    /// checkpoint. Segments that it does not list stay for now, because an interrupted transfer
    /// from the leader may reuse them.
    pub(crate) fn new(listing: &[DirEntry], catalog: Option<&Catalog>, ops: &mut DiskOps) -> Self {
        let mut files = Self::default();
        for entry in listing.iter().filter(|entry| !entry.is_dir) {
            if let Some(id) = SegmentId::parse(&entry.name) {
                files.present.insert(id, entry.len);
            } else if entry.name.strip_suffix(TEMP_SUFFIX).and_then(SegmentId::parse).is_some() {
                ops.push(Op::Remove { path: format!("{DIR}/{}", entry.name).into() });
            }
        }
        files.set_newest(ids(catalog));
        files
    }

    /// Sets the segments of the previous checkpoint. If they are unknown, all segments are
    /// retained.
    pub(crate) fn set_previous(&mut self, ids: Option<Vec<SegmentId>>) {
        self.previous = ids.map_or_else(|| self.all(), BTreeSet::from_iter);
    }

    /// Retains all segments, because a checkpoint newer than the loaded one may list them. The
    /// `damaged` ones count as listed even if their files are gone, so that their repair continues
    /// until that checkpoint is replaced.
    pub(crate) fn keep_all(&mut self, damaged: BTreeSet<SegmentId>) {
        self.set_newest(self.all().into_iter().chain(damaged).collect());
    }

    /// Whether the file of a segment exists. It may not be intact.
    pub(crate) fn contains(&self, id: SegmentId) -> bool {
        self.present.contains_key(&id)
    }

    /// Whether a download may try the local file of a segment, instead of fetching it.
    pub(crate) fn is_reusable(&self, id: SegmentId) -> bool {
        self.contains(id) && !self.suspects.contains(&id)
    }

    /// Returns the bytes that the next checkpoint will free.
    pub(crate) const fn obsolete_bytes(&self) -> u64 {
        self.obsolete
    }

    /// Makes the next download fetch a damaged segment again. If a local checkpoint
    /// lists it, the file stays until it is replaced, because the read error may have been
    /// transient. The scrubber keeps checking it, because the download may never be retried.
    pub(crate) fn mark_suspect(&mut self, id: SegmentId, ops: &mut DiskOps) {
        if self.is_listed(id) {
            self.suspects.insert(id);
        } else {
            self.remove(id, ops);
        }
    }

    /// Gives a complete file its final name, in place of any earlier file of that segment.
    pub(crate) fn add(&mut self, staged: StagedSegment, ops: &mut DiskOps) {
        let StagedSegment { id, len } = staged;
        ops.push(Op::Rename { from: temp_path(id).into(), to: id.path().into() });
        self.present.insert(id, len);
        self.suspects.remove(&id);
    }

    pub(super) fn remove(&mut self, id: SegmentId, ops: &mut DiskOps) {
        self.present.remove(&id);
        self.suspects.remove(&id);
        ops.push(Op::Remove { path: id.path().into() });
    }

    /// Removes the segments that are neither `wanted` nor in one of the last two checkpoints.
    pub(crate) fn remove_unlisted(&mut self, wanted: &BTreeSet<SegmentId>, ops: &mut DiskOps) {
        for id in self.all().difference(wanted) {
            if !self.is_listed(*id) {
                self.remove(*id, ops);
            }
        }
    }

    /// Releases the existing checkpoints at the next mark. A restart can no longer fall back to
    /// them, because the log lacks the entries that follow them.
    pub(crate) fn drop_fallback(&mut self) {
        self.newest.clear();
    }

    /// Retains the previous checkpoint at the next mark, which only replaces the last one.
    pub(crate) fn keep_fallback(&mut self) {
        self.newest.extend(&self.previous);
    }

    /// Returns the existing segments of the last two checkpoints, and their sizes.
    pub(crate) fn listed(&self) -> impl Iterator<Item = (SegmentId, u64)> {
        self.present.iter().map(|(id, len)| (*id, *len)).filter(|(id, _)| self.is_listed(*id))
    }

    /// Records that a snapshot's mark is durable, and removes the segments that are now unneeded.
    pub(crate) fn on_mark_durable(&mut self, catalog: Option<&Catalog>, ops: &mut DiskOps) {
        plant!(RemoveFallbackSegments, self.drop_fallback());
        self.previous = mem::take(&mut self.newest);
        let newest = ids(catalog);
        self.remove_unlisted(&newest, ops);
        self.set_newest(newest);
    }

    fn all(&self) -> BTreeSet<SegmentId> {
        self.present.keys().copied().collect()
    }

    /// Whether one of the last two checkpoints needs the segment.
    pub(crate) fn is_listed(&self, id: SegmentId) -> bool {
        self.newest.contains(&id) || self.previous.contains(&id)
    }

    fn set_newest(&mut self, newest: BTreeSet<SegmentId>) {
        let others = self.present.iter().filter(|(id, _)| !newest.contains(id));
        self.obsolete = others.map(|(_, len)| len).sum();
        self.newest = newest;
    }
}

fn ids(catalog: Option<&Catalog>) -> BTreeSet<SegmentId> {
    catalog.into_iter().flat_map(Catalog::files).map(|(id, _)| id).collect()
}

/// A segment whose content is durable in a temporary file, until it is [added](SegmentFiles::add).
#[derive(Clone, Copy, Debug)]
pub(crate) struct StagedSegment {
    pub(crate) id: SegmentId,
    len: u64,
}

impl StagedSegment {
    /// Removes the temporary file.
    pub(crate) fn discard(self, ops: &mut DiskOps) {
        ops.push(Op::Remove { path: temp_path(self.id).into() });
    }
}

/// Writes segments to temporary files, one chunk at a time.
#[derive(Clone, Debug, Default)]
pub(crate) struct SegmentWriter {
    open: Option<OpenSegment>,
    /// The pending syncs.
    syncs: Vec<Ticket>,
}

#[derive(Clone, Copy, Debug)]
struct OpenSegment {
    id: SegmentId,
    file: FileId,
    len: u64,
    written: u64,
}

/// The effect of a finished disk operation on a [`SegmentWriter`].
pub(crate) enum SegmentEvent {
    /// There is nothing to report, or the operation is unrelated.
    Nothing,
    /// The segment is complete.
    Staged(StagedSegment),
    /// The disk failed. The caller must [abort](SegmentWriter::abort) the writer.
    Failed(DiskError),
}

impl SegmentWriter {
    /// Creates the writer, and the directory if it is missing.
    pub(crate) fn begin(ops: &mut DiskOps) -> Self {
        ops.push(Op::MakeDir { path: DIR.into() });
        Self::default()
    }

    /// Whether all writes so far are durable. Only then may the next chunk be written.
    pub(crate) const fn is_idle(&self) -> bool {
        self.syncs.is_empty()
    }

    /// Writes and syncs the next chunk of a segment whose total size is `len`.
    pub(crate) fn write(&mut self, id: SegmentId, len: u64, bytes: Bytes, ops: &mut DiskOps) {
        assert!(self.is_idle(), "chunks come one at a time");
        let open = self.open.get_or_insert_with(|| {
            let file = ops.file();
            ops.push(Op::Remove { path: temp_path(id).into() });
            ops.push(Op::Create { file, path: temp_path(id).into() });
            OpenSegment { id, file, len, written: 0 }
        });
        assert_eq!(open.id, id, "a segment is complete before the next begins");
        let OpenSegment { file, written: at, .. } = *open;
        open.written += bytes.len() as u64;
        ops.push(Op::Write { file, at, bytes });
        plant!(NameUnsyncedSegment, return self.syncs.push(sync_dir(DIR, ops)));
        let ticket = ops.ticket();
        self.syncs.push(ticket);
        ops.push(Op::Sync { file, ticket });
    }

    /// Makes the names of all segments durable.
    pub(crate) fn sync_dirs(&mut self, ops: &mut DiskOps) {
        plant!(LeaveSegmentNamesUnsynced, return self.syncs.extend(sync_dirs(&[ROOT, ROOT], ops)));
        self.syncs.extend(sync_dirs(&[DIR, ROOT], ops));
    }

    pub(crate) fn handle(&mut self, done: &OpResult, ops: &mut DiskOps) -> SegmentEvent {
        let Some(at) = self.syncs.iter().position(|ticket| *ticket == done.ticket) else {
            return SegmentEvent::Nothing;
        };
        self.syncs.remove(at);
        let error = done.result.as_ref().err();
        plant!(
            IgnoreFullDiskInSegment,
            let error = error.filter(|it| !it.kind.is_resource_exhausted())
        );
        if let Some(error) = error {
            return SegmentEvent::Failed(error.clone());
        }
        let Some(OpenSegment { id, file, len, .. }) = self.open.take_if(|s| s.written >= s.len)
        else {
            return SegmentEvent::Nothing;
        };
        ops.push(Op::Close { file });
        SegmentEvent::Staged(StagedSegment { id, len })
    }

    /// Removes the incomplete segment, if there is one.
    pub(crate) fn abort(&mut self, ops: &mut DiskOps) {
        if let Some(OpenSegment { id, file, .. }) = self.open.take() {
            ops.push(Op::Close { file });
            ops.push(Op::Remove { path: temp_path(id).into() });
        }
    }
}

pub(super) fn temp_path(id: SegmentId) -> String {
    id.path() + TEMP_SUFFIX
}

#[cfg(test)]
mod tests;
