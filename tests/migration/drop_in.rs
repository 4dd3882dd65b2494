//! Tests Quorate as a drop-in replacement for etcd, with existing unit files, settings and flags.
//!
//! Only the path of the binary changes.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use quorate_core::config::flags::{find, groups};
use quorate_core::config::{Flag, Scope};

use crate::support::client::Client;
use crate::support::cluster::{clean_command, dir_contents};
use crate::support::generated::assert_generated;
use crate::support::process::{Process, Signal};
use crate::support::refusal::ProcessExit;
use crate::support::systemd_unit::SystemdUnit;
use crate::support::wait::wait_until;
use crate::support::{QUORATE, etcd, sandbox};

/// Debian's unit for etcd.
const UNIT: &str = "/lib/systemd/system/etcd.service";
/// The data directory of etcd and its unit.
const STATE_DIR: &str = "/var/lib/etcd";
const KEY_URL: &str = "http://127.0.0.1:2379/v2/keys/kept";

const RELEASES: [&str; 5] = ["2.3", "3.4", "3.5", "3.6", "3.7"];

/// Every flag of etcd, with its default in each of [`RELEASES`] that has it.
fn etcd_flags() -> BTreeMap<&'static str, [Option<&'static str>; 5]> {
    let table = include_str!("../../core/src/config/tests/etcd-flags.tsv");
    let rows = table.lines().filter(|line| !line.starts_with('#'));
    let row = |line: &'static str| {
        let mut columns = line.split('\t');
        let name = columns.next().expect("a name");
        let defaults = RELEASES.map(|_| match columns.next().expect("a column for each release") {
            "-" => None,
            "''" => Some(""),
            default => Some(default),
        });
        (name, defaults)
    };
    rows.map(row).collect()
}

#[test]
fn generated_flag_table_is_up_to_date() {
    let etcd_flags = etcd_flags();
    let mut text = String::new();
    for (group, flags) in groups() {
        let heading = group.heading();
        let _ = write!(text, "\n## {heading}\n\n| flag | in etcd | etcd's default | default | |\n");
        text.push_str("|---|---|---|---|---|\n");
        for flag in flags {
            let defaults = etcd_flags.get(flag.name).copied().unwrap_or_default();
            let cells = [etcd_cells(defaults), default_cell(flag.default), describe(flag)];
            let _ = writeln!(text, "| `-{}` | {} |", flag.name, cells.join(" | "));
        }
    }
    assert_generated("generated/flags.md", "flags", text.trim_start());
}

/// Formats two cells: the releases of etcd that have a flag, and its defaults there. A dash means
/// that no release has it.
fn etcd_cells(defaults: [Option<&str>; 5]) -> String {
    let known = RELEASES.into_iter().zip(defaults);
    let mut known: Vec<_> = known.filter_map(|(release, value)| Some((release, value?))).collect();
    let releases = match known[..] {
        [] => return "– | ".to_owned(),
        [(only, _)] => only.to_owned(),
        [(first, _), .., (last, _)] => format!("{first} to {last}"),
    };
    known.dedup_by_key(|(_, default)| *default);
    let mut text = default_cell(known[0].1);
    for (release, default) in &known[1..] {
        let separator = if text.is_empty() { "" } else { "; " };
        let _ = write!(text, "{separator}since {release} {}", default_cell(default));
    }
    format!("{releases} | {text}")
}

fn default_cell(default: &str) -> String {
    if default.is_empty() { String::new() } else { format!("`{default}`") }
}

fn describe(flag: &Flag) -> String {
    let help = flag.help.replace('|', "\\|");
    match flag.scope {
        Scope::FirstStart if flag.is_ignored_with_data() => {
            format!("**works** at the first start: {help}")
        }
        Scope::Always | Scope::Program | Scope::FirstStart => format!("**works**: {help}"),
        Scope::Missing { feature, .. } => format!("**refused**: {feature} is not supported"),
        Scope::NoEffect { why } => format!("**no effect**: {why}"),
        Scope::Ignored => "**no effect**: etcd ignores it too, since 2.0".to_owned(),
        Scope::Gone => "**refused**, as by etcd 2: -initial-cluster takes its place".to_owned(),
    }
}

/// Re-runs the test in a sandbox with its own network and etcd data directory. Returns Debian's
/// unit, and a path to Quorate that the unit's user can run. Returns `None` outside the sandbox.
fn debian_sandbox() -> Option<(SystemdUnit, PathBuf)> {
    assert!(Path::new(UNIT).exists(), "this test needs etcd 3.4: install Debian's etcd-server");
    if !sandbox::enter(&["--net", "--mount"], &["ip", "mount", "setpriv"]) {
        return None;
    }
    let unit = SystemdUnit::read(Path::new(UNIT));
    let user = unit.user.as_deref().unwrap_or("root");
    // The unit's user may have no access to the directory where the binary was built.
    let program = PathBuf::from("/usr/local/bin/quorate");
    sandbox::sh(&format!(
        "ip link set lo up
         mount -t tmpfs -o mode=0755 none /usr/local/bin
         touch {program}
         mount --bind '{QUORATE}' {program}
         mount -t tmpfs -o mode=0700 none {STATE_DIR}
         chown {user}: {STATE_DIR}",
        program = program.display()
    ));
    Some((unit, program))
}

fn await_value(client: &Client, value: &str) {
    wait_until("the member has the key", || {
        let read = client.get(&format!("{KEY_URL}?quorum=true"));
        read.is_ok_and(|read| read.status == 200 && read.at("/node/value") == value)
    });
}

fn write(client: &Client, value: &str) {
    wait_until("the member accepts a write", || {
        client.put(KEY_URL, &format!("value={value}")).is_ok_and(|response| response.status < 300)
    });
}

#[test]
#[ignore = "needs etcd 3.4, root"]
fn debian_etcd_unit_starts_a_member() {
    let Some((unit, program)) = debian_sandbox() else { return };
    let dir = tempfile::tempdir().expect("a directory for logs");
    let client = Client::new();
    for start in 0..2 {
        let log = dir.path().join(format!("{start}.log"));
        let mut member = Process::start(unit.command(&program), &log);
        if start == 0 {
            write(&client, "yes");
        }
        await_value(&client, "yes");
        let warnings: Vec<String> =
            member.log().lines().filter(|line| line.contains("WARN")).map(str::to_owned).collect();
        assert!(!warnings.iter().any(|line| line.contains("ETCD_")), "{warnings:?}");
        member.signal(Signal::TERM);
        assert!(member.wait().success());
    }
    assert!(Path::new(STATE_DIR).join("default/member/snapshots").is_dir());
}

/// On etcd's data the start is refused, and the hinted command fixes that without changing the
/// unit.
#[test]
#[ignore = "needs etcd 3.4, root"]
fn debian_etcd_unit_starts_on_etcd_data_after_the_hinted_import() {
    let server = etcd::server();
    let Some((mut unit, program)) = debian_sandbox() else { return };
    let dir = tempfile::tempdir().expect("a directory for logs");
    let client = Client::new();
    let settings = unit.environment.len();
    unit.environment.push(("ETCD_ENABLE_V2".to_owned(), "true".to_owned()));
    let server = fs::canonicalize(Path::new("/usr/bin").join(server)).expect("etcd has a path");
    let mut old = Process::start(unit.command(&server), &dir.path().join("etcd.log"));
    write(&client, "of-etcd");
    old.signal(Signal::TERM);
    old.wait();
    unit.environment.truncate(settings);

    let data = Path::new(STATE_DIR).join("default");
    let before = dir_contents(&data);
    let mut refused = Process::start(unit.command(&program), &dir.path().join("refused.log"));
    let exit = ProcessExit { status: refused.wait().code(), output: refused.log() };
    exit.assert_refused(1, &format!("the data directory {} was written by etcd", data.display()));
    assert!(dir_contents(&data) == before, "a refused start touched etcd's data");

    // Runs the command in the hint, as the user that the hint names.
    let hints = exit.hints();
    let import = hints.iter().find_map(|hint| hint.split_once(": mv ")).expect("a hint").1;
    let user = unit.user.as_deref().unwrap_or("root");
    let import = format!("mv {import}").replace("quorate ", &format!("{} ", program.display()));
    sandbox::sh(&format!(
        "setpriv --reuid={user} --regid={user} --clear-groups sh -e -c '{import}'"
    ));
    let _member = Process::start(unit.command(&program), &dir.path().join("member.log"));
    await_value(&client, "of-etcd");
}

/// All flags of a release that can be given at once, with their defaults; then common values.
#[test]
#[ignore = "needs root"]
fn etcd_3_command_lines_start_a_member() {
    if !sandbox::enter(&["--net"], &["ip"]) {
        return;
    }
    sandbox::sh("ip link set lo up");
    let excluded = ["config-file", "version", "data-dir", "initial-cluster"];
    // A test in quorate-core checks that every flag of etcd is known.
    let is_used = |name: &str| find(name).is_some() && !excluded.contains(&name);
    let defaults = |release: usize| {
        let all = etcd_flags().into_iter().filter(|(name, _)| is_used(name));
        all.filter_map(|(name, values)| Some(format!("--{name}={}", values[release]?))).collect()
    };
    let set = [
        "--name=infra0",
        "--initial-cluster=infra0=http://127.0.0.1:2380",
        "--initial-advertise-peer-urls=http://127.0.0.1:2380",
        "--listen-metrics-urls=http://127.0.0.1:2381",
        "--enable-v2=true",
        "--logger=zap",
        "--log-outputs=stdout",
        "--auto-compaction-retention=8",
        "--quota-backend-bytes=8589934592",
        "--max-request-bytes=33554432",
        "--snapshot-count=10000",
        "--experimental-initial-corrupt-check=true",
        "--metrics=extensive",
    ];
    let client = Client::new();
    for flags in (1..RELEASES.len()).map(defaults).chain([set.map(str::to_owned).to_vec()]) {
        let dir = tempfile::tempdir().expect("a directory for the test");
        let mut command = clean_command(QUORATE);
        command.arg("--data-dir").arg(dir.path().join("data")).args(&flags);
        let member = Process::start(command, &dir.path().join("log"));
        // etcd's default turns the v2 keys off.
        wait_until("the member accepts a write", || {
            let put = client.post_json("http://127.0.0.1:2379/v3/kv/put", r#"{"key":"aw=="}"#);
            put.is_ok_and(|response| response.status == 200)
        });
        let log = member.log();
        let is_json = log.lines().all(|line| line.starts_with('{'));
        assert_eq!(is_json, flags.iter().any(|flag| flag == "--logger=zap"), "{log}");
        if flags.iter().any(|flag| flag.starts_with("--listen-metrics-urls=h")) {
            let status = |path: &str| {
                let url = format!("http://127.0.0.1:2381{path}");
                client.get(&url).expect("the metrics port is open").status
            };
            assert_eq!(["/health", "/metrics", "/v2/keys/"].map(status), [200, 200, 404]);
        }
    }
}
