//! The space on the disks of a member.

use std::time::Duration;

use quorate_core::interface::condition::DiskUsage;
use rustix::fs::statvfs;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// A disk that hangs must not hold up the answer that could say so.
const STAT_TIMEOUT: Duration = Duration::from_secs(1);

/// The disks with these directories. Directories of one disk are listed once.
pub(super) async fn disks(dirs: Vec<String>) -> Vec<DiskUsage> {
    let task = spawn_blocking(move || {
        let mut found: Vec<(u64, DiskUsage)> = Vec::new();
        for path in dirs {
            let Ok(stat) = statvfs(path.as_str()) else { continue };
            if found.iter().all(|(disk, _)| *disk != stat.f_fsid) {
                let (free, size) = (stat.f_bavail * stat.f_frsize, stat.f_blocks * stat.f_frsize);
                found.push((stat.f_fsid, DiskUsage { path, free, size }));
            }
        }
        found.into_iter().map(|(_, disk)| disk).collect()
    });
    match timeout(STAT_TIMEOUT, task).await {
        Ok(Ok(disks)) => disks,
        _ => Vec::new(),
    }
}
