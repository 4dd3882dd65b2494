//! Renders HTML pages in headless Chromium.

use std::env;
use std::path::Path;
use std::process::{Command, Stdio};

use super::require;
use tempfile::TempDir;

const CHROMIUM: &str = "chromium";

/// Chromium with a temporary profile.
#[derive(Debug)]
pub(crate) struct Browser {
    profile: TempDir,
}

impl Browser {
    pub(crate) fn new() -> Self {
        require::program(CHROMIUM);
        Self { profile: tempfile::tempdir().expect("a directory for a profile") }
    }

    /// Opens a page, runs its scripts for three seconds of virtual time, and returns the DOM as
    /// HTML.
    pub(crate) fn open(&self, url: &str) -> String {
        self.run(url, &["--dump-dom".to_owned()])
    }

    /// Saves a page at a wide, a medium and a narrow width, if `QUORATE_SCREENSHOTS` names a
    /// directory.
    pub(crate) fn save_screenshots(&self, url: &str, name: &str) {
        let Some(dir) = env::var_os("QUORATE_SCREENSHOTS") else { return };
        for (width, height) in [(1400, 2700), (1000, 2700), (500, 4000)] {
            let file = Path::new(&dir).join(format!("{name}-{width}.png"));
            let size = format!("--window-size={width},{height}");
            self.run(url, &[format!("--screenshot={}", file.display()), size]);
        }
    }

    fn run(&self, url: &str, action: &[String]) -> String {
        let profile = self.profile.path().display();
        let output = Command::new(CHROMIUM)
            .args(["--headless=new", "--no-sandbox", "--disable-gpu", "--no-first-run"])
            .args(["--disable-background-networking", "--disable-component-update"])
            .args(["--no-proxy-server", "--virtual-time-budget=3000"])
            .args(action)
            .arg(format!("--user-data-dir={profile}"))
            .arg(url)
            .stderr(Stdio::null())
            .output();
        String::from_utf8_lossy(&output.expect("the browser starts").stdout).into_owned()
    }
}
