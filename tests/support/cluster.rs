//! A cluster of real processes on this machine.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};

use serde_json::Value;
use tempfile::TempDir;

use super::address::unique_address;
use super::binary;
use super::certificates::TestCa;
use super::client::{Client, TestResponse};
use super::process::{Process, Signal};
use super::shipped::Shipped;
use super::v3_client::authorization;
use super::wait::wait_for;

/// The flag of [`Cluster::with_long_timeouts`]. A request then times out after 15 seconds.
pub(crate) const LONG_TIMEOUTS: &str = "-election-timeout=5000";

/// The variables that let the client wait for a busy machine.
pub(crate) const CLIENT_TIMEOUTS: [(&str, &str); 2] =
    [("ETCDCTL_DIAL_TIMEOUT", "20s"), ("ETCDCTL_COMMAND_TIMEOUT", "30s")];

/// Ports of one member, on the address of the cluster.
#[derive(Clone, Copy, Debug)]
struct Ports {
    client: u16,
    peer: u16,
}

/// A statically bootstrapped cluster. Dropping it kills its processes and deletes its directory.
#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) client: Client,
    // Declared before the directory, so dropped first: a failing test still shows the logs in it.
    members: Vec<Option<Process>>,
    dir: TempDir,
    scheme: &'static str,
    peer_scheme: &'static str,
    host: String,
    flags: Vec<String>,
    /// The members in `-initial-cluster`.
    initial_members: Vec<usize>,
    /// The members that run etcd, and the etcd binary.
    etcd: Option<(Vec<usize>, PathBuf)>,
    /// Whether a relay listens on the advertised peer ports, instead of the members.
    is_relayed: bool,
    shipped: Option<Shipped>,
}

impl Cluster {
    /// Creates a cluster without starting any member.
    pub(crate) fn new(size: usize) -> Self {
        Self {
            client: Client::new(),
            dir: tempfile::tempdir().expect("a directory for the test"),
            scheme: "http",
            peer_scheme: "http",
            host: unique_address().to_string(),
            flags: Vec::new(),
            initial_members: (0..size).collect(),
            etcd: None,
            is_relayed: false,
            shipped: Shipped::from_env(),
            members: (0..size).map(|_| None).collect(),
        }
    }

    /// A cluster with all members running, and a leader.
    pub(crate) fn started(size: usize) -> Self {
        Self::new(size).launch()
    }

    /// Starts all members, and waits until they serve.
    pub(crate) fn launch(mut self) -> Self {
        self.start_and_await_all();
        self
    }

    /// Adds flags for every member.
    pub(crate) fn with_flags(mut self, flags: &[&str]) -> Self {
        self.flags.extend(flags.iter().map(ToString::to_string));
        self
    }

    /// For tests that need a stable leader, or that allow no request to time out. A busy machine
    /// exceeds the default timeouts, which all grow with the election timeout.
    pub(crate) fn with_long_timeouts(self) -> Self {
        self.with_flags(&[LONG_TIMEOUTS])
    }

    /// Hashes passwords at the lowest cost. The default takes most of the time of a test with auth.
    pub(crate) fn with_cheap_passwords(self) -> Self {
        self.with_flags(&["-bcrypt-cost=4"])
    }

    /// Uses `https` in all URLs, and a client that supports that.
    pub(crate) fn with_https(mut self, client: Client) -> Self {
        self.scheme = "https";
        self.client = client;
        self.with_peer_https()
    }

    /// Uses `https` in the peer URLs.
    pub(crate) fn with_peer_https(mut self) -> Self {
        self.peer_scheme = "https";
        self
    }

    /// Takes back the TLS of the peer port.
    pub(crate) fn with_plain_peers(mut self) -> Self {
        self.peer_scheme = "http";
        self.flags.retain(|flag| !flag.starts_with("-peer-"));
        self
    }

    /// Uses mutual TLS for peers and clients.
    pub(crate) fn with_tls(self) -> Self {
        self.with_tls_by(&TestCa::new("members and clients"), "infra")
    }

    /// Like [`Self::with_tls`], with the CA and the name in the client's certificate.
    pub(crate) fn with_tls_by(self, ca: &TestCa, user: &str) -> Self {
        ca.write(&self.dir().join("ca.pem"));
        ca.issue(&[self.host()]).write(self.dir(), "member");
        let client = Client::with_tls(ca, Some(&ca.issue_for_user(user)));
        let mut cluster = self.with_https(client);
        let file = |name: &str| cluster.dir().join(name).to_string_lossy().into_owned();
        let [certificate, key, ca_file] = ["member.pem", "member.key", "ca.pem"].map(file);
        for side in ["", "peer-"] {
            cluster.flags.extend([
                format!("-{side}cert-file={certificate}"),
                format!("-{side}key-file={key}"),
                format!("-{side}trusted-ca-file={ca_file}"),
                format!("-{side}client-cert-auth"),
            ]);
        }
        cluster
    }

    /// The additional flags of every member.
    pub(crate) fn flags(&self) -> &[String] {
        &self.flags
    }

    /// Puts all members on this host. An IPv6 address needs its brackets.
    pub(crate) fn with_host(mut self, host: &str) -> Self {
        self.host = host.to_owned();
        self
    }

    /// The host of all members.
    pub(crate) fn host(&self) -> &str {
        &self.host
    }

    /// Runs some of the members with real etcd.
    pub(crate) fn with_etcd(mut self, executable: &Path, members: &[usize]) -> Self {
        self.etcd = Some((members.to_vec(), executable.to_owned()));
        self
    }

    /// Leaves the advertised peer ports to a relay. Members listen on other ports.
    pub(crate) fn relayed(mut self) -> Self {
        self.is_relayed = true;
        self
    }

    /// Runs the members as users get them.
    pub(crate) fn shipped_as(mut self, shipped: Shipped) -> Self {
        self.shipped = Some(shipped);
        self
    }

    /// Lists only these members in `-initial-cluster`.
    pub(crate) fn with_initial(mut self, members: &[usize]) -> Self {
        self.initial_members = members.to_vec();
        self
    }

    pub(crate) fn size(&self) -> usize {
        self.members.len()
    }

    /// The directory of the test.
    pub(crate) fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Sets whether the directory outlives the test.
    pub(crate) fn keep_dir(&mut self, keeps: bool) {
        self.dir.disable_cleanup(keeps);
    }

    /// One of a member's files or directories, such as `identity`, `wal` or `segments`.
    pub(crate) fn member_file(&self, member: usize, name: &str) -> PathBuf {
        super::layout::member_dir(&self.data_dir(member)).join(name)
    }

    pub(crate) fn data_dir(&self, member: usize) -> PathBuf {
        self.dir().join(name(member))
    }

    /// The value of `-initial-cluster`.
    pub(crate) fn initial_cluster(&self) -> String {
        self.peer_list(&self.initial_members)
    }

    /// Formats these members as a value of `-initial-cluster`.
    pub(crate) fn peer_list(&self, members: &[usize]) -> String {
        let pair = |member: &usize| format!("{}={}", name(*member), self.peer_url(*member));
        members.iter().map(pair).collect::<Vec<_>>().join(",")
    }

    pub(crate) fn peer_url(&self, member: usize) -> String {
        format!("{}://{}", self.peer_scheme, self.peer_address(member))
    }

    /// The `HOST:PORT` that a member advertises to its peers.
    pub(crate) fn peer_address(&self, member: usize) -> String {
        format!("{}:{}", self.host, ports(member).peer)
    }

    /// The `HOST:PORT` on which a member listens for its peers.
    pub(crate) fn peer_listen_address(&self, member: usize) -> String {
        format!("{}:{}", self.host, ports(member).peer + u16::from(self.is_relayed))
    }

    /// A URL on the client port of a member.
    pub(crate) fn url(&self, member: usize, path: &str) -> String {
        format!("{}://{}:{}{path}", self.scheme, self.host, ports(member).client)
    }

    /// The client URLs of all members.
    pub(crate) fn client_urls(&self) -> Vec<String> {
        (0..self.size()).map(|member| self.url(member, "")).collect()
    }

    /// The command line of a member, without the flags for bootstrap.
    pub(crate) fn command(&self, member: usize) -> Command {
        self.command_for(&binary(), member)
    }

    /// Like [`Self::command`], for another binary that takes etcd's flags.
    pub(crate) fn command_for(&self, executable: &Path, member: usize) -> Command {
        let client_url = self.url(member, "");
        let listen_url = format!("{}://{}", self.peer_scheme, self.peer_listen_address(member));
        let mut command = Command::new(executable);
        command
            .args(["-name", &name(member), "-data-dir"])
            .arg(self.data_dir(member))
            .args(["-listen-peer-urls", &listen_url])
            .args(["-initial-advertise-peer-urls", &self.peer_url(member)])
            .args(["-listen-client-urls", &client_url])
            .args(["-advertise-client-urls", &client_url])
            .args(&self.flags);
        clear_etcd_env(&mut command);
        command
    }

    /// Starts a member with the flags for a new cluster.
    pub(crate) fn start(&mut self, member: usize) {
        let mut command = match &self.etcd {
            Some((members, etcd)) if members.contains(&member) => {
                let mut command = self.command_for(etcd, member);
                command.args(super::etcd::v2_flags(etcd));
                command
            }
            _ => self.command(member),
        };
        command.args([
            "-initial-cluster",
            &self.initial_cluster(),
            "-initial-cluster-state",
            "new",
        ]);
        self.start_with(member, command);
    }

    /// Starts a member with `args` in place of the flags for a new cluster.
    pub(crate) fn start_with_args(&mut self, member: usize, args: &[&str]) {
        let mut command = self.command(member);
        command.args(args);
        self.start_with(member, command);
    }

    /// Starts a member with another command.
    pub(crate) fn start_with(&mut self, member: usize, command: Command) {
        assert!(self.members[member].is_none(), "member {member} is already running");
        let log = self.dir().join(format!("{}.log", name(member)));
        let command = match self.shipped {
            Some(shipped) if command.get_program() == binary() => {
                shipped.wrap(&command, self.dir())
            }
            _ => command,
        };
        self.members[member] = Some(Process::start(command, &log));
    }

    pub(crate) fn start_all(&mut self) {
        for member in 0..self.size() {
            if self.members[member].is_none() {
                self.start(member);
            }
        }
    }

    /// Starts the members that do not run, and waits until all serve.
    pub(crate) fn start_and_await_all(&mut self) {
        self.start_all();
        self.await_ready();
    }

    /// Kills a member with SIGKILL.
    pub(crate) fn kill(&mut self, member: usize) {
        let mut process = self.members[member].take().expect("the member runs");
        process.kill();
    }

    /// Kills all running members with SIGKILL, as close together as possible.
    pub(crate) fn kill_all(&mut self) {
        for process in self.members.iter().flatten() {
            process.signal(Signal::KILL);
        }
        self.members.fill_with(|| None);
    }

    /// Sends SIGTERM, and returns the member's exit status.
    pub(crate) fn terminate(&mut self, member: usize) -> ExitStatus {
        let process = self.members[member].as_mut().expect("the member runs");
        process.signal(Signal::TERM);
        let status = process.wait();
        self.members[member] = None;
        status
    }

    /// Records that a member has exited by itself.
    pub(crate) fn mark_exited(&mut self, member: usize) {
        assert!(!self.process(member).is_running(), "member {member} has not ended");
        self.members[member] = None;
    }

    /// The process of a running member.
    pub(crate) fn process(&mut self, member: usize) -> &mut Process {
        self.members[member].as_mut().expect("the member runs")
    }

    pub(crate) fn is_running(&self, member: usize) -> bool {
        self.members[member].is_some()
    }

    /// Returns the running members.
    pub(crate) fn running(&self) -> Vec<usize> {
        (0..self.size()).filter(|member| self.is_running(*member)).collect()
    }

    /// Waits until every running member serves a quorum read.
    ///
    /// # Panics
    /// If one of them exits meanwhile.
    pub(crate) fn await_ready(&mut self) {
        for member in self.running() {
            self.await_member(member);
        }
    }

    /// Waits until a member serves a quorum read.
    ///
    /// # Panics
    /// If it exits meanwhile.
    pub(crate) fn await_member(&mut self, member: usize) {
        let url = self.url(member, "/v2/keys/?quorum=true");
        wait_for("the member serves a quorum read", || {
            assert!(self.process(member).is_running(), "member {member} ended");
            // With v3 auth, v2 keys return 401. A member does so only after reaching a quorum.
            let is_v2_locked = |response: &TestResponse| {
                response.status == 401 && response.body.contains("-enable-v2")
            };
            self.client
                .get(&url)
                .ok()
                .filter(|response| response.status == 200 || is_v2_locked(response))
        });
    }

    /// How many snapshots a member has installed since its start.
    pub(crate) fn installed_snapshots(&mut self, member: usize) -> usize {
        self.process(member).log().matches("installed a snapshot from the leader").count()
    }

    /// The leader, as the first running member knows it.
    pub(crate) fn leader(&self) -> usize {
        let via = self.running()[0];
        let leader = wait_for("there is a leader", || {
            let response = self.client.get(&self.url(via, "/v2/members/leader")).ok()?;
            Some(response.at("/name").as_str()?.to_owned())
        });
        (0..self.size()).find(|member| name(*member) == leader).expect("the leader is a member")
    }

    /// Waits until a member's log has a line with `text`, and returns that line.
    pub(crate) fn await_log(&mut self, member: usize, text: &str) -> String {
        self.process(member).await_log(text)
    }

    /// Sends a GET request to the client port of a member, which must respond.
    pub(crate) fn get(&self, member: usize, path: &str) -> TestResponse {
        let response = self.client.get(&self.url(member, path));
        response.unwrap_or_else(|error| panic!("member {member}: {error}"))
    }

    /// The value of a metric, whose name includes its labels.
    pub(crate) fn metric(&self, member: usize, name: &str) -> Option<f64> {
        let text = self.get(member, "/metrics").ok().body;
        let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))?;
        Some(value.parse().expect("a metric is a number"))
    }

    /// Posts a request to a path below `/v3/` of a member, which must respond.
    pub(crate) fn post_v3(&self, member: usize, path: &str, body: &Value) -> TestResponse {
        self.post_v3_as(member, "", path, body)
    }

    /// Like [`Self::post_v3`], with an `Authorization` header unless `token` is empty.
    pub(crate) fn post_v3_as(
        &self,
        member: usize,
        token: &str,
        path: &str,
        body: &Value,
    ) -> TestResponse {
        let url = self.url(member, &format!("/v3/{path}"));
        let response =
            self.client.request("POST", &url, &authorization(token), Some(&body.to_string()));
        response.unwrap_or_else(|error| panic!("member {member}: {error}"))
    }

    /// Sets a key, with retries in case the leader has just failed.
    pub(crate) fn put(&self, member: usize, key: &str, value: &str) -> TestResponse {
        let url = self.url(member, &format!("/v2/keys{key}"));
        wait_for("the write is acknowledged", || {
            let response = self.client.put(&url, &format!("value={value}")).ok()?;
            (response.status < 500).then_some(response)
        })
        .ok()
    }

    /// Reads a key with `quorum=true`.
    pub(crate) fn get_quorum(&self, member: usize, key: &str) -> TestResponse {
        let url = self.url(member, &format!("/v2/keys{key}?quorum=true"));
        wait_for("the read is answered", || {
            let response = self.client.get(&url).ok()?;
            (response.status < 500).then_some(response)
        })
    }

    /// Reads a key from the member's own state.
    pub(crate) fn get_local(&self, member: usize, key: &str) -> TestResponse {
        self.get(member, &format!("/v2/keys{key}"))
    }

    /// The v2 keys of a member, without the `ttl` of those at the top, which counts down.
    pub(crate) fn tree(&self, member: usize) -> Value {
        let mut nodes = self.get_local(member, "/?recursive=true&sorted=true").at("/node/nodes");
        for node in nodes.as_array_mut().into_iter().flatten() {
            node.as_object_mut().map(|node| node.remove("ttl"));
        }
        nodes
    }

    /// Waits until all members return the same response for `key` at the same `X-Etcd-Index`.
    /// Returns that response, with the whole tree below `key`.
    pub(crate) fn await_converged(&self, key: &str) -> TestResponse {
        let path = format!("{key}?recursive=true&sorted=true");
        wait_for("all members have converged", || {
            let mut responses: Vec<TestResponse> =
                (0..self.size()).map(|member| self.get_local(member, &path)).collect();
            let last = responses.pop()?;
            let same =
                |other: &TestResponse| other.body == last.body && other.index() == last.index();
            responses.iter().all(same).then_some(last)
        })
    }
}

/// Returns the `-name` of a member.
pub(crate) fn name(member: usize) -> String {
    format!("infra{member}")
}

/// A command that inherits none of etcd's variables, and runs in `/`.
pub(crate) fn clean_command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    clear_etcd_env(&mut command);
    command
}

/// Removes etcd's and AWS's variables from the environment of a command, and makes it run in `/`.
pub(crate) fn clear_etcd_env(command: &mut Command) {
    for (variable, _) in std::env::vars_os() {
        if ["ETCD_", "AWS_"].iter().any(|prefix| variable.to_string_lossy().starts_with(prefix)) {
            command.env_remove(variable);
        }
    }
    command.current_dir("/");
}

/// Wraps a command with resource limits. Each limit holds the arguments of one `ulimit`.
pub(crate) fn with_ulimits(command: &Command, limits: &[String]) -> Command {
    let script: String = limits.iter().map(|limit| format!("ulimit {limit} && ")).collect();
    let mut limited = clean_command("sh");
    limited.arg("-c").arg(script + "exec \"$0\" \"$@\"");
    limited.arg(command.get_program()).args(command.get_args());
    limited
}

/// The files below a directory with their contents, sorted; empty if the directory is absent.
pub(crate) fn dir_contents(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let Ok(entries) = fs::read_dir(dir) else { return Vec::new() };
    let mut found = Vec::new();
    for entry in entries {
        let path = entry.expect("a directory can be listed").path();
        if path.is_dir() {
            found.extend(dir_contents(&path));
        } else {
            let bytes = fs::read(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
            found.push((path, bytes));
        }
    }
    found.sort();
    found
}

/// Copies a directory with everything below it.
pub(crate) fn copy_dir(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a directory is created");
    for entry in fs::read_dir(from).expect("the directory exists") {
        let path = entry.expect("an entry").path();
        let target = to.join(path.file_name().expect("a name"));
        if path.is_dir() {
            copy_dir(&path, &target);
        } else if let Err(error) = fs::copy(&path, &target) {
            // A running member has renamed the file, so the listing is outdated.
            assert_eq!(error.kind(), std::io::ErrorKind::NotFound, "{} is copied", path.display());
            assert!(!path.is_symlink(), "{} has a target", path.display());
            fs::remove_dir_all(to).expect("the partial copy is removed");
            return copy_dir(from, to);
        }
    }
}

fn ports(member: usize) -> Ports {
    let member = u16::try_from(member).expect("too many members");
    Ports { client: 2379 + 10 * member, peer: 2380 + 10 * member }
}
