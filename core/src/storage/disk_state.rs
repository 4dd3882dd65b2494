//! The paths in a data directory, and the classification of a directory by its listing.

use alloc::string::String;
use alloc::vec::Vec;

use crate::base::disk::DirEntry;
pub use crate::compat::storage::disk_state::*;

/// The directory of everything that Quorate writes, within the data directory.
pub const ROOT: &str = "quorate";
/// The segments of the write-ahead log.
pub const WAL: &str = "quorate/wal";
/// The snapshots.
pub const SNAP: &str = "quorate/snap";
/// The identity of this data directory.
pub const IDENTITY: &str = "quorate/identity";
/// The member's registration with a discovery service.
pub const REGISTRATION: &str = "quorate/registration";
/// Marks the data directory of a proxy. It is outside [`ROOT`], which only a member creates.
pub const PROXY: &str = "quorate.proxy";
/// The last known incarnation (random ID of the data directory) and boot ID of each peer.
pub const PEERS: &str = "quorate/peers";
/// The member list received when joining, kept until the log contains it.
pub const JOIN_MEMBERS: &str = "quorate/told";
/// A new password for root, placed there by an operator.
pub const NEW_ROOT: &str = crate::state::v2::auth::new_root::PATH;
/// The lock file. It is outside [`ROOT`], so that taking the lock does not create a member.
pub const LOCK: &str = "quorate.lock";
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
    /// Unknown data, with the unrecognized directory entries.
    Foreign(Vec<String>),
}

/// Classifies a data directory by its listing and the listing of its log directory.
pub fn classify(root: &[DirEntry], wal: &[DirEntry]) -> DiskState {
    if wal.iter().any(|entry| is_segment(&entry.name)) {
        return DiskState::Member;
    }
    if root.iter().any(|entry| entry.name == PROXY) {
        return DiskState::Proxy;
    }
    let named = |filter: fn(&str) -> bool| -> Vec<String> {
        root.iter().map(|e| e.name.clone()).filter(|name| filter(name)).collect()
    };
    let etcd = named(is_etcd_file);
    let unknown = named(|name| !is_quorate_file(name) && !is_system_file(name));
    match (root.iter().any(|e| e.name == ROOT), etcd.is_empty(), unknown.is_empty()) {
        (true, _, _) | (_, true, true) => DiskState::Empty,
        (false, false, _) => DiskState::Etcd(etcd),
        (false, true, false) => DiskState::Foreign(unknown),
    }
}

/// Whether a directory has only lock and system files, so that a data directory can go there.
pub fn is_vacant(listing: &[DirEntry]) -> bool {
    listing.iter().all(|entry| is_lock_file(&entry.name) || is_system_file(&entry.name))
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

/// Whether etcd creates this top-level entry: 0.4 has `conf`, `log`, `snapshot` and
/// `standby_info`, 2.0.0 has `wal` and `snap`, and later releases have `member` and `proxy`.
fn is_etcd_file(name: &str) -> bool {
    matches!(
        name,
        "member" | "proxy" | "wal" | "snap" | "conf" | "log" | "snapshot" | "standby_info"
    )
}

/// Whether a file system or desktop may leave this entry in any directory.
fn is_system_file(name: &str) -> bool {
    name == "lost+found" || name.starts_with('.')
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
}
