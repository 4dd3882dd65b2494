//! Tests that probes, status, metrics and the log agree on a member's health and on the membership.

use std::path::Path;
use std::process::Command;

use crate::operations::status::{await_line, await_status, metric, status};
use crate::support::cluster::Cluster;
use crate::support::partition::Partition;
use crate::support::wait::wait_until;
use crate::support::{membership, sandbox};

fn has_problem(cluster: &Cluster, problem: &str) -> bool {
    metric(cluster, &format!("quorate_health_problem{{problem=\"{problem}\"}}")) == 1
}

#[test]
fn health_checks_fail_as_soon_as_the_quorum_is_lost() {
    let mut cluster = Cluster::started(3);
    let leader = cluster.leader();
    let status = |cluster: &Cluster, path| cluster.get(leader, path).status;
    cluster.put(leader, "/key", "value");
    assert_eq!(["/health", "/readyz"].map(|path| status(&cluster, path)), [200, 200]);

    // The leader steps down only after an election timeout.
    cluster.kill((leader + 1) % 3);
    cluster.kill((leader + 2) % 3);
    for path in ["/health?serializable=true", "/livez", "/readyz?exclude=linearizable_read"] {
        assert_eq!(status(&cluster, path), 200, "{path}");
    }
    assert_eq!(["/health", "/readyz"].map(|path| status(&cluster, path)), [503, 503]);
}

#[test]
#[ignore = "slow"]
fn status_fails_while_a_member_is_partitioned() {
    let mut cluster = Cluster::new(3).relayed();
    let partition = Partition::open(&cluster);
    cluster.start_and_await_all();
    let id = u64::from_str_radix(&membership::id_of(&cluster, 0, 0), 16).expect("an ID is hex");
    partition.isolate(0, id);
    await_status(&cluster, &[], &["needs attention", "infra0 has no leader"]);
    assert!(has_problem(&cluster, "no_leader"));
    assert_eq!(status(&cluster, &[]).0, Some(5));
    partition.heal();
    wait_until("the cluster is healthy", || status(&cluster, &[]).0 == Some(0));
}

#[test]
fn log_records_each_membership_change() {
    let mut cluster = Cluster::new(3).with_initial(&[0]);
    cluster.start(0);
    cluster.await_ready();
    await_line(&mut cluster, 0, &["all members are Quorate"]);
    let (wrong, right) = (cluster.peer_url(2), cluster.peer_url(1));
    let id = membership::add(&cluster, 0, 2);
    await_line(&mut cluster, 0, &["added member", &id, "learner", &wrong]);
    let update = serde_json::json!({"ID": u64::from_str_radix(&id, 16).ok(), "peerURLs": [right]});
    cluster.post_v3(0, "cluster/member/update", &update).ok();
    await_line(&mut cluster, 0, &["updated the peer URLs", &id, &wrong, &right]);
    membership::join(&mut cluster, 1, &[0, 1]);
    await_line(&mut cluster, 0, &["promoted member", &id, &right]);
    wait_until("the member is removed", || membership::remove(&cluster, 0, &id).status == 204);
    await_line(&mut cluster, 0, &["removed member infra1", &id, &right]);
}

#[test]
#[ignore = "slow"]
fn metrics_have_certificate_expiry_and_clock_offsets() {
    let cluster = Cluster::new(2).with_tls().launch();
    let expiry = r#"quorate_certificate_expiry_timestamp_seconds{flag="cert-file"}"#;
    assert!(metric(&cluster, expiry) > 0);
    let peer = membership::id_of(&cluster, 0, 1);
    let offset = format!("quorate_peer_clock_offset_seconds{{To=\"{peer}\"}} 0\n");
    wait_until("the peer's clock is measured", || {
        cluster.client.get(&cluster.url(0, "/metrics")).is_ok_and(|got| got.body.contains(&offset))
    });
    assert!(!has_problem(&cluster, "clock_skew"));
}

/// Thaws its file system when dropped: a process that waits for a frozen one cannot be killed.
struct FrozenDisk<'a>(&'a Path);

impl Drop for FrozenDisk<'_> {
    fn drop(&mut self) {
        let _ = sandbox::run(Command::new("fsfreeze").arg("-u").arg(self.0));
    }
}

#[test]
#[ignore = "needs root"]
fn member_reports_its_disk_while_it_hangs() {
    if !sandbox::enter(&["--mount"], &["mount", "mkfs.ext4", "fsfreeze"]) {
        return;
    }
    let mut cluster = Cluster::new(3);
    let disk = cluster.data_dir(0);
    sandbox::mount_image(&disk, "mkfs.ext4", "300M");
    cluster.start_and_await_all();

    let frozen = FrozenDisk(&disk);
    sandbox::run(Command::new("fsfreeze").arg("-f").arg(&disk)).expect("the disk is frozen");
    cluster.put(1, "/key", "value");
    await_status(&cluster, &[], &["needs attention", "infra0 has a stalled disk"]);
    await_line(&mut cluster, 0, &["this member has a stalled disk"]);
    assert!(has_problem(&cluster, "disk_stalled"));
    let get = |path| cluster.get(0, path);
    assert_eq!(["/health", "/readyz", "/livez"].map(|path| get(path).status), [503, 503, 200]);
    assert!(get("/quorate/status").body.contains("infra0 has a stalled disk"));

    // No client writes, so the member must find out by itself.
    drop(frozen);
    await_status(&cluster, &[], &["The cluster is healthy"]);
    await_line(&mut cluster, 0, &["the disk is no longer stalled"]);
    cluster.kill_all();
    sandbox::run(Command::new("umount").arg(&disk)).expect("the disk is unmounted");
}
