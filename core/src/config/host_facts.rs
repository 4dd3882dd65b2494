//! What a process has found on its host, and the limits that follow from its memory.

use alloc::string::String;

use serde::{Deserialize, Serialize};

use crate::base::root_password::RootPassword;
use crate::base::secret::Secret;
use crate::storage::layout::DirLayout;

/// A repair runs without a leader, so it takes the share of the memory that clients have otherwise.
const REPAIR_DIVISOR: u64 = 4;

const HISTORY_DIVISOR: u64 = 16;
const MIN_HISTORY_BYTES: u64 = 4 << 20;

/// Directories, sizes and root's password. A recording omits the facts that only a start reads.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HostFacts {
    #[serde(skip)]
    pub(super) etcd_dir: Option<String>,
    #[serde(skip)]
    pub(super) literal_dir: Option<String>,
    /// The setting and its data directory, if a configuration file without one has replaced it.
    #[serde(skip)]
    pub(super) dropped_dir: Option<(String, String)>,
    /// Whether a flag or variable beside the configuration file turns the v2 keys off.
    pub(crate) disables_v2_beside_file: bool,
    /// The bytes of memory that this process may use, if the system reports them.
    pub(crate) memory: Option<u64>,
    /// The size of the file system with the data directory.
    pub(super) disk: Option<u64>,
    /// The bytes that this process may still write there.
    #[serde(skip)]
    pub(crate) free_disk: Option<u64>,
    /// The size of the file system with `-wal-dir`.
    pub(super) wal_disk: Option<u64>,
    #[serde(skip)]
    pub(super) layout: DirLayout,
    /// Whether the default data directory is etcd's.
    #[serde(skip)]
    pub(super) uses_etcd_dir: bool,
    /// Root's configured password, once it is loaded.
    pub(crate) root_password: Option<RootPassword>,
    /// `ETCD_ROOT_PASSWORD`, until it is loaded.
    #[serde(skip)]
    pub(super) password_variable: Option<Secret>,
}

impl HostFacts {
    /// The size of the smaller file system, of those with the data directory and with the log.
    pub(super) fn smallest_disk(&self) -> Option<u64> {
        self.disk.into_iter().chain(self.wal_disk).filter(|size| *size > 0).min()
    }

    /// The bytes that a repair may take for rebuilt segments.
    pub(crate) fn repair_bytes(&self) -> u64 {
        self.memory.map_or(u64::MAX, |memory| memory / REPAIR_DIVISOR)
    }

    /// The bytes of past events that this member can afford to keep for v2 watches.
    pub(crate) fn v2_history_bytes(&self) -> u64 {
        self.memory.map_or(u64::MAX, |memory| (memory / HISTORY_DIVISOR).max(MIN_HISTORY_BYTES))
    }
}
