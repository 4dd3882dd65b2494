//! Tests the binary under the restrictions of the units, and in the environment of the image.

use std::fs;
use std::os::unix::fs::chown;

use serde_json::json;

use crate::support::binary;
use crate::support::cluster::{Cluster, clean_command};
use crate::support::process::Process;
use crate::support::refusal::succeed;
use crate::support::shipped::{Shipped, image_root};
use crate::support::undo::{archive, await_stored, command};
use crate::support::v3_client::base64;
use crate::support::wait::{wait_for, wait_until};

/// Forms a cluster, saves a checkpoint, restarts, reads mapped values, and takes both kinds of backup.
fn assert_routines_work([members, backup, follower]: [Shipped; 3]) {
    let cluster = Cluster::new(2).with_flags(&["-snapshot-count=40"]);
    let mut cluster = cluster.shipped_as(members).launch();
    let put = json!({"key": base64("large"), "value": "AAAA".repeat(100_000)});
    wait_until("the key is written", || cluster.post_v3(0, "kv/put", &put).status == 200);
    wait_until("a checkpoint has the value", || {
        cluster.put(0, "/filler", "x");
        cluster.process(0).log().contains("saved a snapshot")
    });
    assert!(cluster.terminate(0).success());
    cluster.start_and_await_all();
    let range = json!({"key": put["key"]});
    let read = wait_for("the key is read", || {
        Some(cluster.post_v3(0, "kv/range", &range)).filter(|it| it.status == 200)
    });
    assert_eq!(read.at("/kvs/0/value"), put["value"]);

    let dir = cluster.dir();
    succeed(backup.wrap(&command(&cluster, "backup"), dir).arg("-to-dir").arg(dir.join("daily")));
    let mut follow = follower.wrap(&command(&cluster, "backup -follow"), dir);
    follow.arg("-to-dir").arg(archive(&cluster));
    let _follower = Process::start(follow, &dir.join("follower.log"));
    await_stored(&cluster);
    for member in 0..cluster.size() {
        assert!(!cluster.process(member).log().contains("the system call"));
        assert!(cluster.terminate(member).success());
    }
}

#[test]
#[ignore = "needs root, systemd-analyze"]
fn routines_work_under_the_restrictions_of_the_units() {
    assert_routines_work(["quorate", "quorate-backup", "quorate-backup-follow"].map(Shipped::Unit));
}

#[test]
#[ignore = "needs root"]
fn routines_work_in_the_image() {
    assert_routines_work([Shipped::Image; 3]);
}

#[test]
#[ignore = "needs root"]
fn image_refuses_only_a_first_start_beside_the_volume_of_etcd() {
    let mut cluster = Cluster::new(1).shipped_as(Shipped::Image);
    let root = image_root(cluster.dir());
    let (clients, peers) = (cluster.url(0, ""), cluster.peer_url(0));
    let member = |flags: &str| {
        let mut command = clean_command(binary());
        command.args(["-listen-client-urls", &clients, "-listen-peer-urls", &peers]);
        command.args(flags.split_whitespace());
        command
    };
    for (volume, flags, remedy) in [
        ("default.etcd", "", "/default.etcd"),
        ("bitnami", "", "/bitnami/etcd/data"),
        ("var/lib/etcd", "-name a", "/var/lib/etcd/a.etcd"),
        ("etcd-data", "-data-dir ./etcd-data/a", "/etcd-data/a"),
    ] {
        fs::create_dir_all(root.join(volume)).unwrap();
        cluster.start_with(0, member(flags));
        assert_eq!(cluster.process(0).wait().code(), Some(1));
        assert!(cluster.process(0).log().contains(&format!("set -data-dir {remedy},")));
        cluster.mark_exited(0);
        fs::remove_dir(root.join(volume)).unwrap();
    }
    let volume = root.join("default.etcd");
    fs::create_dir(&volume).unwrap();
    chown(&volume, Some(65532), None).unwrap();
    // Both remedies work, and a member that has data in the image's directory starts as before.
    for flags in ["-data-dir /default.etcd", "-data-dir /var/lib/quorate/data", ""] {
        cluster.start_with(0, member(flags));
        cluster.await_ready();
        cluster.kill(0);
    }
}
