//! Runs tests in separate Linux namespaces.
//!
//! Such a test first calls [`enter`], which re-runs that one test under `unshare` and reports the
//! result. The test's body continues only in that second process.

use super::require;
use std::path::Path;
use std::process::{Command, Stdio};

const SANDBOX_VAR: &str = "QUORATE_TEST_INSIDE";

/// Returns true inside the namespaces, where the calling test continues. Outside, runs the test
/// there, and returns false. `tools` are the programs that the test needs.
///
/// # Panics
/// If the namespaces cannot be made, or the test fails inside them.
pub(crate) fn enter(namespaces: &[&str], tools: &[&str]) -> bool {
    if is_inside() {
        return true;
    }
    if !namespaces.contains(&"--map-root-user") {
        require::root();
    }
    for tool in ["unshare"].iter().chain(tools) {
        require::program(tool);
    }
    run(Command::new("unshare").args(namespaces).arg("true"))
        .expect("this test needs namespaces: in a container, grant CAP_SYS_ADMIN");
    let thread = std::thread::current();
    let name = thread.name().expect("the test harness names a thread after its test");
    let output = Command::new("unshare")
        .args(namespaces)
        .arg(std::env::current_exe().expect("the test binary has a path"))
        .args(["--exact", name, "--include-ignored", "--nocapture", "--test-threads=1"])
        .env(SANDBOX_VAR, name)
        .stdin(Stdio::null())
        .output()
        .expect("unshare failed to start");
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| lossy(&bytes));
    assert!(output.status.success(), "{name} failed within its namespaces:\n{stdout}\n{stderr}");
    // The harness also succeeds if no test has this name.
    assert!(stdout.contains("1 passed"), "{name} did not run within its namespaces:\n{stdout}");
    false
}

/// Whether this process runs a test inside its namespaces.
pub(crate) fn is_inside() -> bool {
    std::env::var_os(SANDBOX_VAR).is_some()
}

/// Runs a shell script that must succeed.
pub(crate) fn sh(script: &str) {
    run(Command::new("sh").args(["-ec", script])).unwrap_or_else(|error| panic!("{error}"));
}

/// Creates `dir`, and mounts a new file system of `size` there. Its image lies beside `dir`.
pub(crate) fn mount_image(dir: &Path, mkfs: &str, size: &str) {
    let script = "mkdir $0; truncate -s $2 $0.image; $1 -q $0.image; mount -o loop $0.image $0";
    run(Command::new("sh").args(["-ec", script]).arg(dir).args([mkfs, size]))
        .expect("this test needs loop devices and the kernel's driver of the file system");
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
