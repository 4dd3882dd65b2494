//! Tests, or parts of them, that cannot run everywhere.
//!
//! They need other programs, or root. If those are missing, the test prints this and passes, so
//! that all tests pass on any machine. But `.ci/run` installs the programs where it can. If one is
//! missing there, the test fails, because otherwise nobody would run it.

use std::env;
use std::fmt::{Display, Formatter, Result};
use std::io::{Write as _, stderr};

/// What a test lacks.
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

/// Reports that a test, or a part of it, could not run here. The test then passes, and its output
/// has this line.
///
/// # Panics
/// If `CI=true` and the missing program could have been installed.
pub(crate) fn report_skipped(test: &str, missing: impl Into<SkipReason>) {
    let missing = missing.into();
    // Written to the descriptor, because the test harness captures `eprintln!` in tests that pass.
    // It begins with a line break, because the harness may have begun a line.
    let line = format!("\nLEFT OUT: {test}: {missing}\n");
    let _ = stderr().write_all(line.as_bytes());
    let installs =
        env::var_os("CI").is_some_and(|ci| ci == "true") && rustix::process::geteuid().is_root();
    let fails = installs && matches!(missing, SkipReason::Program(_));
    assert!(!fails, "{test}: {missing}, and CI=true asks for everything that can be installed");
}
