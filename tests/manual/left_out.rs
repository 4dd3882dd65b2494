//! Checks that no ignored process test is dropped: the gate or `.ci/release` runs it, or reports it
//! as left out.
//!
//! `.ci/release` runs the ignored tests of each folder that `tests/main.rs` declares, except those in
//! `.ci/left-out`. It reports each of those that it did not run.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use crate::support::generated::{assert_file, read};

/// The peers that `.ci/peers` installs, and root. Each needs a test in the gate.
const PEERS: &[&str] = &[
    "age",
    "btrfs-progs",
    "chromium",
    "curl",
    "dnsmasq",
    "etcd 3.4",
    "etcd 3.5",
    "etcd-discovery",
    "fish",
    "Helm",
    "Kubernetes",
    "MinIO",
    "node-etcd3",
    "openssl",
    "Patroni",
    "Podman",
    "promtool",
    "python3-etcd",
    "python3-etcd3",
    "python3-etcd3gw",
    "root",
    "systemd-analyze",
    "the clients",
    "zsh",
];

/// The peers that only `.ci/release` installs, because they take minutes to build.
const RELEASE_PEERS: &[&str] = &["the compiled clients"];

/// The requirements that the machines of both tiers meet without an installation.
const MACHINE: &[&str] = &["11000 open files", "IPv6", "the default ports"];

/// The requirements that `.ci/peers` does not meet. `provides` in `.ci/release` names them too.
const MISSING: &[&str] = &[
    "an earlier release",
    "cargo-deb",
    "etcd 2.3",
    "etcd 3.6",
    "etcd 3.7",
    "several minutes",
    "the release files",
];

#[test]
fn release_tier_runs_or_reports_every_ignored_test() {
    let main = read("tests/main.rs");
    let mut left_out = String::new();
    for (test, needs) in ignored_tests() {
        let declaration = format!("mod {} {{", folder_of(&test));
        assert!(main.lines().any(|line| line == declaration), "{test} is in no topic");
        if needs.iter().any(|need| MISSING.contains(need)) {
            left_out.push_str(&format!("{test} needs {}\n", needs.join(", ")));
        }
    }
    assert_file(".ci/left-out", &left_out);
}

#[test]
fn gate_has_a_test_for_each_peer_and_topic() {
    let ignored = ignored_tests();
    let mut peers: BTreeSet<&str> = PEERS.iter().copied().collect();
    let mut topics: BTreeSet<&str> = ignored.keys().map(|test| folder_of(test)).collect();
    let list = read(".ci/gate-tests");
    for test in list.lines().filter(|line| !line.starts_with('#')) {
        // The harness would accept a name that matches nothing.
        let needs = ignored.get(test).unwrap_or_else(|| panic!("{test} is not an ignored test"));
        for need in needs {
            let is_missing = MISSING.contains(need) || RELEASE_PEERS.contains(need);
            assert!(!is_missing, "{test} needs {need}, which the gate lacks");
            peers.remove(need);
        }
        topics.remove(folder_of(test));
    }
    for test in ignored.keys().filter(|test| test.starts_with("releases::stored_data::")) {
        assert!(list.lines().any(|line| line == test), ".ci/gate-tests lacks {test}");
    }
    assert!(peers.is_empty(), "no test in .ci/gate-tests needs {peers:?}");
    assert!(topics.is_empty(), ".ci/gate-tests has no test of {topics:?}");
}

#[test]
fn workflow_runs_every_topic_of_the_release_tier() {
    let (main, script) = (read("tests/main.rs"), read(".ci/release"));
    let folders = main.lines().filter_map(|line| line.strip_prefix("mod ")?.strip_suffix(" {"));
    let known = script.lines().find_map(|line| line.strip_prefix("known=(")).expect("the topics");
    let others = known.split(' ').filter(|word| !word.contains('$'));
    let workflow = read(".github/workflows/ci.yml");
    let (_, matrix) = workflow.split_once("topics:\n").expect("a matrix");
    let rows = matrix.lines().map_while(|line| line.trim_start().strip_prefix("- "));
    let listed: BTreeSet<&str> = rows.flat_map(str::split_whitespace).collect();
    assert_eq!(listed, folders.chain(others).collect());
}

/// The requirements of each ignored test, by its name.
fn ignored_tests() -> BTreeMap<String, Vec<&'static str>> {
    let listed = run_harness(&["--list", "--ignored"]);
    let names: Vec<&str> = listed.lines().filter_map(|line| line.strip_suffix(": test")).collect();
    assert!(names.len() > 100, "{listed}");
    let mut args = vec!["--exact", "--test-threads=1", "--color=never"];
    args.extend(&names);
    // Without `--ignored`, the harness runs none of them, and prints their reasons.
    let report = run_harness(&args);
    let tests: BTreeMap<_, _> = report
        .lines()
        .filter_map(|line| line.strip_prefix("test ")?.split_once(" ... ignored, "))
        .map(|(test, reason)| (test.to_owned(), requirements(test, reason)))
        .collect();
    assert_eq!(tests.len(), names.len(), "each ignored test needs a reason: {report}");
    tests
}

fn requirements(test: &str, reason: &str) -> Vec<&'static str> {
    if reason.starts_with("slow") {
        return Vec::new();
    }
    let Some(needs) = reason.strip_prefix("needs ") else {
        panic!("the reason of {test} must be `slow` or `needs …`");
    };
    let known = [PEERS, RELEASE_PEERS, MACHINE, MISSING].concat();
    let find = |need| {
        let found = known.iter().find(|known| **known == need);
        *found.unwrap_or_else(|| panic!("{test} has the unknown requirement {need}"))
    };
    needs.split(", ").map(find).collect()
}

fn folder_of(test: &str) -> &str {
    test.split_once("::").map_or(test, |(folder, _)| folder)
}

fn run_harness(args: &[&str]) -> String {
    let mut harness = Command::new(std::env::current_exe().expect("the test binary has a path"));
    String::from_utf8(harness.args(args).output().expect("the harness runs").stdout).expect("text")
}
