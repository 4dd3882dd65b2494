//! Tests a leader whose file system is frozen.

use std::path::PathBuf;
use std::process::Command;

use serde_json::json;

use crate::support::cluster::Cluster;
use crate::support::membership::id_of;
use crate::support::sandbox;
use crate::support::wait::wait_until;

/// Thaws a file system even after a panic, because a process that waits for it cannot be killed.
struct FrozenDisk(PathBuf);

impl Drop for FrozenDisk {
    fn drop(&mut self) {
        sandbox::run(Command::new("fsfreeze").arg("-u").arg(&self.0)).expect("the disk thaws");
    }
}

#[test]
#[ignore = "needs root"]
fn leader_with_a_frozen_disk_resigns_and_catches_up_later() {
    if !sandbox::enter(&["--mount"], &["mount", "mkfs.ext4", "fsfreeze"]) {
        return;
    }
    let mut cluster = Cluster::new(3);
    let disk = cluster.data_dir(2);
    sandbox::mount_image(&disk, "mkfs.ext4", "400M");
    cluster.start_and_await_all();
    let target = u64::from_str_radix(&id_of(&cluster, 0, 2), 16).expect("an ID");
    let transfer = json!({"targetID": target.to_string()}).to_string();
    wait_until("the third member leads", || {
        let url = cluster.url(cluster.leader(), "/v3/maintenance/transfer-leadership");
        cluster.client.post_json(&url, &transfer).is_ok() && cluster.leader() == 2
    });

    sandbox::run(Command::new("fsfreeze").arg("-f").arg(&disk)).expect("the disk freezes");
    let frozen = FrozenDisk(disk);
    cluster.put(0, "/key", "before");
    wait_until("another member leads", || cluster.leader() != 2);
    cluster.put(0, "/key", "after");

    // The frozen member still responds to heartbeats, but cannot be part of a quorum.
    let url = cluster.url(0, &format!("/v2/members/{}", id_of(&cluster, 0, 1)));
    let refused = cluster.client.delete(&url).expect("the member responds");
    let cause = refused.header("X-Quorate-Cause").expect("the removal is refused");
    assert!(cause.contains("unhealthy cluster"), "{cause}");

    drop(frozen);
    assert_eq!(cluster.await_converged("/key").at("/node/value"), "after");
}
