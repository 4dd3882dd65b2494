//! Tests that heavy requests are served, and cause no election, abort or expiry of a lease.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::process::Command;
use std::thread;
use std::time::Duration;

use quorate_core::api::v3::{RpcRequest, RpcResponse};
use quorate_core::proto::kv::{DeleteRangeRequest, Operation, PutRequest, RangeRequest};
use quorate_core::proto::lease::LeaseKeepAliveRequest;
use quorate_core::proto::watch::{WatchCreateRequest, WatchResponse};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::client_memory::{block_on, call_all, grant, prefix_range, put, txn, watch};
use crate::support::certificates::TestCa;
use crate::support::cluster::{Cluster, clean_command, with_ulimits};
use crate::support::grpc::{GrpcCall, GrpcClient};
use crate::support::kubernetes::{ApiServer, releases};
use crate::support::raw;
use crate::support::restart::assert_restart_keeps_data;
use crate::support::wait::wait_until;

/// The machine may be so busy that a request takes longer than the default timeout.
const PATIENT: &str = "-election-timeout=30000";

fn launch(mut cluster: Cluster, wrap: impl Fn(&Command) -> Command) -> Cluster {
    for member in 0..cluster.size() {
        let mut command = cluster.command(member);
        command.args(["-initial-cluster", &cluster.initial_cluster()]);
        cluster.start_with(member, wrap(&command));
    }
    cluster.await_ready();
    cluster
}

fn with_512_mib(command: &Command) -> Command {
    with_ulimits(command, &[format!("-d {}", 512 << 10)])
}

async fn connect(cluster: &Cluster, member: usize) -> GrpcClient {
    GrpcClient::connect(&cluster.url(member, ""), "").await.expect("the member accepts")
}

/// Writes `count` keys below `k`, with values of `len` bytes.
async fn fill(client: &GrpcClient, count: usize, len: usize) {
    let batch =
        |first| txn((first..first + 100).map(|key| Operation::Put(put(format!("k{key:07}"), len))));
    for first in (0..count).step_by(2000) {
        let batches = (first..count.min(first + 2000)).step_by(100).map(batch);
        assert_eq!(call_all(client, batches).await, [""; 0]);
    }
}

fn delete_all(prev_kv: bool) -> RpcRequest {
    RpcRequest::DeleteRange(DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv })
}

async fn watch_all(client: &GrpcClient, fragment: bool) -> GrpcCall {
    let RangeRequest { key, range_end, .. } = prefix_range(b'k');
    let create =
        WatchCreateRequest { key, range_end, prev_kv: true, fragment, ..Default::default() };
    let mut call = client.start(&watch(create)).await.expect("the stream opens");
    assert!(next_events(&mut call).await.created);
    call
}

async fn next_events(call: &mut GrpcCall) -> WatchResponse {
    match call.next().await {
        Ok(RpcResponse::Watch(response)) if !response.canceled => response,
        other => panic!("the watch has ended: {other:?}"),
    }
}

/// Reads the fragments of one WebSocket message.
fn read_message(socket: &mut impl std::io::Read) -> Value {
    let mut message = Vec::new();
    loop {
        let mut number = |len: usize| {
            let mut bytes = [0; 8];
            socket.read_exact(&mut bytes[8 - len..]).expect("a frame arrives");
            u64::from_be_bytes(bytes)
        };
        let flags = number(1);
        assert_eq!(flags & 0x0f, u64::from(message.is_empty()), "only the first fragment is text");
        let len = match number(1) {
            126 => number(2),
            127 => number(8),
            short => short,
        };
        socket.take(len).read_to_end(&mut message).expect("the frame is complete");
        if flags & 0x80 != 0 {
            return serde_json::from_slice(&message).expect("the message is JSON");
        }
    }
}

#[test]
#[ignore = "slow"]
fn deletion_beyond_the_budget_reaches_its_client_and_all_kinds_of_watchers() {
    const KEYS: usize = 3000;
    let mut cluster =
        Cluster::new(1).with_flags(&[PATIENT, "-max-client-memory-bytes=17000000"]).launch();
    let revision = block_on(async {
        let client = connect(&cluster, 0).await;
        fill(&client, KEYS, 2000).await;
        let (mut whole, mut split) =
            (watch_all(&client, false).await, watch_all(&client, true).await);
        let Ok(RpcResponse::DeleteRange(deleted)) = client.call(&delete_all(true)).await else {
            panic!("the deletion has failed")
        };
        assert_eq!((deleted.deleted, deleted.prev_kvs.len()), (KEYS as i64, KEYS));
        let mut events = Vec::new();
        while events.len() < KEYS {
            let fragment = next_events(&mut split).await;
            events.extend(fragment.events);
            assert_eq!(fragment.fragment, events.len() < KEYS);
        }
        assert!(next_events(&mut whole).await.events == events);
        assert!(events.into_iter().filter_map(|event| event.prev_kv).eq(deleted.prev_kvs));
        deleted.header.unwrap().revision
    });

    let create =
        json!({"key": "aw==", "range_end": "bA==", "prev_kv": true, "start_revision": revision});
    let create = json!({"create_request": create}).to_string();
    let open = |head: &str| {
        let mut socket = BufReader::new(raw::connect(&cluster.url(0, "")));
        socket.get_mut().write_all(head.as_bytes()).unwrap();
        while socket.read_line(&mut String::new()).unwrap() > 2 {}
        socket
    };
    let lines = open(&format!(
        "POST /v3/watch HTTP/1.0\r\nContent-Length: {}\r\n\r\n{create}",
        create.len()
    ));
    let line: Value = serde_json::from_str(&lines.lines().nth(1).unwrap().unwrap()).unwrap();
    assert_eq!(line["result"]["events"].as_array().map(Vec::len), Some(KEYS));
    let mut socket = open(
        "GET /v3/watch HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
         Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\r\n",
    );
    let frame = [&[0x81, 0x80 | create.len() as u8, 0, 0, 0, 0], create.as_bytes()].concat();
    socket.get_mut().write_all(&frame).unwrap();
    assert_eq!(read_message(&mut socket)["result"]["created"], true);
    assert!(read_message(&mut socket) == line);
    assert_restart_keeps_data(&mut cluster);
}

#[test]
#[ignore = "slow"]
fn writes_beyond_the_budget_wait_and_the_usage_names_their_client() {
    let mut cluster = launch(Cluster::new(1).with_flags(&[PATIENT]), with_512_mib);
    block_on(async {
        for connections in [1, 500] {
            let mut calls = JoinSet::new();
            let large = PutRequest { prev_kv: true, ..put("k", 300_000) };
            for _ in 0..connections {
                let client = connect(&cluster, 0).await;
                for _ in 0..500 / connections {
                    let (client, request) = (client.clone(), RpcRequest::Put(large.clone()));
                    calls.spawn(async move { client.call(&request).await.err() });
                }
            }
            assert_eq!(calls.join_all().await.into_iter().flatten().next(), None, "{connections}");
        }
    });
    let throttled = cluster.get(0, "/quorate/usage").at("/activity/clients/0/throttledRequests");
    assert!(throttled.as_f64() > Some(0.0), "{throttled}");
    assert_restart_keeps_data(&mut cluster);
}

#[test]
#[ignore = "slow"]
fn store_at_its_memory_limit_survives_the_deletion_of_all_keys() {
    let mut cluster = launch(Cluster::new(1).with_flags(&[PATIENT]), with_512_mib);
    block_on(async {
        let client = connect(&cluster, 0).await;
        // These are about the longest keys that a tombstone copies.
        let batch = |n| txn((n..n + 100).map(|key| Operation::Put(put(format!("k{key:0249}"), 0))));
        let mut keys = 0;
        let error = loop {
            match client.call(&batch(keys)).await {
                Ok(_) => keys += 100,
                Err(error) => break error,
            }
        };
        assert!(error.contains("database space exceeded") && keys > 300_000, "{keys}: {error}");
        for expected in [keys, 0] {
            let response = client.call(&delete_all(false)).await;
            assert!(
                matches!(&response, Ok(RpcResponse::DeleteRange(it)) if it.deleted == expected),
                "{response:?}"
            );
        }
    });
    assert_restart_keeps_data(&mut cluster);
}

#[test]
#[ignore = "needs Kubernetes, 11000 open files"]
fn member_with_512_mib_serves_idle_watchers_and_large_objects_of_kubernetes() {
    let files = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files }).unwrap();
    let mut cluster = launch(Cluster::new(1).with_flags(&[PATIENT]), with_512_mib);
    let release = releases().pop().expect("there is a release");
    let server =
        ApiServer::start(&release, &cluster, &TestCa::new("all"), Duration::from_secs(3600));
    let (client, url) = server.config_maps("kube-public");
    let create = |name: usize, len| {
        let object =
            json!({"metadata": {"name": format!("m{name}")}, "data": {"a": "x".repeat(len)}});
        client.post_json(&url, &object.to_string()).map(|response| response.status).ok()
    };
    wait_until("the namespace exists", || matches!(create(100, 1), Some(201 | 409)));
    block_on(async {
        let mut watchers = Vec::new();
        for _ in 0..5000 {
            watchers.push(watch_all(&connect(&cluster, 0).await, false).await);
        }
        thread::scope(|scope| {
            for name in 0..100 {
                scope.spawn(move || assert_eq!(create(name, 300_000), Some(201)));
            }
        });
        connect(&cluster, 0).await.call(&RpcRequest::Put(put("k", 1))).await.unwrap();
        for watcher in &mut watchers {
            assert_eq!(next_events(watcher).await.events.len(), 1);
        }
    });
    server.finish();
    assert_restart_keeps_data(&mut cluster);
}

/// Makes the `requests` at the leader of three members, which share one CPU and have 512 MiB each
/// unless there are millions of keys. The last request must delete all keys.
fn assert_undisturbed(keys: usize, len: usize, requests: &[RpcRequest]) {
    let mut cluster = launch(Cluster::new(3), |command| {
        let mut pinned = clean_command("taskset");
        pinned.args(["-c", "0"]).arg(command.get_program()).args(command.get_args());
        if keys < 1_000_000 { with_512_mib(&pinned) } else { pinned }
    });
    let elections = || cluster.metric(0, "etcd_server_leader_changes_seen_total");
    let (leader, before) = (cluster.leader(), elections());
    block_on(async {
        let client = connect(&cluster, leader).await;
        fill(&client, keys, len).await;
        let mut events = watch_all(&client, true).await;
        let holder = connect(&cluster, (leader + 1) % 3).await;
        holder.call(&grant(1, 3)).await.expect("the lease is granted");
        let renewals = async {
            loop {
                let renewed =
                    holder.call(&RpcRequest::LeaseKeepAlive(LeaseKeepAliveRequest { id: 1 })).await;
                assert!(
                    matches!(&renewed, Ok(RpcResponse::LeaseKeepAlive(it)) if it.ttl == 3),
                    "{renewed:?}"
                );
                tokio::time::sleep(Duration::from_millis(500)).await;
            }
        };
        let load = async {
            for request in requests {
                // A write that takes longer than its timeout is still applied.
                let error = client.call(request).await.err();
                assert!(error.as_ref().is_none_or(|it| it.contains("timed out")), "{error:?}");
            }
            let mut deleted = 0;
            while deleted < keys {
                deleted += next_events(&mut events).await.events.len();
            }
        };
        tokio::select! {
            () = renewals => {}
            () = load => {}
        }
    });
    assert_eq!(elections(), before);
    assert_restart_keeps_data(&mut cluster);
}

fn sort_by_value() -> Operation {
    Operation::Range(RangeRequest { limit: 1, sort_order: 1, sort_target: 4, ..prefix_range(b'k') })
}

#[test]
#[ignore = "needs several minutes"]
fn deleting_two_million_watched_keys_keeps_the_leader_and_the_leases() {
    let sorts = vec![sort_by_value(); 30];
    let write = txn(sorts.iter().cloned().chain([Operation::Put(put("x", 1))]));
    assert_undisturbed(2_000_000, 1, &[txn(sorts), write, delete_all(false)]);
}

#[test]
#[ignore = "needs several minutes"]
fn reading_four_times_the_memory_keeps_the_leader_and_the_leases() {
    let write = txn([sort_by_value(), Operation::Put(put("x", 1))]);
    assert_undisturbed(262_000, 8192, &[txn([sort_by_value()]), write, delete_all(false)]);
}
