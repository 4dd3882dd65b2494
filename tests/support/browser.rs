//! Renders HTML pages in headless Chromium.

use std::process::{Command, Stdio};

use tempfile::TempDir;

use super::{SkipReason, report_skipped};

const CHROMIUM: &str = "chromium";

/// Chromium with a temporary profile.
#[derive(Debug)]
pub(crate) struct Browser {
    profile: TempDir,
}

impl Browser {
    /// Finds Chromium. If it is missing, reports `test` as skipped.
    pub(crate) fn for_test(test: &str) -> Option<Self> {
        let version = Command::new(CHROMIUM).arg("--version").stderr(Stdio::null()).output();
        if version.is_ok_and(|output| output.status.success()) {
            return Some(Self { profile: tempfile::tempdir().expect("a directory for a profile") });
        }
        report_skipped(test, SkipReason::Program(CHROMIUM.to_owned()));
        None
    }

    /// Opens a page, runs its scripts for three seconds of virtual time, and returns the DOM as
    /// HTML.
    pub(crate) fn open(&self, url: &str) -> String {
        let profile = self.profile.path().display();
        let output = Command::new(CHROMIUM)
            .args(["--headless=new", "--no-sandbox", "--disable-gpu", "--no-first-run"])
            .args(["--disable-background-networking", "--disable-component-update"])
            .args(["--no-proxy-server", "--virtual-time-budget=3000", "--dump-dom"])
            .arg(format!("--user-data-dir={profile}"))
            .arg(url)
            .stderr(Stdio::null())
            .output();
        String::from_utf8_lossy(&output.expect("the browser starts").stdout).into_owned()
    }
}
