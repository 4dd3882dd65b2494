//! The kinds of lasting damage, and the truth about which files of a directory are damaged.

use std::sync::Arc;

use quorate_core::storage::disk_state::ROOT;
use serde::{Deserialize, Serialize};

use super::loss::FileLoss;
use super::set_aside::SET_ASIDE;
use super::{FileKind, FileSystem, Rot};

/// Damage that no operator undoes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Damage {
    /// Some bytes of a file change.
    Rot(Rot),
    /// Files are deleted or truncated.
    Loss(FileLoss),
    /// Values in the segments of the newest checkpoint change.
    Values(ValueDamage),
}

/// Damage to the values of the revisions that leave the remainder `offset` when divided by `every`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ValueDamage {
    /// The distance between two such revisions.
    pub every: u64,
    /// Members with different offsets lose different records.
    pub offset: u64,
    /// What changes.
    pub part: ValuePart,
}

/// What changes in a damaged value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ValuePart {
    /// One of its bytes.
    Byte,
    /// One of its bytes, and the checksum that follows it in the file.
    WithChecksum,
    /// One of its bytes, but only in the pages that the running process has mapped.
    Mapping,
    /// The last byte of its key, which is in the index of the file.
    Key,
}

impl Damage {
    /// The kind of file that is hit.
    pub const fn file(self) -> FileKind {
        match self {
            Self::Rot(Rot { file, .. }) | Self::Loss(FileLoss { file, .. }) => file,
            Self::Values(_) => FileKind::Segment,
        }
    }

    /// Whether every value in a segment changes, so that the next read meets the damage.
    pub const fn hits_all_values(self) -> bool {
        matches!(self, Self::Values(ValueDamage { every: 1, .. }))
    }

    /// Whether the files stay intact, so that a restart ends the damage.
    pub const fn is_only_mapped(self) -> bool {
        matches!(self, Self::Values(ValueDamage { part: ValuePart::Mapping, .. }))
    }
}

/// The two numbers in the name of a log file, a snapshot or an end marker.
pub(super) fn numbers_in(name: &str) -> Option<(u64, u64)> {
    let (first, second) = name.rsplit('/').next()?.split_once('.')?.0.split_once('-')?;
    u64::from_str_radix(first, 16).ok().zip(u64::from_str_radix(second, 16).ok())
}

impl FileSystem {
    /// Whether a fault has ever changed or removed a file, or what a process has mapped from one.
    pub(crate) const fn was_damaged(&self) -> bool {
        self.was_damaged
    }

    pub(crate) const fn record_damaged_mapping(&mut self) {
        self.was_damaged = true;
    }

    /// The member's files that exist, but whose content a fault has changed.
    pub(crate) fn corrupt_files(&self) -> impl Iterator<Item = &Arc<str>> {
        let corrupt = self.names.iter().filter(|(_, inode)| self.files[*inode].is_corrupt());
        corrupt.map(|(path, _)| path).filter(|path| !path.contains(SET_ASIDE))
    }

    /// The files that a fault has deleted, unless the member has written or given them up since.
    pub(super) fn missing_files(&self) -> impl Iterator<Item = &Arc<str>> {
        self.deleted.iter().filter(|path| !self.names.contains_key(*path))
    }

    /// Records that the member gives up all its files, and so also the missing ones.
    pub(crate) fn forget_missing_files(&mut self) {
        self.deleted.clear();
    }

    /// Records that a start has accepted the log. So it needs none of the missing log files.
    pub(crate) fn forget_missing_logs(&mut self) {
        self.deleted.retain(|path| !FileKind::Log.matches(path));
    }

    pub(crate) fn missing_log(&self) -> Option<&Arc<str>> {
        self.missing_files().find(|path| FileKind::Log.matches(path))
    }

    /// A damaged file that a start reads. With `includes_fallback`, also one of the checkpoint before
    /// the newest. A start may do without a [missing log file](Self::missing_log), so none counts.
    pub(crate) fn needed_damaged_file(&self, includes_fallback: bool) -> Option<Arc<str>> {
        if !self.was_damaged {
            return None;
        }
        let (end, marker) = (self.log_end(), self.end_marker());
        if marker > end {
            return Some("the end of the log".into());
        }
        let snapshots = self.marked_snapshots();
        let is_damaged = |path: &Arc<str>| {
            self.corrupt_files().chain(self.missing_files()).any(|damaged| damaged == path)
        };
        let is_always_read = |path: &&Arc<str>| {
            !FileKind::Snapshot.matches(path) && !FileKind::Segment.matches(path)
        };
        // A start does not look for the snapshot before the newest, so it cannot miss that file.
        let fallback = snapshots.get(1).filter(|it| self.names.contains_key(*it));
        let fallback = if includes_fallback { fallback } else { None };
        let files_of = |snapshot: &Arc<str>| {
            let damaged = self.corrupt_files().chain(self.missing_files());
            let segments = self.listed_in(snapshot, damaged);
            segments.into_iter().cloned().chain([Arc::clone(snapshot)])
        };
        let mut of_snapshots = snapshots.first().into_iter().chain(fallback).flat_map(files_of);
        let corrupt = self.corrupt_files().find(is_always_read).cloned();
        corrupt.or_else(|| of_snapshots.find(is_damaged))
    }

    /// Whether the member has a damaged file that it needs, or may come to need: a checkpoint that is
    /// being written or downloaded lists its files only at its end.
    pub(crate) fn has_damage(&self) -> bool {
        if let Some(intact) = &self.intact {
            return intact.has_damage();
        }
        self.has_damage_beyond_segments()
            || self.corrupt_files().any(|path| FileKind::Segment.matches(path))
            || self.needed_damaged_file(true).is_some()
    }

    /// Whether such a file is not a segment. Only a quorum of the other members can replace it.
    pub(crate) fn has_damage_beyond_segments(&self) -> bool {
        if !self.was_damaged {
            return false;
        }
        let snapshots = self.marked_snapshots();
        let is_current = |path: &Arc<str>| snapshots.get(1).is_none_or(|fallback| path >= fallback);
        let mut damaged = self.corrupt_files().chain(self.missing_files());
        self.end_marker() > self.log_end()
            || damaged.any(|path| {
                !FileKind::Segment.matches(path)
                    && (!FileKind::Snapshot.matches(path) || is_current(path))
            })
    }

    /// Whether all snapshots and segments are intact.
    pub(crate) fn has_intact_checkpoints(&self) -> bool {
        let mut damaged = self.corrupt_files().chain(self.missing_files());
        !damaged.any(|path| FileKind::Snapshot.matches(path) || FileKind::Segment.matches(path))
    }

    /// Whether a fault has deleted or truncated the last file of the log.
    pub(crate) fn lacks_last_log(&self) -> bool {
        self.log_end().is_none() || self.end_marker() > self.log_end()
    }

    pub(crate) fn has_corrupt(&self, kind: FileKind) -> bool {
        self.corrupt_files().any(|path| kind.matches(path))
    }

    /// The sequence number and the length of the newest log file.
    fn log_end(&self) -> Option<(u64, u64)> {
        let (path, inode) = self.names.iter().rfind(|(path, _)| FileKind::Log.matches(path))?;
        Some((numbers_in(path)?.0, self.files[inode].len()))
    }

    /// How far the log has reached, by the marker that the member has left.
    fn end_marker(&self) -> Option<(u64, u64)> {
        let markers = self
            .list(ROOT)
            .into_iter()
            .filter(|entry| entry.name.ends_with(".wal-end") && !entry.name.contains("durable"));
        markers.filter_map(|entry| numbers_in(&entry.name)).max()
    }

    /// Whether the log has never had a marker, which precedes its first vote or acknowledgement.
    pub(crate) fn has_no_end_marker(&self) -> bool {
        self.end_marker().is_none()
    }

    /// Whether no start could tell that the newest log file was deleted or truncated.
    pub(crate) fn lacks_end_marker(&self) -> bool {
        self.end_marker() < self.log_end()
    }
}
