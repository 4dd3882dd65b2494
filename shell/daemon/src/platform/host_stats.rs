//! Disk usage and process statistics from Linux, for status reports and metrics.

use std::time::Duration;

use procfs::process::{LimitValue, Process};
use quorate_core::interface::condition::DiskUsage;
use quorate_shell::ProcessStats;
use rustix::fs::statvfs;
use tokio::runtime::Handle;
use tokio::time::timeout;

use super::blocking;

/// A hung disk must not block the status response that could report it.
const STAT_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the usage of the file systems that hold `dirs`, each listed once.
pub(super) async fn disks(dirs: Vec<String>) -> Vec<DiskUsage> {
    let task = blocking::run(&Handle::current(), move || {
        let mut found: Vec<(u64, DiskUsage)> = Vec::new();
        for path in dirs {
            let Ok(stat) = statvfs(path.as_str()) else { continue };
            if found.iter().all(|(disk, _)| *disk != stat.f_fsid) {
                let free = stat.f_bavail * stat.f_frsize;
                let size = stat.f_blocks * stat.f_frsize;
                found.push((stat.f_fsid, DiskUsage { path, free, size }));
            }
        }
        found.into_iter().map(|(_, disk)| disk).collect()
    });
    timeout(STAT_TIMEOUT, task).await.unwrap_or_default()
}

/// Reads the statistics of this process. Returns `None` if `/proc` is absent.
pub(super) fn process() -> Option<ProcessStats> {
    let process = Process::myself().ok()?;
    let stat = process.stat().ok()?;
    let ticks = procfs::ticks_per_second() as f64;
    let limits = process.limits().ok()?;
    let boot_time = procfs::boot_time_secs().ok()? as f64;
    let limit = |value| match value {
        LimitValue::Unlimited => u64::MAX >> 1,
        LimitValue::Value(limit) => limit,
    };
    Some(ProcessStats {
        cpu_seconds: (stat.utime + stat.stime) as f64 / ticks,
        descriptors: process.fd_count().ok()? as u64,
        descriptors_max: limit(limits.max_open_files.soft_limit),
        resident_bytes: stat.rss * procfs::page_size(),
        virtual_bytes: stat.vsize,
        virtual_bytes_max: limit(limits.max_address_space.soft_limit),
        started_seconds: boot_time + stat.starttime as f64 / ticks,
    })
}
