//! Prepares the machine for the benchmark, and describes it below the table.

use std::fs;
use std::path::Path;

use procfs::process::Process;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::settings::NUMERIC_VARS;

/// Raises the open file limit to the maximum, for this process and the servers.
pub(crate) fn raise_file_limit() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    // If that fails, the experiment that lacks descriptors fails with a clear error.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
}

/// Warns if the data directory is in memory, where syncs are free.
pub(crate) fn warn_if_tmpfs() {
    let dir = std::env::temp_dir();
    if ["tmpfs", "ramfs"].contains(&file_system(&dir).as_str()) {
        eprintln!("{} is in memory: set TMPDIR to a directory on a disk", dir.display());
    }
}

/// The machine and the command, as Markdown.
pub(crate) fn describe(filters: &[&str]) -> String {
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let processors = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model =
        processors.lines().find_map(|line| line.strip_prefix("model name")?.split(':').nth(1));
    let model = model.map_or("unknown processor", str::trim);
    let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let files = file_system(&std::env::temp_dir());
    let set = NUMERIC_VARS
        .iter()
        .filter_map(|name| Some(format!("{name}={}", std::env::var(name).ok()?)));
    let mut command: Vec<String> = set.collect();
    command.push("cargo bench -p quorate --bench speed".into());
    if !filters.is_empty() {
        command.push(format!("-- {}", filters.join(" ")));
    }
    format!(
        "Machine: {cores} cores ({model}), Linux {}, {files}. Command:\n\n```console\n$ {}\n```",
        kernel.trim(),
        command.join(" ")
    )
}

/// The type of the file system that holds a directory.
fn file_system(directory: &Path) -> String {
    let directory = directory.canonicalize().unwrap_or_default();
    let mounts = Process::myself().and_then(|process| process.mountinfo());
    let holding = mounts.into_iter().flatten().filter(|m| directory.starts_with(&m.mount_point));
    // Of mounts on the same directory, the last hides the others.
    let innermost = holding.max_by_key(|mount| mount.mount_point.components().count());
    innermost.map_or_else(|| "unknown file system".into(), |mount| mount.fs_type)
}
