//! A real memory cgroup, in which the kernel kills a process that exceeds the limit. It needs root.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::cluster::clean_command;
use super::require;

const MOUNT: &str = "/sys/fs/cgroup";

/// A cgroup without swap. Dropping it removes it, so its processes must have exited by then.
#[derive(Debug)]
pub(crate) struct MemoryCgroup {
    dir: PathBuf,
    /// The file that counts the kernel's kills.
    events: &'static str,
}

impl MemoryCgroup {
    /// Creates a cgroup of version 1 or 2, whichever has the memory controller.
    pub(crate) fn new(name: &str, limit_bytes: usize) -> Self {
        require::root();
        let name = format!("quorate-test-{}-{name}", std::process::id());
        if let Some(own) = own_cgroup("memory") {
            let cgroup = Self::create(own.join(name), "memory.oom_control");
            cgroup.set("memory.limit_in_bytes", limit_bytes);
            cgroup.set("memory.swappiness", 0);
            cgroup
        } else {
            let cgroup = Self::create(parent_in_v2().join(name), "memory.events");
            cgroup.set("memory.max", limit_bytes);
            // A kernel without swap lacks this file.
            if cgroup.dir.join("memory.swap.max").exists() {
                cgroup.set("memory.swap.max", 0);
            }
            cgroup
        }
    }

    /// Wraps a command, so that it runs in this cgroup from its first instruction.
    pub(crate) fn wrap(&self, command: &Command) -> Command {
        let mut wrapped = clean_command("sh");
        wrapped.args(["-c", r#"echo $$ >"$0" && exec "$@""#]).arg(self.dir.join("cgroup.procs"));
        wrapped.arg(command.get_program()).args(command.get_args());
        wrapped
    }

    /// Whether the kernel has killed a process of this cgroup for lack of memory.
    pub(crate) fn has_oom_kill(&self) -> bool {
        let events = fs::read_to_string(self.dir.join(self.events)).expect("the cgroup exists");
        let kills = events.lines().find_map(|line| line.strip_prefix("oom_kill "));
        kills.expect("the kernel counts its kills") != "0"
    }

    fn create(dir: PathBuf, events: &'static str) -> Self {
        fs::create_dir(&dir).unwrap_or_else(|error| {
            panic!("this test needs writable cgroups: {}: {error}", dir.display())
        });
        Self { dir, events }
    }

    fn set(&self, name: &str, value: usize) {
        let file = self.dir.join(name);
        fs::write(&file, value.to_string())
            .unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    }
}

impl Drop for MemoryCgroup {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir(&self.dir) {
            eprintln!("{} is left behind: {error}", self.dir.display());
        }
    }
}

/// The directory of this process's cgroup for a controller of version 1, or for `""` in version 2.
fn own_cgroup(controller: &str) -> Option<PathBuf> {
    let cgroups = fs::read_to_string("/proc/self/cgroup").ok()?;
    let path = cgroups.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
        controllers.split(',').any(|it| it == controller).then_some(path)
    })?;
    let mount = Path::new(MOUNT).join(controller);
    // A container may see the host's path, although its own cgroup is mounted as the root.
    Some(Some(mount.join(path)).filter(|dir| dir.exists()).unwrap_or(mount))
}

/// In version 2, a cgroup with processes cannot pass a controller to its children, unless it is
/// the root. So the parent is the nearest ancestor that passes the memory controller on.
fn parent_in_v2() -> PathBuf {
    let own = own_cgroup("").expect("this test needs cgroups");
    let delegates_memory = |dir: &&Path| {
        fs::read_to_string(dir.join("cgroup.subtree_control")).is_ok_and(|it| it.contains("memory"))
    };
    let parent = own.ancestors().find(delegates_memory);
    parent.expect("this test needs `memory` in a cgroup.subtree_control above it").to_owned()
}
