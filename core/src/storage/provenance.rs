//! Records how a data directory was created, in an empty marker file that earlier releases ignore.
//!
//! Some defaults have become stricter. They apply only to newer directories, so that an upgrade
//! does not lock out the clients of an existing member.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::disk_state::{IDENTITY, ROOT};
use super::etcd_files::{self, IMPORTING, MEMBER};
use crate::base::disk::{DirEntry, DiskOps, Op};

const CURRENT_MARKER: &str = "strict-defaults";
const ETCD3_MARKER: &str = "from-etcd3";

/// The origin of a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Provenance {
    /// A release that wrote no marker.
    EarlierRelease,
    /// This release or a later one. Also used for a directory that does not exist yet.
    Current,
    /// An import, a restore or a takeover of data that etcd 3 wrote.
    Etcd3,
}

impl Provenance {
    /// Determines the provenance from the listing of [`ROOT`].
    pub fn of(entries: &[DirEntry]) -> Self {
        let has = |name: &str| entries.iter().any(|entry| entry.name == name);
        if has(ETCD3_MARKER) {
            Self::Etcd3
        } else if has(CURRENT_MARKER) || !entries.iter().any(|entry| IDENTITY == path(&entry.name))
        {
            Self::Current
        } else {
            Self::EarlierRelease
        }
    }

    /// Determines the provenance of a data directory, also if the next start will take it over from
    /// etcd. `list` lists a path in it. Returns `None` if [`ROOT`] cannot be listed.
    pub fn detect(mut list: impl FnMut(&str) -> Option<Vec<DirEntry>>) -> Option<Self> {
        let has_database = |dir| {
            list(&etcd_files::snap_dir(dir)).is_some_and(|files| etcd_files::has(&files, "db"))
        };
        if [MEMBER, IMPORTING].into_iter().any(has_database) {
            return Some(Self::Etcd3);
        }
        list(ROOT).map(|entries| Self::of(&entries))
    }

    /// Writes the marker. Write the identity file next: its directory sync makes both durable.
    pub(crate) fn write_marker(self, ops: &mut DiskOps) {
        let name = match self {
            Self::EarlierRelease => return,
            Self::Current => CURRENT_MARKER,
            Self::Etcd3 => ETCD3_MARKER,
        };
        let file = ops.file();
        ops.push(Op::MakeDir { path: ROOT.into() });
        // An interrupted first start may have left the marker behind.
        ops.push(Op::Remove { path: path(name).into() });
        ops.push(Op::Create { file, path: path(name).into() });
        ops.push(Op::Close { file });
    }
}

fn path(name: &str) -> String {
    format!("{ROOT}/{name}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise the start that takes over would admit clients that every later start refuses.
    #[test]
    fn restored_directory_is_from_etcd_3_before_its_takeover() {
        for (dir, expected) in [
            ("member/snap", Provenance::Etcd3),
            ("member.importing/snap", Provenance::Etcd3),
            ("member.imported/snap", Provenance::Current),
        ] {
            let database = DirEntry { name: "db".into(), is_dir: false, len: 0 };
            let list = |path: &str| Some(Vec::from_iter((path == dir).then(|| database.clone())));
            assert_eq!(Provenance::detect(list), Some(expected), "{dir}");
        }
    }

    #[test]
    fn identity_without_marker_means_earlier_release() {
        for (names, expected) in [
            (&[][..], Provenance::Current),
            (&["identity.tmp"], Provenance::Current),
            (&["identity", "wal"], Provenance::EarlierRelease),
            (&["identity", "wal", CURRENT_MARKER], Provenance::Current),
            (&["identity", "wal", ETCD3_MARKER], Provenance::Etcd3),
        ] {
            let entry = |name: &&str| DirEntry { name: (*name).into(), is_dir: false, len: 0 };
            let entries: Vec<_> = names.iter().map(entry).collect();
            assert_eq!(Provenance::of(&entries), expected, "{names:?}");
        }
    }
}
