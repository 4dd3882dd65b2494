//! Tests members whose logs lose bits and blocks, at the very end too.

use std::fs;
use std::path::PathBuf;

use crate::support::binary;
use crate::support::cluster::{Cluster, clean_command, dir_contents};
use crate::support::corruption::{
    assert_verified, await_repaired, files_in, overwrite, written_len,
};
use crate::support::faulty_disk::fail_reads;
use crate::support::refusal::run;
use crate::support::wait::wait_until;

const KEYS: usize = 30;

fn value(key: usize) -> String {
    format!("value{key:02}{}", "x".repeat(500))
}

fn cluster_with_keys(size: usize) -> Cluster {
    let cluster = Cluster::new(size).launch();
    for member in (0..size).filter(|_| size > 1) {
        wait_until("the member has a roster", || cluster.member_file(member, "roster").exists());
    }
    for key in 0..KEYS {
        cluster.put(0, &format!("/{key}"), &value(key));
    }
    assert_keys(&cluster, KEYS);
    cluster
}

fn assert_keys(cluster: &Cluster, count: usize) {
    for member in cluster.running() {
        let nodes = cluster.get_quorum(member, "/").at("/node/nodes");
        let nodes = nodes.as_array().expect("the member has keys");
        for key in 0..count {
            let (name, value) = (format!("/{key}"), value(key));
            let is_stored = nodes.iter().any(|it| it["key"] == name && it["value"] == value);
            assert!(is_stored, "member {member} has lost {name}");
        }
    }
}

/// The log file with the value of a key, and its offset there.
fn find(cluster: &Cluster, member: usize, key: usize) -> (PathBuf, usize) {
    let value = value(key);
    let found = files_in(cluster, member, "wal").into_iter().find_map(|file| {
        let at =
            fs::read(&file).ok()?.windows(value.len()).position(|it| it == value.as_bytes())?;
        Some((file, at))
    });
    found.expect("the log has the value")
}

fn damage(cluster: &Cluster, member: usize, key: usize, bytes: &[u8]) {
    let (file, at) = find(cluster, member, key);
    overwrite(&file, at, bytes);
}

#[test]
#[ignore = "slow"]
fn members_repair_the_gaps_in_each_others_logs() {
    for size in [2, 3] {
        let mut cluster = cluster_with_keys(size);
        cluster.kill_all();
        overwrite(&find(&cluster, 0, 0).0, 0, &[0; 4096]);
        for member in 1..size {
            damage(&cluster, member, 10 * member, b"?");
        }
        cluster.start_and_await_all();
        assert_keys(&cluster, KEYS);
        assert_verified(&mut cluster);
    }
}

/// The peer's start keeps none of the entries that its snapshots cover, so it must read them again.
#[test]
fn member_repairs_its_log_with_entries_before_the_checkpoint_of_its_peer() {
    let mut cluster = cluster_with_keys(2);
    assert!(cluster.terminate(1).success());
    let mut saves_often = cluster.command(1);
    saves_often.args(["-snapshot-count", "10"]);
    cluster.start_with(1, saves_often);
    cluster.await_ready();
    cluster.await_log(1, "saved a snapshot");
    cluster.kill_all();
    damage(&cluster, 0, 5, b"?");

    cluster.start_and_await_all();
    assert_keys(&cluster, KEYS);
    assert!(cluster.process(1).log().contains("after the snapshot at entry"));
    let log = cluster.process(0).log();
    assert!(log.contains("repair: fetched") && !log.contains("lost data"), "{log}");
    assert!(!cluster.member_file(0, "unconfirmed-copy").exists(), "it has copied the whole state");
    assert_verified(&mut cluster);
}

/// A rewritten log has its commit index only in the last batch. A member that loses this batch
/// applies nothing without a leader, so only its roster has the nonce of the cluster.
#[test]
#[ignore = "slow"]
fn member_repairs_its_peers_after_losing_its_commit_index() {
    let mut cluster = cluster_with_keys(3);
    cluster.kill_all();
    damage(&cluster, 0, 5, b"?");
    // Member 1 has no quorum alone, so member 0 rewrites its log instead of discarding it.
    (0..2).for_each(|member| cluster.start(member));
    cluster.await_ready();
    assert!(cluster.terminate(0).success());
    cluster.kill_all();

    let (rewritten, at) = find(&cluster, 0, 20);
    overwrite(&rewritten, at, &vec![0; written_len(&rewritten) - at]);
    // The header of a later segment repeats the commit index.
    for file in files_in(&cluster, 0, "wal").into_iter().filter(|file| *file > rewritten) {
        overwrite(&file, 0, &vec![0; written_len(&file)]);
    }
    // Only member 0 keeps an intact copy of this entry.
    for member in [1, 2] {
        damage(&cluster, member, 10, b"?");
    }

    // A member also offers its entries during its own repair, so the peers start after that.
    cluster.start(0);
    cluster.await_log(0, "this member has lost data");
    cluster.await_log(0, "restarting member");
    cluster.start_and_await_all();
    assert_keys(&cluster, KEYS);
    assert_verified(&mut cluster);
}

#[test]
#[ignore = "slow"]
fn follower_with_a_zeroed_end_does_not_outvote_the_intact_copy() {
    let mut cluster = cluster_with_keys(3);
    let leader = cluster.leader();
    let [damaged, lagging] = [1, 2].map(|step| (leader + step) % 3);
    cluster.kill(lagging);
    cluster.put(leader, &format!("/{KEYS}"), &value(KEYS));
    assert!(cluster.terminate(damaged).success());
    cluster.kill(leader);
    damage(&cluster, damaged, KEYS, &[0; 8192]);

    cluster.start(damaged);
    cluster.start(lagging);
    cluster.await_log(damaged, "this member has lost data");
    cluster.start(leader);
    cluster.await_ready();
    assert_keys(&cluster, KEYS + 1);
}

#[test]
#[ignore = "slow"]
fn single_member_with_a_zeroed_end_is_refused_and_unchanged() {
    let mut cluster = cluster_with_keys(1);
    assert!(cluster.terminate(0).success());
    damage(&cluster, 0, KEYS - 1, &[0; 8192]);
    let before = dir_contents(&cluster.data_dir(0));
    let exit = run(cluster.command(0));
    assert!(exit.status == Some(1) && exit.output.contains("was durable up to"), "{exit:?}");
    assert!(dir_contents(&cluster.data_dir(0)) == before, "a refused start has changed the files");
}

#[test]
fn running_member_replaces_its_overwritten_log_and_deleted_identity() {
    let mut cluster = cluster_with_keys(1);
    overwrite(&find(&cluster, 0, 0).0, 0, &vec![0; 1 << 20]);
    cluster.await_log(0, "repaired member/wal/");
    fs::remove_file(cluster.member_file(0, "identity")).expect("the file is removed");
    wait_until("the identity is back", || cluster.member_file(0, "identity").exists());
    await_repaired(&cluster);
    cluster.kill(0);
    cluster.start_and_await_all();
    assert_keys(&cluster, KEYS);
}

#[test]
#[ignore = "slow"]
fn members_restore_their_identities_from_their_rosters() {
    let mut cluster = cluster_with_keys(3);
    cluster.kill_all();
    for member in 0..2 {
        overwrite(&cluster.member_file(member, "identity"), 0, &[0; 32]);
    }
    cluster.start_and_await_all();
    assert_keys(&cluster, KEYS);
}

#[test]
#[ignore = "slow"]
fn founder_whose_log_has_lost_its_peers_does_not_act_alone() {
    let mut cluster = Cluster::new(3).with_initial(&[0]).with_flags(&["-auto-join"]);
    cluster.start(0);
    cluster.await_ready();
    cluster.put(0, "/0", &value(0));
    for member in [1, 2] {
        cluster.start(member);
        cluster.await_member(member);
    }
    let roster = cluster.member_file(0, "roster");
    wait_until("the roster has three voters", || {
        let text = String::from_utf8_lossy(&fs::read(&roster).unwrap_or_default()).into_owned();
        text.contains("infra2") && !text.contains("isLearner")
    });
    assert!(cluster.terminate(0).success());
    cluster.kill_all();
    damage(&cluster, 0, 0, &vec![0; 1 << 18]);
    cluster.start(0);
    cluster.await_log(0, "this member has lost data");
    cluster.kill(0);

    let mut verify = clean_command(binary());
    verify.arg("verify").arg(cluster.data_dir(0));
    let exit = run(verify);
    assert!(exit.status == Some(1) && exit.output.contains("lost: any log entries"), "{exit:?}");

    (1..3).for_each(|member| cluster.start(member));
    cluster.await_ready();
    let mut forced = cluster.command(0);
    forced.arg("-force-new-cluster");
    let exit = run(forced);
    assert!(exit.status == Some(1) && exit.output.contains("quorum"), "{exit:?}");

    cluster.kill_all();
    fs::remove_file(roster).expect("the file is removed");
    cluster.start(0);
    cluster.await_log(0, "this member has lost data");
    (1..3).for_each(|member| cluster.start(member));
    cluster.await_ready();
    assert_keys(&cluster, 1);
}

#[test]
#[ignore = "slow"]
fn read_error_is_damage_at_the_end_of_the_log_but_not_in_its_free_space() {
    let mut cluster = cluster_with_keys(1);
    cluster.kill(0);
    // The marker is written only now and then, so after a crash it may prove nothing.
    for file in files_in(&cluster, 0, "") {
        if file.to_string_lossy().ends_with(".durable.wal-end") {
            fs::remove_file(file).expect("a file is removed");
        }
    }
    let (log, at) = find(&cluster, 0, KEYS - 1);
    let free = at + (64 << 10);
    let mut start = cluster.command(0);
    fail_reads(&mut start, cluster.dir(), &log, at..free);
    cluster.start_with(0, start);
    assert!(!cluster.process(0).wait().success());
    assert!(cluster.process(0).log().contains("the log is damaged at offset"));
    cluster.mark_exited(0);

    let mut start = cluster.command(0);
    fail_reads(&mut start, cluster.dir(), &log, free..free + 1);
    cluster.start_with(0, start);
    cluster.await_ready();
    assert_keys(&cluster, KEYS);
}
