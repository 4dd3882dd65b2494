//! Tests members whose data directory was replaced by an older copy, or whose WAL was truncated or
//! corrupted.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use crate::support::cluster::copy_dir;
use crate::support::cluster::{Cluster, dir_contents};
use crate::support::corruption::{last_segment, overwrite, written_len};
use crate::support::membership::{add, await_second_start, id_of, join, remove};
use crate::support::raw;
use crate::support::wait::wait_for;

const DATA_LOST: &str = "this member has lost data";
const RECOVERED: &str = "the leader has restored this member's data";

/// Copies the directory of a member as it is now.
fn save_copy(cluster: &Cluster, member: usize) -> PathBuf {
    let saved = cluster.dir().join("aside");
    copy_dir(&cluster.data_dir(member), &saved);
    saved
}

/// Replaces the directory of a member with the copy.
fn restore_copy(cluster: &Cluster, member: usize, saved: &Path) {
    fs::remove_dir_all(cluster.data_dir(member)).expect("the directory is removed");
    copy_dir(saved, &cluster.data_dir(member));
}

fn fill(cluster: &Cluster, member: usize, keys: usize) {
    for key in 0..keys {
        cluster.put(member, &format!("/key{key}"), "x");
    }
}

/// A cluster whose third member has restarted since its directory was copied.
fn cluster_with_stale_copy() -> (Cluster, PathBuf) {
    let mut cluster = Cluster::started(3);
    fill(&cluster, 0, 3);
    cluster.kill(2);
    let saved = save_copy(&cluster, 2);
    cluster.start(2);
    cluster.await_ready();
    (cluster, saved)
}

#[test]
#[ignore = "slow"]
fn member_recovers_from_a_stale_copy_of_an_earlier_boot() {
    let (mut cluster, saved) = cluster_with_stale_copy();
    fill(&cluster, 0, 10);
    cluster.kill(2);

    restore_copy(&cluster, 2, &saved);
    cluster.start(2);
    cluster.await_log(2, DATA_LOST);
    cluster.await_log(2, RECOVERED);
    cluster.await_converged("/");

    // The member counts towards the quorum again, and its next start reports no data loss.
    cluster.kill(0);
    fill(&cluster, 2, 3);
    cluster.kill(2);
    cluster.start(2);
    cluster.await_ready();
    assert!(!cluster.process(2).log().contains(DATA_LOST));
}

#[test]
#[ignore = "slow"]
fn member_recovers_from_a_stale_copy_of_the_same_boot() {
    let mut cluster = Cluster::started(3);
    let member = (cluster.leader() + 1) % 3;
    fill(&cluster, 0, 3);
    let saved = save_copy(&cluster, member);
    fill(&cluster, 0, 10);
    cluster.await_converged("/");
    cluster.kill(member);
    restore_copy(&cluster, member, &saved);
    cluster.start(member);
    cluster.await_log(member, DATA_LOST);
    cluster.await_log(member, RECOVERED);
    cluster.await_ready();
    cluster.await_converged("/");
}

/// The member reconnects as soon as it is ready, and the pipeline has room for only 64 messages.
#[test]
fn writes_that_wait_for_a_recovering_member_all_succeed() {
    let mut cluster = Cluster::started(3);
    let member = (cluster.leader() + 1) % 3;
    let saved = save_copy(&cluster, member);
    cluster.kill(member);
    cluster.start(member);
    cluster.await_ready();
    fill(&cluster, member, 3);
    cluster.kill(member);
    restore_copy(&cluster, member, &saved);
    cluster.start(member);
    // The start itself must not use up the timeout of the requests.
    cluster.await_log(member, DATA_LOST);
    // One thread sends all requests. A thread for each would starve the member.
    let url = cluster.url(member, "");
    let writers = [(); 200].map(|()| {
        let mut writer = raw::connect(&url);
        writer.write_all(b"POST /v2/keys/burst?value=x HTTP/1.0\r\n\r\n").unwrap();
        writer
    });
    for response in writers.map(raw::read_to_end) {
        assert_eq!(raw::status(&response), Some(201), "{response}");
    }
    cluster.await_log(member, RECOVERED);
}

/// In etcd, two members that lack a write form a quorum and overwrite it, although it was
/// acknowledged.
#[test]
#[ignore = "slow"]
fn stale_copy_and_lagging_member_do_not_form_a_quorum() {
    let (mut cluster, saved) = cluster_with_stale_copy();
    await_second_start(&cluster, 1, 2);
    cluster.kill(1);
    cluster.put(0, "/acknowledged", "yes");
    cluster.kill(0);
    cluster.kill(2);

    restore_copy(&cluster, 2, &saved);
    cluster.start(1);
    cluster.start(2);
    cluster.await_log(2, DATA_LOST);
    let written = cluster.client.put(&cluster.url(1, "/v2/keys/other"), "value=x");
    assert!(written.is_ok_and(|response| response.status >= 500), "there is no quorum");
    assert!(!cluster.process(2).log().contains(RECOVERED));

    cluster.start(0);
    cluster.await_log(2, RECOVERED);
    cluster.await_ready();
    let stored = wait_for("the acknowledged write is readable", || {
        Some(cluster.get_quorum(2, "/acknowledged")).filter(|response| response.status == 200)
    });
    assert_eq!(stored.at("/node/value"), "yes");
    cluster.await_converged("/");
}

/// The disk loses acknowledged entries, from within the last batch or from many batches earlier.
/// That looks like a torn write after a crash, and etcd panics with `tocommit is out of range`.
/// Here the peers detect the loss, and the member is excluded from quorums until its data is
/// restored.
#[test]
#[ignore = "slow"]
fn member_recovers_from_a_wal_truncated_below_its_acknowledgements() {
    const WRITES: usize = 20;
    for batches in [1, WRITES / 2] {
        let mut cluster = Cluster::started(3);
        let leader = cluster.leader();
        let truncated = (leader + 1) % 3;
        let down = (leader + 2) % 3;
        fill(&cluster, leader, 3);
        let log = last_segment(&cluster.data_dir(truncated));
        // Each write needs the member whose log will be cut.
        cluster.kill(down);
        let start = written_len(&log);
        for number in 0..WRITES {
            cluster.put(leader, &format!("/acknowledged{number}"), "yes");
        }
        cluster.kill(truncated);
        let end = written_len(&log);
        // Cut in the middle of the `batches`-th batch from the end. All have about the same length.
        let lost = (end - start) * (2 * batches - 1) / (2 * WRITES);
        overwrite(&log, end - lost, &vec![0; lost]);
        cluster.start(truncated);
        cluster.await_log(truncated, DATA_LOST);
        let other = cluster.client.put(&cluster.url(leader, "/v2/keys/other"), "value=x");
        assert!(other.is_ok_and(|response| response.status >= 500), "there is no quorum");
        assert!(!cluster.process(truncated).log().contains(RECOVERED));

        cluster.start(down);
        cluster.await_log(truncated, RECOVERED);
        cluster.await_ready();
        for member in 0..3 {
            for number in 0..WRITES {
                let stored = cluster.get_quorum(member, &format!("/acknowledged{number}"));
                assert_eq!(stored.at("/node/value"), "yes", "{number} of {batches}");
            }
            assert!(!cluster.process(member).log().contains("panic"));
        }
        // The member counts towards the quorum again.
        cluster.kill(down);
        cluster.put(truncated, "/after", "it");
    }
}

/// No crash corrupts the middle of a WAL, so the start is refused with the offset and a remedy, if
/// the member has no list of its peers. The other members keep serving, and the remedy works.
#[test]
#[ignore = "slow"]
fn member_with_a_corrupt_wal_is_refused_and_replaced() {
    let mut cluster = Cluster::started(3);
    fill(&cluster, 2, 20);
    cluster.kill(2);
    let dir = cluster.data_dir(2);
    let log = last_segment(&dir);
    // The member repairs a batch without entries by itself, so the damage must hit an entry.
    let entry = fs::read(&log).unwrap().windows(6).position(|bytes| bytes == b"/key10");
    overwrite(&log, entry.expect("the log has the entry"), b"broken");
    fs::remove_file(cluster.member_file(2, "roster")).expect("the roster is removed");
    let before = dir_contents(&dir);
    cluster.start(2);
    assert_eq!(cluster.process(2).wait().code(), Some(1));
    let output = cluster.process(2).log();
    let name = log.strip_prefix(&dir).expect("the WAL is in the data directory").display();
    for message in [
        format!("quorate: {name}: the log is damaged at offset "),
        "  hint: it was durable up to offset ".to_owned(),
        "  hint: nothing was changed; replace the member, or put back an intact copy".to_owned(),
    ] {
        assert!(output.contains(&message), "{message}: {output}");
    }
    cluster.mark_exited(2);
    assert!(dir_contents(&dir) == before, "a refused start has changed the files");
    cluster.put(0, "/without", "it");

    assert_eq!(remove(&cluster, 0, &id_of(&cluster, 0, 2)).status, 204);
    fs::remove_dir_all(&dir).expect("the directory is removed");
    add(&cluster, 1, 2);
    join(&mut cluster, 2, &[0, 1, 2]);
    cluster.await_ready();
    assert_eq!(cluster.await_converged("/without").at("/node/value"), "it");
    assert_eq!(cluster.get_quorum(2, "/key19").at("/node/value"), "x");
}

#[test]
#[ignore = "slow"]
fn member_with_a_corrupt_wal_waits_for_a_peer_and_is_repaired() {
    let mut cluster = Cluster::started(3);
    fill(&cluster, 2, 20);
    cluster.kill_all();
    let log = last_segment(&cluster.data_dir(2));
    // The member needs no peer for a batch without entries, so the damage must hit an entry.
    let entry = fs::read(&log).unwrap().windows(6).position(|bytes| bytes == b"/key10");
    overwrite(&log, entry.expect("the log has the entry"), b"broken");
    let before = dir_contents(&cluster.data_dir(2));
    cluster.start(2);
    cluster.await_log(2, "waiting for the other members to repair this one");
    assert!(dir_contents(&cluster.data_dir(2)) == before, "files changed without a peer");
    cluster.start(1);
    cluster.start(0);
    cluster.await_ready();
    cluster.kill(0);
    cluster.put(2, "/with", "its vote");
    assert_eq!(cluster.get_quorum(2, "/key19").at("/node/value"), "x");
}
