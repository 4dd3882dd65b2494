//! Adds the facts about a host to the settings of a member. The daemon and the simulator supply
//! only the system calls.

use alloc::vec::Vec;

use crate::base::disk::{DirEntry, DiskError};
use crate::config::Settings;
use crate::storage::layout::DirLayout;

/// The size of a file system, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// Its total size. Some file systems report 0.
    pub size: u64,
    /// What this process may still write.
    pub free: u64,
}

/// The system calls that describe a host. Directories are named as in the flags.
pub trait HostSyscalls {
    /// Whether anything has this name, even a dangling symbolic link.
    fn exists(&self, path: &str) -> bool;

    /// Whether the path leads to a directory.
    fn is_dir(&self, path: &str) -> bool;

    /// Lists the real `path` within `dir`, sorted by name. A missing directory has no entries.
    ///
    /// # Errors
    /// The path leads to or through a file, or cannot be read.
    fn list(&self, dir: &str, path: &str) -> Result<Vec<DirEntry>, DiskError>;

    /// The bytes of memory that this process may use.
    fn memory(&self) -> Option<u64>;

    /// Whether mapped files count against that limit.
    fn is_address_space_limited(&self) -> bool;

    /// The file system that holds `dir`, or will hold it.
    fn disk_space(&self, dir: &str) -> Option<DiskSpace>;
}

/// Adds all facts: where the data is, and the memory and disk size.
pub fn probe_host(settings: &mut Settings, host: &impl HostSyscalls) {
    // This may choose another directory, on another disk, so it comes first.
    locate_data(settings, host);
    let memory = host.memory();
    if let Some(bytes) = memory {
        settings.memory_found(bytes);
    }
    if let Some(disk) = host.disk_space(&settings.data_dir()) {
        if disk.size > 0 {
            settings.free_disk_found(disk.free);
        }
        // The store is memory-mapped, so it cannot use more of the disk than of the address space.
        let mappable = if host.is_address_space_limited() { memory } else { None };
        settings.disk_found(disk.size.min(mappable.unwrap_or(u64::MAX)));
    }
    if let Some(disk) = settings.non_empty("wal-dir").and_then(|dir| host.disk_space(dir)) {
        settings.wal_disk_found(disk.size);
    }
    // The data directory as it was typed, before typographic quotes and the like were removed.
    // Earlier releases did not remove them, and may have stored the data there.
    if let Some(dir) = settings.literal_dir().filter(|dir| host.is_dir(dir)) {
        settings.literal_dir_found(dir);
    }
}

/// Chooses between the default data directories, and detects the layout.
pub fn locate_data(settings: &mut Settings, host: &impl HostSyscalls) {
    if let Some(dir) = settings.etcd_dir().filter(|dir| host.is_dir(dir)) {
        let has_own_dir = host.exists(&settings.data_dir());
        settings.choose_default_dir(has_own_dir, lister(&dir, host));
    }
    let dir = settings.data_dir();
    settings.layout_found(DirLayout::detect(|path| host.list(&dir, path)));
}

/// Returns a function that lists the paths of disk operations in `dir`.
fn lister(
    dir: &str,
    host: &impl HostSyscalls,
) -> impl Fn(&str) -> Result<Vec<DirEntry>, DiskError> {
    let layout = DirLayout::detect(|path| host.list(dir, path));
    move |path| layout.list(path, |path| host.list(dir, path))
}
