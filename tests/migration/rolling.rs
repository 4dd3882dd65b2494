//! Tests a rolling migration from three etcd members to three Quorate members while clients write.
//!
//! `QUORATE_MIGRATION_KEYS` sets the number of keys at the start. For each kind of step, the test
//! prints the longest time without writes. `QUORATE_MIGRATION_GAPS=1` limits that to one election
//! timeout, or to three after a SIGKILL or if a leader left without a handover.

use std::path::Path;

use crate::support::client::WatchStream;
use crate::support::cluster::{Cluster, clean_command, name};
use crate::support::etcd;
use crate::support::membership;
use crate::support::rng::env_number;
use crate::support::wait::{wait_for, wait_until};
use crate::support::write_gaps::{GapCause, WriteGaps, WriteProbe};
use crate::support::writer::{ACKED_DIR, BackgroundWriter};
use serde_json::{Value, json};

/// The members of etcd at the beginning. Members 3, 4 and 5 take their places.
const ETCD_MEMBERS: [usize; 3] = [0, 1, 2];

fn etcd_cluster(etcd: &Path) -> Cluster {
    let mut cluster = Cluster::new(6).with_initial(&ETCD_MEMBERS).with_etcd(etcd, &ETCD_MEMBERS);
    for member in ETCD_MEMBERS {
        cluster.start(member);
    }
    cluster.await_ready();
    cluster
}

/// Writes plain keys, keys with a TTL, and in-order keys.
fn fill(cluster: &Cluster) {
    for key in 0..env_number("QUORATE_MIGRATION_KEYS").unwrap_or(200) {
        let member = usize::try_from(key % 3).expect("a small number");
        cluster.put(member, &format!("/dir{}/key{key}", key % 7), "value");
    }
    let url = cluster.url(0, "/v2/keys");
    for n in 0..20 {
        let queued = cluster.client.post(&format!("{url}/queue"), &format!("value={n}"));
        assert_eq!(queued.expect("the server responds").status, 201);
        let with_ttl = cluster.client.put(&format!("{url}/dated/{n}"), "value=late&ttl=80000");
        assert_eq!(with_ttl.expect("the server responds").status, 201);
    }
}

/// Lists all keys at a member, without the `ttl`, which counts down.
fn listing(cluster: &Cluster, member: usize) -> Value {
    let response = cluster.get_local(member, "/?recursive=true&sorted=true");
    let mut nodes = response.at("/node");
    strip_ttl(&mut nodes);
    nodes
}

fn strip_ttl(node: &mut Value) {
    let Some(fields) = node.as_object_mut() else { return };
    fields.remove("ttl");
    if let Some(Value::Array(children)) = fields.get_mut("nodes") {
        for child in children {
            strip_ttl(child);
        }
    }
}

/// Waits until these members list the same keys.
fn await_same(cluster: &Cluster, members: &[usize]) {
    wait_until("all members list the same keys", || {
        let first = listing(cluster, members[0]);
        members[1..].iter().all(|member| listing(cluster, *member) == first)
    });
}

/// Adds a member of Quorate through the API, starts it, and waits until it takes part.
fn add(cluster: &mut Cluster, via: usize, member: usize, members: &[usize]) {
    membership::add(cluster, via, member);
    membership::join(cluster, member, members);
    cluster.await_member(member);
}

/// The ID of a member, as text.
fn id_of(cluster: &Cluster, via: usize, member: usize) -> String {
    wait_for("the members are listed", || {
        let response = cluster.client.get(&cluster.url(via, "/v2/members")).ok()?;
        let listed = response.at("/members").as_array()?.clone();
        let found = listed.into_iter().find(|other| other["name"] == json!(name(member)))?;
        found["id"].as_str().map(str::to_owned)
    })
}

/// Removes a member through the API. If its process runs, it exits by itself.
fn remove(cluster: &mut Cluster, via: usize, member: usize) {
    let id = id_of(cluster, via, member);
    let url = cluster.url(via, &format!("/v2/members/{id}"));
    wait_until("the member is removed", || {
        let response = cluster.client.delete(&url);
        response.is_ok_and(|response| [204, 410].contains(&response.status))
    });
    if cluster.is_running(member) {
        cluster.process(member).wait();
        cluster.mark_exited(member);
    }
}

/// Moves leadership away from an etcd 3.4 member, which does not do that itself when it is removed.
fn move_leader(cluster: &Cluster, from: usize, to: usize) {
    let mut command = clean_command(etcd::client());
    command.env("ETCDCTL_API", "3").args(["--endpoints", &cluster.url(from, "")]);
    command.args(["move-leader", &id_of(cluster, from, to)]);
    let output = command.output().expect("etcdctl can be started");
    assert!(output.status.success(), "{output:?}");
    wait_until("the new member leads", || cluster.leader() == to);
}

/// The next event of a watch, without the `ttl`, which counts down.
fn next_event(watch: &mut WatchStream) -> Value {
    let mut event = watch.next_event().expect("an event");
    for node in ["node", "prevNode"] {
        if let Some(fields) = event.get_mut(node).and_then(Value::as_object_mut) {
            fields.remove("ttl");
        }
    }
    // In a cluster with etcd 2.3 members, the event of an expired directory lacks `dir`.
    if event["action"] == "expire" {
        event["node"].as_object_mut().expect("a node").remove("dir");
    }
    event
}

/// Makes changes of every kind, each through another member. Returns the number of their events.
fn emit_all_event_kinds(cluster: &Cluster, members: &[usize]) -> usize {
    let mut targets = members.iter().cycle();
    let mut send = |method: &str, path: &str, form: &str| {
        let url =
            cluster.url(*targets.next().expect("a cycle"), &format!("/v2/keys/watched{path}"));
        let response = match method {
            "PUT" => cluster.client.put(&url, form),
            "POST" => cluster.client.post(&url, form),
            _ => cluster.client.delete(&url),
        };
        let response = response.expect("the server responds");
        assert!(response.status < 300, "{method} {path} {form}: {response:?}");
    };
    let changes = [
        ("PUT", "/a", "value=1"),
        ("PUT", "/a", "value=2&prevValue=1"),
        ("PUT", "/a", "value=3&prevExist=true"),
        ("PUT", "/deep/down", "value=1"),
        ("POST", "/queue", "value=1"),
        ("POST", "/queue", "value=2"),
        ("PUT", "/dir", "dir=true"),
        ("PUT", "/dir/dated", "value=1&ttl=1"),
        ("PUT", "/brief", "dir=true&ttl=1"),
        ("PUT", "/brief/below", "value=1"),
        ("DELETE", "/a?prevValue=3", ""),
        ("DELETE", "/deep?recursive=true", ""),
    ];
    for (method, path, form) in changes {
        send(method, path, form);
    }
    // The two nodes with a TTL also cause an expire event each.
    changes.len() + 2
}

fn check_join(etcd: &Path) {
    let mut cluster = etcd_cluster(etcd);
    fill(&cluster);
    let members = [0, 1, 2, 3];
    add(&mut cluster, 0, 3, &members);
    await_same(&cluster, &members);
    let path = "/v2/keys/watched?wait=true&recursive=true&stream=true";
    let mut watches =
        members.map(|member| cluster.client.watch(&cluster.url(member, path)).expect("a watch"));
    let count = emit_all_event_kinds(&cluster, &members);
    for _ in 0..count {
        let events = watches.each_mut().map(next_event);
        assert!(events.iter().all(|event| *event == events[0]), "{events:#?}");
    }
    // Later watchers find the events in the history of each member.
    let index = cluster.put(3, "/watched/last", "1").at("/node/modifiedIndex");
    for member in members {
        let path = format!("/watched?wait=true&recursive=true&waitIndex={index}");
        assert_eq!(cluster.get_local(member, &path).at("/node/key"), "/watched/last");
    }
    await_same(&cluster, &members);
}

#[test]
#[ignore = "needs etcd 3.4"]
fn member_joins_etcd_3_4_with_the_same_keys_and_events() {
    let etcd = etcd::server();
    check_join(&etcd);
}

#[test]
#[ignore = "needs etcd 2.3"]
fn member_joins_etcd_2_3_with_the_same_keys_and_events() {
    let etcd = etcd::server_2_3();
    check_join(&etcd);
}

/// How the members of etcd leave.
#[derive(Clone, Copy, PartialEq)]
enum RemovalMode {
    /// They are removed after leadership was moved away.
    Planned,
    /// They are removed without a handover, even the leader.
    Unprepared,
    /// They are killed first.
    Killed,
}

fn migrate(etcd: &Path, mode: RemovalMode) {
    let mut cluster = etcd_cluster(etcd);
    fill(&cluster);
    let writer = BackgroundWriter::start(&cluster.client_urls());
    let probe = WriteProbe::start(cluster.client_urls());
    let mut gaps = WriteGaps::default();
    let mut members: Vec<usize> = ETCD_MEMBERS.to_vec();
    probe.take_longest_gap();
    for (old, new) in [(0, 3), (1, 4), (2, 5)] {
        members.push(new);
        add(&mut cluster, old, new, &members.clone());
        gaps.record(GapCause::Planned, "addition", probe.take_longest_gap());
        match mode {
            RemovalMode::Planned if cluster.leader() == old => {
                move_leader(&cluster, old, new);
                gaps.record(GapCause::Planned, "hand-over", probe.take_longest_gap());
            }
            RemovalMode::Killed => {
                cluster.kill(old);
                cluster.put(new, "/killed", "one");
                gaps.record(GapCause::Sigkill, "SIGKILL", probe.take_longest_gap());
            }
            RemovalMode::Planned | RemovalMode::Unprepared => {}
        }
        remove(&mut cluster, new, old);
        cluster.put(new, "/removed", "one");
        let unprepared = mode == RemovalMode::Unprepared;
        let cause = if unprepared { GapCause::NoHandover } else { GapCause::Planned };
        gaps.record(cause, "removal", probe.take_longest_gap());
        members.retain(|member| *member != old);
    }
    cluster.put(3, "/last", "1");
    probe.stop();
    let acknowledged = writer.stop();
    gaps.print();
    println!("{} writes were acknowledged", acknowledged.len());
    await_same(&cluster, &members);
    assert!(acknowledged.len() > 50, "{}", acknowledged.len());
    let listed = cluster.get_local(3, &format!("{ACKED_DIR}?recursive=true"));
    acknowledged.assert_stored(&listed);
    assert_migrated(&mut cluster, &members);
    if env_number("QUORATE_MIGRATION_GAPS").is_some_and(|enforce| enforce > 0) {
        gaps.assert_within_limits();
    }
}

/// Checks that the cluster has Quorate's version, and keeps its keys across a restart.
fn assert_migrated(cluster: &mut Cluster, members: &[usize]) {
    wait_until("the cluster reports Quorate's version", || {
        members.iter().all(|member| {
            let response = cluster.client.get(&format!("{}/version", cluster.peer_url(*member)));
            response.is_ok_and(|response| {
                response.body == r#"{"etcdserver":"3.4.45","etcdcluster":"3.4.0"}"#
            })
        })
    });
    let before = listing(cluster, members[0]);
    for member in members {
        assert_eq!(cluster.terminate(*member).code(), Some(0));
    }
    for member in members {
        cluster.start(*member);
    }
    cluster.await_ready();
    await_same(cluster, members);
    assert_eq!(listing(cluster, members[0]), before);
}

#[test]
#[ignore = "needs etcd 3.4"]
fn rolling_migration_from_etcd_3_4_loses_no_writes() {
    let etcd = etcd::server();
    migrate(&etcd, RemovalMode::Planned);
}

#[test]
#[ignore = "needs etcd 3.4"]
fn rolling_migration_of_killed_members_loses_no_writes() {
    let etcd = etcd::server();
    migrate(&etcd, RemovalMode::Killed);
}

#[test]
#[ignore = "needs etcd 2.3, etcd 3.4"]
fn rolling_migration_from_etcd_2_3_loses_no_writes() {
    let etcd = etcd::server_2_3();
    migrate(&etcd, RemovalMode::Unprepared);
}
