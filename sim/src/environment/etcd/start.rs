//! What etcd does with a data directory when it starts, in the order of its own checks.

use quorate_core::base::disk::DirEntry;

use crate::environment::disk::FileSystem;

/// The outcome of a start of etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EtcdStart {
    /// It exits, or becomes no member.
    Refused,
    /// It waits for the lock of its database.
    Blocked,
    /// It finds no log, so it forms or joins a cluster with its bootstrap flags.
    Empty,
    /// It restarts from the files that are there.
    OnFiles,
}

impl EtcdStart {
    /// Tries a start with its log in the real directory `wal_dir`. That changes nothing.
    pub(crate) fn attempt(files: &FileSystem, wal_dir: &str) -> Self {
        let root = files.list_real("").unwrap_or_default();
        // Beside `member`, `proxy` is an error. Alone, it makes 3.5 a proxy, and 3.6 panic.
        let has_proxy = root.iter().any(|entry| entry.name == "proxy");
        // etcd tests the directory by writing a file with this name.
        let is_unwritable = root.iter().any(|entry| entry.name == ".touch" && entry.is_dir);
        // It then creates `member/snap`, even with `--wal-dir`, which fails if a file is in the way.
        if has_proxy || is_unwritable || files.list_real("member/snap").is_err() {
            return Self::Refused;
        }
        if files.is_database_locked() {
            return Self::Blocked;
        }
        let is_segment = |entry: &DirEntry| entry.name.ends_with(".wal");
        match files.list_real(wal_dir) {
            Ok(log) if log.iter().any(is_segment) => Self::OnFiles,
            _ => Self::Empty,
        }
    }
}
