//! The system calls with which the core probes this machine.

use std::path::Path;

use quorate_core::base::disk::{DirEntry, DiskError};
use quorate_core::config::host::{DiskSpace, HostSyscalls};
use rustix::fs::statvfs;

use crate::platform::list_dir;
use crate::{memory, syscall};

/// The machine on which this process runs.
pub(crate) struct LocalHost;

impl HostSyscalls for LocalHost {
    fn exists(&self, path: &str) -> bool {
        Path::new(path).symlink_metadata().is_ok()
    }

    fn is_dir(&self, path: &str) -> bool {
        Path::new(path).is_dir()
    }

    fn list(&self, dir: &str, path: &str) -> Result<Vec<DirEntry>, DiskError> {
        list_dir(&Path::new(dir).join(path))
    }

    fn memory(&self) -> Option<u64> {
        memory::limit()
    }

    fn is_address_space_limited(&self) -> bool {
        memory::is_address_space_limited()
    }

    fn disk_space(&self, dir: &str) -> Option<DiskSpace> {
        let disk = syscall::check("statfs", statvfs(nearest_dir(Path::new(dir))))?;
        let size = disk.f_blocks.saturating_mul(disk.f_frsize);
        Some(DiskSpace { size, free: disk.f_bavail.saturating_mul(disk.f_frsize) })
    }
}

/// Returns `path` if it is a directory, or else its nearest existing ancestor.
pub(crate) fn nearest_dir(path: &Path) -> &Path {
    path.ancestors().find(|path| path.is_dir()).unwrap_or_else(|| Path::new("."))
}
