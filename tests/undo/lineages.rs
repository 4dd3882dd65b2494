//! Tests that the backups of a lost cluster survive its successor, and can be restored.

use std::fs;
use std::process::Command;

use crate::support::backup::restore_command;
use crate::support::cluster::{Cluster, copy_dir};
use crate::support::generated::root;
use crate::support::process::Process;
use crate::support::undo::{archive, assert_prints, await_stored, files, follow, put, run};
use crate::support::wait::wait_until;

fn lose_volumes(cluster: &mut Cluster) {
    cluster.kill_all();
    for member in 0..cluster.size() {
        fs::remove_dir_all(cluster.data_dir(member)).expect("a directory is removed");
    }
}

fn await_base(cluster: &Cluster, lineage: &str) {
    wait_until("it has a base", || !files(&archive(cluster).join(lineage), ".backup").is_empty());
}

#[test]
fn cluster_that_formed_again_is_backed_up_beside_the_lost_one() {
    let mut cluster = Cluster::started(1);
    for value in ["older", "precious"] {
        put(&cluster, "k", value);
        run(&cluster, "backup -to-dir scheduled", 0);
    }
    let saved = files(&cluster.dir().join("scheduled"), ".backup");
    assert_prints(&cluster, "restore -check -from scheduled", 0, &saved[1]);
    assert!(!run(&cluster, "revert k --from scheduled --dry-run", 0).contains("another cluster"));
    let mut follower = follow(&cluster, "");
    await_stored(&cluster);
    cluster.kill(0);
    let lost = cluster.dir().join("lost");
    fs::rename(cluster.data_dir(0), &lost).expect("a directory is moved");
    cluster.start_and_await_all();
    for _ in 0..3 {
        put(&cluster, "k", "empty");
        // A member sends one backup at a time, and the follower asks for a new base.
        await_base(&cluster, "lineage-2");
        run(&cluster, "backup -to-dir scheduled -keep 1", 0);
    }
    let left = files(&cluster.dir().join("scheduled"), ".backup");
    assert_eq!((&left[..2], left.len()), (&saved[..], 3));
    assert_prints(&cluster, "restore -from scheduled", 1, &saved[1]);
    assert_prints(&cluster, "restore -from archive", 1, "archive/lineage-1: revisions 3 to 3");
    run(&cluster, "restore -check -from archive/lineage-2", 0);
    assert_prints(&cluster, "revert k --from archive/lineage-1 -y", 1, "is of another cluster");
    assert_eq!(run(&cluster, "get k", 0), "k\nempty\n");
    run(&cluster, "revert k --from archive/lineage-1 -y --other-cluster", 0);
    assert_eq!(run(&cluster, "get k", 0), "k\nprecious\n");

    // The lost volume was only late.
    follower.kill();
    lose_volumes(&mut cluster);
    fs::rename(&lost, cluster.data_dir(0)).expect("a directory is moved");
    cluster.start_and_await_all();
    put(&cluster, "k", "returned");
    let _follower = follow(&cluster, "");
    await_stored(&cluster);
    assert_prints(&cluster, "restore -check -from archive/lineage-1/", 0, "revisions 3 to 4");
}

#[test]
fn fork_with_the_same_index_term_and_revision_begins_a_new_lineage() {
    let mut cluster = Cluster::started(1);
    put(&cluster, "k", "common");
    let mut follower = follow(&cluster, "");
    await_stored(&cluster);
    cluster.kill(0);
    let copy = cluster.dir().join("copy");
    copy_dir(&cluster.data_dir(0), &copy);
    cluster.start_and_await_all();
    put(&cluster, "k", "first history");
    await_stored(&cluster);
    follower.kill();
    lose_volumes(&mut cluster);
    fs::rename(&copy, cluster.data_dir(0)).expect("a directory is moved");
    cluster.start_and_await_all();
    put(&cluster, "k", "second history");
    let _follower = follow(&cluster, "");
    await_base(&cluster, "lineage-2");
    assert_prints(&cluster, "history k --from archive/lineage-1", 0, "first history");
    assert_prints(&cluster, "history k --from archive/lineage-2", 0, "second history");
}

#[test]
#[ignore = "slow"]
fn lagging_survivor_is_backed_up_after_a_forced_start() {
    let mut cluster = Cluster::started(3);
    put(&cluster, "k", "common");
    let _follower = follow(&cluster, "");
    await_stored(&cluster);
    cluster.kill(0);
    cluster.put(1, "/key", "lost");
    await_stored(&cluster);
    cluster.kill_all();
    cluster.start_with_args(0, &["-force-new-cluster"]);
    cluster.await_ready();
    await_base(&cluster, "lineage-2");
}

#[test]
#[ignore = "slow"]
fn backup_directories_of_each_release_are_restored_and_continued() {
    for release in [
        "0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.6.1", "0.6.2", "0.7.0", "0.7.1", "0.7.2", "0.7.3",
        "0.7.4", "0.7.5", "0.8.0", "0.9.0", "0.9.1", "0.9.2", "0.9.3", "0.9.4", "0.9.5", "0.9.6",
        "0.10.0",
    ] {
        let mut cluster = Cluster::new(1);
        let packed = root().join(format!("tests/data/releases/{release}-backups.tar.gz"));
        let status =
            Command::new("tar").arg("-xzf").arg(packed).current_dir(cluster.dir()).status();
        assert!(status.expect("tar runs").success());
        for source in ["archive", "scheduled"] {
            let restored = Cluster::new(1);
            let output = restore_command(&restored, 0, &cluster.dir().join(source)).output();
            assert!(output.expect("it runs").status.success());
            assert_eq!(run(&restored.launch(), "get k", 0), "k\n4\n");
        }
        fs::rename(cluster.dir().join("member"), cluster.data_dir(0)).expect("it has a member");
        cluster.start_and_await_all();
        put(&cluster, "k", "5");
        let printed = run(&cluster, "backup -to-dir scheduled -keep 2", 0);
        assert_eq!(printed.matches("was deleted").count(), 2, "{printed}");
        let _follower = follow(&cluster, "-keep-for 0");
        await_stored(&cluster);
        assert_prints(&cluster, "restore -check -from archive", 0, "revisions 2 to 5");
        assert_eq!(run(&cluster, "history k --from archive", 0).lines().count(), 4);
    }
}

#[test]
#[ignore = "slow"]
fn seed_restores_only_the_first_founder_and_only_if_all_are_empty() {
    let flags = ["-auto-join", "-initial-cluster-token", "seeded"];
    let mut cluster = Cluster::new(3).with_flags(&flags).launch();
    put(&cluster, "k", "saved");
    run(&cluster, "backup -to-dir scheduled", 0);
    let seed = |cluster: &Cluster, member| {
        let mut command = restore_command(cluster, member, &cluster.dir().join("scheduled"));
        command.arg("-seed");
        Process::start(command, &cluster.dir().join("seed.log"))
    };
    let assert_skips = |cluster: &Cluster, member, reason| {
        let mut process = seed(cluster, member);
        assert!(process.wait().success() && process.log().contains(reason), "{}", process.log());
    };
    cluster.kill(0);
    assert_skips(&cluster, 0, "is not empty");
    fs::remove_dir_all(cluster.data_dir(0)).expect("a directory is removed");
    assert_skips(&cluster, 0, "has data of cluster");
    fs::create_dir(cluster.data_dir(0)).expect("nothing was restored");
    lose_volumes(&mut cluster);
    assert_skips(&cluster, 1, "only the first initial member");

    fs::create_dir_all(cluster.data_dir(0).join("quorate.restoring")).expect("a run was killed");
    cluster.start(1);
    let mut first = seed(&cluster, 0);
    first.await_log("say that they are empty: infra2");
    cluster.start(2);
    assert!(first.wait().success(), "{}", first.log());
    cluster.start(0);
    cluster.await_ready();
    assert_eq!(run(&cluster, "get k", 0), "k\nsaved\n");
}

#[test]
#[ignore = "slow"]
fn seed_restores_nothing_beside_a_member_that_was_added_later() {
    // Only in the first case do the later members have a quorum.
    for (founders, size) in [(&[0][..], 3), (&[0], 2), (&[0, 1], 3)] {
        let flags = ["-auto-join", "-initial-cluster-token", "seeded"];
        let cluster = Cluster::new(size).with_initial(founders);
        let mut cluster = cluster.with_flags(&flags).launch();
        wait_until("all members vote", || {
            let listed = run(&cluster, "member list", 0);
            listed.lines().filter(|line| line.ends_with(", false")).count() == size
        });
        run(&cluster, "backup -to-dir scheduled", 0);
        for &founder in founders {
            cluster.kill(founder);
            fs::remove_dir_all(cluster.data_dir(founder)).expect("a directory is removed");
        }
        founders[1..].iter().for_each(|&founder| cluster.start(founder));
        let mut command = restore_command(&cluster, 0, &cluster.dir().join("scheduled"));
        command.arg("-seed");
        let mut seed = Process::start(command, &cluster.dir().join("seed.log"));
        let has_quorum = size - founders.len() == 2;
        let expected = if has_quorum { "nothing is restored" } else { "newer data" };
        wait_until(expected, || seed.log().contains(expected));
        assert!(if has_quorum { seed.wait().success() } else { seed.is_running() });
        assert!(!cluster.data_dir(0).exists(), "{}", seed.log());
    }
}

#[test]
#[ignore = "slow"]
fn seed_fails_if_files_without_data_prevent_the_restore() {
    let mut cluster = Cluster::new(2).with_flags(&["-auto-join"]).launch();
    run(&cluster, "backup -to-dir scheduled", 0);
    lose_volumes(&mut cluster);
    cluster.start(0);
    wait_until("it has an identity", || cluster.data_dir(0).join("member/identity").exists());
    cluster.kill(0);
    cluster.start(1);
    let assert_fails = || {
        let mut command = restore_command(&cluster, 0, &cluster.dir().join("scheduled"));
        command.arg("-seed");
        let mut seed = Process::start(command, &cluster.dir().join("seed.log"));
        assert!(!seed.wait().success() && seed.log().contains("is not empty"), "{}", seed.log());
    };
    assert_fails();
    let [own, foreign] = ["member", "notes"].map(|name| cluster.data_dir(0).join(name));
    fs::remove_dir_all(own).expect("a directory is removed");
    fs::write(foreign, "").expect("a file is written");
    assert_fails();
}

#[test]
#[ignore = "slow"]
fn history_continues_after_a_gap_only_if_the_cluster_has_not_forked() {
    for has_forked in [false, true] {
        let mut cluster = Cluster::new(1).with_flags(&["-snapshot-count=5"]).launch();
        put(&cluster, "k", "common");
        cluster.kill(0);
        let copy = cluster.dir().join("copy");
        copy_dir(&cluster.data_dir(0), &copy);
        cluster.start_and_await_all();
        let mut follower = follow(&cluster, "");
        await_stored(&cluster);
        put(&cluster, "k", "first");
        await_stored(&cluster);
        follower.kill();
        if has_forked {
            lose_volumes(&mut cluster);
            fs::rename(&copy, cluster.data_dir(0)).expect("a directory is moved");
            cluster.start_and_await_all();
        }
        for _ in 0..20 {
            put(&cluster, "k", "second");
        }
        // The member starts from a snapshot, so it cannot compare the backup's last entry.
        cluster.kill(0);
        cluster.start_and_await_all();
        let _follower = follow(&cluster, "");
        wait_until("it has a new base", || files(&archive(&cluster), ".backup").len() == 2);
        let (status, text) = if has_forked { (1, "two histories") } else { (0, "second") };
        assert_prints(&cluster, "history k --from archive", status, text);
        assert_prints(&cluster, "history k --from archive --rev 4", 0, "second");
    }
}

#[test]
fn restore_picks_the_newest_state_in_the_layout_of_the_package() {
    let cluster = Cluster::started(1);
    put(&cluster, "k", "daily");
    run(&cluster, "backup -to-dir backups", 0);
    let mut follower = follow(&cluster, "");
    await_stored(&cluster);
    put(&cluster, "k", "continuous");
    await_stored(&cluster);
    follower.kill();
    let backups = cluster.dir().join("backups");
    fs::rename(archive(&cluster), backups.join("continuous")).expect("a directory is moved");
    assert_prints(&cluster, "restore -check -from backups", 0, "revisions 2 to 3");

    put(&cluster, "k", "next day");
    run(&cluster, "backup -to-dir backups", 0);
    assert_prints(&cluster, "restore -check -from backups", 0, &files(&backups, ".backup")[1]);
}
