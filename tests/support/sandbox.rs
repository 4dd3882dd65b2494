//! Runs tests in separate Linux namespaces.
//!
//! Such a test first calls [`enter`], which re-runs that one test under `unshare` and reports the
//! result. The test's body continues only in that second process.

use std::process::{Command, Stdio};

use super::{SkipReason, report_skipped};

const SANDBOX_VAR: &str = "QUORATE_TEST_INSIDE";

/// Returns true inside the namespaces, where the test `name` of `module` continues. Outside, runs
/// the test there, or reports it as skipped if namespaces are unavailable, and returns false.
///
/// # Panics
/// If the test fails inside the namespaces.
pub(crate) fn enter(module: &str, name: &str, namespaces: &[&str], tools: &[&str]) -> bool {
    if std::env::var_os(SANDBOX_VAR).is_some_and(|value| value == name) {
        return true;
    }
    if let Err(reason) = check_available(namespaces, tools) {
        report_skipped(name, reason);
        return false;
    }
    let test_binary = std::env::current_exe().expect("the test binary has a path");
    let output = Command::new("unshare")
        .args(namespaces)
        .arg(test_binary)
        .args(["--exact", &test_path(module, name), "--include-ignored"])
        .args(["--nocapture", "--test-threads=1"])
        .env(SANDBOX_VAR, name)
        .stdin(Stdio::null())
        .output()
        .expect("unshare failed to start");
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| lossy(&bytes));
    assert!(output.status.success(), "{name} failed within its namespaces:\n{stdout}\n{stderr}");
    // The harness also succeeds if no test has this name.
    assert!(stdout.contains("1 passed"), "{name} did not run within its namespaces:\n{stdout}");
    for line in stderr.lines().filter_map(|line| line.strip_prefix("LEFT OUT: ")) {
        report_skipped("in namespaces", line);
    }
    false
}

/// Returns the name that the test harness uses: the test's path without the crate.
fn test_path(module: &str, name: &str) -> String {
    match module.split_once("::") {
        Some((_, module)) => format!("{module}::{name}"),
        None => name.to_owned(),
    }
}

fn check_available(namespaces: &[&str], tools: &[&str]) -> Result<(), SkipReason> {
    if !rustix::process::geteuid().is_root() {
        return Err("only root can make the namespaces that it needs".into());
    }
    for tool in ["unshare"].iter().chain(tools) {
        run(Command::new("sh").args(["-c", &format!("command -v {tool}")]))
            .map_err(|_| SkipReason::Program((*tool).to_owned()))?;
    }
    run(Command::new("unshare").args(namespaces).arg("true"))
        .map_err(|reason| format!("namespaces cannot be made here: {reason}").into())
}

/// Runs a command that has to succeed. Otherwise returns its error output.
pub(crate) fn run(command: &mut Command) -> Result<(), String> {
    let output = command.stdin(Stdio::null()).output().map_err(|error| error.to_string())?;
    if output.status.success() {
        return Ok(());
    }
    Err(format!("{command:?}: {} {}", output.status, lossy(&output.stderr)))
}

/// Creates network namespaces for the machines of etcd's Clustering Guide: `infra0` at 10.0.1.10
/// and so on. The current namespace joins their network at 10.0.1.1.
pub(crate) fn make_machines(machines: usize) {
    let sh = |script: &str| {
        run(Command::new("sh").args(["-e", "-c", script])).expect("a network is made");
    };
    // `ip netns` keeps its names in /run, so this test gets its own /run.
    sh("mount -t tmpfs none /run
        ip link add net0 type bridge
        ip link set net0 up
        ip address add 10.0.1.1/24 dev net0");
    for number in 0..machines {
        sh(&format!(
            "ip netns add infra{number}
             ip link add port{number} type veth peer name eth0 netns infra{number}
             ip link set port{number} master net0 up
             ip -n infra{number} address add 10.0.1.1{number}/24 dev eth0
             ip -n infra{number} link set eth0 up
             ip -n infra{number} link set lo up"
        ));
    }
}

fn lossy(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
