//! Checks what a test needs of the machine, and fails with the remedy if it is missing.
//!
//! A test that calls one of these functions is marked `#[ignore = "needs …"]`. So it runs only on
//! request, and never passes without running.

use std::env;
use std::path::PathBuf;
use std::process::{Command, Stdio};

#[track_caller]
pub(crate) fn root() {
    assert!(rustix::process::geteuid().is_root(), "this test needs root: run it with sudo");
}

/// Checks that a program is on the `PATH`.
#[track_caller]
pub(crate) fn program(name: &str) {
    installed(name, Command::new("sh").args(["-c", &format!("command -v {name}")]));
}

/// Checks that `software` is installed, by a command that fails otherwise.
#[track_caller]
pub(crate) fn installed(software: &str, probe: &mut Command) {
    let status = probe.stdout(Stdio::null()).stderr(Stdio::null()).status();
    assert!(status.is_ok_and(|it| it.success()), "this test needs {software}: install it");
}

/// Returns the path of `software`, which an environment variable must name.
#[track_caller]
pub(crate) fn path_in(variable: &str, software: &str) -> PathBuf {
    let Some(path) = env::var_os(variable) else {
        panic!("this test needs {software}: set {variable} to its path");
    };
    path.into()
}
