//! Finds and runs real etcd, for comparisons and mixed clusters.
//!
//! 3.4 is the last release whose members write only v2 requests to the log if clients use only the
//! v2 API. 2.3 is the last release before the v3 API.

use std::env;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use super::cluster::{Cluster, clean_command};
use super::require;

/// The variable with the path of the etcd 2.3 server to test with.
const ETCD_2_3_VAR: &str = "QUORATE_ETCD_2_3";

/// The installed server of etcd 3.4.
pub(crate) fn server() -> PathBuf {
    with_version("etcd".into(), "--version", "3.4")
}

/// The installed command-line client of etcd 3.4.
pub(crate) fn client() -> PathBuf {
    with_version("etcdctl".into(), "version", "3.4")
}

/// The server of etcd 2.3, which the environment names.
pub(crate) fn server_2_3() -> PathBuf {
    with_version(require::path_in(ETCD_2_3_VAR, "etcd 2.3"), "--version", "2.3")
}

/// The server of etcd 3.`minor`. `QUORATE_ETCD_3_<minor>` names a release after 3.4.
pub(crate) fn server_3(minor: u16) -> PathBuf {
    match minor {
        4 => server(),
        _ => require::path_in(&format!("QUORATE_ETCD_3_{minor}"), &format!("etcd 3.{minor}")),
    }
}

/// Starts etcd 3.4 and Quorate, each as an empty single-member cluster, to compare them.
pub(crate) fn side_by_side(etcd_flags: &[&str], quorate_flags: &[&str]) -> [Cluster; 2] {
    let etcd = Cluster::new(1).with_flags(etcd_flags).with_etcd(&server(), &[0]);
    let mut both = [etcd, Cluster::new(1).with_flags(quorate_flags)];
    both.iter_mut().for_each(Cluster::start_all);
    both.iter_mut().for_each(Cluster::await_ready);
    both
}

/// The flags that enable the v2 API: etcd 3.4 needs one.
pub(crate) fn v2_flags(server: &Path) -> &'static [&'static str] {
    if env::var_os(ETCD_2_3_VAR).is_some_and(|old| old == server) { &[] } else { &["-enable-v2"] }
}

/// Runs a v3 command of `etcdctl` against the first member, as `user` unless that is empty.
pub(crate) fn etcdctl(program: &Path, cluster: &Cluster, user: &str, args: &[&str]) -> Output {
    let mut command = clean_command(program);
    command.env("ETCDCTL_API", "3").args(["--endpoints", &cluster.url(0, "")]);
    if !user.is_empty() {
        command.args(["--user", user]);
    }
    command.args(args).output().expect("the command failed to start")
}

fn with_version(program: PathBuf, flag: &str, version: &str) -> PathBuf {
    let output = Command::new(&program).arg(flag).output();
    let found = output.map_or_else(
        |error| error.to_string(),
        |it| String::from_utf8_lossy(&it.stdout).into_owned(),
    );
    assert!(
        found.to_lowercase().contains(&format!("version: {version}")),
        "this test needs etcd {version}: install it. {}: {found}",
        program.display()
    );
    program
}
