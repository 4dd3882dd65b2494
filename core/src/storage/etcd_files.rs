//! Finds etcd's files in a data directory, and names the places where a takeover keeps them.
//!
//! A name alone proves nothing: `-wal-dir` may be `wal` or `member/wal`, and a start script may
//! write `log`. So a directory counts as etcd's only if it holds what etcd puts there.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::base::disk::DirEntry;

/// The directory of a member of etcd 2.0.1 or later.
pub(crate) const MEMBER: &str = "member";
/// The name of [`MEMBER`] from the first step of a takeover to its last.
pub(crate) const IMPORTING: &str = "member.importing";
/// The place of etcd's files after a takeover.
pub(crate) const IMPORTED_BELOW_MEMBER: &str = "member/imported";
/// The same in the legacy layout.
const IMPORTED: &str = "member.imported";

/// etcd tests its data directory by writing a file with this name, and exits if that fails.
pub(crate) const INTERIM_GUARD: &str = ".touch";
/// The first name of the legacy guard. To etcd, it is the directory of a v2 proxy.
pub(crate) const GUARD: &str = "proxy";

/// The first segment of etcd's log. No segment of Quorate has this name: its indexes begin at 1.
pub(crate) const FIRST_SEGMENT: &str = "0000000000000000-0000000000000000.wal";
/// What a takeover appends to the names of etcd's segments, if they are in `-wal-dir`.
pub(crate) const IMPORTED_SUFFIX: &str = ".imported";

/// etcd 0.4 has all of these.
const FILES_OF_0_4: [&str; 3] = ["conf", "log", "snapshot"];

/// Directory listings, by their path in the data directory.
pub(crate) type Listings = BTreeMap<Arc<str>, Vec<DirEntry>>;

/// The directory of the snapshots and the database in `member`: [`MEMBER`] or [`IMPORTING`].
pub(crate) fn snap_dir(member: &str) -> String {
    format!("{member}/snap")
}

/// The default directory of the log in `member`: [`MEMBER`] or [`IMPORTING`].
pub(crate) fn wal_dir(member: &str) -> String {
    format!("{member}/wal")
}

/// The directories that [`find`] and a takeover need to see, if the data directory has `name`.
pub(crate) fn dirs_below(name: &str) -> Vec<String> {
    match name {
        MEMBER | IMPORTING => Vec::from([snap_dir(name), wal_dir(name)]),
        "wal" | "snap" | "proxy" => Vec::from([name.into()]),
        _ => Vec::new(),
    }
}

/// Whether etcd 0.4 or 2.0.0, or a proxy, may have written this entry. No restore creates these, so
/// they matter only until Quorate has used the directory.
pub(crate) fn is_legacy(name: &str) -> bool {
    name != MEMBER && name != IMPORTING
}

/// The entries of the data directory `root` that hold etcd's data. `own_wal` lists the directory of
/// Quorate's log. A directory that `listings` lacks is judged by its name.
pub(crate) fn find(root: &[DirEntry], own_wal: &[DirEntry], listings: &Listings) -> Vec<String> {
    let holds = |dir: &str, is_etcd_file: &dyn Fn(&str) -> bool| {
        listings.get(dir).is_none_or(|files| files.iter().any(|file| is_etcd_file(&file.name)))
    };
    let is_segment = |name: &str| name == FIRST_SEGMENT || is_segment(name) && !has(own_wal, name);
    let is_snapshot = |name: &str| name == "db" || name.ends_with(".snap");
    let is_etcd_data = |name: &&str| match *name {
        MEMBER => holds(&snap_dir(name), &is_snapshot) || holds(&wal_dir(name), &is_segment),
        "wal" => holds(name, &is_segment),
        "snap" => holds(name, &is_snapshot),
        "proxy" => holds(name, &|name| name == "cluster"),
        IMPORTING | "standby_info" => true,
        _ => FILES_OF_0_4.contains(name) && FILES_OF_0_4.iter().all(|name| has(root, name)),
    };
    root.iter().map(|entry| entry.name.as_str()).filter(is_etcd_data).map(Into::into).collect()
}

/// The name for etcd's files after a takeover. Those of an earlier takeover keep theirs.
pub(crate) fn imported_name(root: &[DirEntry]) -> String {
    let numbered = (2..root.len() + 2).map(|number| format!("{IMPORTED}.{number}"));
    let mut names = [IMPORTED.into()].into_iter().chain(numbered);
    names.find(|name| !has(root, name)).unwrap_or_default()
}

/// Whether `path` is one of the large files that a takeover reads.
pub(crate) fn is_read_by_takeover(path: &str) -> bool {
    ["/snap/db", ".snap.db", FIRST_SEGMENT, IMPORTED_SUFFIX].iter().any(|name| path.ends_with(name))
}

/// Whether this is the name of a segment, of etcd's log or of Quorate's.
pub(crate) fn is_segment(name: &str) -> bool {
    name.ends_with(".wal")
}

/// Whether a listing has an entry with this name.
pub(crate) fn has(listing: &[DirEntry], name: &str) -> bool {
    listing.iter().any(|entry| entry.name == name)
}
