//! Detects how much memory this process may use: the minimum of physical memory, cgroup limits and
//! rlimits.

use std::fs;
use std::path::Path;

use procfs::process::{LimitValue, Process};
use procfs::{Current as _, Meminfo};
use quorate_core::base::units::format_bytes;
use tracing::info;

const CGROUP_MOUNT: &str = "/sys/fs/cgroup";

/// What a busy member has mapped but does not use: the stacks of its threads, and the allocator's
/// partly filled pages and blocks.
const UNUSED_MAPPED_BYTES: u64 = 128 << 20;

/// Returns the limit in bytes, or `None` if the system reports none.
pub fn limit() -> Option<u64> {
    let machine = Meminfo::current().ok().map(|memory| memory.mem_total);
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let groups = cgroup_limit(&groups, Path::new(CGROUP_MOUNT));
    let limits = Process::myself().and_then(|process| process.limits()).ok();
    let rlimits =
        limits.into_iter().flat_map(|limits| [limits.max_address_space, limits.max_data_size]);
    let rlimits = rlimits.filter_map(|limit| match limit.soft_limit {
        LimitValue::Value(bytes) => Some(usable_under_rlimit(bytes)),
        LimitValue::Unlimited => None,
    });
    machine.into_iter().chain(groups).chain(rlimits).min()
}

/// Logs the limit. The kernel kills a process that exceeds it, and the log then shows no other hint.
pub(crate) fn log_limit() {
    match limit() {
        Some(bytes) => info!(
            event = "memory_limit",
            bytes,
            "this process may use {} of memory",
            format_bytes(bytes)
        ),
        None => info!(event = "memory_limit", "the system reports no memory limit"),
    }
}

/// An rlimit counts mapped memory, used or not. The budgets of a member add up to three quarters of
/// the result, and must fit into the part that can be used.
fn usable_under_rlimit(bytes: u64) -> u64 {
    let heap_bytes = bytes.saturating_sub(UNUSED_MAPPED_BYTES).max(bytes / 4);
    bytes.min(heap_bytes.saturating_add(heap_bytes / 3))
}

/// Whether mapped files count against a limit, as they do under `ulimit -v`.
pub(crate) fn is_address_space_limited() -> bool {
    let limits = Process::myself().and_then(|process| process.limits());
    limits.is_ok_and(|limits| matches!(limits.max_address_space.soft_limit, LimitValue::Value(_)))
}

/// Returns the lowest limit of the cgroups listed in `/proc/self/cgroup` and of their ancestors.
/// In a container the paths are often the host's, and only the mount point itself exists.
fn cgroup_limit(cgroups: &str, mount: &Path) -> Option<u64> {
    let files = cgroups.lines().flat_map(|line| {
        let mut fields = line.splitn(3, ':').skip(1);
        let controllers = fields.next().unwrap_or_default();
        let path = fields.next().unwrap_or_default();
        // Above `memory.high`, the kernel throttles the process until it seems to hang.
        let (mount, names): (_, &[&str]) = match controllers {
            "" => (mount.to_owned(), &["memory.max", "memory.high"]),
            _ if controllers.split(',').any(|name| name == "memory") => {
                (mount.join("memory"), &["memory.limit_in_bytes", "memory.stat"])
            }
            _ => return Vec::new(),
        };
        let path = Path::new(path.trim_start_matches('/'));
        let groups = path.ancestors().map(|group| mount.join(group));
        groups.flat_map(|group| names.iter().map(move |name| group.join(name))).collect()
    });
    files.filter_map(|file| parse_limit(&fs::read_to_string(file).ok()?)).min()
}

/// Reads a number, or the line of `memory.stat` that has the limit of an ancestor outside the container.
/// The text `max` means no limit.
fn parse_limit(text: &str) -> Option<u64> {
    let inherited = text.lines().find_map(|line| line.strip_prefix("hierarchical_memory_limit "));
    inherited.unwrap_or(text).trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lowest_cgroup_limit_applies() {
        let dir = tempfile::tempdir().unwrap();
        let write = |path: &str, content: &str| {
            let file = dir.path().join(path);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, content).unwrap();
        };
        let limit_of = |cgroups: &str| cgroup_limit(cgroups, dir.path());
        assert_eq!(limit_of("0::/a/b\n"), None);
        write("a/b/memory.max", "max\n");
        write("a/memory.max", "3000\n");
        write("memory.max", "5000\n");
        assert_eq!(limit_of("0::/a/b\n"), Some(3000));
        assert_eq!(limit_of("0::/\n"), Some(5000));
        assert_eq!(limit_of("0::/unseen/outside\n"), Some(5000));
        write("a/b/memory.high", "2500\n");
        assert_eq!(limit_of("0::/a/b\n"), Some(2500));
        write("memory/c/memory.limit_in_bytes", "2000\n");
        assert_eq!(limit_of("3:cpu:/c\n7:hugetlb,memory:/c\n0::/a\n"), Some(2000));
        write("memory/memory.stat", "rss 7\nhierarchical_memory_limit 1500\ntotal_rss 7\n");
        assert_eq!(limit_of("7:memory:/task/container\n"), Some(1500));
        assert_eq!(limit_of(""), None);
    }

    #[test]
    fn only_a_small_rlimit_is_reduced() {
        let usable = [128, 192, 256, 320, 512, 4096].map(|it| usable_under_rlimit(it << 20) >> 20);
        assert_eq!(usable, [42, 85, 170, 256, 512, 4096]);
    }

    #[test]
    fn memory_limit_is_detected_on_this_machine() {
        assert!(limit().is_some_and(|bytes| bytes > 1 << 20));
    }
}
