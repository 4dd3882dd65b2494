//! The paths in a data directory, and the classification of a directory by its listing.
//!
//! These are the paths of disk operations. The [layout](super::layout) maps them to real ones.

use alloc::string::String;
use alloc::vec::Vec;

use super::etcd_files::{self, FIRST_SEGMENT, Listings, has};
use crate::base::disk::{DirEntry, DiskError};

/// The directory of everything that Quorate writes, within the data directory.
pub const ROOT: &str = "quorate";
/// The segments of the write-ahead log.
pub const WAL: &str = "quorate/wal";
/// The snapshots.
pub(crate) const SNAP: &str = "quorate/snap";
/// The identity of this data directory.
pub const IDENTITY: &str = "quorate/identity";
/// The member's registration with a discovery service.
pub const REGISTRATION: &str = "quorate/registration";
/// Marks the data directory of a proxy. It is outside [`ROOT`], which only a member creates.
pub(crate) const PROXY: &str = "quorate.proxy";
/// The last known incarnation (random ID of the data directory) and boot ID of each peer.
pub const PEERS: &str = "quorate/peers";
/// The member list received when joining, kept until the log contains it.
pub(crate) const JOIN_MEMBERS: &str = "quorate/told";
/// Reserves disk space for a start on a full disk. Only a running member creates it.
pub(crate) const RESERVE: &str = "quorate/reserve";
/// Exists while the member is out of service, and holds the cause.
pub(crate) const OUT_OF_SERVICE: &str = "quorate/out-of-service";
/// The directory with the files of a state that differed from the majority's.
pub(crate) const DIVERGED: &str = "quorate/diverged";
/// The lock file. It is outside [`ROOT`], so that taking the lock does not create a member.
pub const LOCK: &str = "quorate.lock";
/// The certificates of `-auto-tls` and `-peer-auto-tls`, at the same place as in etcd.
pub const FIXTURES: &str = "fixtures";
/// The lock file in the directory of `-wal-dir`.
pub const LOG_LOCK: &str = "quorate-wal.lock";

/// The kind of data in a data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskState {
    /// No data, or only the identity file of an interrupted first start.
    Empty,
    /// The data of a Quorate member, with a log.
    Member,
    /// The data of a Quorate proxy.
    Proxy,
    /// etcd's data, with the directory entries that identify it.
    Etcd(Vec<String>),
    /// No data, but these entries of other programs, which a member leaves alone.
    Foreign(Vec<String>),
}

/// Classifies a data directory by its listing and the listing of its log directory. It judges
/// etcd's directories by their names, whereas a start also looks into them.
pub fn classify(root: &[DirEntry], wal: &[DirEntry]) -> DiskState {
    let listings = [("".into(), root.to_vec()), (WAL.into(), wal.to_vec())];
    classify_listings(&listings.into()).0
}

/// Classifies a data directory whose paths `list` lists.
pub(crate) fn classify_dir(
    mut list: impl FnMut(&str) -> Result<Vec<DirEntry>, DiskError>,
) -> Result<DiskState, DiskError> {
    let root = list("")?;
    let dirs = root.iter().flat_map(|entry| etcd_files::dirs_below(&entry.name));
    let mut listings: Listings =
        dirs.filter_map(|dir| Some((dir.as_str().into(), list(&dir).ok()?))).collect();
    listings.extend([("".into(), root), (WAL.into(), list(WAL)?)]);
    Ok(classify_listings(&listings).0)
}

/// Classifies a data directory. Also returns etcd's files, even if they are beside Quorate's.
pub(crate) fn classify_listings(listings: &Listings) -> (DiskState, Vec<String>) {
    let [root, wal] = ["", WAL].map(|path| listings.get(path).map_or(&[][..], Vec::as_slice));
    let is_used = has(root, ROOT);
    let is_proxy = has(root, PROXY);
    let mut etcd = etcd_files::find(root, wal, listings);
    etcd.retain(|name| !(is_used || is_proxy) || !etcd_files::is_legacy(name));
    let mut segments = wal.iter().map(|entry| &entry.name).filter(|name| is_segment(name));
    let has_log = segments.clone().next().is_some();
    let has_own_log = is_used && segments.any(|name| name != FIRST_SEGMENT);
    if has_own_log && has(wal, FIRST_SEGMENT) {
        etcd.push(FIRST_SEGMENT.into());
    }
    let names = root.iter().map(|entry| entry.name.clone());
    let other: Vec<String> =
        names.filter(|name| !is_quorate_file(name) && !is_system_file(name)).collect();
    let state = if has_own_log || has_log && etcd.is_empty() {
        DiskState::Member
    } else if is_proxy {
        DiskState::Proxy
    } else if !etcd.is_empty() {
        DiskState::Etcd(etcd.clone())
    } else if is_used || other.is_empty() {
        DiskState::Empty
    } else {
        DiskState::Foreign(other)
    };
    (state, etcd)
}

/// Whether a directory has only lock and system files, so that a data directory can go there.
pub fn is_vacant(listing: &[DirEntry]) -> bool {
    listing.iter().all(|entry| is_lock_file(&entry.name) || is_system_file(&entry.name))
}

/// Finds the file at `path` in the listing of its directory.
pub(crate) fn find_file<'a>(listing: &'a [DirEntry], path: &str) -> Option<&'a DirEntry> {
    let name = path.rsplit('/').next()?;
    listing.iter().find(|entry| entry.name == name)
}

fn is_segment(name: &str) -> bool {
    name.strip_suffix(".wal").is_some_and(|stem| !stem.is_empty())
}

fn is_lock_file(name: &str) -> bool {
    name == LOCK || name == LOG_LOCK
}

fn is_quorate_file(name: &str) -> bool {
    is_lock_file(name) || name == ROOT || name == PROXY || name.strip_suffix(".tmp") == Some(PROXY)
}

/// Whether this entry holds no data: a file system, a desktop or `-auto-tls` may leave it anywhere.
fn is_system_file(name: &str) -> bool {
    name == "lost+found" || name == FIXTURES || name.starts_with('.')
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;
    use alloc::vec;

    use super::*;

    fn entries(names: &[&str]) -> Vec<DirEntry> {
        let entry = |name: &&str| DirEntry { name: name.to_string(), is_dir: false, len: 0 };
        names.iter().map(entry).collect()
    }

    #[test]
    fn directories_are_classified_by_their_entries() {
        let etcd = |names: &[&str]| DiskState::Etcd(names.iter().map(|n| n.to_string()).collect());
        let segment = "0000000000000000-0000000000000001.wal";
        let table: [(&[&str], &[&str], DiskState); 13] = [
            (&[], &[], DiskState::Empty),
            (&["lost+found", ".Trash"], &[], DiskState::Empty),
            (&["quorate.lock"], &[], DiskState::Empty),
            (&["quorate", "quorate.lock"], &[], DiskState::Empty),
            (&["quorate.proxy.tmp", "quorate.lock"], &[], DiskState::Empty),
            (&["quorate.proxy", "quorate.lock"], &[], DiskState::Proxy),
            (&["quorate", "quorate.proxy"], &[segment], DiskState::Member),
            (&["quorate", "quorate.lock"], &["segment.tmp"], DiskState::Empty),
            (&["quorate", "quorate.lock"], &[segment], DiskState::Member),
            (&["quorate", "member"], &[segment], DiskState::Member),
            (&["member"], &[], etcd(&["member"])),
            (&["snap", "wal", "notes.txt"], &[], etcd(&["snap", "wal"])),
            (&["notes.txt"], &[], DiskState::Foreign(vec!["notes.txt".to_string()])),
        ];
        for (root, wal, expected) in table {
            assert_eq!(classify(&entries(root), &entries(wal)), expected, "{root:?} {wal:?}");
        }
    }

    /// Classifies a directory with these files, and its log in `wal_dir`.
    fn classify_files(paths: &[&str], wal_dir: &str) -> (DiskState, Vec<String>) {
        let list = |dir: &str| {
            let below = paths.iter().filter_map(|path| path.strip_prefix(dir));
            let mut names: Vec<&str> = below.filter_map(|rest| rest.split('/').next()).collect();
            names.dedup();
            entries(&names)
        };
        let root = list("");
        let dirs = root.iter().flat_map(|entry| etcd_files::dirs_below(&entry.name));
        let mut listings: Listings =
            dirs.map(|dir| (dir.as_str().into(), list(&(dir + "/")))).collect();
        listings.extend([("".into(), root), (WAL.into(), list(wal_dir))]);
        classify_listings(&listings)
    }

    #[test]
    fn only_files_of_etcd_count_as_its_data() {
        let own = "0000000000000000-0000000000000001.wal";
        let [in_wal, in_member, in_default] =
            ["wal", "member/wal", WAL].map(|dir| alloc::format!("{dir}/{own}"));
        let etcd_log = alloc::format!("wal/{FIRST_SEGMENT}");
        let table: [(&[&str], &str, &str, &[&str]); 10] = [
            (&["wal/quorate-wal.lock"], "wal/", "Foreign", &[]),
            (&["log", "conf/x", "snap/notes", "member/x", "proxy/x"], "-", "Foreign", &[]),
            (&["quorate/identity", &in_wal], "wal/", "Member", &[]),
            (&["quorate/identity", &in_member], "member/wal/", "Member", &[]),
            (&["member.imported/snap/db", &in_default], "quorate/wal/", "Member", &[]),
            (&["member/snap/db", &in_default], "quorate/wal/", "Member", &["member"]),
            (&["member/snap/db", "quorate/identity"], "-", "Etcd", &["member"]),
            (&["member/snap/db", &in_wal], "wal/", "Etcd", &["member"]),
            (&["quorate/identity", &etcd_log, &in_wal], "wal/", "Member", &[FIRST_SEGMENT]),
            (&["conf", "log", "snapshot/1"], "-", "Etcd", &["conf", "log", "snapshot"]),
        ];
        for (paths, wal_dir, kind, etcd) in table {
            let found = classify_files(paths, wal_dir);
            assert!(alloc::format!("{:?}", found.0).starts_with(kind), "{paths:?}: {found:?}");
            assert_eq!(found.1, etcd, "{paths:?}");
        }
    }
}
