//! Skips tests that need other programs or root.
//!
//! A skipped test prints a notice and passes, so that the suite passes on any machine. But
//! `.ci/run` installs the programs where it can, so a missing program there fails the test.
//! Otherwise the test might never run.

use std::env;
use std::fmt::{Display, Formatter, Result};
use std::io::{Write as _, stderr};

/// Why a test is skipped.
#[derive(Debug)]
pub(crate) enum SkipReason {
    /// A program that `.ci/run` installs.
    Program(String),
    /// Anything else.
    Other(String),
}

impl From<&str> for SkipReason {
    fn from(reason: &str) -> Self {
        Self::Other(reason.to_owned())
    }
}

impl From<String> for SkipReason {
    fn from(reason: String) -> Self {
        Self::Other(reason)
    }
}

impl Display for SkipReason {
    fn fmt(&self, out: &mut Formatter<'_>) -> Result {
        match self {
            Self::Program(program) => write!(out, "{program} is not installed"),
            Self::Other(reason) => out.write_str(reason),
        }
    }
}

/// Prints a `LEFT OUT` line for a test, or a part of it, that cannot run here.
///
/// # Panics
/// If `CI=true` and the missing program could have been installed.
pub(crate) fn report_skipped(test: &str, missing: impl Into<SkipReason>) {
    let missing = missing.into();
    // Written to the descriptor, because the test harness captures `eprintln!` in tests that pass.
    // It begins with a line break, because the harness may have begun a line.
    let line = format!("\nLEFT OUT: {test}: {missing}\n");
    let _ = stderr().write_all(line.as_bytes());
    let ci_installs_programs =
        env::var_os("CI").is_some_and(|ci| ci == "true") && rustix::process::geteuid().is_root();
    let fails = ci_installs_programs && matches!(missing, SkipReason::Program(_));
    assert!(!fails, "{test}: {missing}, and CI=true asks for everything that can be installed");
}
