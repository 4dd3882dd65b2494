//! Finds and runs real etcd, for comparisons and mixed clusters.
//!
//! 3.4 is the last release whose members write only v2 requests to the log if clients use only the
//! v2 API. 2.3 is the last release before the v3 API.

use std::env;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use super::cluster::{Cluster, clear_etcd_env};
use super::{SkipReason, report_skipped};

/// The variable with the path of the etcd 2.3 server to test with.
const ETCD_2_3_VAR: &str = "QUORATE_ETCD_2_3";

/// Why etcd 2.3 is missing.
const ETCD_2_3_HINT: &str = "QUORATE_ETCD_2_3 is not set to the path of an etcd 2.3 binary";

/// The server of etcd 3.4, if it is installed.
pub(crate) fn server() -> Option<PathBuf> {
    find_binary(Path::new("etcd"), "--version", "etcd Version: 3.4")
}

/// The server of etcd 2.3, if the environment names it.
///
/// # Panics
/// If the named binary is not etcd 2.3.
pub(crate) fn server_2_3() -> Option<PathBuf> {
    let path = PathBuf::from(env::var_os(ETCD_2_3_VAR)?);
    let found = find_binary(&path, "--version", "etcd Version: 2.3");
    assert!(found.is_some(), "{ETCD_2_3_VAR}={} is not etcd 2.3", path.display());
    found
}

/// The server of etcd 3.4. If it is missing, reports `test` as skipped.
pub(crate) fn server_or_skip(test: &str) -> Option<PathBuf> {
    let server = server();
    if server.is_none() {
        report_skipped(test, missing("etcd"));
    }
    server
}

/// Starts etcd 3.4 and Quorate, each as an empty single-member cluster, to compare them. Returns
/// `None` if etcd is not installed.
pub(crate) fn side_by_side(etcd_flags: &[&str], quorate_flags: &[&str]) -> Option<[Cluster; 2]> {
    let mut etcd = Cluster::new(1).with_flags(etcd_flags);
    let mut command = etcd.command_for(&server()?, 0);
    command.args(["-enable-v2", "-initial-cluster", &etcd.initial_cluster()]);
    etcd.start_with(0, command);
    let mut quorate = Cluster::new(1).with_flags(quorate_flags);
    quorate.start_all();
    etcd.await_ready();
    quorate.await_ready();
    Some([etcd, quorate])
}

/// Describes why a binary of etcd 3.4 is missing. A wrong version is reported differently from a
/// missing program, because `.ci/run` cannot install 3.4 on every distribution.
pub(crate) fn missing(program: &str) -> SkipReason {
    match Command::new(program).arg("--version").output() {
        Ok(_) => SkipReason::Other(format!("the {program} that is installed is not of etcd 3.4")),
        Err(_) => SkipReason::Program(format!("{program} 3.4")),
    }
}

/// The server of etcd 2.3. If it is missing, reports `test` as skipped.
pub(crate) fn server_2_3_or_skip(test: &str) -> Option<PathBuf> {
    let server = server_2_3();
    if server.is_none() {
        report_skipped(&format!("{test} 2.3"), ETCD_2_3_HINT);
    }
    server
}

/// The flags that enable the v2 API: etcd 3.4 needs one.
pub(crate) fn v2_flags(server: &Path) -> &'static [&'static str] {
    if env::var_os(ETCD_2_3_VAR).is_some_and(|old| old == server) { &[] } else { &["-enable-v2"] }
}

/// The command-line client of etcd 3.4, if it is installed.
pub(crate) fn client() -> Option<PathBuf> {
    find_binary(Path::new("etcdctl"), "version", "etcdctl version: 3.4")
}

/// The client of etcd 3.4. If it is missing, reports `test` as skipped.
pub(crate) fn client_or_skip(test: &str) -> Option<PathBuf> {
    let client = client();
    if client.is_none() {
        report_skipped(test, missing("etcdctl"));
    }
    client
}

/// Runs a v3 command of `etcdctl` against the first member, as `user` unless that is empty.
pub(crate) fn etcdctl(program: &Path, cluster: &Cluster, user: &str, args: &[&str]) -> Output {
    let mut command = Command::new(program);
    clear_etcd_env(&mut command);
    command.env("ETCDCTL_API", "3").args(["--endpoints", &cluster.url(0, "")]);
    if !user.is_empty() {
        command.args(["--user", user]);
    }
    command.args(args).output().expect("the command failed to start")
}

fn find_binary(path: &Path, flag: &str, version: &str) -> Option<PathBuf> {
    let output = Command::new(path).arg(flag).stderr(Stdio::null()).output().ok()?;
    String::from_utf8_lossy(&output.stdout).contains(version).then(|| path.to_owned())
}
