//! Tests that the links in the documentation resolve, and that its commands work as printed.
//!
//! Each page runs in its own network namespace, which has the addresses of all machines. HTML
//! comments in the page control the run:
//!
//! - `<!-- run: COMMAND -->` sets up the next block, or checks the result of the last one
//! - `<!-- same on: infra1 infra2 -->` repeats the last block on other machines
//! - `<!-- restart after: COMMAND -->` kills the last server, runs the command, and starts it again
//! - `<!-- stop -->` stops all servers, and `<!-- stop: infra1 infra2 -->` those members
//! - `<!-- cluster -->` starts the cluster of the runbooks, and waits until it is healthy. With
//!   `<!-- cluster: FLAGS -->`, its members get more flags, in which `NAME` is the member's name
//! - `<!-- bucket -->` starts an S3 server with the bucket `backups`, and exports its variables
//! - `<!-- start: infra2 -->` starts a member of that cluster again
//! - `<!-- repeat until status: 5 -->` repeats each command of the block below it, until it has that
//!   exit status and the output that the page shows. It also applies to a `run` comment below it
//! - `<!-- not run: REASON -->` skips the block below it
//! - `<!-- save as: FILE -->` writes the block below it to a file
//!
//! A name server serves the records of a `zone` block to the members that start after it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::symlink;
use std::process::{Command, Stdio};
use std::time::Duration;

use tempfile::TempDir;

use crate::support::bucket::{S3Server, aws_variables};
use crate::support::cluster::clean_command;
use crate::support::dns::MockDnsServer;
use crate::support::generated::{defined_tests, read, root};
use crate::support::process::{Process, Signal};
use crate::support::wait::wait_within;
use crate::support::{QUORATE, require, sandbox};

/// Beginnings of commands that keep running, unless they contain one of [`PRINT_FLAGS`].
const SERVER_COMMANDS: &[&str] =
    &["etcd -", "quorate -", "quorate dev", "quorate discovery", "quorate gateway", "quorate join"];
const PRINT_FLAGS: &[&str] = &["-help", "-print-config"];

/// Seconds after which any other command is stopped, and the test fails with its name.
const TIMEOUT_SECS: &str = "60";

/// How long a command is repeated. Without a quorum, one attempt can take many seconds.
const REPEAT_TIMEOUT: Duration = Duration::from_secs(180);

/// The members of the cluster in `docs/runbooks/basics.md`.
const MEMBERS: [&str; 3] = ["infra0", "infra1", "infra2"];

/// Lets that cluster keep its leader on an overloaded machine.
const ELECTION_TIMEOUT_MS: u32 = 5000;

/// Lets its clients wait for an overloaded machine.
const CLIENT_VARIABLES: [&str; 2] = ["ETCDCTL_DIAL_TIMEOUT=20s", "ETCDCTL_COMMAND_TIMEOUT=30s"];

/// The client URL of the member that serves as that cluster's discovery service.
const DISCOVERY_SERVICE: &str = "http://10.0.1.5:2379";

/// Makes curl retry, because a member that has just started does not respond yet.
const CURLRC: &str =
    "silent\nshow-error\nfail-with-body\nretry=30\nretry-delay=1\nretry-connrefused\n";

macro_rules! page_tests {
    ($($test:ident: $page:literal, $needs:literal;)*) => {
        const TESTED_PAGES: &[&str] = &[$($page),*];
        $(#[test]
        #[ignore = $needs]
        fn $test() {
            run_page($page, None);
        })*
    };
}

page_tests! {
    readme_commands_work: "README.md", "needs root";
    clustering_guide_commands_work: "docs/start/clustering.md", "needs root";
    client_page_commands_work: "docs/start/client.md", "needs root";
    configuration_page_commands_work: "docs/reference/configuration.md", "needs root";
    status_page_commands_work: "docs/operate/status.md", "needs root";
    keys_page_commands_work: "docs/start/keys.md", "needs root";
    go_example_works: "docs/start/go.md", "needs root, the compiled clients";
    python_example_works: "docs/start/python.md", "needs python3-etcd3gw, root";
    client_v2_page_commands_work: "docs/reference/client-v2.md", "needs root";
    import_page_commands_work: "docs/migrate/import.md", "needs etcd 3.4, root";
    cluster_page_commands_work: "docs/start/cluster.md", "needs root";
    networking_page_commands_work: "docs/operate/networking.md", "needs root";
    authentication_page_commands_work: "docs/operate/authentication.md", "needs root";
    backups_page_commands_work: "docs/operate/backups.md", "needs root";
    undo_page_commands_work: "docs/operate/undo.md", "needs root";
    continuous_backups_page_commands_work: "docs/operate/continuous-backups.md", "needs root";
    off_site_backups_page_commands_work: "docs/operate/off-site-backups.md", "needs root, age, MinIO";
    membership_page_commands_work: "docs/operate/membership.md", "needs root";
    scaling_group_page_commands_work: "docs/operate/scaling-group.md", "needs root";
    certificate_login_page_commands_work: "docs/operate/certificate-login.md", "needs root";
    patroni_page_commands_work: "docs/start/patroni.md", "needs root, Patroni";
    enable_tls_runbook_works: "docs/runbooks/enable-tls.md", "needs root";
    sizing_page_commands_work: "docs/operate/sizing.md", "needs root";
    backups_runbook_works: "docs/runbooks/backups.md", "needs root";
    basics_runbook_works: "docs/runbooks/basics.md", "needs root";
    certificate_expiring_runbook_works: "docs/runbooks/certificate-expiring.md", "needs root";
    change_address_runbook_works: "docs/runbooks/change-address.md", "needs root";
    damaged_files_runbook_works: "docs/runbooks/damaged-files.md", "needs root";
    directory_lost_runbook_works: "docs/runbooks/directory-lost.md", "needs root";
    drain_leader_runbook_works: "docs/runbooks/drain-leader.md", "needs root";
    lost_quorum_runbook_works: "docs/runbooks/lost-quorum.md", "needs root";
    lost_site_runbook_works: "docs/runbooks/lost-site.md", "needs root, age, MinIO";
    member_down_runbook_works: "docs/runbooks/member-down.md", "needs root";
    no_leader_runbook_works: "docs/runbooks/no-leader.md", "needs root";
    replace_ca_runbook_works: "docs/runbooks/replace-ca.md", "needs root";
    replace_member_runbook_works: "docs/runbooks/replace-member.md", "needs root";
    restore_runbook_works: "docs/runbooks/restore.md", "needs root";
    store_full_runbook_works: "docs/runbooks/store-full.md", "needs root";
    writes_fail_runbook_works: "docs/runbooks/writes-fail.md", "needs root";
}

/// Defines a module for each way to bootstrap, with the runbooks that reuse a member's flags.
macro_rules! bootstrap_tests {
    ($($module:ident: $bootstrap:ident;)*) => {
        $(mod $module {
            use super::{Bootstrap, run_page};

            #[test]
            #[ignore = "needs root"]
            fn replace_member_runbook_works() {
                run_page("docs/runbooks/replace-member.md", Some(Bootstrap::$bootstrap));
            }

            #[test]
            #[ignore = "needs root"]
            fn lost_quorum_runbook_works() {
                run_page("docs/runbooks/lost-quorum.md", Some(Bootstrap::$bootstrap));
            }
        })*
    };
}

bootstrap_tests! {
    with_static_list: StaticList;
    with_v2_discovery: V2Discovery;
    with_v3_discovery: V3Discovery;
    with_srv_records: SrvRecords;
    with_config_file: ConfigFile;
}

/// How the cluster of a runbook forms.
///
/// A runbook prints only the flags that all members have, and tells the reader to keep the others.
/// So the test adds these settings to every command that starts a member.
#[derive(Clone, Copy)]
enum Bootstrap {
    StaticList,
    V2Discovery,
    V3Discovery,
    /// The members advertise addresses, while the cluster lists the host names of the records.
    SrvRecords,
    /// A static list, with all of a member's flags in a file.
    ConfigFile,
}

/// Without `bootstrap`, the commands run exactly as printed.
fn run_page(page: &str, bootstrap: Option<Bootstrap>) {
    let steps = steps(&read(page));
    let mut tools = vec!["ip", "mount"];
    tools.extend(["curl", "etcd", "openssl"].iter().filter(|tool| {
        steps.iter().any(
            |step| matches!(step, PageStep::Run(example) if example.command.starts_with(*tool)),
        )
    }));
    if matches!(bootstrap, Some(Bootstrap::V2Discovery)) {
        tools.push("curl");
    }
    if sandbox::enter(&["--net", "--mount"], &tools) {
        let mut runner = PageRunner::new(bootstrap);
        for step in &steps {
            match step {
                PageStep::Run(example) => runner.run(example),
                PageStep::RestartAfter(example) => runner.restart_after(example),
                PageStep::Save { file, text } => runner.save(file, text),
                PageStep::ServeZone(zone) => runner.serve_zone(zone),
                PageStep::Stop => runner.stop_servers(),
                PageStep::StartBucket => runner.start_bucket(),
                PageStep::StartCluster(flags) => runner.start_cluster(flags),
                PageStep::StartMember(member) => runner.start_member(member),
                PageStep::StopMember(member) => runner.stop_member(member),
            }
        }
        runner.stop_servers();
    }
}

enum PageStep {
    Run(Example),
    RestartAfter(Example),
    Save { file: String, text: String },
    ServeZone(String),
    Stop,
    StartBucket,
    StartCluster(String),
    StartMember(String),
    StopMember(String),
}

/// A command, and what the page shows of its output.
#[derive(Clone, Default)]
struct Example {
    command: String,
    output: String,
    /// If set, the command is repeated until it has this exit status and that output.
    awaited_status: Option<i32>,
}

fn steps(page: &str) -> Vec<PageStep> {
    let mut steps = Vec::new();
    let mut block: Vec<Example> = Vec::new();
    let mut is_skipped = false;
    let mut awaited_status = None;
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        let comment = line.strip_prefix("<!-- ").and_then(|line| line.strip_suffix(" -->"));
        if ["```console", "```sh"].contains(&line) {
            let text: Vec<&str> = lines.by_ref().take_while(|line| *line != "```").collect();
            block = if is_skipped { Vec::new() } else { commands(&text.join("\n")) };
            let examples = block.iter().map(|it| Example { awaited_status, ..it.clone() });
            steps.extend(examples.map(PageStep::Run));
        } else if line == "```zone" {
            let records: Vec<&str> = lines.by_ref().take_while(|line| *line != "```").collect();
            steps.push(PageStep::ServeZone(records.join("\n")));
        }
        match comment.map(|comment| comment.split_once(": ").unwrap_or((comment, ""))) {
            Some(("run", command)) => {
                steps.push(PageStep::Run(Example { awaited_status, ..Example::new(command) }));
            }
            Some(("restart after", command)) => {
                steps.push(PageStep::RestartAfter(Example::new(command)));
            }
            Some(("save as", file)) => {
                let code = lines.by_ref().skip(1).take_while(|line| *line != "```");
                let text = Vec::from_iter(code).join("\n");
                steps.push(PageStep::Save { file: file.to_owned(), text });
            }
            Some(("same on", machines)) => {
                let repeated = machines
                    .split(' ')
                    .flat_map(|machine| block.iter().map(|s| s.for_machine(machine)));
                steps.extend(repeated.map(PageStep::Run));
            }
            Some(("stop", "")) => steps.push(PageStep::Stop),
            Some(("stop", members)) => {
                steps.extend(members.split(' ').map(|it| PageStep::StopMember(it.to_owned())));
            }
            Some(("bucket", "")) => steps.push(PageStep::StartBucket),
            Some(("cluster", flags)) => steps.push(PageStep::StartCluster(flags.to_owned())),
            Some(("start", member)) => steps.push(PageStep::StartMember(member.to_owned())),
            _ => {}
        }
        is_skipped = comment.is_some_and(|comment| comment.starts_with("not run: "));
        awaited_status = comment
            .and_then(|comment| comment.strip_prefix("repeat until status: "))
            .map(|status| status.parse::<i32>().expect("an exit status is a number"));
    }
    steps
}

/// Parses a block. A command begins with `$ `, and continues while its lines end in a backslash.
fn commands(block: &str) -> Vec<Example> {
    let mut commands: Vec<Example> = Vec::new();
    for line in block.replace("\\\n", "").lines() {
        match (line.strip_prefix("$ "), commands.last_mut()) {
            (Some(command), _) => commands.push(Example::new(command)),
            (None, Some(last)) => last.output.push_str(&format!("{line}\n")),
            (None, None) => panic!("a block begins with a command, and not with {line:?}"),
        }
    }
    commands
}

impl Example {
    fn new(command: &str) -> Self {
        Self { command: command.to_owned(), ..Self::default() }
    }

    /// The command for another machine. `infra0` and that machine swap places, also in the member
    /// list, whose order does not matter.
    fn for_machine(&self, machine: &str) -> Self {
        let address = address_of(machine);
        let swap = |text: &str, one: &str, other: &str| {
            text.split(one).map(|part| part.replace(other, one)).collect::<Vec<_>>().join(other)
        };
        let command = swap(&swap(&self.command, "infra0", machine), "10.0.1.10", &address);
        Self { command, ..Self::default() }
    }
}

fn address_of(machine: &str) -> String {
    machine.replace("infra", "10.0.1.1")
}

/// `…` in the shown output matches anything.
fn matches_output(pattern: &str, printed: &str) -> bool {
    match pattern.split_once('…') {
        None => pattern == printed,
        Some((prefix, rest)) => printed.strip_prefix(prefix).is_some_and(|printed| {
            rest.is_empty()
                || printed.char_indices().any(|(at, _)| matches_output(rest, &printed[at..]))
        }),
    }
}

fn is_server(command: &str) -> bool {
    let with_variable = command.strip_prefix("env ").and_then(|rest| rest.split_once(' '));
    let command = with_variable.map_or(command, |(_, command)| command);
    (SERVER_COMMANDS.iter().any(|server| command.starts_with(server))
        || command.contains(" -follow"))
        && !PRINT_FLAGS.iter().any(|flag| command.contains(flag))
}

/// Converts flags to the keys of a configuration file.
fn yaml_of(flags: &str) -> String {
    let mut yaml = String::new();
    let mut words = flags.split_whitespace().peekable();
    while let Some(flag) = words.next() {
        let value = words.next_if(|word| !word.starts_with('-')).unwrap_or("true");
        yaml.push_str(&format!("{}: {value}\n", flag.trim_start_matches('-')));
    }
    yaml
}

/// A command that keeps running.
struct Server {
    example: Example,
    process: Process,
}

impl Server {
    /// Waits for the exit. If the server was refused earlier, its exit status shows that here.
    fn await_exit(mut self) {
        let status = self.process.wait();
        assert!(matches!(status.code(), Some(0) | None), "{status}: {}", self.process.log());
    }
}

/// Runs the commands like a reader who types them.
struct PageRunner {
    /// Dropped before the directory: a failing test still shows the logs.
    servers: Vec<Server>,
    /// How many servers were started. Each has a log of its own.
    starts: usize,
    /// The additional flags of the runbooks' cluster.
    cluster_flags: String,
    bootstrap: Option<Bootstrap>,
    /// The variables that the page has exported.
    variables: Vec<(String, String)>,
    bucket: Option<S3Server>,
    dir: TempDir,
}

impl PageRunner {
    fn new(bootstrap: Option<Bootstrap>) -> Self {
        let machines = "ip link set lo up
            for host in 5 10 11 12 13; do ip address add 10.0.1.$host dev lo; done
            for dir in /mnt /var/lib; do mount -t tmpfs none $dir; done";
        sandbox::sh(machines);
        let dir = tempfile::tempdir().expect("a directory for the test");
        symlink(QUORATE, dir.path().join("quorate")).expect("a link is made");
        fs::write(dir.path().join(".curlrc"), CURLRC).expect("a file is written");
        Self {
            servers: Vec::new(),
            starts: 0,
            cluster_flags: String::new(),
            bootstrap,
            variables: Vec::new(),
            bucket: None,
            dir,
        }
    }

    fn run(&mut self, example: &Example) {
        let text = &example.command;
        if let Some((name, value)) = text.strip_prefix("export ").and_then(|it| it.split_once('='))
        {
            let value = value.replace("$PWD", &self.dir.path().to_string_lossy());
            self.variables.push((name.to_owned(), value));
        } else if is_server(text) {
            let mut shell = self.command("sh");
            shell.args(["-c", &format!("exec {}", self.with_bootstrap_settings(text))]);
            let log = self.dir.path().join(format!("server{}.log", self.starts));
            self.starts += 1;
            let process = Process::start(shell, &log);
            self.servers.push(Server { example: example.clone(), process });
        } else if let Some(status) = example.awaited_status {
            wait_within(REPEAT_TIMEOUT, text, || {
                self.attempt(example, status).inspect_err(|failure| println!("{failure}")).ok()
            });
        } else {
            self.attempt(example, 0).unwrap_or_else(|failure| panic!("{failure}"));
        }
    }

    fn start_bucket(&mut self) {
        let server = self.bucket.insert(S3Server::start_at("10.0.1.5"));
        self.variables
            .extend(aws_variables(&server.endpoint).map(|(name, value)| (name.into(), value)));
    }

    /// Completes a command that starts a member. Its member flags must begin with `-name`.
    fn with_bootstrap_settings(&self, command: &str) -> String {
        let (Some(bootstrap), Some(name_at)) = (self.bootstrap, command.find(" -name ")) else {
            return command.to_owned();
        };
        let list = self.list_flag();
        match bootstrap {
            Bootstrap::StaticList => format!("{command} {list}"),
            Bootstrap::V2Discovery => {
                format!("{command} -discovery {DISCOVERY_SERVICE}/v2/keys/token")
            }
            Bootstrap::V3Discovery => {
                format!("{command} -discovery-token token -discovery-endpoints {DISCOVERY_SERVICE}")
            }
            Bootstrap::SrvRecords => format!("{command} -discovery-srv example.com"),
            Bootstrap::ConfigFile => {
                let (program, flags) = command.split_at(name_at);
                // The file replaces the variables too.
                let flags = format!("{flags} {list} -election-timeout {ELECTION_TIMEOUT_MS}");
                let file = format!("server{}.yaml", self.starts);
                fs::write(self.dir.path().join(&file), yaml_of(&flags)).expect("a file is written");
                format!("{program} -config-file {file}")
            }
        }
    }

    fn command(&self, program: &str) -> Command {
        let dir = self.dir.path();
        let path = format!("{}:{}", dir.display(), std::env::var("PATH").expect("there is a path"));
        let mut command = clean_command(program);
        command.current_dir(dir).env("PATH", path).env("CURL_HOME", dir).stdin(Stdio::null());
        command.envs(self.variables.iter().cloned());
        command
    }

    /// Runs a command once. The error says how its exit status or output differs from the page.
    fn attempt(&self, example: &Example, status: i32) -> Result<(), String> {
        let text = &example.command;
        let mut shell = self.command("timeout");
        shell.args(["--kill-after=5", TIMEOUT_SECS, "sh", "-ec", text]);
        let output = shell.output().expect("there is a shell");
        let [printed, stderr] = [output.stdout, output.stderr]
            .map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        if output.status.code() == Some(124) {
            return Err(format!("timed out after {TIMEOUT_SECS} s: {text}\n{stderr}"));
        }
        if output.status.code() != Some(status) {
            return Err(format!("{text}: {}\n{printed}{stderr}", output.status));
        }
        // The leading `…` skips the errors that curl printed before a retry succeeded.
        let shown = format!("…{}", example.output.trim());
        if !matches_output(&shown, printed.trim()) {
            return Err(format!("{text} prints\n{printed}\nand not\n{shown}"));
        }
        Ok(())
    }

    /// Writes a file. For a program, also provides its language and its client library.
    fn save(&mut self, file: &str, text: &str) {
        fs::write(self.dir.path().join(file), text).expect("a file is written");
        match file.rsplit_once('.') {
            Some((_, "go")) => self.provide_go(),
            Some((_, "py")) => self.provide_python(),
            _ => {}
        }
    }

    /// Uses the settings and the build cache of `.ci/clients`, so only the example is compiled.
    fn provide_go(&mut self) {
        let clients = require::path_in("QUORATE_CLIENTS", "the folder of .ci/clients");
        assert!(clients.join("go-3.5").exists(), "this test needs Go: run .ci/clients compiled");
        symlink(clients.join("go/bin/go"), self.dir.path().join("go")).expect("a link is made");
        let paths = [("GOPATH", "sources-3.5/usr/share/gocode"), ("GOCACHE", "go-cache")];
        for (name, path) in paths {
            self.variables.push((name.to_owned(), clients.join(path).display().to_string()));
        }
        let settings = [("GO111MODULE", "off"), ("GOTOOLCHAIN", "local"), ("CGO_ENABLED", "0")];
        self.variables.extend(settings.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }

    /// Only the system's interpreter finds the libraries that the distribution installs.
    fn provide_python(&self) {
        let python = "/usr/bin/python3";
        require::installed("python3-etcd3gw", Command::new(python).args(["-c", "import etcd3gw"]));
        symlink(python, self.dir.path().join("python3")).expect("a link is made");
    }

    fn restart_after(&mut self, example: &Example) {
        let mut server = self.servers.pop().expect("a server runs");
        server.process.kill();
        self.run(example);
        self.run(&server.example);
    }

    fn start_cluster(&mut self, flags: &str) {
        flags.clone_into(&mut self.cluster_flags);
        let endpoints = MEMBERS.map(|member| self.url(member, 2379)).join(",");
        self.run(&Example::new(&format!("export ETCDCTL_ENDPOINTS={endpoints}")));
        for variable in CLIENT_VARIABLES {
            self.run(&Example::new(&format!("export {variable}")));
        }
        self.prepare_bootstrap();
        self.run(&Example::new(&format!("export ETCD_ELECTION_TIMEOUT={ELECTION_TIMEOUT_MS}")));
        self.run(&Example::new("mkdir /var/lib/quorate"));
        for member in MEMBERS {
            self.start_member(member);
        }
        // The deletion succeeds once v3 is enabled, and changes nothing.
        for command in ["quorate del absent", "quorate status"] {
            self.run(&Example { awaited_status: Some(0), ..Example::new(command) });
        }
    }

    /// Starts the service from which the members get their list, if they need one.
    fn prepare_bootstrap(&mut self) {
        match self.bootstrap {
            None | Some(Bootstrap::StaticList | Bootstrap::ConfigFile) => {}
            Some(Bootstrap::V2Discovery) => self.start_discovery_service(&format!(
                "curl {DISCOVERY_SERVICE}/v2/keys/token/_config/size -XPUT -d value=3"
            )),
            Some(Bootstrap::V3Discovery) => self.start_discovery_service(&format!(
                "quorate put --endpoints {DISCOVERY_SERVICE} /_etcd/registry/token/_config/size 3"
            )),
            Some(Bootstrap::SrvRecords) => {
                let records = MEMBERS.map(|member| {
                    format!(
                        "_etcd-server._tcp.example.com. 300 IN SRV 0 0 2380 {member}.example.com.
                         {member}.example.com. 300 IN A {}",
                        address_of(member)
                    )
                });
                self.serve_zone(&records.join("\n"));
            }
        }
    }

    fn start_discovery_service(&mut self, create_token: &str) {
        self.run(&Example::new(&format!(
            "quorate -data-dir service -listen-peer-urls http://10.0.1.5:2380 \
             -listen-client-urls {DISCOVERY_SERVICE} -advertise-client-urls {DISCOVERY_SERVICE}"
        )));
        self.run(&Example { awaited_status: Some(0), ..Example::new(create_token) });
    }

    fn serve_zone(&mut self, zone: &str) {
        let server = MockDnsServer::start();
        let mut services: BTreeMap<&str, Vec<(&str, u16)>> = BTreeMap::new();
        for record in zone.lines() {
            let fields: Vec<&str> =
                record.split_whitespace().map(|field| field.trim_end_matches('.')).collect();
            match fields[..] {
                [name, _, "IN", "A", address] => server.set_host(name, &[address]),
                [name, _, "IN", "SRV", _, _, port, target] => {
                    let port = port.parse::<u16>().expect("a port is a number");
                    services.entry(name).or_default().push((target, port));
                }
                _ => panic!("{record:?} is neither an A nor an SRV record"),
            }
        }
        for (name, targets) in services {
            server.set_srv(name, &targets);
        }
        self.variables.push(("ETCD_DISCOVERY_SRV_RESOLVER".to_owned(), server.address()));
    }

    fn start_member(&mut self, member: &str) {
        let (client, peer) = (self.url(member, 2379), self.url(member, 2380));
        let list = if self.bootstrap.is_none() { self.list_flag() } else { String::new() };
        let flags = self.cluster_flags.replace("NAME", member);
        self.run(&Example::new(&format!(
            "quorate -name {member} -data-dir /var/lib/quorate/{member} {list} \
             -listen-peer-urls {peer} -initial-advertise-peer-urls {peer} \
             -listen-client-urls {client} -advertise-client-urls {client} {flags}"
        )));
    }

    fn list_flag(&self) -> String {
        let list = MEMBERS.map(|name| format!("{name}={}", self.url(name, 2380))).join(",");
        format!("-initial-cluster {list}")
    }

    fn url(&self, member: &str, port: u16) -> String {
        let scheme = if self.cluster_flags.contains("-cert-file") { "https" } else { "http" };
        format!("{scheme}://{}:{port}", address_of(member))
    }

    fn stop_member(&mut self, member: &str) {
        let flag = format!(" -name {member} ");
        let position = self.servers.iter().position(|it| it.example.command.contains(&flag));
        let server = self.servers.remove(position.expect("the member runs"));
        server.process.signal(Signal::TERM);
        server.await_exit();
    }

    fn stop_servers(&mut self) {
        for server in &self.servers {
            server.process.signal(Signal::TERM);
        }
        self.servers.drain(..).for_each(Server::await_exit);
    }
}

#[test]
fn links_resolve_and_index_links_to_every_page() {
    let pages = pages();
    let indexed: BTreeSet<String> = ["docs", "docs/runbooks"]
        .iter()
        .flat_map(|dir| {
            let index = read(format!("{dir}/README.md"));
            Vec::from_iter(
                links(&index).map(|link| format!("{dir}/{link}").replace("docs/../", "")),
            )
        })
        .collect();
    for page in &pages {
        let path = root().join(page);
        let text = read(page);
        for link in links(&text) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let to = if file.is_empty() { path.clone() } else { path.with_file_name(file) };
            let target = fs::read(&to).unwrap_or_else(|e| panic!("{page}: {link}: {e}"));
            let target = String::from_utf8_lossy(&target);
            let mut headings = target.lines().filter(|line| line.starts_with('#')).map(anchor_of);
            let resolves = anchor.is_empty() || headings.any(|heading| heading == anchor);
            assert!(resolves, "{page}: {link}: there is no such heading");
        }
        let is_linked = ["README.md", "docs/README.md"].contains(&page.as_str())
            || page.contains("/generated/")
            || indexed.contains(page);
        assert!(is_linked, "no index of the manual has a link to {page}");
        let is_tested = steps(&text).is_empty() || TESTED_PAGES.contains(&page.as_str());
        assert!(is_tested, "{page} shows commands, and no test runs them");
    }
}

/// Relative links of a page.
fn links(page: &str) -> impl Iterator<Item = &str> {
    let links = page.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    links.filter(|link| !link.contains("://"))
}

#[test]
fn source_paths_in_the_docs_exist() {
    for page in pages() {
        let text = read(&page);
        let is_path = |code: &&str| {
            ["core/", "shell/", "sim/", "tests/", "fuzz/"].iter().any(|dir| code.starts_with(dir))
        };
        for path in text.split('`').filter(is_path).filter(|code| !code.contains(' ')) {
            assert!(root().join(path).exists(), "{page} names {path}, which does not exist");
        }
    }
}

/// The journeys run only before a release, so a renamed heading would otherwise go unnoticed until then.
#[test]
fn journeys_name_headings_that_exist() {
    let script = read(".ci/journeys");
    let (mut variable, mut checked) = ("", 0);
    for line in script.lines() {
        let Some((before, after)) = line.split_once(".md ").or_else(|| line.split_once("$page "))
        else {
            continue;
        };
        let name = before.rsplit(' ').next().unwrap_or_default();
        if let Some(page) = name.strip_prefix("page=") {
            variable = page;
            continue;
        }
        let page = read(format!("docs/{}.md", if name.is_empty() { variable } else { name }));
        let end = if after.starts_with('"') { '"' } else { ' ' };
        let heading = after.trim_start_matches('"').split(end).next().unwrap_or_default();
        assert!(page.contains(&format!("# {heading}\n")), "no such heading: {line}");
        checked += 1;
    }
    assert!(checked > 0);
}

/// The anchor that GitHub gives to a heading.
fn anchor_of(heading: &str) -> String {
    let text = heading.trim_start_matches(['#', ' ']).to_lowercase();
    let chars = text.chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
    chars.map(|c| if c == ' ' { '-' } else { c }).collect()
}

/// Build commands are not run, but the packages and tests in them must exist.
#[test]
fn packages_and_tests_named_in_the_docs_exist() {
    let mut names = defined_tests();
    for dir in [
        "core",
        "fuzz/bodies",
        "shell/ctl",
        "shell/daemon",
        "shell/daemon/examples/etcd-client",
        "shell/driver",
        "sim",
        "sim/planted",
    ] {
        let manifest = read(format!("{dir}/Cargo.toml"));
        let quoted = manifest.lines().filter_map(|line| line.strip_prefix("name = \""));
        names.extend(quoted.map(|name| name.trim_end_matches('"').to_owned()));
    }
    let files = fs::read_dir(root().join("sim/tests")).expect("a directory can be listed");
    names.extend(
        files.filter_map(|file| {
            Some(file.ok()?.file_name().to_str()?.strip_suffix(".rs")?.to_owned())
        }),
    );
    for page in pages() {
        let text = read(&page);
        for command in text.lines().filter(|line| line.contains("cargo ")) {
            let words: Vec<&str> = command.split_whitespace().collect();
            for pair in
                words.windows(2).filter(|pair| ["-p", "--test", "--bench"].contains(&pair[0]))
            {
                let name = pair[1].trim_end_matches('`');
                assert!(names.contains(name), "{page}: there is no {name}: {command}");
            }
        }
    }
}

/// All pages, by their paths from the root of the repository.
fn pages() -> BTreeSet<String> {
    let mut pages = BTreeSet::from(
        ["README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"].map(str::to_owned),
    );
    for folder in [
        "",
        "/generated",
        "/internals",
        "/migrate",
        "/operate",
        "/reference",
        "/runbooks",
        "/start",
    ] {
        let dir = format!("docs{folder}");
        let files = fs::read_dir(root().join(&dir)).expect("a directory can be listed");
        let names =
            files.map(|file| file.expect("listed").file_name().to_string_lossy().into_owned());
        pages
            .extend(names.filter(|name| name.ends_with(".md")).map(|name| format!("{dir}/{name}")));
    }
    pages
}
