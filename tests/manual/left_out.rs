//! Checks the reasons of ignored tests, and the list of those that the gate cannot run.

use std::process::Command;

use crate::support::generated::assert_file;

/// The requirements that `.ci/run` meets.
const PROVIDED: &[&str] = &[
    "11000 open files",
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
    "zsh",
];

/// The requirements that it does not meet.
const MISSING: &[&str] =
    &["an earlier release", "cargo-deb", "etcd 2.3", "etcd 3.6", "etcd 3.7", "several minutes"];

#[test]
fn gate_leaves_out_exactly_the_tests_with_a_missing_requirement() {
    let listed = run_harness(&["--list", "--ignored"]);
    let mut args = vec!["--exact", "--test-threads=1", "--color=never"];
    args.extend(listed.lines().filter_map(|line| line.strip_suffix(": test")));
    assert!(args.len() > 100, "{listed}");
    // Without `--ignored`, the harness runs none of them, and prints their reasons.
    let report = run_harness(&args);
    let mut left_out = String::new();
    for line in report.lines().filter_map(|line| line.strip_prefix("test ")) {
        let Some((test, outcome)) = line.split_once(" ... ") else { continue };
        if outcome == "ignored, slow: runs in CI" {
            continue;
        }
        let needs = outcome.strip_prefix("ignored, needs ");
        let needs = needs.unwrap_or_else(|| {
            panic!("the reason must be `slow: runs in CI` or `needs …`: {line}")
        });
        for need in needs.split(", ") {
            assert!(PROVIDED.contains(&need) || MISSING.contains(&need), "unknown {need}: {line}");
        }
        if needs.split(", ").any(|need| MISSING.contains(&need)) {
            left_out.push_str(&format!("{test} needs {needs}\n"));
        }
    }
    assert_file(".ci/left-out", &left_out);
}

fn run_harness(args: &[&str]) -> String {
    let mut harness = Command::new(std::env::current_exe().expect("the test binary has a path"));
    String::from_utf8(harness.args(args).output().expect("the harness runs").stdout).expect("text")
}
