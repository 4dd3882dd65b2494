//! Tests that the real kubeadm accepts Quorate: as an external etcd, in its static pod, and as the
//! member that `kubeadm join` adds and promotes.

use std::env;
use std::process::Command;

use crate::support::generated::root;
use crate::support::require;
use crate::support::{QUORATE, kubernetes, sandbox};

#[test]
#[ignore = "needs root, Kubernetes"]
fn kubeadm_builds_a_control_plane_on_quorate() {
    require::root();
    for release in kubernetes::releases() {
        let dir = tempfile::tempdir().expect("a directory for the test");
        let inherited = env::var_os("PATH").unwrap_or_default();
        let path = [release].into_iter().chain(env::split_paths(&inherited));
        // The script's background processes end with its PID namespace.
        let mut script = Command::new("unshare");
        script.args(["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]);
        script.arg("bash").arg(root().join("tests/data/kubeadm.sh")).current_dir(dir.path());
        script.env("PATH", env::join_paths(path).expect("a valid PATH")).env("QUORATE", QUORATE);
        sandbox::run(&mut script).unwrap_or_else(|error| panic!("{error}"));
    }
}
