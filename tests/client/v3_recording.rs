//! Tests that `quorate ctl -3` has the output and the exit status that `etcdctl` 3.5.30 has with
//! etcd 3.5.30, for each command of a recording.
//!
//! In the recording, `$` begins a shell command, `>` a line of its output, `!` a line of its standard
//! error, and `?` its exit status. To add a command, add its line, and run these tests with
//! `QUORATE_ETCD_3_5` and `QUORATE_REWRITE=1`.

use std::env;
use std::fmt::Write as _;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::support::client::Client;
use crate::support::cluster::clean_command;
use crate::support::etcd;
use crate::support::generated::{assert_file, root};
use crate::support::process::Process;
use crate::support::wait::wait_until;
use crate::support::{QUORATE, sandbox};

const RECORDING: &str = "tests/data/etcdctl-v3.txt";

/// The IDs of the member and the cluster with default flags, in decimal and hexadecimal.
const FIXED_IDS: [&str; 4] =
    ["10276657743932975437", "14841639068965178418", "8e9e05c52164694d", "cdf818194e3a8c32"];

/// The beginnings of lines on standard error that only one of the clients prints.
const EXTRA_LINES: [&str; 4] =
    ["!   hint: ", "! Deprecated: ", "! In etcd v3.6, ", "! Run 'etcdctl"];

/// Output with etcd 3.5, and the same with etcd 3.6 or Quorate.
const SERVER_DIFFERENCES: [(&str, &str); 2] = [
    ("", "> \t[, <open ended>\n"),
    (
        "> 0\n! Error: rpc error: code = Unknown desc = auth: permission denied\n",
        "> 0\n! Error: etcdserver: permission denied\n",
    ),
];

#[test]
#[ignore = "needs root"]
fn ctl_matches_recorded_etcdctl() {
    if enter() {
        assert_matches_recording(&run_all(Path::new(QUORATE), &format!("'{QUORATE}' ctl -3")));
    }
}

#[test]
#[ignore = "needs etcd 3.5, root"]
fn ctl_matches_recorded_etcdctl_against_etcd() {
    let etcd = etcd::server_3(5);
    if enter() {
        assert_matches_recording(&run_all(&etcd, &format!("'{QUORATE}' ctl -3")));
    }
}

#[test]
#[ignore = "needs etcd 3.5, root"]
fn recording_matches_real_etcdctl() {
    let etcd = etcd::server_3(5);
    if enter() {
        let etcdctl = format!("'{}'", etcd.with_file_name("etcdctl").display());
        assert_file(RECORDING, &run_all(&etcd, &etcdctl));
    }
}

/// Enters namespaces in which the default ports are free, and no process outlives the test.
fn enter() -> bool {
    sandbox::enter(&["--net", "--pid", "--fork"], &["ip", "curl"])
}

fn recording() -> String {
    fs::read_to_string(root().join(RECORDING)).expect("the recording is read")
}

/// Runs the recorded commands against a new member, with `client` as `etcdctl`.
fn run_all(server: &Path, client: &str) -> String {
    sandbox::sh("ip link set lo up");
    let dir = tempfile::tempdir().expect("a directory for the test");
    let dir = dir.path();
    // A busy machine may exceed the default timeouts.
    let script =
        format!("#!/bin/sh\nexec {client} --dial-timeout 20s --command-timeout 30s \"$@\"");
    fs::write(dir.join("etcdctl"), script).expect("a file is written");
    fs::set_permissions(dir.join("etcdctl"), Permissions::from_mode(0o755)).expect("a mode is set");
    let database = root().join("core/tests/data/etcd-3.4.23/both/db");
    fs::copy(database, dir.join("etcd.db")).expect("a file is copied");
    let mut member = clean_command(server);
    member.current_dir(dir).args(["--bcrypt-cost=4", "--data-dir=data"]);
    member.args(["--listen-client-urls", "http://127.0.0.1:2379"]);
    member.args(["--advertise-client-urls", "http://127.0.0.1:2379"]);
    let _member = Process::start(member, &dir.join("member.log"));
    wait_until("the member serves the v3 API", || {
        let read =
            Client::new().post_json("http://127.0.0.1:2379/v3/kv/range", r#"{"key":"eA=="}"#);
        read.is_ok_and(|response| response.status == 200)
    });
    let mut transcript = String::new();
    for line in recording().lines().filter(|line| !line.starts_with(['>', '!', '?'])) {
        let _ = writeln!(transcript, "{line}");
        if let Some(command) = line.strip_prefix("$ ") {
            transcript.push_str(&mask(command, &run(dir, command)));
        }
    }
    transcript
}

/// Runs a shell command, and returns its lines of the transcript.
fn run(dir: &Path, command: &str) -> String {
    // These are files, because a background process would keep a pipe open.
    let files = ["stdout", "stderr"].map(|name| dir.join(name));
    let [stdout, stderr] = files.each_ref().map(|path| File::create(path).expect("a file"));
    let path = format!("{}:{}", dir.display(), env::var("PATH").expect("there is a path"));
    let mut shell = Command::new("timeout");
    shell.args(["60", "sh", "-c", command]).env_clear().env("PATH", path).current_dir(dir);
    let status = shell.stdin(Stdio::null()).stdout(stdout).stderr(stderr).status();
    let [stdout, stderr] = files.map(|path| fs::read_to_string(path).expect("the output is text"));
    // After a wrong flag, etcdctl prints the command's help.
    let stdout = if stdout.starts_with("NAME:") { "" } else { &stdout };
    let mut lines: Vec<String> = stdout.split_inclusive('\n').map(|it| format!("> {it}")).collect();
    let is_log = |line: &str| line.starts_with("{\"level\":") || line.contains("\tinfo\t");
    let errors = stderr.lines().filter(|line| !line.is_empty() && !is_log(line));
    lines.extend(errors.map(|line| format!("! {line}\n")));
    match status.expect("there is a shell").code() {
        Some(0) => {}
        code => lines.push(format!("? {}\n", code.unwrap_or(-1))),
    }
    lines.concat().replace("> \n", ">\n")
}

/// Replaces what differs between two runs: random IDs, remaining TTLs and durations.
fn mask(command: &str, output: &str) -> String {
    let is_word = |c: char| c.is_alphanumeric() || c == '.';
    let mut masked = String::new();
    for part in output.split_inclusive(|c| !is_word(c)) {
        let word = part.trim_end_matches(|c| !is_word(c));
        let is_number = word.starts_with(|c: char| c.is_ascii_digit());
        let is_remaining =
            ["remaining(", "\"ttl\":", "\"TTL\" : "].iter().any(|it| masked.ends_with(it));
        if word.len() >= 12
            && word.chars().all(|c| c.is_ascii_hexdigit())
            && !FIXED_IDS.contains(&word)
        {
            // A member ID with leading zeros is padded with spaces.
            while masked.ends_with("  ") {
                masked.pop();
            }
            masked.push_str("<ID>");
        } else if command.contains("timetolive") && is_number && is_remaining && word.len() >= 3 {
            masked.push_str("<TTL>");
        } else if command.contains("health") && is_number && word.ends_with('s') {
            masked.push_str("<TIME>");
        } else {
            masked.push_str(word);
        }
        masked.push_str(&part[word.len()..]);
    }
    masked
}

/// Removes the differences that `docs/start/client.md` documents.
fn without_differences(transcript: &str) -> String {
    let ascii_frame = |c| match c {
        '│' => '|',
        '─' => '-',
        '┌'..='┼' => '+',
        c => c,
    };
    let lines = transcript.split_inclusive('\n');
    let mut lines: Vec<_> =
        lines.filter(|it| !EXTRA_LINES.iter().any(|x| it.starts_with(x))).collect();
    lines.dedup_by(|line, previous| line == previous && line.starts_with("! Error: "));
    let text: String = lines.concat().chars().map(ascii_frame).collect();
    SERVER_DIFFERENCES
        .iter()
        .fold(text, |text, (of_3_5, of_3_6)| text.replace(of_3_6, of_3_5))
        .replace("\"quorate ctl\"", "\"etcdctl\"")
}

fn assert_matches_recording(transcript: &str) {
    let [expected, actual] = [&recording(), transcript].map(without_differences);
    let pairs: Vec<_> = expected.split("\n$ ").zip(actual.split("\n$ ")).collect();
    assert!(pairs.len() > 100, "only {} commands are recorded", pairs.len());
    let differing = pairs.iter().filter(|(expected, actual)| expected != actual);
    let differences: Vec<_> =
        differing.map(|(a, b)| format!("wanted $ {a}\ngot    $ {b}\n")).collect();
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}
