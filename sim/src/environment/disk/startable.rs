//! Decides, independently of the core, whether corruption may prevent a member from starting.
//!
//! A start needs the whole log and the identity file. It also needs one of the two newest snapshots
//! that the log records, with that snapshot's segment files: the log reaches back to both.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_core::base::id::LogId;

use super::FileKind;
use super::file::File;
use super::log_format::snapshot_marks;
use super::real_path::file_name;
use super::segments::segment_id;
use super::system::{FileSystem, Inode};

/// How many snapshots a member can start from.
const USABLE_SNAPSHOTS: usize = 2;

impl FileSystem {
    /// Whether enough is corrupt, or was misread by the last process, that a member may refuse to
    /// start.
    pub(crate) fn may_refuse_start(&self) -> bool {
        let needed = [FileKind::Log, FileKind::Identity, FileKind::Roster]
            .map(|kind| kind.inodes(&self.names))
            .concat();
        if self.has_lost_files || needed.into_iter().any(|inode| self.is_corrupt(inode)) {
            return true;
        }
        let snapshots = self.marked_snapshots();
        let is_corrupt = |path: &Arc<str>| {
            let mut files = [path].into_iter().chain(self.segments_of(path));
            files.any(|path| self.names.get(path).is_some_and(|inode| self.is_corrupt(*inode)))
        };
        !snapshots.is_empty() && snapshots.iter().all(is_corrupt)
    }

    /// The last index of the newest snapshot that is intact with all its segments; 0 if there is none.
    pub(crate) fn intact_checkpoint_index(&self) -> u64 {
        let is_intact = |path: &&Arc<str>| {
            let mut files = [*path].into_iter().chain(self.segments_of(path));
            files.all(|path| !self.files[&self.names[path]].is_corrupt())
                && self.listed_in(path, self.missing_files()).is_empty()
        };
        let snapshots = self.names.keys().filter(|path| FileKind::Snapshot.matches(path));
        let indexes = snapshots.filter(is_intact).filter_map(|path| {
            let (_, index) = file_name(path).strip_suffix(".snap")?.split_once('-')?;
            u64::from_str_radix(index, 16).ok()
        });
        indexes.max().unwrap_or(0)
    }

    /// The paths of the snapshots that a member can start from, newest first.
    pub(super) fn marked_snapshots(&self) -> Vec<Arc<str>> {
        let log = FileKind::Log.inodes(&self.names).pop().and_then(|last| self.files.get(&last));
        let marks = log.map(|log| snapshot_marks(&log.content())).unwrap_or_default();
        let usable = marks.into_iter().rev().take(USABLE_SNAPSHOTS);
        usable.map(|(term, index)| self.snapshot_path(term, index)).collect()
    }

    /// The existing segments of the newest of them.
    pub(super) fn newest_segments(&self) -> Vec<Arc<str>> {
        let snapshots = self.marked_snapshots();
        snapshots.iter().take(1).flat_map(|path| self.segments_of(path)).cloned().collect()
    }

    /// The existing segments of the snapshot that ends with `last`.
    pub(crate) fn snapshot_segments(&self, last: LogId) -> Vec<Arc<str>> {
        self.segments_of(&self.snapshot_path(last.term, last.index)).cloned().collect()
    }

    /// Names one of the `segments`, or an entry after `index`, that the member itself has removed.
    pub(crate) fn removed_part(&self, index: u64, segments: &[Arc<str>]) -> Option<String> {
        let first_entry =
            self.names.keys().filter(|it| FileKind::Log.matches(it)).find_map(|path| {
                let name = file_name(path).strip_suffix(".wal")?;
                u64::from_str_radix(name.split_once('-')?.1, 16).ok()
            });
        let entry = (first_entry > Some(index + 1)).then(|| format!("entry {}", index + 1));
        let segment = segments.iter().find(|path| !self.names.contains_key(*path));
        let has_fault = self.has_lost_files || self.is_unlinked;
        entry.or_else(|| segment.map(ToString::to_string)).filter(|_| !has_fault)
    }

    /// A segment of the snapshot at `path` that a power loss could take away or change.
    pub(crate) fn volatile_segment_of(&self, path: &str) -> Option<&Arc<str>> {
        self.segments_of(path).find(|path| {
            let inode = self.names[*path];
            let file = &self.files[&inode];
            self.durable_names.get(*path) != Some(&inode)
                || !file.is_corrupt() && file.durable() != file.content()
        })
    }

    /// The existing segments of the snapshot at `path`.
    fn segments_of(&self, path: &str) -> impl Iterator<Item = &Arc<str>> + use<'_> {
        self.listed_in(path, self.names.keys()).into_iter()
    }

    /// The segments among `files` whose IDs occur anywhere in the snapshot at `path`. The search is
    /// independent of the core's manifest parser.
    pub(super) fn listed_in<'a>(
        &self,
        path: &str,
        files: impl Iterator<Item = &'a Arc<str>>,
    ) -> Vec<&'a Arc<str>> {
        let segments = files.filter(|path| FileKind::Segment.matches(path));
        let segments = segments.filter_map(|path| Some((segment_id(path)?, path)));
        let mut unlisted: BTreeMap<u64, &Arc<str>> = segments.collect();
        let snapshot = self.peek(path).filter(|_| !unlisted.is_empty()).unwrap_or_default();
        // A lookup in the map for every offset would take 3 % of a run.
        let mut ends_an_id = vec![false; 1 << 16];
        unlisted.keys().for_each(|id| ends_an_id[usize::from(*id as u16)] = true);
        let numbers = snapshot.array_windows().map(|bytes| u64::from_le_bytes(*bytes));
        let candidates = numbers.filter(|number| ends_an_id[usize::from(*number as u16)]);
        candidates.filter_map(|id| unlisted.remove(&id)).collect()
    }

    fn is_corrupt(&self, inode: Inode) -> bool {
        self.misread_files.contains(&inode) || self.files.get(&inode).is_some_and(File::is_corrupt)
    }

    fn snapshot_path(&self, term: u64, index: u64) -> Arc<str> {
        self.real(&format!("quorate/snap/{term:016x}-{index:016x}.snap")).into()
    }
}
