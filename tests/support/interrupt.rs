//! Kills commands while they create a data directory.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use super::layout::member_dir;
use super::process::{Process, Signal};

/// How often the command is started.
const ROUNDS: usize = 20;

/// Kills a command as soon as it starts writing `staging`, the directory that it finally renames to
/// `to`. Afterwards `to` must be either complete or absent. If a staging directory is left, the
/// next run must refuse to start, which `assert_refused` checks.
pub(crate) fn kill_while_staging(
    command: impl Fn() -> Command,
    staging: &Path,
    to: &Path,
    assert_refused: impl Fn(&Output),
) {
    let log = to.with_extension("log");
    let mut interrupted = 0;
    for round in 0..ROUNDS {
        let mut process = Process::start(command(), &log);
        // Busy-waits, because the command needs only a few disk operations.
        while !staging.exists() && !to.exists() && process.is_running() {}
        if process.is_running() {
            process.signal(Signal::KILL);
        }
        process.wait();
        let is_complete = member_dir(to).join("identity").exists();
        assert_eq!(to.exists(), is_complete, "round {round}");
        if is_complete {
            fs::remove_dir_all(to).expect("a directory can be removed");
            continue;
        }
        interrupted += 1;
        assert_refused(&command().output().expect("the program can be started"));
        fs::remove_dir_all(staging).expect("a directory can be removed");
    }
    assert!(interrupted > 0, "the command always finished before it was killed");
}
