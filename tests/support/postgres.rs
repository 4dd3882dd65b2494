//! PostgreSQL servers managed by Patroni, which uses the cluster under test for its leader
//! election.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use tempfile::TempDir;

use super::client::Client;
use super::cluster::{Cluster, clean_command};
use super::process::Process;
use super::require;
use super::wait::wait_for;

/// The user that Debian creates for PostgreSQL. PostgreSQL refuses to run as root.
const USER: &str = "postgres";

/// The required programs. Patroni and its children run in a separate PID namespace, so that all can
/// be killed at once, as in a machine failure.
const REQUIRED_TOOLS: &[&str] = &["patroni", "unshare", "setpriv"];

/// The API that Patroni uses.
#[derive(Clone, Copy, Debug)]
pub(crate) enum PatroniApi {
    V2,
    V3,
}

/// The servers, each on a simulated machine that can be killed.
pub(crate) struct PatroniCluster {
    host: String,
    api: PatroniApi,
    client: Client,
    // Declared before the directory, so dropped first: a failing test still shows the logs in it.
    machines: Vec<Option<Process>>,
    bin_dir: PathBuf,
    dir: TempDir,
}

/// The directory of PostgreSQL's programs.
///
/// # Panics
/// If a requirement of a Patroni cluster is missing.
pub(crate) fn bin_dir() -> PathBuf {
    require::root();
    for program in REQUIRED_TOOLS {
        require::program(program);
    }
    shell("unshare --pid --fork --kill-child --mount-proc true")
        .expect("this test needs namespaces: in a container, grant CAP_SYS_ADMIN");
    let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let bin_dir = versions.map(|version| version.path().join("bin"));
    let newest = bin_dir.filter(|bin_dir| bin_dir.join("initdb").exists()).max();
    newest.expect("this test needs PostgreSQL: install it")
}

impl PatroniCluster {
    /// Creates the directories of the servers. Nothing is started yet.
    pub(crate) fn new(cluster: &Cluster, api: PatroniApi, bin_dir: PathBuf, count: usize) -> Self {
        let dir = tempfile::tempdir().expect("a directory for the servers");
        // The user of the servers needs access.
        let open = fs::set_permissions(dir.path(), Permissions::from_mode(0o755));
        open.expect("chmod failed");
        let machines = (0..count).map(|_| None).collect();
        let client = cluster.client.clone();
        let servers = Self { host: cluster.host().to_owned(), api, client, machines, bin_dir, dir };
        for server in 0..count {
            servers.prepare(server, &cluster.client_urls());
        }
        servers
    }

    /// Creates the directory of a server, with Patroni's configuration.
    fn prepare(&self, server: usize, etcd: &[String]) {
        let home = self.home(server);
        fs::create_dir(&home).expect("a directory is made");
        let id = |flag| {
            let id = shell(&format!("id {flag} {USER}")).and_then(|id| id.trim().parse().ok());
            id.expect("the user postgres must exist")
        };
        chown(&home, Some(id("-u")), Some(id("-g"))).expect("chown failed");
        fs::write(home.join("patroni.yml"), self.configuration(server, etcd))
            .expect("writing patroni.yml failed");
    }

    /// Returns Patroni's configuration. A short TTL speeds up failover. `fsync` is off, because
    /// only processes are killed, and their writes survive in the page cache.
    fn configuration(&self, server: usize, etcd: &[String]) -> String {
        let hosts: Vec<&str> = etcd.iter().map(|url| url.trim_start_matches("http://")).collect();
        let name = name(server);
        let host = &self.host;
        let home = self.home(server);
        let home = home.display();
        let bin_dir = self.bin_dir.display();
        let Ports { sql, rest } = ports(server);
        let section = match self.api {
            PatroniApi::V2 => "etcd",
            PatroniApi::V3 => "etcd3",
        };
        format!(
            "scope: soak
name: {name}
restapi: {{listen: '{host}:{rest}', connect_address: '{host}:{rest}'}}
{section}: {{hosts: {hosts:?}}}
bootstrap:
  dcs:
    ttl: 10
    loop_wait: 1
    retry_timeout: 3
    postgresql:
      use_pg_rewind: true
      parameters: {{fsync: 'off', wal_log_hints: 'on'}}
  initdb: [encoding: UTF8]
postgresql:
  listen: '{host}:{sql}'
  connect_address: '{host}:{sql}'
  data_dir: {home}/data
  bin_dir: {bin_dir}
  pgpass: {home}/pgpass
  parameters: {{unix_socket_directories: {home}}}
  pg_hba: ['local all all trust', 'host all all 127.0.0.0/8 trust', 'host replication all 127.0.0.0/8 trust']
  authentication:
    superuser: {{username: {USER}, password: secret}}
    replication: {{username: replicator, password: secret}}
"
        )
    }

    /// Starts the machine of a server, with its existing data.
    pub(crate) fn start(&mut self, server: usize) {
        assert!(self.machines[server].is_none(), "server {server} is already running");
        let home = self.home(server);
        // The first process of the namespace stays root. It must get a signal when its parent dies,
        // and a change of the user would cancel that.
        let inside = format!(
            "setpriv --reuid {USER} --regid {USER} --clear-groups env HOME={home} \
             patroni {home}/patroni.yml; exit $?",
            home = home.display()
        );
        let mut command = clean_command("unshare");
        command.args(["--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c", &inside]);
        let log = self.dir.path().join(format!("{}.log", name(server)));
        self.machines[server] = Some(Process::start(command, &log));
    }

    /// SIGKILL for all processes of a machine at once.
    pub(crate) fn kill(&mut self, server: usize) {
        self.machines[server].take().expect("the machine runs").kill();
    }

    /// Waits until a running server is the primary, and returns it.
    pub(crate) fn await_primary(&self) -> usize {
        wait_for("a server is the primary", || {
            let mut running = (0..self.machines.len()).filter(|s| self.machines[*s].is_some());
            running.find(|server| self.has_role(*server, "primary"))
        })
    }

    /// Waits until a server follows the primary.
    pub(crate) fn await_replica(&self, server: usize) {
        wait_for("the server is a replica", || self.has_role(server, "replica").then_some(()));
    }

    /// Whether a server has this role, according to Patroni.
    fn has_role(&self, server: usize, role: &str) -> bool {
        let url = format!("http://{}:{}/{role}", self.host, ports(server).rest);
        self.client.get(&url).is_ok_and(|response| response.status == 200)
    }

    /// The output of a statement; `None` if it fails.
    pub(crate) fn sql(&self, server: usize, statement: &str) -> Option<String> {
        let target = format!(
            "host={} port={} user={USER} dbname=postgres connect_timeout=5",
            self.host,
            ports(server).sql
        );
        let mut command = Command::new(self.bin_dir.join("psql"));
        command.args(["--no-psqlrc", "-qAt", "-c", statement, &target]);
        stdout_of(&mut command).map(|output| output.trim().to_owned())
    }

    fn home(&self, server: usize) -> PathBuf {
        self.dir.path().join(name(server))
    }
}

/// The name of a server in Patroni.
pub(crate) fn name(server: usize) -> String {
    format!("postgres{server}")
}

struct Ports {
    sql: u16,
    rest: u16,
}

/// The ports of a server, on the address of the cluster.
fn ports(server: usize) -> Ports {
    let server = u16::try_from(server).expect("too many servers");
    Ports { sql: 5432 + server, rest: 8008 + server }
}

fn shell(script: &str) -> Option<String> {
    stdout_of(Command::new("sh").args(["-c", script]))
}

/// The output of a command, if it succeeds.
fn stdout_of(command: &mut Command) -> Option<String> {
    let output = command.stdin(Stdio::null()).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}
