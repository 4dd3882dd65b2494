//! The settings for data on disk: its location, snapshots, retention and quota.

use alloc::string::String;

use serde::{Deserialize, Serialize};

use super::grammar::Grammar;
use super::{Config, Flag, Settings, grammar};
use crate::base::thresholds::Threshold;
use crate::storage::wal;

pub(super) const FLAGS: &[Flag] = &[
    Flag::text("data-dir", "DIR", "Path to the data directory (default: NAME.quorate)."),
    Flag::text(
        "wal-dir",
        "DIR",
        "Path to a separate directory for the log, such as one on another disk (default: inside \
         the data directory).",
    ),
    Flag::count(
        "snapshot-count",
        "10000",
        "Number of applied entries between two snapshots. Once they are larger than 64 KiB, they are \
         made less often: after 32 MiB of writes, or as much as the last one holds.",
    ),
    Flag::count(
        "snapshot-catchup-entries",
        "5000",
        "Number of log entries to keep in memory after a snapshot, so that a lagging follower can \
         catch up without one. At most 32 MiB of them are kept.",
    ),
    Flag::count("max-snapshots", "3", "Number of snapshots to keep, at least 2; 0 keeps all."),
    Flag::count(
        "max-wals",
        "",
        "Number of log files to keep, even if they are no longer needed; 0 keeps all (default: \
         only needed files). Needed files are never deleted.",
    ),
    Flag::new(
        "quota-backend-bytes",
        "N",
        Grammar::Integer,
        "0",
        "Maximum size of the store, in bytes. Writes that would exceed it are refused. 0 means a \
         quarter of the file system with the data directory, up to 64 GiB, or of the usable memory if that is \
         more and fits on the disk; a negative number means no limit. \
         In any case, the part of the store that stays in \
         memory may take 40 percent of the usable memory.",
    ),
    Flag::switch(
        "memory-mlock",
        "Lock the files of the v3 keys in RAM, up to a quarter of the usable memory.",
    ),
];

/// Also used if the flag is 0.
const DEFAULT_SNAPSHOT_COUNT: u64 = 10_000;

/// The newest snapshot, and the one before it in case the newest cannot be read.
const MIN_SNAPSHOTS: usize = 2;

/// The settings for storage, except the data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorageConfig {
    /// `-wal-dir`, if the WAL is outside the data directory. The path appears in log and error
    /// messages, and is recorded in `quorate/wal-dir`. Disk operations always use
    /// [`wal::DIR`].
    pub wal_dir: Option<String>,
    /// `-snapshot-count`: applied entries between two snapshots.
    pub snapshot_count: u64,
    /// The number of log entries retained from before a snapshot, for slightly lagging followers.
    pub snapshot_catch_up_entries: u64,
    /// `-max-snapshots`: how many snapshots are kept.
    pub snapshots: usize,
    /// Bytes reserved for one segment of the write-ahead log.
    pub wal_segment_bytes: u64,
    /// `-max-wals`: how many WAL segments are kept, even if they are no longer needed.
    pub segments: usize,
    /// `-quota-backend-bytes`: how many bytes the store may take, in memory and on disk together;
    /// `None` for no limit.
    pub quota: Option<u64>,
    /// Whether `-quota-backend-bytes` is unset.
    pub has_default_quota: bool,
}

impl StorageConfig {
    /// Reads the flags, whose syntax must already have been checked.
    pub(super) fn read(settings: &Settings) -> Self {
        let count = |flag: &str| match grammar::number(&settings.value(flag)) {
            Ok(0) => usize::MAX,
            Ok(number) => usize::try_from(number).unwrap_or(usize::MAX),
            // The flag was not given.
            Err(_) => 0,
        };
        Self {
            wal_dir: settings.non_empty("wal-dir").map(String::from),
            snapshot_count: match settings.number("snapshot-count") {
                0 => DEFAULT_SNAPSHOT_COUNT,
                count => count,
            },
            snapshot_catch_up_entries: settings.number("snapshot-catchup-entries"),
            snapshots: count("max-snapshots").max(MIN_SNAPSHOTS),
            wal_segment_bytes: wal_segment_bytes(settings.host.smallest_disk()),
            segments: count("max-wals"),
            quota: quota_bytes(settings.given_quota(), settings.host.memory, settings.host.disk),
            has_default_quota: settings.given_quota() == 0,
        }
    }
}

impl Default for StorageConfig {
    fn default() -> Self {
        Self::read(&Settings::new())
    }
}

/// The quota if the machine's memory is unknown: etcd's default.
const FALLBACK_QUOTA: u64 = 2 << 30;

/// The default quota is the larger of disk and memory, divided by this, if the disk can hold that.
const QUOTA_DIVISOR: u64 = 4;

/// The cap on the default quota derived from the disk size. Each segment file of the v3 store (not
/// of the WAL) takes one memory mapping (two during a transfer), and Linux allows a process 65,530
/// of them (`vm.max_map_count`).
const MAX_DISK_QUOTA: u64 = 64 << 30;

/// The disk space for the log since the last two checkpoints, and for the reserves.
const DISK_OVERHEAD: u64 = 320 << 20;

/// Locked files get the usable memory divided by this. The heap of the store and the clients may
/// take 65 %, and the kernel cannot reclaim any of the three.
const LOCKED_DIVISOR: u64 = 4;

/// The quota in bytes for a value of `-quota-backend-bytes`, given the usable `memory` and the size
/// of the file system. `None` means no limit.
fn quota_bytes(given: i64, memory: Option<u64>, disk: Option<u64>) -> Option<u64> {
    match given {
        // The other half is for garbage in segments, and for an incoming snapshot.
        0 => Some(machine_quota(memory, disk).min(disk_share(disk, 2).unwrap_or(u64::MAX))),
        _ => u64::try_from(given).ok(),
    }
}

/// The size in bytes of new log files, given the size of their file system.
///
/// The disk must hold four beside the store, so they are smaller on a disk below 256 MiB.
pub fn wal_segment_bytes(disk: Option<u64>) -> u64 {
    const MIB: u64 = 1 << 20;
    let share = disk.filter(|size| *size > 0).map_or(u64::MAX, |size| size / 16 / MIB * MIB);
    share.clamp(MIB, wal::SEGMENT_BYTES)
}

/// The default quota of 0.2.0, which may exceed the disk.
fn machine_quota(memory: Option<u64>, disk: Option<u64>) -> u64 {
    let disk_quota = (disk.unwrap_or(0) / QUOTA_DIVISOR).min(MAX_DISK_QUOTA);
    // If the memory is unknown, only the quota keeps the key index from outgrowing the memory.
    memory.map_or(FALLBACK_QUOTA, |memory| disk_quota.max(memory / QUOTA_DIVISOR))
}

/// The space that a disk has for the store, divided by `divisor`.
fn disk_share(disk: Option<u64>, divisor: u64) -> Option<u64> {
    // Some file systems report no size.
    let disk = disk.filter(|disk| *disk > 0)?;
    Some((disk.saturating_sub(DISK_OVERHEAD) / divisor).max(disk / QUOTA_DIVISOR))
}

impl Settings {
    pub(crate) fn given_quota(&self) -> i64 {
        grammar::integer(&self.value("quota-backend-bytes")).unwrap_or_default()
    }
}

impl Config {
    /// About the largest store that the disk can hold, if its size is known.
    pub(crate) fn disk_capacity(&self) -> Option<u64> {
        disk_share(self.host.disk, 1)
    }

    /// The higher quota for a store that is above the default quota when the member starts.
    pub(crate) fn extended_quota(&self) -> Option<u64> {
        let extended = machine_quota(self.host.memory, self.host.disk).min(self.host.disk?);
        (self.storage.has_default_quota && extended > self.storage.quota?).then_some(extended)
    }

    /// The bytes that a repair may take for the entries that this member offers to its peers. They
    /// always include two checkpoint intervals, although a copy takes up to twice the entry's weight.
    pub(crate) fn offered_entry_bytes(&self) -> u64 {
        self.host.repair_bytes().max(self.thresholds.bytes(Threshold::LogBytes).saturating_mul(4))
    }
}

impl Settings {
    /// How many bytes of memory-mapped files may be locked in RAM. 0 without `-memory-mlock`.
    pub fn lockable_bytes(&self) -> u64 {
        match self.host.memory {
            _ if !self.is_on("memory-mlock") => 0,
            Some(memory) => memory / LOCKED_DIVISOR,
            None => FALLBACK_QUOTA,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mlock_may_take_a_quarter_of_the_memory() {
        let mut settings = Settings::new();
        settings.memory_found(4 << 30);
        assert_eq!(settings.lockable_bytes(), 0);
        assert_eq!(settings.flag("experimental-memory-mlock", "true").lockable_bytes(), 1 << 30);
    }

    #[test]
    fn only_the_default_quota_is_extended() {
        let mut settings = Settings::new();
        settings.memory_found(16 << 30);
        settings.disk_found(1 << 30);
        let extended = |settings| Config::validate(settings, [0; 32]).unwrap().extended_quota();
        assert_eq!(extended(settings.clone()), Some(1 << 30));
        for given in ["1000", "369098752"] {
            assert_eq!(extended(settings.clone().flag("quota-backend-bytes", given)), None);
        }
    }

    #[test]
    fn quota_follows_the_flag_or_the_machine() {
        let memory = Some(16 << 30);
        let disk = Some(100 << 30);
        assert_eq!(quota_bytes(0, memory, disk), Some(25 << 30));
        assert_eq!(quota_bytes(0, memory, Some(10 << 30)), Some(4 << 30));
        assert_eq!(quota_bytes(0, memory, Some(1 << 30)), Some(352 << 20));
        assert_eq!(quota_bytes(0, None, Some(400 << 20)), Some(100 << 20));
        assert_eq!(quota_bytes(0, memory, Some(0)), Some(4 << 30));
        assert_eq!(quota_bytes(0, memory, Some(2 << 40)), Some(64 << 30));
        assert_eq!(quota_bytes(0, memory, None), Some(4 << 30));
        assert_eq!(quota_bytes(0, None, disk), Some(2 << 30));
        assert_eq!(quota_bytes(1000, memory, disk), Some(1000));
        assert_eq!(quota_bytes(-1, memory, disk), None);
    }
}
