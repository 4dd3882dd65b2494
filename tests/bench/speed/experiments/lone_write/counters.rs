//! Reads the kernel's counters for a set of processes, across some work.

use std::collections::BTreeMap;
use std::io::{self, Read as _, Write as _};
use std::process::Command;

use procfs::ProcError;

use crate::experiments::kubernetes::BenchResult;
use crate::process::Process;

/// The writes or the pause during which events are counted.
pub(super) type Work<'a> = &'a mut dyn FnMut() -> io::Result<()>;

/// The tracepoints and their filters.
const TRACEPOINTS: [(&str, Option<&str>); 5] = [
    ("raw_syscalls:sys_enter", None),
    // `FUTEX_WAKE`, shared and private.
    ("syscalls:sys_enter_futex", Some("op == 1 || op == 129")),
    // A filter cannot see the type of a descriptor. An eventfd takes 8 bytes, and the frames of
    // HTTP/2, TLS and the log are longer.
    ("syscalls:sys_enter_write", Some("count == 8")),
    ("syscalls:sys_enter_fsync", None),
    ("syscalls:sys_enter_fdatasync", None),
];

/// The CPU seconds and the voluntary context switches of the threads that outlive `work`.
pub(super) fn scheduling(pids: &[u32], work: Work<'_>) -> BenchResult<[f64; 2]> {
    let before = thread_counters(pids)?;
    work()?;
    let (mut nanoseconds, mut switches) = (0_u64, 0_u64);
    for (thread, end) in thread_counters(pids)? {
        let start = before.get(&thread).copied().unwrap_or_default();
        nanoseconds += end.0.saturating_sub(start.0);
        switches += end.1.saturating_sub(start.1);
    }
    Ok([nanoseconds as f64 / 1e9, switches as f64])
}

fn thread_counters(pids: &[u32]) -> Result<BTreeMap<i32, (u64, u64)>, ProcError> {
    let mut counters = BTreeMap::new();
    for pid in pids {
        for task in procfs::process::Process::new(pid.cast_signed())?.tasks()?.flatten() {
            // The thread may have exited since it was listed.
            let (Ok(times), Ok(status)) = (task.schedstat(), task.status()) else { continue };
            let switches = status.voluntary_ctxt_switches.unwrap_or_default();
            counters.insert(task.tid, (times.sum_exec_runtime, switches));
        }
    }
    Ok(counters)
}

/// Whether `perf` is installed, and may count tracepoints.
pub(super) fn has_perf() -> bool {
    system_calls(&[std::process::id()], &mut || Ok(())).is_ok()
}

/// The handoffs, all system calls, and the syncs. `strace` would stop a thread at each call, which
/// changes which threads sleep and must be woken.
pub(super) fn system_calls(pids: &[u32], work: Work<'_>) -> BenchResult<[f64; 3]> {
    let pids: Vec<String> = pids.iter().map(u32::to_string).collect();
    let mut command = Command::new("perf");
    command.args(["stat", "-x,", "-p"]).arg(pids.join(","));
    for (tracepoint, filter) in TRACEPOINTS {
        command.args(["-e", tracepoint]);
        if let Some(filter) = filter {
            command.args(["--filter", filter]);
        }
    }
    // `perf` counts while its command runs. So the echo of `cat` proves that counting has begun,
    // and closing its input stops the counting.
    let ((stdin, mut input), (mut echo, stdout)) = (io::pipe()?, io::pipe()?);
    let (report, stderr) = io::pipe()?;
    command.args(["--", "cat"]).stdin(stdin).stdout(stdout).stderr(stderr);
    let _perf = Process::start(&mut command)?;
    // The command holds the other ends of the pipes, so a read would never see their end.
    drop(command);
    if input.write_all(b"\n").and_then(|()| echo.read_exact(&mut [0])).is_ok() {
        work()?;
    }
    drop(input);
    let report = io::read_to_string(report)?;
    let [all, futex, eventfd, fsync, fdatasync] = TRACEPOINTS.map(|(tracepoint, _)| {
        parse_count(&report, tracepoint).ok_or_else(|| format!("perf: {report}"))
    });
    Ok([futex? + eventfd?, all?, fsync? + fdatasync?])
}

fn parse_count(report: &str, tracepoint: &str) -> Option<f64> {
    let separator = format!(",,{tracepoint},");
    let (count, _) = report.lines().find_map(|line| line.split_once(&separator))?;
    // `perf` prints this if no thread has run.
    if count == "<not counted>" { Some(0.0) } else { count.parse().ok() }
}
