//! Tests that a full or failing disk loses no acknowledged write.
//!
//! The disks are small file systems that the tests mount in their own mount namespaces.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;

use crate::support::client::TestResponse;
use crate::support::cluster::Cluster;
use crate::support::layout::member_dir;
use crate::support::wait::{wait_for, wait_until};
use crate::support::{membership, sandbox};

/// About as much as one write may carry.
const VALUE_SIZE: usize = 1 << 20;

/// Writes large values until one is refused. Returns that response, and the number of the last
/// accepted value.
fn write_until_refused(cluster: &Cluster) -> (TestResponse, usize) {
    let url = cluster.url(0, "/v2/keys/big");
    let mut last = 0;
    let refused = wait_for("a write is refused", || {
        let number = last + 1;
        let response = cluster
            .client
            .put(&url, &large_value_form(number))
            .expect("every write gets a response");
        if matches!(response.status, 200 | 201) {
            last = number;
            None
        } else {
            Some(response)
        }
    });
    (refused, last)
}

fn large_value_form(number: usize) -> String {
    format!("value={number:08}{}", "x".repeat(VALUE_SIZE))
}

/// Parses the sequence number at the start of a large value.
fn value_number(read: &TestResponse) -> usize {
    let value = read.at("/node/value");
    let value = value.as_str().unwrap_or_else(|| panic!("{}", read.status));
    value[..8].parse().expect("it begins with a number")
}

#[test]
#[ignore = "needs root"]
fn full_disk_refuses_writes_until_it_has_space() {
    if !sandbox::enter(&["--mount"], &["mount"]) {
        return;
    }
    let mut cluster = Cluster::new(1);
    let disk = cluster.data_dir(0);
    fs::create_dir(&disk).expect("a directory is created");
    // Room for one segment of the log and not for a second one.
    sandbox::sh(&format!("mount -t tmpfs -o size=80m,mode=700 none {}", disk.display()));
    cluster.start(0);
    cluster.await_ready();

    let (refused, last) = write_until_refused(&cluster);
    assert!(last > 0, "no write was accepted: {refused:?}");
    assert_eq!(refused.status, 500);
    assert!(refused.body.contains("no space"), "{refused:?}");
    assert!(cluster.process(0).log().contains("the disk is full"), "the full disk is logged");
    assert_eq!(value_number(&cluster.get_local(0, "/big").ok()), last, "reads continue");
    let health = cluster.get(0, "/health");
    assert!(health.status == 503 && health.body.contains("DISK FULL"), "{health:?}");

    // A member can start even on a full disk: there is room for what a start has to write.
    cluster.kill(0);
    let filler = disk.join("filler");
    fill_disk(&filler);
    cluster.start(0);
    cluster.await_ready();
    assert_eq!(value_number(&cluster.get_local(0, "/big").ok()), last);
    // The next log file is allocated in the background. Until that fails, writes use the room in the current one.
    cluster.await_log(0, "the disk is full");
    let (refused, more) = write_until_refused(&cluster);
    assert_eq!((refused.status, more), (500, 0), "{refused:?}");
    fs::remove_file(&filler).expect("the filler is removed");

    sandbox::sh(&format!("mount -o remount,size=400m {}", disk.display()));
    wait_until("writes are accepted again", || {
        let url = cluster.url(0, "/v2/keys/after");
        cluster.client.put(&url, "value=1").is_ok_and(|response| response.status == 201)
    });
    cluster.await_log(0, "has space again");
    assert_eq!(value_number(&cluster.get_quorum(0, "/big").ok()), last);

    cluster.kill(0);
    cluster.start(0);
    cluster.await_ready();
    assert_eq!(value_number(&cluster.get_quorum(0, "/big").ok()), last);
    assert_eq!(cluster.get_quorum(0, "/after").ok().at("/node/value"), "1");
}

/// A start frees its reserve to write its identity. The log, which lacks space too, must not take that first.
#[test]
#[ignore = "needs root"]
fn member_serves_deletions_after_a_start_on_a_disk_without_a_free_block() {
    if !sandbox::enter(&["--mount"], &["mount"]) {
        return;
    }
    // It is a race, which most starts would lose.
    for _ in 0..10 {
        let mut cluster = Cluster::new(1);
        let (disk, filler) = (cluster.data_dir(0), cluster.data_dir(0).join("filler"));
        fs::create_dir(&disk).expect("a directory is created");
        sandbox::sh(&format!("mount -t tmpfs -o size=80m,mode=700 none {}", disk.display()));
        cluster.start(0);
        cluster.await_ready();
        fill_disk(&filler);
        let (refused, _) = write_until_refused(&cluster);
        assert!(refused.body.contains("no space"), "{refused:?}");

        cluster.kill(0);
        fill_disk(&disk.join("second filler"));
        cluster.start(0);
        cluster.await_ready();
        let deleted = cluster.client.delete(&cluster.url(0, "/v2/keys/big"));
        assert_eq!(deleted.expect("the member responds").status, 200);
        cluster.kill(0);
        sandbox::sh(&format!("umount {}", disk.display()));
    }
}

#[test]
#[ignore = "needs root"]
fn start_without_its_reserve_names_the_full_disk_and_later_gets_a_new_reserve() {
    if !sandbox::enter(&["--mount"], &["mount"]) {
        return;
    }
    let mut cluster = Cluster::new(1);
    let disk = cluster.data_dir(0);
    let (filler, gap) = (disk.join("filler"), disk.join("gap"));
    let reserve = member_dir(&disk).join("reserve");
    let has_reserve = || fs::metadata(&reserve).is_ok_and(|it| it.len() > 0);
    fs::create_dir(&disk).expect("a directory is created");
    sandbox::sh(&format!("mount -t tmpfs -o size=80m,mode=700 none {}", disk.display()));
    cluster.start(0);
    cluster.await_ready();
    wait_until("there is a reserve", has_reserve);
    cluster.kill(0);

    fs::remove_file(&reserve).expect("the reserve is removed");
    // The identity fits into this gap, but the reserve does not.
    fs::write(&gap, [0; 32 << 10]).expect("a file is written");
    fill_disk(&filler);
    cluster.start(0);
    cluster.await_log(0, "cannot serve until it has written its identity");
    fs::remove_file(&gap).expect("the gap is freed");
    cluster.await_ready();
    fs::remove_file(&filler).expect("the filler is removed");
    wait_until("there is a reserve again", has_reserve);

    cluster.kill(0);
    fs::write(&reserve, []).expect("the reserve is as after an interrupted creation");
    cluster.start(0);
    wait_until("the empty reserve is replaced", has_reserve);
}

#[test]
#[ignore = "needs root"]
fn failing_snapshots_are_all_counted_but_logged_rarely() {
    if !sandbox::enter(&["--mount"], &["mount"]) {
        return;
    }
    let mut cluster = Cluster::new(1).with_flags(&["-snapshot-count", "20"]);
    let disk = cluster.data_dir(0);
    fs::create_dir(&disk).expect("a directory is created");
    sandbox::sh(&format!("mount -t tmpfs -o size=80m,mode=700 none {}", disk.display()));
    cluster.start(0);
    cluster.await_ready();
    let reserve = member_dir(&disk).join("reserve");
    wait_until("there is a reserve", || fs::metadata(&reserve).is_ok_and(|it| it.len() > 0));
    fill_disk(&disk.join("filler"));
    wait_until("three snapshots have failed", || {
        cluster.client.put(&cluster.url(0, "/v2/keys/a"), "value=1").expect("the member responds");
        let metrics = cluster.get(0, "/metrics").body;
        let failed = metrics.split_once("quorate_snapshots_total{outcome=\"failed\"} ");
        failed.and_then(|(_, rest)| rest.lines().next()?.parse().ok()) >= Some(3_u32)
    });
    assert_eq!(cluster.process(0).log().matches("could not save a snapshot").count(), 1);
}

/// ext3 cannot preallocate, and btrfs does not write into the space that it has preallocated.
#[test]
#[ignore = "needs root"]
fn full_ext3_disk_refuses_writes_until_it_has_space() {
    check_full_filesystem("mkfs.ext3");
}

#[test]
#[ignore = "needs root, btrfs-progs"]
fn full_btrfs_disk_refuses_writes_until_it_has_space() {
    check_full_filesystem("mkfs.btrfs");
}

fn check_full_filesystem(mkfs: &str) {
    if !sandbox::enter(&["--mount"], &["mount", mkfs]) {
        return;
    }
    // This raises the request timeout to 15 seconds. btrfs takes seconds to detect that it is full.
    let long_timeouts = ["-heartbeat-interval=500", "-election-timeout=5000"];
    let mut cluster = Cluster::new(1).with_flags(&long_timeouts);
    let disk = cluster.data_dir(0);
    sandbox::mount_image(&disk, mkfs, "500M");
    cluster.start(0);
    cluster.await_ready();
    cluster.put(0, "/kept", "yes");
    // Leaves too little for another segment, but not nothing: on btrfs without any space, each
    // write takes seconds.
    let filler = disk.join("filler");
    sandbox::sh(&format!(
        "free=$(df --output=avail -B1 {0} | tail -1)
         head -c $((free - 40000000)) /dev/zero > {1}",
        disk.display(),
        filler.display()
    ));

    let (refused, last) = write_until_refused(&cluster);
    assert_eq!(refused.status, 500);
    assert!(refused.body.contains("no space"), "{refused:?}");
    assert_eq!(value_number(&cluster.get_local(0, "/big").ok()), last, "reads continue");
    cluster.kill(0);
    let rest = disk.join("rest");
    fill_disk(&rest);
    cluster.start(0);
    cluster.await_ready();
    assert_eq!(value_number(&cluster.get_local(0, "/big").ok()), last);
    assert_eq!(write_until_refused(&cluster).0.status, 500);

    fs::remove_file(&rest).expect("there is more space");
    fs::remove_file(&filler).expect("there is more space");
    wait_until("writes are accepted again", || {
        let url = cluster.url(0, "/v2/keys/after");
        cluster.client.put(&url, "value=1").is_ok_and(|response| response.status == 201)
    });
    cluster.kill(0);
    cluster.start(0);
    cluster.await_ready();
    assert_eq!(cluster.get_quorum(0, "/after").ok().at("/node/value"), "1");
    assert_eq!(cluster.get_quorum(0, "/kept").ok().at("/node/value"), "yes");
}

/// One full disk does not stop a cluster, not even if it is the leader's.
#[test]
#[ignore = "needs root"]
fn leader_with_a_full_disk_transfers_leadership() {
    if !sandbox::enter(&["--mount"], &["mount"]) {
        return;
    }
    let mut cluster = Cluster::started(3);
    // The member with the lowest ID leads a new cluster first. So a second cluster with the same
    // `-initial-cluster` has the same leader, which then has the small disk.
    let full = cluster.leader();
    cluster.kill_all();
    for member in 0..3 {
        fs::remove_dir_all(cluster.data_dir(member)).expect("the data is removed");
    }
    let disk = cluster.data_dir(full);
    fs::create_dir(&disk).expect("a directory is created");
    sandbox::sh(&format!("mount -t tmpfs -o size=80m,mode=700 none {}", disk.display()));
    cluster.start_and_await_all();

    let other = (full + 1) % 3;
    for number in 1..=90 {
        wait_until("a write is accepted", || {
            let url = cluster.url(other, "/v2/keys/big");
            let response = cluster
                .client
                .put(&url, &large_value_form(number))
                .expect("every write gets a response");
            matches!(response.status, 200 | 201)
        });
    }
    assert_ne!(cluster.leader(), full, "a member with a full disk does not lead");
    assert_eq!(value_number(&cluster.get_quorum(other, "/big").ok()), 90);
    assert!(value_number(&cluster.get_local(full, "/big").ok()) < 90, "local reads continue");

    sandbox::sh(&format!("mount -o remount,size=400m {}", disk.display()));
    assert_eq!(value_number(&cluster.await_converged("/big")), 90, "the former leader catches up");
}

#[test]
#[ignore = "needs root"]
fn follower_with_a_full_disk_refuses_writes_and_linearizable_reads() {
    if !sandbox::enter(&["--mount"], &["mount"]) {
        return;
    }
    let full = 2;
    let mut cluster = Cluster::new(3).with_initial(&[0, 1]);
    for member in [0, 1] {
        cluster.start(member);
    }
    cluster.await_ready();
    let disk = cluster.data_dir(full);
    fs::create_dir(&disk).expect("a directory is created");
    sandbox::sh(&format!("mount -t tmpfs -o size=80m,mode=700 none {}", disk.display()));
    membership::add(&cluster, 0, full);
    membership::join(&mut cluster, full, &[0, 1, full]);
    wait_until("the learner is promoted", || membership::learner_count(&cluster, 0) == 0);
    for number in 1..=70 {
        cluster
            .client
            .put(&cluster.url(0, "/v2/keys/big"), &large_value_form(number))
            .expect("the server responds")
            .ok();
    }

    // The follower's log still has room for small entries, but not for the leader's next one.
    let call = |method: &str| {
        let url = cluster.url(full, &format!("/v3/kv/{method}"));
        cluster.client.post_json(&url, r#"{"key":"aw=="}"#).expect("the member responds")
    };
    for refused in ["range", "put"].map(call) {
        assert_eq!(refused.status, 503, "{refused:?}");
        assert!(refused.body.contains("the disk of this member is full"), "{refused:?}");
    }
    let read = cluster.client.get(&cluster.url(full, "/v2/keys/big?quorum=true"));
    let write = cluster.client.put(&cluster.url(full, "/v2/keys/small"), "value=1");
    for refused in [read, write].map(|response| response.expect("the member responds")) {
        assert!(refused.body.contains("the disk of this member is full"), "{refused:?}");
    }
    assert_eq!(cluster.get_quorum(0, "/small").status, 404, "a refused write is not applied");
    assert!(value_number(&cluster.get_local(full, "/big").ok()) < 70, "non-quorum reads continue");

    sandbox::sh(&format!("mount -o remount,size=400m {}", disk.display()));
    wait_until("the follower serves reads again", || call("range").status == 200);
    assert!(call("range").at("/kvs").is_null(), "a refused write is not applied");
    // The reserve for checkpoints has its own retry.
    wait_until("the follower takes writes again", || call("put").status == 200);
}

/// A start on a disk that has no room for a log is refused, and succeeds once there is room.
#[test]
#[ignore = "needs root"]
fn first_start_is_refused_until_the_disk_has_space() {
    if !sandbox::enter(&["--mount"], &["mount"]) {
        return;
    }
    let mut cluster = Cluster::new(1);
    let disk = cluster.data_dir(0);
    fs::create_dir(&disk).expect("a directory is created");
    sandbox::sh(&format!("mount -t tmpfs -o size=1m,mode=700 none {}", disk.display()));
    cluster.start(0);
    assert_eq!(cluster.process(0).wait().code(), Some(1));
    let log = cluster.process(0).log();
    assert!(log.contains("quorate: cannot use the data directory "), "{log}");
    assert!(log.contains("  hint: the disk is full"), "{log}");
    cluster.mark_exited(0);

    sandbox::sh(&format!("mount -o remount,size=400m {}", disk.display()));
    cluster.start(0);
    cluster.await_ready();
    cluster.put(0, "/a", "1");
}

#[test]
#[ignore = "needs root"]
fn member_exits_when_fsync_of_the_log_fails() {
    if !sandbox::enter(&["--mount"], &["mount", "mkfs.ext4", "truncate", "losetup"]) {
        return;
    }
    let cluster = Cluster::new(1);
    let disk = cluster.dir().join("wal");
    let cluster = cluster.with_flags(&[&format!("-wal-dir={}", disk.display())]);
    let log = check_failing_disk(cluster, &disk);
    assert!(log.contains("quorate: writing the log failed: "), "{log}");
}

#[test]
#[ignore = "needs root"]
fn member_exits_when_fsync_fails() {
    if !sandbox::enter(&["--mount"], &["mount", "mkfs.ext4", "truncate", "losetup"]) {
        return;
    }
    let cluster = Cluster::new(1);
    let disk = cluster.data_dir(0);
    let log = check_failing_disk(cluster, &disk);
    // The device may first report a lack of space. The member then retries the log, and also saves a
    // snapshot to free space. Either of the two gets the I/O error.
    let has_cleanup_failed =
        log.contains("the disk is full") && log.contains("quorate: writing a snapshot failed: ");
    assert!(has_cleanup_failed || log.contains("quorate: writing the log failed: "), "{log}");
}

/// Checks that the member exits when `disk` fails, and loses nothing. Returns what it has logged.
///
/// The disk is an image in a file. If there is no room for that file to grow, writing back fails,
/// and the member's fdatasync returns the error.
fn check_failing_disk(mut cluster: Cluster, disk: &Path) -> String {
    let backing = cluster.dir().join("below");
    for dir in [&backing, disk] {
        fs::create_dir(dir).expect("a directory is created");
    }
    sandbox::sh(&format!(
        "mount -t tmpfs -o size=40m none {0}
         truncate -s 400M {0}/image
         mkfs.ext4 -q -F {0}/image
         mount -o loop {0}/image {1}",
        backing.display(),
        disk.display()
    ));
    cluster.start(0);
    cluster.await_ready();
    cluster.put(0, "/kept", "yes");
    fill_disk(&backing.join("filler"));

    let last = write_until_exit(&cluster);
    assert_eq!(cluster.process(0).wait().code(), Some(70));
    let log = cluster.process(0).log();
    assert!(log.contains("  hint: "), "{log}");
    cluster.mark_exited(0);

    // The image has lost the failed writes. Every acknowledged write must remain.
    sandbox::sh(&format!(
        "umount {1}
         rm {0}/filler
         mount -o remount,size=400m {0}
         mount -o loop {0}/image {1}",
        backing.display(),
        disk.display()
    ));
    cluster.start(0);
    cluster.await_ready();
    assert_eq!(cluster.get_quorum(0, "/kept").ok().at("/node/value"), "yes");
    let read = cluster.get_quorum(0, "/big");
    let found = if read.status == 404 { 0 } else { value_number(&read) };
    assert!(found >= last, "{last} was acknowledged, {found} is there");
    assert!(found <= last + 1, "{found} was never written");
    log
}

/// Fills a file system with one file.
fn fill_disk(path: &Path) {
    let mut file = File::create(path).expect("a file is made");
    let block = vec![b'x'; 64 << 10];
    while file.write_all(&block).is_ok() {}
}

/// Writes large values until the member stops responding. Returns the number of the last accepted
/// value.
fn write_until_exit(cluster: &Cluster) -> usize {
    let url = cluster.url(0, "/v2/keys/big");
    let mut last = 0;
    wait_for("the member is gone", || {
        let response = cluster.client.put(&url, &large_value_form(last + 1));
        match response {
            Ok(response) if matches!(response.status, 200 | 201) => {
                last += 1;
                None
            }
            _ => Some(()),
        }
    });
    last
}
