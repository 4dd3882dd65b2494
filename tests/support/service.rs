//! Runs `quorate discovery`, the public discovery service.

use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use super::QUORATE;
use super::address::unique_address;
use super::certificates::TestCa;
use super::client::{Client, TestResponse};
use super::cluster::clear_etcd_env;
use super::process::Process;
use super::wait::wait_until;

/// A discovery service with a temporary directory.
#[derive(Debug)]
pub(crate) struct DiscoveryProcess {
    pub(crate) process: Option<Process>,
    dir: TempDir,
    pub(crate) base: String,
    endpoints: Option<String>,
    flags: Vec<String>,
    pub(crate) client: Client,
}

impl DiscoveryProcess {
    /// Starts a service, and waits until it is healthy.
    pub(crate) fn started(flags: &[&str]) -> Self {
        let base = format!("http://{}:2379", unique_address());
        let mut service = Self::new(base, flags, Client::new());
        service.start();
        service
    }

    /// Like [`Self::started`], with HTTPS and a certificate from `ca`.
    pub(crate) fn started_tls(ca: &TestCa, flags: &[&str]) -> Self {
        let host = unique_address().to_string();
        let client = Client::with_tls(ca, None);
        let mut service = Self::new(format!("https://{host}:2379"), flags, client);
        ca.issue(&[&host]).write(service.dir(), "own");
        for (flag, file) in [("-cert-file", "own.pem"), ("-key-file", "own.key")] {
            let file = service.dir().join(file).to_str().expect("a path in UTF-8").to_owned();
            service.flags.extend([flag.to_owned(), file]);
        }
        service.start();
        service
    }

    /// A service that keeps its tokens in the cluster at `endpoints`.
    pub(crate) fn with_backend(endpoints: &str, flags: &[&str]) -> Self {
        let mut service = Self::for_backend(endpoints, flags);
        service.start();
        service
    }

    /// Like [`Self::with_backend`], but waits only for any response, even an error.
    pub(crate) fn unhealthy(endpoints: &str) -> Self {
        let mut service = Self::for_backend(endpoints, &[]);
        service.launch();
        wait_until("the service answers", || service.client.get(&service.url("/health")).is_ok());
        service
    }

    fn for_backend(endpoints: &str, flags: &[&str]) -> Self {
        let base = format!("http://{}:2379", unique_address());
        let mut service = Self::new(base, flags, Client::new());
        service.endpoints = Some(endpoints.to_owned());
        service
    }

    fn new(base: String, flags: &[&str], client: Client) -> Self {
        let dir = tempfile::tempdir().expect("a directory for the test");
        let flags = flags.iter().map(ToString::to_string).collect();
        Self { process: None, dir, base, endpoints: None, flags, client }
    }

    pub(crate) fn start(&mut self) {
        self.launch();
        wait_until("the service is healthy", || {
            self.client.get(&self.url("/health")).is_ok_and(|response| response.status == 200)
        });
    }

    fn launch(&mut self) {
        let mut command = Command::new(Path::new(QUORATE));
        command.args(["discovery", "-listen", &self.base]);
        match &self.endpoints {
            Some(endpoints) => command.args(["-endpoints", endpoints]),
            None => command.arg("-data-dir").arg(self.dir.path().join("data")),
        };
        command.args(&self.flags);
        clear_etcd_env(&mut command);
        self.process = Some(Process::start(command, &self.dir.path().join("log")));
    }

    pub(crate) fn log(&self) -> String {
        self.process.as_ref().map(Process::log).unwrap_or_default()
    }

    pub(crate) fn kill(&mut self) {
        self.process.take().expect("the process must be running").kill();
    }

    pub(crate) fn dir(&self) -> &Path {
        self.dir.path()
    }

    pub(crate) fn url(&self, path: &str) -> String {
        format!("{}{path}", self.base)
    }

    pub(crate) fn get(&self, path: &str) -> TestResponse {
        self.client.get(&self.url(path)).expect("the service responds")
    }

    /// Like `curl https://discovery.etcd.io/new?size=N`.
    pub(crate) fn new_token(&self, query: &str) -> String {
        self.get(&format!("/new{query}")).ok().body
    }
}
