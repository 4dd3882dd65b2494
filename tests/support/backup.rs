//! Builds the `quorate backup` and `quorate restore` commands.

use std::path::Path;
use std::process::Command;

use super::binary;
use super::cluster::{Cluster, clean_command, clear_etcd_env, name};

/// `quorate backup` with these members as endpoints.
pub(crate) fn backup_command(executable: &Path, endpoints: &str, to: &Path) -> Command {
    let mut command = clean_command(executable);
    command.args(["backup", "-endpoints", endpoints, "-to"]).arg(to);
    command
}

/// `quorate restore` for a member of the cluster, with the `-initial-cluster` and the data
/// directory that it will start with.
pub(crate) fn restore_command(cluster: &Cluster, member: usize, from: &Path) -> Command {
    let mut command = Command::new(binary());
    command
        .args(["restore", "-from"])
        .arg(from)
        .args(["-name", &name(member), "-data-dir"])
        .arg(cluster.data_dir(member))
        .args(["-initial-advertise-peer-urls", &cluster.peer_url(member)])
        .args(["-initial-cluster", &cluster.initial_cluster()]);
    clear_etcd_env(&mut command);
    command
}
