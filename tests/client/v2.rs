//! Tests that `quorate ctl` has the same output and exit status as `etcdctl` with the v2 API.
//!
//! `docs/reference/client-v2.md` names the differences that [`CtlOutcome::without_differences`]
//! leaves out.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::support::certificates::TestCa;
use crate::support::client::Client;
use crate::support::cluster::{Cluster, clean_command, clear_etcd_env};
use crate::support::dns::MockDnsServer;
use crate::support::etcd;
use crate::support::process::Process;
use crate::support::wait::wait_until;
use crate::support::{QUORATE, sandbox};

/// The commands, in order. `~` stands for a space within an argument, and stdin follows `<`.
const SESSION: &str = include_str!("../data/etcdctl-v2.txt");

/// What a command has printed, and its exit status.
#[derive(Debug, PartialEq, Eq)]
struct CtlOutcome {
    line: String,
    status: Option<i32>,
    stdout: String,
    stderr: String,
}

impl CtlOutcome {
    /// Runs one line of a session with a client that talks to `cluster`.
    fn run(mut command: Command, cluster: &Cluster, line: &str) -> Self {
        let members = cluster.client.get(&cluster.url(0, "/v2/members"));
        let id = members.map(|members| members.at("/members/0/id")).unwrap_or_default();
        let id = id.as_str().unwrap_or("no ID").to_owned();
        let names = [("ID", id), ("PEER", cluster.peer_url(0)), ("CLIENT", cluster.url(0, ""))];
        let (args, input) = line.split_once(" < ").unwrap_or((line, ""));
        let args = args.split(' ').map(|word| {
            let word = word.replace('~', " ");
            names.iter().find(|(name, _)| *name == word).map_or(word, |(_, value)| value.clone())
        });
        let file = cluster.dir().join("input");
        fs::write(&file, input.replace('~', " ")).expect("a file is written");
        let input = File::open(&file).expect("a file is read");
        let output =
            command.args(args).stdin(Stdio::from(input)).output().expect("the command runs");
        let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| {
            let text = String::from_utf8_lossy(&bytes).into_owned();
            names.iter().fold(text, |text, (name, value)| text.replace(value, name))
        });
        Self { line: line.to_owned(), status: output.status.code(), stdout, stderr }
    }

    /// Removes the differences that `docs/reference/client-v2.md` documents.
    fn without_differences(mut self) -> Self {
        let rename = |text: &str| text.replace("etcdctl", "quorate ctl");
        if self.stdout.contains("GLOBAL OPTIONS:") {
            // The help differs, because `quorate ctl` has more commands and flags.
            self.stdout = self.stdout.lines().next().unwrap_or_default().to_owned();
        }
        self.stdout = mask_expirations(&rename(&self.stdout));
        if let Some(warning) = self.stderr.find("warning: this enabled auth for the v2 API") {
            self.stderr.truncate(warning);
        }
        let complaints = ["stty: ", "For more details, "];
        let lines = self.stderr.lines().filter(|line| {
            !line.is_empty() && !complaints.iter().any(|complaint| line.starts_with(complaint))
        });
        // etcdctl does not quote its curl commands for a shell.
        let lines = lines.map(|line| match line.starts_with("cURL Command: ") {
            true => line.replace(['"', '\''], ""),
            false => line.to_owned(),
        });
        let stderr = rename(&lines.collect::<Vec<_>>().join("\n"));
        self.stderr = stderr.replace("unexpected status code 401", "Insufficient credentials");
        self
    }
}

/// Removes the expiration times of keys from `text`.
fn mask_expirations(text: &str) -> String {
    let mut parts = text.split("\"expiration\":\"");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| {
        text + "\"expiration\":" + part.split_once('"').map_or("", |(_, rest)| rest)
    })
}

fn etcdctl(program: &Path, cluster: &Cluster) -> Command {
    let mut command = Command::new("timeout");
    command.arg("30").arg(program).env("ETCDCTL_API", "2");
    for_cluster(command, cluster)
}

fn ctl(cluster: &Cluster) -> Command {
    let mut command = Command::new("timeout");
    command.args(["30", QUORATE, "ctl"]).env_remove("ETCDCTL_API");
    for_cluster(command, cluster)
}

fn for_cluster(mut command: Command, cluster: &Cluster) -> Command {
    clear_etcd_env(&mut command);
    command.env("ETCDCTL_ENDPOINTS", cluster.client_urls().join(","));
    // A busy machine may exceed the default timeouts.
    command.args(["--timeout", "20s", "--total-timeout", "25s"]);
    command
}

fn ready_cluster(size: usize) -> Cluster {
    let cluster = Cluster::started(size);
    wait_until("the cluster has a version, and serves both APIs", || {
        let put = cluster.client.post_json(&cluster.url(0, "/v3/kv/put"), r#"{"key":"eA=="}"#);
        put.is_ok_and(|response| response.status == 200)
    });
    cluster
}

/// Runs a command that succeeds, and returns its output.
fn ctl_ok(cluster: &Cluster, line: &str) -> String {
    let CtlOutcome { status, stdout, stderr, .. } = CtlOutcome::run(ctl(cluster), cluster, line);
    assert_eq!(status, Some(0), "{line}: {stdout}{stderr}");
    stdout
}

#[test]
#[ignore = "needs etcd 3.4"]
fn ctl_output_matches_etcdctl() {
    let program = etcd::client();
    let theirs = ready_cluster(1);
    let ours = ready_cluster(1);
    let mut differences = Vec::new();
    for line in SESSION.lines().filter(|line| !line.is_empty()) {
        let expected =
            CtlOutcome::run(etcdctl(&program, &theirs), &theirs, line).without_differences();
        let actual = CtlOutcome::run(ctl(&ours), &ours, line).without_differences();
        if actual != expected {
            differences.push(format!("wanted {expected:#?}\ngot {actual:#?}"));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
#[ignore = "needs etcd 3.4"]
fn ctl_errors_match_etcdctl_without_a_server() {
    let program = etcd::client();
    let cluster = Cluster::new(1);
    for line in [
        "get /foo",
        "--no-sync get /foo",
        "--no-sync rm /foo",
        "cluster-health",
        "member list",
        "user list",
    ] {
        let run = |mut command: Command| {
            let output = command.args(line.split(' ')).output().expect("the command runs");
            let [stdout, stderr] = [output.stdout, output.stderr]
                .map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
            (output.status.code(), stdout, stderr)
        };
        assert_eq!(run(ctl(&cluster)), run(etcdctl(&program, &cluster)), "{line}");
    }
}

#[test]
fn ctl_fails_over_to_the_next_endpoint() {
    let mut cluster = ready_cluster(3);
    ctl_ok(&cluster, "set /kept 1");
    cluster.kill(0);
    assert_eq!(ctl_ok(&cluster, "get --quorum /kept"), "1\n");
    assert_eq!(ctl_ok(&cluster, "--no-sync rm /kept"), "PrevNode.Value: 1\n");
}

#[test]
fn ctl_key_commands_work_on_the_v3_api() {
    let cluster = ready_cluster(1);
    for (line, expected) in [
        ("put /a/b 1", "1\n"),
        ("set /a/c 2 --ttl 500", "2\n"),
        ("set /ab 3", "3\n"),
        ("get /a/b", "1\n"),
        ("ls /a", "/a/b\n/a/c\n"),
        ("update /a/b 4", "4\n"),
        ("set /a/b 5 --swap-with-value 4", "5\n"),
        ("mk /new 1", "1\n"),
        ("rm /new", "PrevNode.Value: 1\n"),
        ("watch --after-index 2 /a/b", "1\n"),
        ("rm --recursive /a", ""),
        ("ls /", "/ab\n"),
    ] {
        assert_eq!(ctl_ok(&cluster, &format!("--api 3 {line}")), expected, "{line}");
    }
    for (line, expected) in [
        ("get /a/b", "Error:  100: Key not found (/a/b) ["),
        ("mk /ab 1", "Error:  105: Key already exists (/ab) ["),
        ("update /none 1", "Error:  100: Key not found (/none) ["),
        ("set /ab 1 --swap-with-value 2", "Error:  101: Compare failed ([2 != 3]) ["),
        ("mkdir /d", "Error:  the v3 API has no directories"),
    ] {
        let outcome = CtlOutcome::run(ctl(&cluster), &cluster, &format!("--api 3 {line}"));
        assert_eq!(outcome.status, Some(4), "{outcome:?}");
        assert!(outcome.stderr.starts_with(expected), "{outcome:?}");
    }
    assert_eq!(ctl_ok(&cluster, "ls"), "", "the v2 keys are separate");
}

#[test]
#[ignore = "slow"]
fn export_and_import_copy_a_subtree_across_clusters_and_apis() {
    let one = ready_cluster(1);
    let other = ready_cluster(1);
    for number in 0..50 {
        one.put(0, &format!("/app/{}/{number}", number % 3), &format!("value {number}\n\u{1}"));
    }
    ctl_ok(&one, "set /app/soon x --ttl 500");
    ctl_ok(&one, "mkdir /app/empty");
    let file = one.dir().join("app.json").display().to_string();
    assert_eq!(
        ctl_ok(&one, &format!("export /app --to {file}")),
        format!("51 keys were written to {file}\n")
    );
    assert_eq!(ctl_ok(&other, &format!("import {file}")), "51 keys were imported\n");
    // A second may pass between the exports, so any TTL from 400 to 500 is equal.
    let export = |cluster| ctl_ok(cluster, "export /app").replace("\"ttl\": 500", "\"ttl\": 499");
    let without_seconds = |text: String| {
        let (before, after) = text.split_once("\"ttl\": 4").expect("the key has its TTL");
        format!("{before}{}", &after[2..])
    };
    assert_eq!(without_seconds(export(&other)), without_seconds(export(&one)));
    let repeated = ctl_ok(&other, &format!("import {file} --new"));
    assert_eq!(repeated, "0 keys were imported, and 51 existed already\n");
    assert_eq!(ctl_ok(&other, &format!("import {file} --into /copy")), "51 keys were imported\n");
    assert_eq!(other.get_local(0, "/copy/1/7").at("/node/value"), "value 7\n\u{1}");
    assert_eq!(ctl_ok(&other, &format!("--api 3 import {file}")), "51 keys were imported\n");
    assert_eq!(ctl_ok(&other, "--api 3 get /app/1/7"), "value 7\n\u{1}\n");
    let extended = ctl_ok(&other, "--api 3 -o extended get /app/soon");
    assert!(extended.contains("\nTTL: 4"), "{extended}");
}

#[test]
fn exec_watch_runs_a_command_on_each_change() {
    let cluster = ready_cluster(1);
    let log = cluster.dir().join("seen");
    let mut command = ctl(&cluster);
    command.args(["exec-watch", "--recursive", "/", "--", "sh", "-c"]);
    command.arg("echo $ETCD_WATCH_ACTION $ETCD_WATCH_KEY $ETCD_WATCH_VALUE");
    let mut process = Process::start(command, &log);
    wait_until("the change is seen", || {
        assert!(process.is_running(), "{}", process.log());
        cluster.put(0, "/a", "new");
        process.log().contains("set /a new\n")
    });
}

#[test]
fn status_reports_problems_even_without_a_quorum() {
    let mut cluster = ready_cluster(3);
    let status = |cluster: &Cluster| {
        let CtlOutcome { status, stdout, stderr, .. } =
            CtlOutcome::run(ctl(cluster), cluster, "status --json");
        let report: Value =
            serde_json::from_str(&stdout).unwrap_or_else(|_| panic!("{stdout}{stderr}"));
        (status, report)
    };
    wait_until("the cluster is healthy", || status(&cluster).0 == Some(0));
    let (_, report) = status(&cluster);
    let leader = report["leader"].as_str().expect("an ID");
    let members = report["members"].as_array().expect("a list");
    for member in members {
        assert!(member["diskMs"].as_f64() > Some(0.0), "{member}");
        assert!(member["condition"]["disks"][0]["free"].as_u64() > Some(0), "{member}");
        let is_leader = member["id"] == leader;
        assert_eq!(member["role"], if is_leader { "leader" } else { "follower" });
    }
    assert!(!report["election"]["reason"].as_str().unwrap_or_default().is_empty(), "{report}");
    cluster.kill(0);
    wait_until("the missing member is a warning", || {
        let (code, report) = status(&cluster);
        let first = &report["findings"][0];
        code == Some(5)
            && first["severity"] == "warning"
            && first["what"].as_str().is_some_and(|what| what.starts_with("infra0 is unreachable"))
    });
    cluster.kill(1);
    wait_until("the lost quorum is an error", || {
        let (code, report) = status(&cluster);
        let first = &report["findings"][0];
        let remedy = first["remedy"].as_str().unwrap_or_default();
        code == Some(5)
            && first["severity"] == "error"
            && remedy.starts_with("start infra0 and infra1")
    });
    let text = CtlOutcome::run(ctl(&cluster), &cluster, "status").stdout;
    assert!(text.starts_with("The cluster does not work: 1 of 3 members reachable."), "{text}");
    cluster.kill(2);
    let (code, report) = status(&cluster);
    assert_eq!((code, &report["members"]), (Some(5), &Value::Array(vec![])));
}

#[test]
#[ignore = "slow"]
fn ctl_uses_tls_and_reports_certificate_expiry() {
    let cluster = Cluster::new(1).with_tls().launch();
    let file = |name: &str| cluster.dir().join(name).display().to_string();
    let certificate = file("member.pem");
    let key = file("member.key");
    let ca_file = file("ca.pem");
    let flags = format!("--cert-file {certificate} --key-file {key} --ca-file {ca_file}");
    assert_eq!(ctl_ok(&cluster, &format!("{flags} set /a 1")), "1\n");
    let report = ctl_ok(&cluster, &format!("{flags} status --json"));
    let report: Value = serde_json::from_str(&report).expect("JSON");
    let certificates = report["members"][0]["condition"]["certificates"].as_array();
    assert_eq!(certificates.map(Vec::len), Some(2), "{report}");
    let other_ca = TestCa::new("another");
    other_ca.write(&cluster.dir().join("other.pem"));
    let other = file("other.pem");
    let refused = CtlOutcome::run(ctl(&cluster), &cluster, &format!("--ca-file {other} get /a"));
    assert_eq!(refused.status, Some(2), "{refused:?}");
    // The member refuses a client without a certificate only after the handshake, which is a race.
    for _ in 0..10 {
        let refused = CtlOutcome::run(ctl(&cluster), &cluster, &format!("--ca-file {ca_file} ls"));
        assert_eq!(refused.status, Some(2), "{refused:?}");
    }
}

#[test]
fn shells_complete_keys_and_members() {
    let cluster = ready_cluster(1);
    cluster.put(0, "/app/color", "blue");
    cluster.put(0, "/apple", "red");
    let id = cluster.get(0, "/v2/members");
    let id = id.at("/members/0/id").as_str().expect("an ID").to_owned();
    for (line, expected) in [
        ("quorate ctl exe", "exec-watch\n"),
        ("quorate ctl get /a", "/app/\n/apple\n"),
        ("quorate ctl get /app/", "/app/color\n"),
        ("quorate ctl get app/c", "app/color\n"),
        ("quorate ctl set /a b --tt", "--ttl\n"),
        ("quorate ctl member remove ", &format!("{id}\n")),
    ] {
        let mut command = ctl(&cluster);
        let output = command.args(["complete", "--", line]).output().expect("the command runs");
        assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{line}");
    }
    let script = "PATH=$DIR:$PATH; eval \"$(quorate completions bash)\"
        COMP_LINE='quorate ctl get /app/'; COMP_POINT=${#COMP_LINE}
        COMP_WORDS=(quorate ctl get /app/); COMP_CWORD=3
        _quorate_with_ctl quorate /app/ get 2>/dev/null; echo \"${COMPREPLY[@]}\"";
    let dir = Path::new(QUORATE).parent().expect("a directory");
    let mut bash = Command::new("bash");
    bash.args(["-c", script]).env("DIR", dir).env("ETCDCTL_ENDPOINTS", cluster.url(0, ""));
    let output = bash.output().expect("there is bash");
    assert_eq!(String::from_utf8_lossy(&output.stdout), "/app/color\n", "{output:?}");
}

/// As with `etcdctl`, the server certificates must then be valid for the SRV domain.
#[test]
#[ignore = "needs etcd 3.4, root"]
fn ctl_discovers_endpoints_from_srv_records() {
    if !sandbox::enter(&["--net", "--mount"], &["ip", "mount"]) {
        return;
    }
    let script = "ip link set lo up; mount -t tmpfs none /mnt
        echo nameserver 127.0.0.1 >/mnt/resolv.conf; mount --bind /mnt/resolv.conf /etc/resolv.conf";
    sandbox::sh(script);
    let server = MockDnsServer::start_at("127.0.0.1:53");
    let cluster = Cluster::new(1);
    server.set_host("infra0.example.com", &[cluster.host()]);
    let ca = TestCa::new("members and clients");
    ca.write(&cluster.dir().join("ca.pem"));
    ca.issue(&["example.com", cluster.host()]).write(cluster.dir(), "member");
    let file = |name: &str| cluster.dir().join(name).display().to_string();
    let certificate = file("member.pem");
    let key = file("member.key");
    let ca_file = file("ca.pem");
    let flags = ["", "peer-"]
        .map(|side| [format!("-{side}cert-file={certificate}"), format!("-{side}key-file={key}")]);
    let flags: Vec<&str> = flags.as_flattened().iter().map(String::as_str).collect();
    let client = Client::with_tls(&ca, None);
    let cluster = cluster.with_flags(&flags).with_https(client).launch();
    cluster.put(0, "/a", "found");
    let programs = [QUORATE.into(), etcd::client()];
    for (service, found) in [("_etcd-client", false), ("_etcd-client-ssl", true)] {
        server.set_srv(&format!("{service}._tcp.example.com"), &[("infra0.example.com", 2379)]);
        for program in &programs {
            let mut command = clean_command(program);
            if program == Path::new(QUORATE) {
                command.arg("ctl");
            }
            command.env("ETCDCTL_API", "2").args(["--ca-file", &ca_file]);
            let output = command.args(["--discovery-srv", "example.com", "get", "/a"]).output();
            let output = output.expect("the command runs");
            let stdout = String::from_utf8_lossy(&output.stdout);
            let stderr = String::from_utf8_lossy(&output.stderr);
            assert_eq!(stdout, if found { "found\n" } else { "" }, "{program:?}: {stderr}");
            let insecure = "ignoring discovered insecure endpoint \"http://infra0.example.com";
            assert!(stderr.contains(insecure), "{program:?}: {stderr}");
        }
        // These commands accept records without TLS by default, but not beside a CA.
        for line in ["get /a", "backup -to backup"] {
            let mut command = clean_command(QUORATE);
            command.args(line.split(' ')).current_dir(cluster.dir());
            let output = command.args(["--cacert", &ca_file, "--discovery-srv", "example.com"]);
            let output = output.output().expect("the command runs");
            let stderr = String::from_utf8_lossy(&output.stderr);
            assert_eq!(stderr.contains("lists no endpoint with TLS"), !found, "{line}: {stderr}");
        }
    }
}
