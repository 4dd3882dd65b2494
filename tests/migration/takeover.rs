//! Tests that `-migrate-from-etcd` replaces one member of etcd in place, that it refuses by name
//! what it cannot take over, and that etcd cannot start on what it leaves.

use std::path::Path;
use std::process::Command;

use serde_json::json;

use crate::support::cluster::{Cluster, dir_contents};
use crate::support::etcd;
use crate::support::mixed::MixedCluster;
use crate::support::refusal::run;
use crate::support::v3_client::base64;

const FLAG: &str = "-migrate-from-etcd";

#[test]
#[ignore = "needs etcd 3.5"]
fn stopped_or_killed_member_keeps_its_id_and_data() {
    assert_takeover_keeps_id_and_data(&etcd::server_3(5));
}

#[test]
#[ignore = "needs etcd 3.6"]
fn stopped_or_killed_etcd_3_6_member_keeps_its_id_and_data() {
    assert_takeover_keeps_id_and_data(&etcd::server_3(6));
}

#[test]
#[ignore = "needs etcd 3.7"]
fn stopped_or_killed_etcd_3_7_member_keeps_its_id_and_data() {
    assert_takeover_keeps_id_and_data(&etcd::server_3(7));
}

fn assert_takeover_keeps_id_and_data(etcd: &Path) {
    let mut mixed = MixedCluster::start(etcd, 3, &["--snapshot-count=7"]);
    let lease = mixed.call(0, "lease/grant", &json!({"TTL": 9000}))["ID"].clone();
    let ids = [0, 1, 2].map(|slot| mixed.id(slot));
    for slot in [1, 2] {
        for key in 0..10 {
            mixed.call(slot, "kv/put", &json!({"key": base64(&key.to_string()), "lease": lease}));
        }
        if slot == 2 {
            mixed.cluster.kill(slot);
        }
        mixed.take_over(slot);
        mixed.await_all();
        mixed.assert_equal();
        let status = mixed.call(slot, "maintenance/status", &json!({}));
        assert_eq!(status["header"]["member_id"], ids[slot]);
        assert!(mixed.cluster.process(slot).log().contains("kept as member/imported"));
    }
    mixed.cluster.kill(1);
    mixed.restart(1);
    mixed.await_all();
    mixed.assert_equal();
}

#[test]
#[ignore = "needs etcd 3.5"]
fn etcd_cannot_start_after_a_takeover_wherever_its_log_was() {
    assert_etcd_cannot_restart(&etcd::server_3(5));
}

#[test]
#[ignore = "needs etcd 3.6"]
fn etcd_3_6_cannot_start_after_a_takeover_wherever_its_log_was() {
    assert_etcd_cannot_restart(&etcd::server_3(6));
}

#[test]
#[ignore = "needs etcd 3.7"]
fn etcd_3_7_cannot_start_after_a_takeover_wherever_its_log_was() {
    assert_etcd_cannot_restart(&etcd::server_3(7));
}

fn assert_etcd_cannot_restart(etcd: &Path) {
    for wal_dir in [None, Some("../log"), Some("member/wal")] {
        let cluster = Cluster::new(2);
        let data = cluster.data_dir(0);
        let flag = wal_dir.map(|dir| match dir.strip_prefix("../") {
            Some(beside) => format!("--wal-dir={}", cluster.dir().join(beside).display()),
            None => format!("--wal-dir={}", data.join(dir).display()),
        });
        let flags: Vec<&str> = flag.as_deref().into_iter().collect();
        let mut mixed = MixedCluster::start_on(cluster.with_flags(&flags), etcd);
        mixed.call(0, "kv/put", &json!({"key": base64("kept")}));
        mixed.take_over(0);
        mixed.await_all();
        mixed.cluster.terminate(0);

        let before = dir_contents(&data);
        let exit = run(first_start(&mixed.cluster, etcd));
        assert!(exit.output.contains("not a directory"), "{exit:?}");
        assert!(exit.status != Some(0) && dir_contents(&data) == before, "{exit:?}");
        mixed.restart(0);
        assert_eq!(mixed.call(0, "kv/range", &json!({"key": base64("kept")}))["count"], "1");
    }
}

#[test]
#[ignore = "needs etcd 3.5"]
fn running_etcd_and_a_downgrade_are_refused_without_a_change() {
    let etcd = etcd::server_3(5);
    let mut mixed = MixedCluster::start(&etcd, 1, &[]);
    let data = mixed.cluster.data_dir(0);
    let migrate = |cluster: &Cluster| {
        let mut command = cluster.command(0);
        command.arg(FLAG);
        run(command)
    };
    let message = format!("{FLAG}: etcd is still running on {}", data.display());
    migrate(&mixed.cluster).assert_refused(1, &message);

    // etcd may time out although it has enabled the downgrade.
    let enable = json!({"action": "ENABLE", "version": "3.4"});
    mixed.wait_for("a downgrade is enabled", |mixed| {
        match mixed.try_call(0, "maintenance/downgrade", &enable) {
            Err(error) if error.contains("downgrade job in progress") => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    mixed.cluster.terminate(0);
    let before = dir_contents(&data);
    let message = format!("{FLAG}: a downgrade of the cluster to etcd 3.4.0 is in progress");
    migrate(&mixed.cluster).assert_refused(1, &message);
    let without_flag = run(mixed.cluster.command(0));
    assert!(without_flag.hints().iter().any(|hint| hint.contains(FLAG)), "{without_flag:?}");
    assert!(dir_contents(&data) == before, "a refused start has changed the directory");
}

/// The command with which etcd forms a cluster of one member, if it finds no data.
fn first_start(cluster: &Cluster, etcd: &Path) -> Command {
    let mut command = cluster.command_for(etcd, 0);
    command.arg(format!("--initial-cluster={}", cluster.peer_list(&[0])));
    command
}
