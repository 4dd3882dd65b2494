//! Checks that a member has set its files aside, and has kept exactly that one copy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::FileKind;
use super::system::{FileSystem, Inode};

/// The name of the copy, and the extension of its files in `-wal-dir`.
pub(super) const SET_ASIDE: &str = "set-aside";

/// The files that must all be set aside.
const DATA_KINDS: [FileKind; 4] =
    [FileKind::Log, FileKind::Snapshot, FileKind::Segment, FileKind::Identity];

/// The files of a directory at some time, by their real paths.
#[derive(Clone, Debug)]
pub(crate) struct FileList(BTreeMap<Arc<str>, Inode>);

impl FileSystem {
    pub(crate) fn file_list(&self) -> FileList {
        FileList(self.names.clone())
    }

    /// Leaves the copy of a replacement long ago, unless there is one. Few runs last for two.
    pub(crate) fn leave_earlier_copy(&mut self) {
        if self.dirs.contains(SET_ASIDE) || self.durable_dirs.contains(SET_ASIDE) {
            return;
        }
        let nested = format!("{SET_ASIDE}/snap");
        for dir in [SET_ASIDE, &nested] {
            self.dirs.insert(dir.into());
            self.durable_dirs.insert(dir.into());
        }
        self.link_new_file(&format!("{nested}/earlier"));
        self.sync_real_dir(&nested);
    }

    /// Whether the directory has the log of a member.
    pub(crate) fn has_log(&self) -> bool {
        !FileKind::Log.inodes(&self.names).is_empty()
    }

    /// Whether a move has begun and not ended: a log file in `before` is set aside, and another file of
    /// the member is still in place. The log in `-wal-dir` moves before the data directory does.
    pub(crate) fn is_partly_set_aside(&self, FileList(before): &FileList) -> bool {
        let has = |kind: FileKind, is_moved: bool| {
            let inodes = kind.inodes(before);
            (self.names.iter())
                .any(|(path, inode)| inodes.contains(inode) && path.contains(SET_ASIDE) == is_moved)
        };
        has(FileKind::Log, true) && DATA_KINDS.into_iter().any(|kind| has(kind, false))
    }

    /// Describes a file of the member that is not in the copy, or one of an earlier copy that is.
    /// `before` lists the directory before the member began to set it aside.
    pub(crate) fn misplaced_file(&self, FileList(before): &FileList) -> Option<String> {
        let copy = self.names.iter().filter(|(path, _)| path.contains(SET_ASIDE));
        let copy: BTreeSet<Inode> = copy.map(|(_, inode)| *inode).collect();
        let data = DATA_KINDS.map(|kind| kind.inodes(before)).concat();
        // An interrupted attempt may have moved the log in `-wal-dir` already.
        let had_log = !FileKind::Log.inodes(before).is_empty();
        before.iter().find_map(|(path, inode)| {
            let is_earlier = path.starts_with(SET_ASIDE) || had_log && path.ends_with(SET_ASIDE);
            match copy.contains(inode) {
                true if is_earlier => Some(format!("has kept {path} of the previous copy")),
                false if data.contains(inode) => Some(format!("has not set {path} aside")),
                _ => None,
            }
        })
    }
}
