//! Starts, signals and reaps a child process, and captures its output.

use std::fs::{self, File, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread;

use rustix::process::{Pid, kill_process};

pub(crate) use rustix::process::Signal;

use super::wait::{wait_for, wait_until};

/// How many lines of the log are shown when a test fails.
const LOG_TAIL_LINES: usize = 60;

/// A running process. Its output goes to a file. Dropping this kills the process. If the test has
/// failed by then, the end of the file is printed.
#[derive(Debug)]
pub(crate) struct Process {
    command: Command,
    child: Child,
    log: PathBuf,
    /// The length of the file when the process started.
    log_offset: u64,
}

impl Process {
    /// Starts `command`, and appends its output to the file `log`.
    pub(crate) fn start(mut command: Command, log: &Path) -> Self {
        let (child, log_offset) = spawn(&mut command, log);
        Self { command, child, log: log.to_owned(), log_offset }
    }

    /// Runs the same command again, after the process has exited.
    pub(crate) fn start_again(&mut self) {
        assert!(!self.is_running(), "the process is still running");
        (self.child, self.log_offset) = spawn(&mut self.command, &self.log);
    }

    /// Sends SIGKILL, and waits for the process to exit.
    pub(crate) fn kill(&mut self) {
        self.child.kill().expect("a process can be killed");
        self.child.wait().expect("a process can be waited for");
    }

    pub(crate) fn pid(&self) -> Pid {
        let pid = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw);
        pid.expect("a process has an ID")
    }

    /// Sends a signal. After `STOP`, waits until it has taken effect: the other threads keep running
    /// until one of them gets the CPU time to handle it.
    pub(crate) fn signal(&self, signal: Signal) {
        kill_process(self.pid(), signal).expect("sending a signal failed");
        if signal == Signal::STOP {
            wait_until("all threads are stopped", || self.is_stopped());
        }
    }

    /// Whether no thread runs. Without `/proc`, that is assumed.
    fn is_stopped(&self) -> bool {
        let threads = fs::read_dir(format!("/proc/{}/task", self.id())).into_iter().flatten();
        let statuses = threads.flatten().map(|it| fs::read_to_string(it.path().join("status")));
        statuses.flatten().all(|status| status.contains("State:\tT"))
    }

    /// Returns the process ID as a plain number.
    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// The bytes of its memory that no file backs. 0 once it has exited.
    pub(crate) fn heap_bytes(&self) -> usize {
        heap_bytes(self.id())
    }

    /// Waits until the process exits by itself.
    pub(crate) fn wait(&mut self) -> ExitStatus {
        let child = &mut self.child;
        wait_for("the process exits", || child.try_wait().expect("a process can be waited for"))
    }

    /// Whether it still runs.
    pub(crate) fn is_running(&mut self) -> bool {
        self.child.try_wait().expect("a process can be waited for").is_none()
    }

    /// Waits until the output has a line with `text`, and returns that line.
    ///
    /// # Panics
    /// If the process exits without such a line.
    pub(crate) fn await_log(&mut self, text: &str) -> String {
        wait_for(&format!("the process logs {text:?}"), || {
            // The line may be the last one before an exit.
            let was_running = self.is_running();
            let line = self.log().lines().find(|line| line.contains(text)).map(str::to_owned);
            assert!(was_running || line.is_some(), "the process exited before it logged {text:?}");
            line
        })
    }

    /// The file with its output.
    pub(crate) fn log_file(&self) -> PathBuf {
        self.log.clone()
    }

    /// The output since its start.
    pub(crate) fn log(&self) -> String {
        // This also runs while a test fails, so read errors are ignored.
        let bytes = fs::read(&self.log).unwrap_or_default();
        let log_offset = usize::try_from(self.log_offset).expect("a log fits into memory");
        String::from_utf8_lossy(bytes.get(log_offset..).unwrap_or_default()).into_owned()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if thread::panicking() {
            let log = self.log();
            let lines: Vec<&str> = log.lines().collect();
            let tail = &lines[lines.len().saturating_sub(LOG_TAIL_LINES)..];
            eprintln!("---- the end of {}\n{}", self.log.display(), tail.join("\n"));
        }
    }
}

/// Like [`Process::heap_bytes`], for a thread that has only the process ID.
pub(crate) fn heap_bytes(id: u32) -> usize {
    let status = fs::read_to_string(format!("/proc/{id}/status")).unwrap_or_default();
    let kib = status.lines().find_map(|it| it.strip_prefix("RssAnon:")?.strip_suffix("kB"));
    kib.map_or(0, |kib| kib.trim().parse::<usize>().expect("a number") << 10)
}

/// Returns the child, and the length of `log` before its output.
fn spawn(command: &mut Command, log: &Path) -> (Child, u64) {
    let file = open_append(log);
    let log_offset = file.metadata().expect("the log is a file").len();
    let output = file.try_clone().expect("a descriptor is duplicated");
    command.stdin(Stdio::null()).stdout(output).stderr(file);
    let child = command.spawn().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    // The command would keep both descriptors open, and all tests share one limit of open files.
    command.stdout(Stdio::null()).stderr(Stdio::null());
    (child, log_offset)
}

fn open_append(path: &Path) -> File {
    let opened = OpenOptions::new().append(true).create(true).open(path);
    opened.unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}
