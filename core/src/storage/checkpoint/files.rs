//! The directory of the segments: which files it has, how one is added, and when it is removed.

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

const TEMP_SUFFIX: &str = ".tmp";

/// The segments on the disk.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SegmentFiles {
    /// Each with its length in bytes.
    present: BTreeMap<SegmentId, u64>,
    /// The segments of the last checkpoint.
    newest: BTreeSet<SegmentId>,
    /// The segments of the checkpoint before it, to which a start can fall back.
    previous: BTreeSet<SegmentId>,
    /// Bytes of the segments that the next checkpoint removes, as of the last one.
    obsolete: u64,
}

impl SegmentFiles {
    /// Starts from the listing of the directory, and removes temporary files. `catalog` is that of the
    /// checkpoint that was loaded. Other segments stay for now: they may be from a transfer that can resume.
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

    /// Names the segments of the checkpoint before the one that was loaded. If they are not known, all
    /// may be.
    pub(crate) fn set_previous(&mut self, ids: Option<Vec<SegmentId>>) {
        self.previous = ids.map_or_else(|| self.all(), BTreeSet::from_iter);
    }

    /// Counts all segments as the last checkpoint's, because a newer one than was loaded may list them.
    pub(crate) fn keep_all(&mut self) {
        self.set_newest(self.all());
    }

    /// Whether the directory has a segment. Its content is not known to be intact.
    pub(crate) fn contains(&self, id: SegmentId) -> bool {
        self.present.contains_key(&id)
    }

    /// Bytes that the next checkpoint frees.
    pub(crate) const fn obsolete_bytes(&self) -> u64 {
        self.obsolete
    }

    /// Has a damaged segment fetched again. If one of this member's checkpoints lists it, the file stays
    /// until it is replaced: only one read may have failed.
    pub(crate) fn mark_suspect(&mut self, id: SegmentId, ops: &mut DiskOps) {
        if self.is_listed(id) {
            self.present.remove(&id);
        } else {
            self.remove(id, ops);
        }
    }

    /// Removes a segment.
    pub(super) fn remove(&mut self, id: SegmentId, ops: &mut DiskOps) {
        self.present.remove(&id);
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

    /// Gives up the checkpoints so far at the next mark, because the log no longer reaches back to them.
    pub(crate) fn drop_fallback(&mut self) {
        self.newest.clear();
    }

    /// Records a snapshot whose mark is durable, and removes the segments that no start needs any more.
    pub(crate) fn on_mark_durable(&mut self, catalog: Option<&Catalog>, ops: &mut DiskOps) {
        if planted!(RemoveFallbackSegments) {
            self.drop_fallback();
        }
        self.previous = mem::take(&mut self.newest);
        let newest = ids(catalog);
        self.remove_unlisted(&newest, ops);
        self.set_newest(newest);
    }

    fn all(&self) -> BTreeSet<SegmentId> {
        self.present.keys().copied().collect()
    }

    fn is_listed(&self, id: SegmentId) -> bool {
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

/// Writes segments, one chunk at a time. A segment gets its name once its content is durable.
#[derive(Clone, Debug, Default)]
pub(crate) struct SegmentWriter {
    open: Option<OpenSegment>,
    /// The syncs that are under way.
    syncs: Vec<Ticket>,
}

#[derive(Clone, Copy, Debug)]
struct OpenSegment {
    id: SegmentId,
    file: FileId,
    len: u64,
    written: u64,
}

/// What a finished disk operation means for a [`SegmentWriter`].
pub(crate) enum SegmentEvent {
    /// Nothing to report. The operation may not even be the writer's.
    Nothing,
    /// The segment is complete, and has its name.
    Added(SegmentId),
    /// The disk failed. The caller must [abandon](SegmentWriter::abort) the writer.
    Failed(DiskError),
}

impl SegmentWriter {
    /// Makes the directory, if it is absent.
    pub(crate) fn begin(ops: &mut DiskOps) -> Self {
        ops.push(Op::MakeDir { path: DIR.into() });
        Self::default()
    }

    /// Whether all that was asked for is durable. Only then does the writer take more.
    pub(crate) const fn is_idle(&self) -> bool {
        self.syncs.is_empty()
    }

    /// Writes and syncs the next chunk of a segment that has `len` bytes in all.
    pub(crate) fn write(&mut self, id: SegmentId, len: u64, bytes: Bytes, ops: &mut DiskOps) {
        assert!(self.is_idle(), "chunks come one at a time");
        let open = self.open.get_or_insert_with(|| {
            let file = ops.file();
            ops.push(Op::Remove { path: temp_path(id).into() });
            ops.push(Op::Create { file, path: temp_path(id).into() });
            OpenSegment { id, file, len, written: 0 }
        });
        assert_eq!(open.id, id, "a segment is complete before the next begins");
        let (file, at) = (open.file, open.written);
        open.written += bytes.len() as u64;
        ops.push(Op::Write { file, at, bytes });
        let ticket = ops.ticket();
        self.syncs.push(ticket);
        if planted!(NameUnsyncedSegment) {
            return ops.push(Op::SyncDir { path: DIR.into(), ticket });
        }
        ops.push(Op::Sync { file, ticket });
    }

    /// Makes the names of all segments durable.
    pub(crate) fn sync_dirs(&mut self, ops: &mut DiskOps) {
        for path in [DIR, ROOT] {
            let ticket = ops.ticket();
            self.syncs.push(ticket);
            let path = if planted!(LeaveSegmentNamesUnsynced) { ROOT } else { path };
            ops.push(Op::SyncDir { path: path.into(), ticket });
        }
    }

    /// Handles the result of a disk operation.
    pub(crate) fn handle(
        &mut self,
        done: &OpResult,
        files: &mut SegmentFiles,
        ops: &mut DiskOps,
    ) -> SegmentEvent {
        let Some(at) = self.syncs.iter().position(|ticket| *ticket == done.ticket) else {
            return SegmentEvent::Nothing;
        };
        self.syncs.remove(at);
        if let Err(error) = &done.result
            && !(planted!(IgnoreFullDiskInSegment) && error.kind.is_lack())
        {
            return SegmentEvent::Failed(error.clone());
        }
        let Some(OpenSegment { id, file, len, .. }) = self.open.take_if(|s| s.written >= s.len)
        else {
            return SegmentEvent::Nothing;
        };
        ops.push(Op::Close { file });
        ops.push(Op::Rename { from: temp_path(id).into(), to: id.path().into() });
        files.present.insert(id, len);
        SegmentEvent::Added(id)
    }

    /// Removes the incomplete segment, if there is one.
    pub(crate) fn abort(&mut self, ops: &mut DiskOps) {
        if let Some(OpenSegment { id, file, .. }) = self.open.take() {
            ops.push(Op::Close { file });
            ops.push(Op::Remove { path: temp_path(id).into() });
        }
    }
}

fn temp_path(id: SegmentId) -> String {
    id.path() + TEMP_SUFFIX
}
