//! Counts the futex calls of processes: how often threads wake each other through the kernel.

use std::error::Error;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use rustix::process::Signal;

use crate::process::Process;

/// The time that perf or strace may need to attach.
const ATTACH_DELAY: Duration = Duration::from_millis(500);
const FUTEX_EVENT: &str = "syscalls:sys_enter_futex";

/// Counts the calls while `work` runs. The tool's report is written to `directory`.
///
/// # Errors
/// Neither perf nor strace can count, or the work failed.
pub(crate) fn count<T>(
    pids: &[u32],
    directory: &Path,
    work: impl FnOnce() -> Result<T, Box<dyn Error>>,
) -> Result<(f64, T), Box<dyn Error>> {
    let pids: Vec<String> = pids.iter().map(u32::to_string).collect();
    let report = directory.join("futexes");
    let has_perf = succeeds(Command::new("perf").args(["stat", "-e", FUTEX_EVENT, "true"]));
    let mut tool = if has_perf {
        let mut perf = Command::new("perf");
        perf.args(["stat", "-x", ",", "-e", FUTEX_EVENT, "-p", &pids.join(",")]);
        perf
    } else if succeeds(Command::new("strace").arg("--version")) {
        eprint!("(strace slows the server down; perf would not) ");
        let mut strace = Command::new("strace");
        strace.args(["-f", "-c", "-e", "trace=futex"]);
        for id in &pids {
            strace.args(["-p", id]);
        }
        strace
    } else {
        return Err("neither perf nor strace can count system calls here".into());
    };
    tool.arg("-o").arg(&report).stdout(Stdio::null()).stderr(Stdio::null());
    let tool = Process::start(&mut tool)?;
    sleep(ATTACH_DELAY);
    let result = work()?;
    tool.stop(Signal::INT)?;
    let text = fs::read_to_string(&report)?;
    let count = text.lines().find_map(if has_perf { parse_perf } else { parse_strace });
    Ok((count.ok_or("the report has no count")?, result))
}

/// `1234,,syscalls:sys_enter_futex,…`
fn parse_perf(line: &str) -> Option<f64> {
    line.contains(FUTEX_EVENT).then(|| line.split(',').next()?.parse().ok())?
}

/// `  0.00    0.000000           0      1234           futex`
fn parse_strace(line: &str) -> Option<f64> {
    line.ends_with(" futex").then(|| line.split_whitespace().nth(3)?.parse().ok())?
}

fn succeeds(command: &mut Command) -> bool {
    let status = command.stdout(Stdio::null()).stderr(Stdio::null()).status();
    status.is_ok_and(|status| status.success())
}
