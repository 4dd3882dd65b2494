//! Where the files of a data directory are: below `member/` as with etcd, or below `quorate/`.
//!
//! Disk operations always use the paths of [`disk_state`](super::disk_state). A driver that supports
//! both layouts detects the layout, passes it to `Settings::layout_found`, and sends every path
//! through [`DirLayout::path`] and every listing through [`DirLayout::list`]. Any other driver keeps
//! [`DirLayout::Legacy`], in which both change nothing.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::disk_state::{IDENTITY, LOCK, PROXY, ROOT, SNAP, WAL, find_file};
use super::etcd_files::{MEMBER, has};
use super::wal::location::IN_DATA_DIR;
use crate::base::disk::{DirEntry, DiskError, DiskErrorKind};
use crate::base::failure::Text;

/// etcd and earlier releases need a directory here, so they exit if it is a file.
const GUARD_PATH: &str = "member/snap";
const GUARD_TEXT: &str = "This is a data directory of Quorate 0.3.0 or later.\n\
    This file keeps etcd and earlier releases from starting here without the data.\n\
    There is no database to copy: use 'quorate backup' or 'etcdctl snapshot save'.\n";

const SNAPSHOTS_PATH: &str = "member/snapshots";
const ETCD_WAL: &str = "member/wal";

/// Entries of [`MEMBER`] that etcd never creates.
const OWN_NAMES: [&str; 4] = ["identity", "snapshots", "segments", PROXY];

/// The arrangement of Quorate's files in a data directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum DirLayout {
    /// The data is below `quorate/`, and the lock is beside that. Release 0.2.0 created these.
    #[default]
    Legacy,
    /// Everything is below `member/`, as runbooks for etcd expect.
    Member,
}

impl DirLayout {
    /// Returns the layout of an existing directory, or [`Self::Member`] for a new one. `list` lists
    /// a real path in it, like [`Op::List`](crate::base::disk::Op::List).
    pub fn detect(list: impl Fn(&str) -> Result<Vec<DirEntry>, DiskError>) -> Self {
        let is_legacy = || -> Result<bool, DiskError> {
            let root = list("")?;
            // An earlier release may leave its lock when it refuses a new directory.
            let has_traces = has(&root, ROOT) || has(&root, LOCK);
            Ok(has_legacy_data(&root, &list)? || !is_own(&list(MEMBER)?, &list) && has_traces)
        };
        // `member` may be a file. The start reports any other error.
        if is_legacy().unwrap_or(true) { Self::Legacy } else { Self::Member }
    }

    /// Returns the real path, within the data directory, for the path of a disk operation.
    pub fn path(self, path: &str) -> String {
        let below =
            |dir| path.strip_prefix(dir).filter(|rest| rest.is_empty() || rest.starts_with('/'));
        match (self, below(SNAP), below(ROOT)) {
            (Self::Member, Some(rest), _) => format!("{SNAPSHOTS_PATH}{rest}"),
            (Self::Member, _, Some(rest)) => format!("{MEMBER}{rest}"),
            (Self::Member, ..) if path == LOCK || path.starts_with(PROXY) => {
                format!("{MEMBER}/{path}")
            }
            _ => path.into(),
        }
    }

    /// Lists the path of a disk operation, given `list` for real paths. The content of `member`
    /// appears either under Quorate's paths or under etcd's, depending on which of them wrote it.
    ///
    /// # Errors
    /// `list` failed, or the directory has data in both layouts.
    pub fn list(
        self,
        path: &str,
        list: impl Fn(&str) -> Result<Vec<DirEntry>, DiskError>,
    ) -> Result<Vec<DirEntry>, DiskError> {
        let is_hidden = match (self, path) {
            (_, "") => return self.list_root(&list),
            (Self::Member, ROOT | WAL | IN_DATA_DIR) => !is_own(&list(MEMBER)?, &list),
            (Self::Member, ETCD_WAL) => is_own(&list(MEMBER)?, &list),
            (Self::Member, GUARD_PATH) => has_guard(&list(MEMBER)?, &list),
            _ => false,
        };
        if is_hidden { Ok(Vec::new()) } else { list(&self.path(path)) }
    }

    fn list_root(self, list: &ListFn<'_>) -> Result<Vec<DirEntry>, DiskError> {
        let mut root = list("")?;
        if self == Self::Legacy {
            let has_both = list(MEMBER).is_ok_and(|member| is_own(&member, list));
            return if has_both { Err(two_layouts()) } else { Ok(root) };
        }
        // An earlier release takes another lock, so it may have started since the detection.
        if has_legacy_data(&root, list)? {
            return Err(two_layouts());
        }
        let member = list(MEMBER)?;
        if member.iter().all(|entry| entry.name == LOCK) {
            root.retain(|entry| entry.name != MEMBER);
        } else if is_own(&member, list) && !has(&root, ROOT) {
            root.push(DirEntry { name: ROOT.into(), is_dir: true, len: 0 });
        }
        root.extend(find_file(&member, PROXY).cloned());
        root.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(root)
    }

    /// The real path and the text of the file that keeps etcd and earlier releases from starting.
    /// The driver makes it durable before it creates any other file but the lock.
    pub const fn guard(self) -> Option<(&'static str, &'static str)> {
        match self {
            Self::Legacy => None,
            Self::Member => Some((GUARD_PATH, GUARD_TEXT)),
        }
    }

    /// Words a text, with the real paths of the files that it names.
    pub(crate) fn render(self, text: &Text) -> String {
        text.render(&|path| self.path(path))
    }
}

type ListFn<'a> = dyn Fn(&str) -> Result<Vec<DirEntry>, DiskError> + 'a;

fn two_layouts() -> DiskError {
    let message = "it has data of Quorate both in member and beside it".into();
    DiskError { kind: DiskErrorKind::TwoLayouts, message }
}

/// The name [`ROOT`] alone proves nothing: `-record` or `-wal-dir` may lead there.
fn has_legacy_data(root: &[DirEntry], list: &ListFn<'_>) -> Result<bool, DiskError> {
    Ok(has(root, PROXY) || has(root, ROOT) && find_file(&list(ROOT)?, IDENTITY).is_some())
}

/// Whether Quorate has written to the [`MEMBER`] with this listing.
fn is_own(member: &[DirEntry], list: &ListFn<'_>) -> bool {
    OWN_NAMES.iter().any(|name| has(member, name)) || has_guard(member, list)
}

fn has_guard(member: &[DirEntry], list: &ListFn<'_>) -> bool {
    // A listing does not tell a file from a symbolic link to etcd's directory.
    find_file(member, GUARD_PATH).is_some_and(|entry| !entry.is_dir)
        && list(GUARD_PATH).is_err_and(|error| error.kind == DiskErrorKind::Other)
}

#[cfg(test)]
mod tests {
    use super::DirLayout::{Legacy, Member};
    use super::*;
    use crate::storage::disk_state::classify_dir;

    /// Lists a directory in a tree of `files`.
    fn list(files: &str, dir: &str) -> Result<Vec<DirEntry>, DiskError> {
        let files = || files.split_whitespace();
        if files().any(|file| file == dir) {
            return Err(DiskError { kind: DiskErrorKind::Other, message: "a file".into() });
        }
        let prefix = if dir.is_empty() { String::new() } else { format!("{dir}/") };
        let entry = |rest: &str| {
            let name = rest.split('/').next().unwrap().into();
            DirEntry { name, is_dir: rest.contains('/'), len: 0 }
        };
        Ok(files().filter_map(|file| file.strip_prefix(&prefix)).map(entry).collect())
    }

    #[test]
    fn layout_and_state_follow_the_files() {
        for (files, layout, state) in [
            ("", Member, "Empty"),
            ("member/quorate.lock", Member, "Empty"),
            ("member/snap", Member, "Empty"),
            ("member/snap member/wal/1.wal", Member, "Member"),
            ("member/identity member/wal/1.wal", Member, "Member"),
            ("member/snap member/wal/1.wal quorate/recording/1 quorate.lock", Member, "Member"),
            ("member/snap member/quorate.proxy", Member, "Proxy"),
            ("member/quorate.lock member/snap/db member/wal/1.wal", Member, "Etcd"),
            ("member/wal/1.wal", Member, "Etcd"),
            ("quorate.lock", Legacy, "Empty"),
            ("quorate.proxy", Legacy, "Proxy"),
            ("quorate/wal/1.wal", Legacy, "Member"),
            ("member quorate/identity quorate/wal/1.wal", Legacy, "Member"),
            ("member/identity quorate/identity", Legacy, "both in member and beside it"),
        ] {
            let list = |dir: &str| list(files, dir);
            assert_eq!(DirLayout::detect(list), layout, "{files}");
            let found = classify_dir(|path| layout.list(path, list));
            assert!(format!("{found:?}").contains(state), "{files}: {found:?}");
        }
    }

    #[test]
    fn legacy_data_is_noticed_after_the_detection() {
        assert!(Member.list("", |dir| list("member/quorate.lock quorate/identity", dir)).is_err());
    }
}
