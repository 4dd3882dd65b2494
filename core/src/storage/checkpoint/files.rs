//! The directory of the segments: which files it has, how one is added, and when it is removed.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::mem;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Catalog;
use crate::base::disk::{DirEntry, DiskError, Done, FileId, Op, Script, Ticket};
use crate::keyspace::segment::{DIR, SegmentId};
use crate::storage::disk_state::ROOT;

const TEMPORARY: &str = ".tmp";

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
    pub(crate) fn new(
        listing: &[DirEntry],
        catalog: Option<&Catalog>,
        script: &mut Script,
    ) -> Self {
        let mut files = Self::default();
        for entry in listing.iter().filter(|entry| !entry.is_dir) {
            if let Some(id) = SegmentId::parse(&entry.name) {
                files.present.insert(id, entry.len);
            } else if entry.name.strip_suffix(TEMPORARY).and_then(SegmentId::parse).is_some() {
                script.push(Op::Remove { path: format!("{DIR}/{}", entry.name).into() });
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
    pub(crate) fn distrust(&mut self, id: SegmentId, script: &mut Script) {
        if self.is_listed(id) {
            self.present.remove(&id);
        } else {
            self.remove(id, script);
        }
    }

    /// Removes a segment.
    pub(super) fn remove(&mut self, id: SegmentId, script: &mut Script) {
        self.present.remove(&id);
        script.push(Op::Remove { path: id.path().into() });
    }

    /// Removes the segments that are neither `wanted` nor in one of the last two checkpoints.
    pub(crate) fn remove_unlisted(&mut self, wanted: &BTreeSet<SegmentId>, script: &mut Script) {
        for id in self.all().difference(wanted) {
            if !self.is_listed(*id) {
                self.remove(*id, script);
            }
        }
    }

    /// Gives up the checkpoints so far at the next mark, because the log no longer reaches back to them.
    pub(crate) fn drop_fallback(&mut self) {
        self.newest.clear();
    }

    /// Records a snapshot whose mark is durable, and removes the segments that no start needs any more.
    pub(crate) fn marked(&mut self, catalog: Option<&Catalog>, script: &mut Script) {
        if planted!(RemoveFallbackSegments) {
            self.drop_fallback();
        }
        self.previous = mem::take(&mut self.newest);
        let newest = ids(catalog);
        self.remove_unlisted(&newest, script);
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
pub(crate) enum WriteEvent {
    /// Nothing to report. The operation may not even be the writer's.
    Nothing,
    /// The segment is complete, and has its name.
    Added(SegmentId),
    /// The disk failed. The caller must [abandon](SegmentWriter::abandon) the writer.
    Failed(DiskError),
}

impl SegmentWriter {
    /// Makes the directory, if it is absent.
    pub(crate) fn begin(script: &mut Script) -> Self {
        script.push(Op::MakeDir { path: DIR.into() });
        Self::default()
    }

    /// Whether all that was asked for is durable. Only then does the writer take more.
    pub(crate) const fn is_idle(&self) -> bool {
        self.syncs.is_empty()
    }

    /// Writes and syncs the next chunk of a segment that has `len` bytes in all.
    pub(crate) fn write(&mut self, id: SegmentId, len: u64, bytes: Bytes, script: &mut Script) {
        assert!(self.is_idle(), "chunks come one at a time");
        let open = self.open.get_or_insert_with(|| {
            let file = script.file();
            script.push(Op::Remove { path: temporary(id).into() });
            script.push(Op::Create { file, path: temporary(id).into() });
            OpenSegment { id, file, len, written: 0 }
        });
        assert_eq!(open.id, id, "a segment is complete before the next begins");
        let (file, at) = (open.file, open.written);
        open.written += bytes.len() as u64;
        script.push(Op::Write { file, at, bytes });
        let ticket = script.ticket();
        self.syncs.push(ticket);
        if planted!(NameUnsyncedSegment) {
            return script.push(Op::SyncDir { path: DIR.into(), ticket });
        }
        script.push(Op::Sync { file, ticket });
    }

    /// Makes the names of all segments durable.
    pub(crate) fn sync_names(&mut self, script: &mut Script) {
        for path in [DIR, ROOT] {
            let ticket = script.ticket();
            self.syncs.push(ticket);
            let path = if planted!(LeaveSegmentNamesUnsynced) { ROOT } else { path };
            script.push(Op::SyncDir { path: path.into(), ticket });
        }
    }

    /// Handles the result of a disk operation.
    pub(crate) fn handle(
        &mut self,
        done: &Done,
        files: &mut SegmentFiles,
        script: &mut Script,
    ) -> WriteEvent {
        let Some(at) = self.syncs.iter().position(|ticket| *ticket == done.ticket) else {
            return WriteEvent::Nothing;
        };
        self.syncs.remove(at);
        if let Err(error) = &done.result
            && !(planted!(IgnoreFullDiskInSegment) && error.kind.is_lack())
        {
            return WriteEvent::Failed(error.clone());
        }
        let Some(OpenSegment { id, file, len, .. }) = self.open.take_if(|s| s.written >= s.len)
        else {
            return WriteEvent::Nothing;
        };
        script.push(Op::Close { file });
        script.push(Op::Rename { from: temporary(id).into(), to: id.path().into() });
        files.present.insert(id, len);
        WriteEvent::Added(id)
    }

    /// Removes the incomplete segment, if there is one.
    pub(crate) fn abandon(&mut self, script: &mut Script) {
        if let Some(OpenSegment { id, file, .. }) = self.open.take() {
            script.push(Op::Close { file });
            script.push(Op::Remove { path: temporary(id).into() });
        }
    }
}

fn temporary(id: SegmentId) -> String {
    id.path() + TEMPORARY
}
