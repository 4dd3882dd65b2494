//! Tests that killed members lose no acknowledged write, and catch up after a restart.

use std::thread::sleep;
use std::time::Duration;

use crate::support::cluster::Cluster;
use crate::support::lag::{CLIENTS, fill_log};
use crate::support::v3_writer::{EARLY_CHECKPOINT, V3Writer, await_next_checkpoint};
use crate::support::wait::wait_until;
use crate::support::writer::{ACKED_DIR, BackgroundWriter};

#[test]
#[ignore = "slow"]
fn writes_continue_while_a_minority_is_killed() {
    let mut cluster = Cluster::new(5).with_flags(EARLY_CHECKPOINT).launch();
    let v3_writer = V3Writer::start(&cluster, "minority");
    let writer = BackgroundWriter::start(&cluster.client_urls());
    await_next_checkpoint(&cluster, 0);
    for pair in [[0, 1], [2, 3], [4, 0]] {
        for member in pair {
            cluster.kill(member);
        }
        let alive = cluster.running();
        cluster.put(alive[0], "/without", &format!("{}and{}", pair[0], pair[1]));
        cluster.start_and_await_all();
    }
    let acknowledged = writer.stop();
    v3_writer.stop().assert_stored(&cluster);
    assert!(acknowledged.len() > 10, "the writer wrote: {}", acknowledged.len());
    acknowledged.assert_stored(&cluster.await_converged(ACKED_DIR));
    assert_eq!(cluster.await_converged("/without").at("/node/value"), "4and0");
}

#[test]
#[ignore = "slow"]
fn acknowledged_writes_survive_killing_the_whole_cluster() {
    let mut cluster = Cluster::new(3).with_flags(EARLY_CHECKPOINT).launch();
    let mut txns = Vec::new();
    for round in 0..3 {
        let v3_writer = V3Writer::start(&cluster, &format!("round{round}"));
        let writer = BackgroundWriter::start(&cluster.client_urls());
        wait_until("there are writes", || {
            cluster.get_local(round, &format!("{ACKED_DIR}/last0")).status == 200
        });
        // In the first round the members are killed during writes. In the others, the last entry of
        // the log is an acknowledged one.
        let acknowledged = if round == 0 {
            cluster.put(round, "/round", &round.to_string());
            cluster.kill_all();
            txns.push(v3_writer.stop());
            writer.stop()
        } else {
            txns.push(v3_writer.stop());
            let acknowledged = writer.stop();
            cluster.put(round, "/round", &round.to_string());
            cluster.kill_all();
            acknowledged
        };
        for member in [(round + 1) % 3, (round + 2) % 3, round] {
            cluster.start(member);
        }
        cluster.await_ready();
        acknowledged.assert_stored(&cluster.await_converged(ACKED_DIR));
        for txns in &txns {
            txns.assert_stored(&cluster);
        }
        assert_eq!(cluster.await_converged("/round").at("/node/value"), round.to_string());
        let cleared =
            cluster.client.delete(&cluster.url(0, &format!("/v2/keys{ACKED_DIR}?recursive=true")));
        cleared.expect("the server responds").ok();
    }
}

/// A member that is killed during bootstrap must restart with the same command line.
#[test]
#[ignore = "slow"]
fn bootstrap_recovers_from_a_kill_at_any_point() {
    for delay in (0..90).step_by(7).map(Duration::from_millis) {
        let mut cluster = Cluster::new(3);
        cluster.start_all();
        sleep(delay);
        cluster.kill_all();
        cluster.start_and_await_all();
        cluster.put(0, "/after", "yes");
        assert_eq!(cluster.await_converged("/after").at("/node/value"), "yes");
    }
}

#[test]
fn single_member_keeps_keys_and_indexes_across_restarts() {
    let mut cluster = Cluster::started(1);
    cluster.put(0, "/a", "1");
    cluster.put(0, "/b", "2");
    cluster.put(0, "/a", "3");
    let before = cluster.get_local(0, "/?recursive=true&sorted=true").ok();
    for graceful in [false, true] {
        if graceful {
            assert_eq!(cluster.terminate(0).code(), Some(0), "SIGTERM is a clean exit");
        } else {
            cluster.kill(0);
        }
        cluster.start(0);
        cluster.await_ready();
        let after = cluster.get_local(0, "/?recursive=true&sorted=true").ok();
        assert_eq!(after.body, before.body);
        assert!(after.index() >= before.index(), "the index went back: {before:?} {after:?}");
    }
    let index = cluster.get_local(0, "/").index();
    assert!(cluster.put(0, "/c", "4").at("/node/modifiedIndex").as_u64() > Some(index));
}

#[test]
fn leader_transfers_leadership_on_sigterm() {
    let mut cluster = Cluster::new(3).with_long_timeouts().launch();
    let leader = cluster.leader();
    cluster.put(leader, "/a", "1");
    let log = cluster.process(leader).log_file();
    assert_eq!(cluster.terminate(leader).code(), Some(0));
    let text = std::fs::read_to_string(log).expect("the log is read");
    assert!(text.contains("transferring leadership to"), "{text}");
    let alive = cluster.running();
    assert_eq!(cluster.put(alive[0], "/a", "2").at("/prevNode/value"), "1");
    cluster.start(leader);
    cluster.await_ready();
    assert_eq!(cluster.await_converged("/a").at("/node/value"), "2");
}

/// Later starts ignore the bootstrap flags, even a malformed `-initial-cluster`.
#[test]
#[ignore = "slow"]
fn restart_ignores_the_initial_cluster_flags() {
    let mut cluster = Cluster::started(3);
    cluster.put(0, "/kept", "yes");
    let other = cluster.initial_cluster().replace("infra0", "stranger");
    for (member, flags) in [
        (0, &[][..]),
        (1, &["-initial-cluster", "%%%", "-initial-cluster-state", "existing"][..]),
        (2, &["-initial-cluster", &other, "-initial-cluster-token", "another"][..]),
    ] {
        cluster.kill(member);
        let mut command = cluster.command(member);
        command.args(flags);
        cluster.start_with(member, command);
        cluster.await_member(member);
        let log = cluster.process(member).log();
        for flag in flags.iter().step_by(2) {
            let warnings = log.matches(&format!("{flag} is ignored")).count();
            assert_eq!(warnings, 1, "{flag} in {log}");
        }
        assert_eq!(cluster.get_quorum(member, "/kept").ok().at("/node/value"), "yes");
    }
    let ids: Vec<_> = (0..3).map(|member| cluster.get_local(member, "/")).collect();
    let id = |member: usize| ids[member].header("X-Etcd-Cluster-ID").map(str::to_owned);
    assert!(id(0).is_some() && id(0) == id(1) && id(1) == id(2));
}

/// The leader retains a few thousand entries for slow followers. A member that lags further gets a
/// snapshot.
#[test]
#[ignore = "slow"]
fn member_behind_the_compaction_point_gets_a_snapshot() {
    let mut cluster = Cluster::new(3).with_flags(&["-snapshot-count", "100"]).launch();
    cluster.put(0, "/before", "it went");
    let lagging = cluster.leader();
    let others = [1, 2].map(|offset| (lagging + offset) % 3);
    cluster.kill(lagging);
    cluster.await_ready();
    // Many entries over few keys.
    fill_log(&cluster, others, |client, url, number, round| {
        client.put(&format!("{url}/v2/keys/many{number}"), &format!("value={round}"))
    });
    let before = cluster.put(others[0], "/while", "it was away").index();
    cluster.start(lagging);
    cluster.await_ready();
    cluster.await_log(lagging, "installed a snapshot");
    let all = cluster.await_converged("/");
    assert!(all.index() >= before);
    for (key, value) in [("/before", "it went"), ("/while", "it was away")] {
        assert_eq!(cluster.get_quorum(lagging, key).ok().at("/node/value"), value);
    }
    // The follower's log continues after the snapshot, and suffices for a restart.
    cluster.put(lagging, "/after", "it came");
    cluster.kill(lagging);
    cluster.start(lagging);
    cluster.await_ready();
    let restarted = cluster.await_converged("/");
    assert_eq!(cluster.get_quorum(lagging, "/after").ok().at("/node/value"), "it came");
    assert_eq!(restarted.at("/node/nodes").as_array().map(Vec::len), Some(CLIENTS + 3));
}

#[test]
fn member_restarts_from_a_snapshot_written_in_chunks() {
    let mut cluster = Cluster::new(1).with_flags(&["-snapshot-count", "50"]).launch();
    for key in 10..80 {
        cluster.put(0, &format!("/d{}/{key}", key % 7), &key.to_string().repeat(10_000));
    }
    cluster.await_log(0, "saved a snapshot");
    let syncs = cluster.metric(0, "etcd_snap_fsync_duration_seconds_count");
    assert!(syncs > Some(4.0), "each chunk is synced: {syncs:?}");
    let before = cluster.await_converged("/");
    cluster.kill(0);
    cluster.start(0);
    cluster.await_ready();
    assert!(cluster.await_converged("/").body == before.body);
    assert!(!cluster.process(0).log().contains("missing or damaged"));
}
