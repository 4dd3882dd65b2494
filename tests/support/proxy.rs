//! Runs `quorate` in proxy mode.

use std::net::TcpListener;
use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;

use super::address::unique_address;
use super::binary;
use super::client::{Client, TestResponse};
use super::cluster::clean_command;
use super::process::Process;
use super::wait::{wait_for, wait_until};

/// A proxy with a temporary directory.
#[derive(Debug)]
pub(crate) struct Proxy {
    pub(crate) process: Option<Process>,
    dir: TempDir,
    host: String,
}

impl Proxy {
    /// A proxy that is not started yet.
    pub(crate) fn new() -> Self {
        let dir = tempfile::tempdir().expect("a directory for the test");
        Self { process: None, dir, host: unique_address().to_string() }
    }

    pub(crate) fn data_dir(&self) -> PathBuf {
        self.dir.path().join("data")
    }

    /// A URL on its port.
    pub(crate) fn url(&self, path: &str) -> String {
        format!("http://{}:2379{path}", self.host)
    }

    /// Returns its command line, without the flags that name the cluster.
    pub(crate) fn command(&self) -> Command {
        let mut command = clean_command(binary());
        command.args(["-name", "proxy", "-data-dir"]).arg(self.data_dir());
        command.args(["-listen-client-urls", &self.url("")]);
        command
    }

    /// Starts it with these flags.
    pub(crate) fn start(&mut self, flags: &[&str]) {
        let mut command = self.command();
        command.args(flags);
        self.process = Some(Process::start(command, &self.dir.path().join("log")));
    }

    /// Starts a proxy, and waits until it forwards requests.
    pub(crate) fn started(flags: &[&str]) -> Self {
        let mut proxy = Self::new();
        proxy.start(flags);
        proxy.await_endpoints(1);
        proxy
    }

    /// Waits until it forwards to at least `at_least` members, and returns them.
    pub(crate) fn await_endpoints(&mut self, at_least: usize) -> Vec<String> {
        let client = Client::new();
        let url = self.url("/v2/config/local/proxy");
        wait_for("the proxy has endpoints", || {
            assert!(
                self.process.as_mut().expect("the proxy must be started").is_running(),
                "the proxy ended"
            );
            // This path exists only once the process has decided to run as a proxy.
            let response = client.get(&url).ok().filter(|response| response.status == 200)?;
            let found = response.at("/endpoints");
            let found: Vec<String> = found
                .as_array()?
                .iter()
                .filter_map(|url| url.as_str().map(str::to_owned))
                .collect();
            (found.len() >= at_least).then_some(found)
        })
    }

    pub(crate) fn log(&self) -> String {
        self.process.as_ref().map(Process::log).unwrap_or_default()
    }

    pub(crate) fn await_log(&mut self, text: &str) {
        wait_until(&format!("the proxy says {text}"), || {
            assert!(
                self.process.as_mut().expect("the proxy must be started").is_running(),
                "the proxy ended"
            );
            self.log().contains(text)
        });
    }

    /// Kills the proxy with SIGKILL.
    pub(crate) fn kill(&mut self) {
        self.process.take().expect("the process must be running").kill();
    }

    pub(crate) fn get(&self, path: &str) -> TestResponse {
        Client::new().get(&self.url(path)).expect("the proxy answers")
    }

    pub(crate) fn put(&self, path: &str, form: &str) -> TestResponse {
        Client::new().put(&self.url(path), form).expect("the proxy answers")
    }
}

/// Returns a listening socket for a mock server, and its URL.
pub(crate) fn listener() -> (TcpListener, String) {
    let address = unique_address();
    let listener = TcpListener::bind((address, 2379)).expect("the address is free");
    (listener, format!("http://{address}:2379"))
}
