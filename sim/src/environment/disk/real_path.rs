//! The real paths of a simulated data directory, as text.

use quorate_core::storage::path_mapper::RealPath;

/// `-wal-dir` is this directory in the data directory, so faults move and delete both together.
/// Neither Quorate nor etcd looks at a name that begins with a dot.
pub(crate) const WAL_DIR: &str = ".wal-dir";

/// The last component of a path.
pub(super) fn file_name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

/// The key of a real path in the tables of a file system.
pub(super) fn key(path: &RealPath) -> String {
    match path {
        RealPath::InDataDir(path) => path.clone(),
        RealPath::InWalDir(path) => join(WAL_DIR, path),
    }
}

pub(super) fn join(dir: &str, name: &str) -> String {
    if dir.is_empty() || name.is_empty() { [dir, name].concat() } else { [dir, name].join("/") }
}
