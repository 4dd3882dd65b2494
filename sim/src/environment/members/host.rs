//! What a process finds on its host: the memory, the disk, and the data directory.

use quorate_core::base::disk::{DirEntry, DiskError};
use quorate_core::config::host::{DiskSpace, HostSyscalls};

use crate::environment::disk::FileSystem;
use crate::options::Options;
use crate::rng::{RngStream, SimRng};

const GIB: u64 = 1 << 30;

/// The memory and the disk size that a system reports, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct HostSize {
    pub(super) memory: Option<u64>,
    pub(super) disk: Option<u64>,
}

/// The properties of one host, which stay the same during a run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HostProfile {
    /// Enough for any store of a run.
    pub(super) size: HostSize,
    /// Whether release 0.2.0 has run there before.
    pub(crate) is_legacy: bool,
}

impl HostProfile {
    pub(crate) fn of(options: &Options, host: usize) -> Self {
        let rng = &mut SimRng::new(options.host_seed << 8 | host as u64, RngStream::HostProfile);
        let memory = [None, Some(GIB / 2), Some(4 * GIB), Some(64 * GIB)][rng.index(4)];
        // Some file systems report no size.
        let disk = [None, Some(0), Some(GIB), Some(20 * GIB), Some(1000 * GIB)][rng.index(5)];
        let size =
            if options.host_seed > 0 { HostSize { memory, disk } } else { HostSize::default() };
        Self { size, is_legacy: rng.below(100) < options.legacy_percent }
    }
}

/// A host on which the data directory is the only one.
pub(super) struct SimHost<'a> {
    pub(super) size: HostSize,
    pub(super) files: &'a FileSystem,
}

impl HostSyscalls for SimHost<'_> {
    fn exists(&self, _: &str) -> bool {
        true
    }

    fn is_dir(&self, _: &str) -> bool {
        true
    }

    fn list(&self, _: &str, path: &str) -> Result<Vec<DirEntry>, DiskError> {
        self.files.list_real(path)
    }

    fn memory(&self) -> Option<u64> {
        self.size.memory
    }

    fn is_address_space_limited(&self) -> bool {
        false
    }

    fn disk_space(&self, _: &str) -> Option<DiskSpace> {
        // Only the plan fills a disk, at moments that no start could foresee.
        self.size.disk.map(|size| DiskSpace { size, free: size })
    }
}
