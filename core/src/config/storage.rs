//! What to keep on disk and in memory, and how much of it.

use alloc::string::String;

use serde::{Deserialize, Serialize};

use super::{Settings, grammar};

/// The newest snapshot, and the one before it in case the newest cannot be read.
const MIN_SNAPSHOTS: usize = 2;

/// The settings for storage, except the data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorageConfig {
    /// `-wal-dir`, if the log is outside the data directory. This is for messages and for the
    /// record of the place: disk operations always use [`wal::DIR`](crate::storage::wal::DIR).
    pub wal_dir: Option<String>,
    /// `-max-snapshots`: how many snapshots are kept.
    pub snapshots: usize,
    /// `-max-wals`: how many log files are kept, even if nothing needs them.
    pub segments: usize,
    /// `-quota-backend-bytes`: how many bytes the store may take, in memory and on disk together;
    /// `None` for no limit.
    pub quota: Option<u64>,
}

impl StorageConfig {
    /// Reads the flags. Each value must have been checked before.
    pub(super) fn read(settings: &Settings) -> Self {
        let count = |flag: &str| match grammar::number(&settings.value(flag)) {
            Ok(0) => usize::MAX,
            Ok(number) => usize::try_from(number).unwrap_or(usize::MAX),
            // The flag was not given.
            Err(_) => 0,
        };
        let quota = grammar::integer(&settings.value("quota-backend-bytes")).unwrap_or_default();
        Self {
            wal_dir: Some(settings.value("wal-dir")).filter(|dir| !dir.is_empty()),
            snapshots: count("max-snapshots").max(MIN_SNAPSHOTS),
            segments: count("max-wals"),
            quota: quota_bytes(quota, settings.memory(), settings.disk()),
        }
    }
}

impl Default for StorageConfig {
    fn default() -> Self {
        Self::read(&Settings::new())
    }
}

/// The limit if the machine's memory is unknown: etcd's default.
const FALLBACK_QUOTA: u64 = 2 << 30;

/// If no limit is given, the store may take the disk or the memory divided by this, whichever is more.
/// The rest is for the log, for data that a compaction has not freed yet, and for a snapshot that is
/// being received.
const QUOTA_DIVISOR: u64 = 4;

/// The most that the size of the disk allows by default. Each segment is a memory mapping, twice during a
/// transfer, and Linux gives a process 65,530 of them (`vm.max_map_count`).
const MAX_DISK_QUOTA: u64 = 64 << 30;

/// The limit in bytes for a value of `-quota-backend-bytes`, if this process may use `memory` bytes, and
/// its file system has `disk` bytes; `None` for no limit.
fn quota_bytes(given: i64, memory: Option<u64>, disk: Option<u64>) -> Option<u64> {
    match given {
        // If the memory is unknown, only this limit keeps the index from outgrowing it.
        0 => {
            let disk_quota = (disk.unwrap_or(0) / QUOTA_DIVISOR).min(MAX_DISK_QUOTA);
            Some(memory.map_or(FALLBACK_QUOTA, |memory| disk_quota.max(memory / QUOTA_DIVISOR)))
        }
        _ => u64::try_from(given).ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quota_follows_the_flag_or_the_machine() {
        let (memory, disk) = (Some(16 << 30), Some(100 << 30));
        assert_eq!(quota_bytes(0, memory, disk), Some(25 << 30));
        assert_eq!(quota_bytes(0, memory, Some(1 << 30)), Some(4 << 30));
        assert_eq!(quota_bytes(0, memory, Some(2 << 40)), Some(64 << 30));
        assert_eq!(quota_bytes(0, memory, None), Some(4 << 30));
        assert_eq!(quota_bytes(0, None, disk), Some(2 << 30));
        assert_eq!(quota_bytes(1000, memory, disk), Some(1000));
        assert_eq!(quota_bytes(-1, memory, disk), None);
    }
}
