//! Tests that a cluster which may have lost writes never reuses their revisions.

use std::fs;

use serde_json::{Value, json};

use super::backup::{backup_ok, restore_ok};
use crate::support::cluster::{Cluster, copy_dir};
use crate::support::wait::wait_for;

/// The v3 revision and the v2 index that a client has seen.
#[derive(Clone, Copy, Debug)]
struct Seen {
    revision: i64,
    index: u64,
}

fn number(value: &Value) -> i64 {
    value.as_str().and_then(|text| text.parse().ok()).expect("a number in a string")
}

/// Writes `count` times through each API.
fn write(cluster: &Cluster, member: usize, count: usize) -> Seen {
    let once = |_| {
        let put = wait_for("the write is acknowledged", || {
            let response = cluster.post_v3(member, "kv/put", &json!({"key": "aw=="}));
            (response.status == 200).then_some(response)
        });
        Seen {
            revision: number(&put.at("/header/revision")),
            index: cluster.put(member, "/k", "v").index(),
        }
    };
    Vec::from_iter((0..count).map(once)).pop().expect("there is a write")
}

/// Writes more than was lost, and resumes both watches of a client. Neither may continue silently.
fn assert_watches_are_canceled(cluster: &Cluster, member: usize, seen: Seen) -> Seen {
    let latest = write(cluster, member, 10);
    let create = json!({"create_request": {"key": "aw==", "start_revision": seen.revision + 1}});
    let url = cluster.url(member, "/v3/watch");
    let mut watch = cluster.client.post_watch(&url, &create.to_string()).expect("the watch starts");
    let response =
        std::iter::from_fn(|| watch.next_event()).find(|it| it["result"]["created"] != true);
    let response = response.expect("a response");
    assert_eq!(response["result"]["canceled"], true, "{response}");
    assert!(number(&response["result"]["compact_revision"]) > seen.revision, "{response}");
    let v2 = cluster.get(member, &format!("/v2/keys/k?wait=true&waitIndex={}", seen.index + 1));
    assert_eq!(v2.at("/errorCode"), 401, "{}", v2.body);
    latest
}

#[test]
fn each_restore_of_a_backup_lies_above_the_one_before() {
    let mut cluster = Cluster::started(1);
    write(&cluster, 0, 1);
    // The second backup is of a cluster that was just raised.
    for name in ["first", "second"] {
        let file = cluster.dir().join(name);
        backup_ok(&cluster, 0, &file);
        let mut seen = write(&cluster, 0, 3);
        for _ in 0..2 {
            cluster.kill(0);
            fs::remove_dir_all(cluster.data_dir(0)).expect("the directory exists");
            restore_ok(&cluster, 0, &file);
            cluster.start_and_await_all();
            seen = assert_watches_are_canceled(&cluster, 0, seen);
        }
    }
}

#[test]
fn forced_start_raises_the_revisions_once() {
    let mut cluster = Cluster::started(3);
    write(&cluster, 2, 1);
    cluster.terminate(2);
    let seen = write(&cluster, 0, 3);
    cluster.kill_all();
    cluster.start_with_args(2, &["-force-new-cluster"]);
    cluster.await_member(2);
    let raised = assert_watches_are_canceled(&cluster, 2, seen);

    for flags in [&[][..], &["-force-new-cluster"]] {
        cluster.kill(2);
        cluster.start_with_args(2, flags);
        cluster.await_member(2);
    }
    assert_eq!(write(&cluster, 2, 1).revision, raised.revision + 1, "no member was removed");
}

#[test]
#[ignore = "slow"]
fn newest_of_several_older_copies_raises_the_revisions() {
    let mut cluster = Cluster::started(3);
    write(&cluster, 0, 1);
    // Each copy is older than what the next one knows of that member.
    for member in 0..3 {
        cluster.terminate(member);
        copy_dir(&cluster.data_dir(member), &cluster.dir().join(format!("copy{member}")));
        cluster.start(member);
        cluster.await_member(member);
        cluster.await_converged("/k");
        let recorded = cluster.member_file(2, "peers");
        let before = fs::read(&recorded).expect("the member has met its peers");
        write(&cluster, member, 1);
        if member < 2 {
            wait_for("the last member records that start", || {
                fs::read(&recorded).ok().filter(|it| *it != before)
            });
        }
    }
    let seen = write(&cluster, 0, 3);
    cluster.kill_all();
    for member in 0..3 {
        fs::remove_dir_all(cluster.data_dir(member)).expect("the directory exists");
        copy_dir(&cluster.dir().join(format!("copy{member}")), &cluster.data_dir(member));
    }
    cluster.start_and_await_all();
    cluster.await_log(0, "the cluster continues with the newest log");
    assert_watches_are_canceled(&cluster, 0, seen);
}
