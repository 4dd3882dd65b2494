//! The directory of the segments: which files it has, how one is added, and when it is removed.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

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
    /// The segments that stay at the next checkpoint: if that cannot be read, a start falls back to the
    /// one before it.
    fallback: BTreeSet<SegmentId>,
    /// Bytes of the segments that the next checkpoint removes, as of the last one.
    obsolete: u64,
}

impl SegmentFiles {
    /// Starts from the listing of the directory, and removes temporary files. Segments that `catalog`
    /// does not list stay until the next checkpoint: an older one may need them, or they are from a
    /// transfer that can resume.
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

    /// Keeps all segments beyond the next checkpoint, because a snapshot that was not read may list them.
    pub(crate) fn keep_all(&mut self) {
        self.set_newest(self.present.keys().copied().collect());
    }

    /// Whether the directory has a segment. Its content is not known to be intact.
    pub(crate) fn contains(&self, id: SegmentId) -> bool {
        self.present.contains_key(&id)
    }

    /// Bytes that the next checkpoint frees.
    pub(crate) const fn obsolete_bytes(&self) -> u64 {
        self.obsolete
    }

    /// Has a damaged segment fetched again. If this member's own checkpoint lists it, the file stays until
    /// it is replaced: only one read may have failed.
    pub(crate) fn distrust(&mut self, id: SegmentId, script: &mut Script) {
        if self.fallback.contains(&id) {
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

    /// Gives up the older checkpoints, because the log no longer reaches back to them.
    pub(crate) fn drop_fallback(&mut self) {
        self.fallback.clear();
    }

    /// Removes the segments that neither a snapshot, whose mark is durable now, nor the one before it
    /// needs.
    pub(crate) fn marked(&mut self, catalog: Option<&Catalog>, script: &mut Script) {
        let newest = ids(catalog);
        if planted!(RemoveFallbackSegments) {
            self.drop_fallback();
        }
        let is_unused = |id: &SegmentId| !newest.contains(id) && !self.fallback.contains(id);
        let unused: Vec<SegmentId> = self.present.keys().copied().filter(is_unused).collect();
        for id in unused {
            self.remove(id, script);
        }
        self.set_newest(newest);
    }

    fn set_newest(&mut self, newest: BTreeSet<SegmentId>) {
        let others = self.present.iter().filter(|(id, _)| !newest.contains(id));
        self.obsolete = others.map(|(_, len)| len).sum();
        self.fallback = newest;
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
