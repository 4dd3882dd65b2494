//! Tests that no client can exhaust a member's memory, and that large legitimate loads are served.

use std::io::{Read as _, Write as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::api::v3::{RpcMethod, RpcRequest, RpcResponse};
use quorate_core::proto::auth::AuthenticateRequest;
use quorate_core::proto::kv::{
    CompactionRequest, DeleteRangeRequest, Operation, PutRequest, RangeRequest, RequestOp,
    TxnRequest,
};
use quorate_core::proto::lease::{LeaseGrantRequest, LeaseKeepAliveRequest};
use quorate_core::proto::watch::{WatchCreateRequest, WatchRequest, WatchRequestUnion};
use serde_json::json;
use tokio::task::JoinSet;

use crate::security::v3_users::{enable_auth, log_in};
use crate::support::binary;
use crate::support::cluster::{Cluster, clean_command, with_ulimits};
use crate::support::grpc::{GrpcCall, GrpcClient, frame};
use crate::support::raw;
use crate::support::restart::assert_restart_keeps_data;
use crate::support::wait::wait_until;

const MB: usize = 1_000_000;
const NO_SPACE: &str = "8 etcdserver: mvcc: database space exceeded";

pub(crate) fn block_on<T>(test: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_all().build().expect("a runtime").block_on(test)
}

/// Starts a cluster whose only member has 1 GiB of heap.
fn member_with_1_gib(flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::new(1).with_flags(flags);
    let mut command = cluster.command(0);
    command.args(["-initial-cluster", &cluster.initial_cluster()]);
    cluster.start_with(0, with_ulimits(&command, &[format!("-d {}", 1 << 20)]));
    cluster.await_ready();
    cluster
}

fn metric(cluster: &Cluster, name: &str) -> usize {
    let text = raw::send(&cluster.url(0, ""), b"GET /metrics HTTP/1.0\r\n\r\n");
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.and_then(|value| value.parse().ok()).unwrap_or_else(|| panic!("no {name}: {text}"))
}

pub(crate) fn put(key: impl Into<Bytes>, len: usize) -> PutRequest {
    PutRequest { key: key.into(), value: vec![b'x'; len].into(), ..PutRequest::default() }
}

/// All keys that begin with this letter.
pub(crate) fn prefix_range(letter: u8) -> RangeRequest {
    let key = vec![letter].into();
    let range_end = vec![letter + 1].into();
    RangeRequest { key, range_end, ..RangeRequest::default() }
}

pub(crate) fn txn(operations: impl IntoIterator<Item = Operation>) -> RpcRequest {
    let success = operations.into_iter().map(|op| RequestOp { request: Some(op) }).collect();
    RpcRequest::Txn(TxnRequest { success, ..TxnRequest::default() })
}

pub(crate) fn watch(create: WatchCreateRequest) -> RpcRequest {
    RpcRequest::Watch(WatchRequest {
        request_union: Some(WatchRequestUnion::CreateRequest(create)),
    })
}

pub(crate) fn grant(id: i64, ttl: i64) -> RpcRequest {
    RpcRequest::LeaseGrant(LeaseGrantRequest { ttl, id })
}

/// Makes all calls, 256 at a time. Returns the errors.
pub(super) async fn call_all(
    client: &GrpcClient,
    requests: impl Iterator<Item = RpcRequest>,
) -> Vec<String> {
    let mut calls = JoinSet::new();
    let mut errors = Vec::new();
    for request in requests {
        let client = client.clone();
        calls.spawn(async move { client.call(&request).await.err() });
        if calls.len() >= 256 {
            errors.extend(calls.join_next().await.and_then(|result| result.expect("no panic")));
        }
    }
    errors.extend(calls.join_all().await.into_iter().flatten());
    errors
}

/// Writes 100,000 small keys below `s`, and 40 values of 1 MB below `b`.
async fn fill(client: &GrpcClient) {
    let batch = |batch| txn((0..100).map(|key| Operation::Put(put(format!("s/{batch}/{key}"), 1))));
    assert_eq!(call_all(client, (0..1000).map(batch)).await, [""; 0]);
    overwrite_large_values(client).await;
}

/// Returns the last revision.
async fn overwrite_large_values(client: &GrpcClient) -> i64 {
    let mut revision = 0;
    for key in 0..40 {
        // The misbehaving clients may have left no memory for a large request.
        if let Ok(RpcResponse::Put(put)) =
            client.call(&RpcRequest::Put(put(format!("b/{key}"), MB))).await
        {
            revision = put.header.unwrap_or_default().revision;
        }
    }
    revision
}

/// Runs one kind of misbehaving client. Returns the calls that it leaves open.
async fn misbehave(kind: usize, client: GrpcClient) -> Result<Vec<GrpcCall>, String> {
    let mut open = Vec::new();
    let read = |letter| Operation::Range(prefix_range(letter));
    match kind {
        // Huge transactions, and readers that stall.
        0 => {
            let sorted = RangeRequest { sort_order: 2, ..prefix_range(b's') };
            for request in [
                txn([Operation::Put(put("x", 1))].into_iter().chain(vec![read(b's'); 127])),
                txn(vec![read(b's'); 128]),
                txn([Operation::Put(put("x", 1)), read(b'b')]),
                txn([read(b'b')]),
                RpcRequest::Range(sorted),
                RpcRequest::Range(prefix_range(b'b')),
                RpcRequest::RangeStream(prefix_range(b'b')),
            ] {
                for _ in 0..3 {
                    let mut call = client.start(&request).await?;
                    drop(tokio::time::timeout(Duration::from_secs(1), call.head()).await);
                    open.push(call);
                }
            }
        }
        // Unfinished requests.
        1 => {
            let unfinished = frame(&vec![0; 2 * MB]).slice(..2 * MB - 1000);
            for _ in 0..200 {
                open.push(client.open(RpcMethod::Put).await?);
                let end_of_stream = false;
                open.last_mut()
                    .expect("it was added")
                    .send_bytes(unfinished.clone(), end_of_stream);
            }
        }
        // A million empty operations.
        2 => {
            let empty = frame(&[0x12, 0].repeat(MB));
            for _ in 0..5 {
                let mut call = client.open(RpcMethod::Txn).await?;
                let end_of_stream = true;
                call.send_bytes(empty.clone(), end_of_stream);
                call.next().await.expect_err("the transaction has too many operations");
            }
        }
        // Streams.
        3 => {
            for _ in 0..8000 {
                open.push(client.open(RpcMethod::Watch).await?);
            }
        }
        // Watches with long keys, and watches whose events are not read.
        4 => {
            let mut long = client.open(RpcMethod::Watch).await?;
            let create = WatchCreateRequest { key: vec![b'k'; MB].into(), ..Default::default() };
            let create = frame(&watch(create).encode());
            for _ in 0..200 {
                let end_of_stream = false;
                long.send_bytes(create.clone(), end_of_stream);
            }
            open.push(long);
            let RangeRequest { key, range_end, .. } = prefix_range(b'b');
            let events =
                watch(WatchCreateRequest { key, range_end, prev_kv: true, ..Default::default() });
            for _ in 0..200 {
                open.push(client.start(&events).await?);
            }
        }
        5 => drop(call_all(&client, (0..20).map(|_| RpcRequest::HashKv(Default::default()))).await),
        6 => drop(call_all(&client, (0..5000).map(|_| grant(0, 9_000_000_000))).await),
        _ => {
            let name = "u1".into();
            let password = "u1".into();
            let login = RpcRequest::Authenticate(AuthenticateRequest { name, password });
            call_all(&client, std::iter::repeat_n(login, 2000)).await;
        }
    }
    Ok(open)
}

/// Writes and reads until `done` is set. Returns the number of rounds.
async fn run_healthy_client(client: GrpcClient, done: Arc<AtomicBool>) -> usize {
    let mut rounds = 0;
    while !done.load(Ordering::Relaxed) {
        rounds += 1;
        client.call(&RpcRequest::Put(put("k", rounds % 1000))).await.expect("the write is served");
        let read = RpcRequest::Range(RangeRequest { key: "k".into(), ..RangeRequest::default() });
        let read = client.call(&read).await.expect("the read is served");
        assert!(
            matches!(read, RpcResponse::Range(read) if read.kvs[0].value.len() == rounds % 1000)
        );
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    rounds
}

#[test]
#[ignore = "slow"]
fn member_with_1_gib_serves_a_healthy_client_among_misbehaving_ones() {
    // The client shares its CPUs with the member, and must not time out.
    let mut cluster = member_with_1_gib(&["-bcrypt-cost", "4", "-election-timeout", "20000"]);
    let url = cluster.url(0, "");
    block_on(async { fill(&GrpcClient::connect(&url, "").await.unwrap()).await });
    enable_auth(&cluster);
    let root = log_in(&cluster, 0, "root");
    let user = log_in(&cluster, 0, "u0");

    let stalled_json: Vec<_> = (0..10)
        .map(|_| {
            let mut connection = raw::connect(&url);
            let body = r#"{"key":"Yg==","range_end":"Yw=="}"#;
            let head = format!("POST /v3/kv/range HTTP/1.0\r\nAuthorization: {root}\r\n");
            write!(connection, "{head}Content-Length: {}\r\n\r\n{body}", body.len()).unwrap();
            connection
        })
        .collect();
    let done = Arc::new(AtomicBool::new(false));
    let healthy_url = url.clone();
    let is_done = Arc::clone(&done);
    let healthy = std::thread::spawn(move || {
        block_on(async {
            run_healthy_client(GrpcClient::connect(&healthy_url, &user).await.unwrap(), is_done)
                .await
        })
    });
    block_on(async {
        let mut misbehaving = JoinSet::new();
        for (kind, token) in
            (0..8).flat_map(|kind| [&root, &root, &root, ""].map(|token| (kind, token)))
        {
            let url = url.clone();
            let token = token.to_owned();
            misbehaving.spawn(async move {
                misbehave(kind, GrpcClient::connect(&url, &token).await?).await
            });
        }
        let writer = GrpcClient::connect(&url, &root).await.unwrap();
        let churn = async {
            for _ in 0..3 {
                let revision = overwrite_large_values(&writer).await;
                drop(
                    writer
                        .call(&RpcRequest::Compact(CompactionRequest { revision, physical: false }))
                        .await,
                );
            }
        };
        churn.await;
        let left_open = misbehaving.join_all().await;
        assert!(left_open.iter().flatten().map(Vec::len).sum::<usize>() > 20_000);
        overwrite_large_values(&writer).await;
    });
    done.store(true, Ordering::Relaxed);
    assert!(healthy.join().expect("no request has failed") > 10);
    assert!(metric(&cluster, "quorate_client_memory_refusals_total") > 100);

    drop(stalled_json);
    wait_until("the memory is returned", || metric(&cluster, "quorate_client_memory_bytes") < MB);
    assert_restart_keeps_data(&mut cluster);
}

#[test]
#[ignore = "slow"]
fn member_with_1_gib_holds_200_000_watches_and_renews_100_000_leases() {
    let mut cluster = member_with_1_gib(&[]);
    block_on(async {
        let url = cluster.url(0, "");
        let mut streams = Vec::new();
        for stream in 0..4 {
            let mut call =
                GrpcClient::connect(&url, "").await.unwrap().open(RpcMethod::Watch).await.unwrap();
            for key in (0..50_000).map(|key| format!("/service/{stream}/{key}")) {
                call.send(&watch(WatchCreateRequest { key: key.into(), ..Default::default() }));
            }
            for _ in 0..50_000 {
                let created = call.next().await.unwrap();
                assert!(
                    matches!(&created, RpcResponse::Watch(watch) if !watch.canceled),
                    "{created:?}"
                );
            }
            streams.push(call);
        }
        let client = GrpcClient::connect(&url, "").await.unwrap();
        assert_eq!(call_all(&client, (1..=100_000).map(|id| grant(id, 600))).await, [""; 0]);

        // Go's client sends all renewals that are due at once.
        let mut renewals = client.open(RpcMethod::LeaseKeepAlive).await.unwrap();
        for id in 1..=100_000 {
            renewals.send(&RpcRequest::LeaseKeepAlive(LeaseKeepAliveRequest { id }));
        }
        for id in 1..=100_000 {
            let RpcResponse::LeaseKeepAlive(renewed) = renewals.next().await.unwrap() else {
                panic!()
            };
            assert_eq!((renewed.id, renewed.ttl), (id, 600));
        }

        client.call(&RpcRequest::Put(put("/service/3/49999", 1))).await.unwrap();
        let event = streams[3].next().await.unwrap();
        assert!(matches!(event, RpcResponse::Watch(watch) if watch.watch_id == 49_999));
    });
    assert_restart_keeps_data(&mut cluster);
    let leases = cluster.post_v3(0, "lease/leases", &json!({})).ok().at("/leases");
    assert_eq!(leases.as_array().map(Vec::len), Some(100_000));
}

#[test]
#[ignore = "slow"]
fn member_with_1_gib_holds_200_000_watches_of_one_stream() {
    let mut cluster = member_with_1_gib(&[]);
    block_on(async {
        let client = GrpcClient::connect(&cluster.url(0, ""), "").await.unwrap();
        let mut call = client.open(RpcMethod::Watch).await.unwrap();
        let before = cluster.process(0).heap_bytes();
        for batch in 0..200 {
            for key in (0..1000).map(|key| format!("{batch:016}{key:016}")) {
                call.send(&watch(WatchCreateRequest { key: key.into(), ..Default::default() }));
            }
            for _ in 0..1000 {
                let created = call.next().await.unwrap();
                assert!(
                    matches!(&created, RpcResponse::Watch(watch) if !watch.canceled),
                    "batch {batch}: {created:?}"
                );
            }
        }
        let growth = cluster.process(0).heap_bytes() - before;
        let counted = metric(&cluster, "quorate_client_memory_bytes");
        assert!(growth <= counted, "the watches count {counted} bytes, but take {growth}");
    });
    assert_restart_keeps_data(&mut cluster);
}

#[test]
#[ignore = "slow"]
fn responses_beyond_the_budget_are_served() {
    let mut cluster = member_with_1_gib(&["-max-client-memory-bytes", "20000000"]);
    block_on(async {
        let client = GrpcClient::connect(&cluster.url(0, ""), "").await.unwrap();
        overwrite_large_values(&client).await;
        let RangeRequest { key, range_end, .. } = prefix_range(b'b');
        for request in [
            RpcRequest::Range(prefix_range(b'b')),
            RpcRequest::Range(RangeRequest { sort_order: 2, ..prefix_range(b'b') }),
            RpcRequest::Range(RangeRequest { sort_target: 3, ..prefix_range(b'b') }),
            txn([Operation::Put(put("b/new", 1)), Operation::Range(prefix_range(b'b'))]),
            txn([Operation::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv: true })]),
        ] {
            assert_eq!(client.call(&request).await.unwrap().encoded_len() / MB, 40, "{request:?}");
        }
        assert_eq!(metric(&cluster, "quorate_client_memory_refusals_total"), 0);
    });
    assert_restart_keeps_data(&mut cluster);
}

#[test]
#[ignore = "slow"]
fn sort_beyond_the_budget_is_refused_and_says_whether_its_write_was_applied() {
    let mut cluster =
        member_with_1_gib(&["-max-client-memory-bytes", "17000000", "-election-timeout", "30000"]);
    block_on(async {
        let client = GrpcClient::connect(&cluster.url(0, ""), "").await.unwrap();
        let batch = |at| txn((0..100).map(|key| Operation::Put(put(format!("s/{at}/{key}"), 1))));
        assert_eq!(call_all(&client, (0..90).map(batch)).await, [""; 0]);
        let sorted = Operation::Range(RangeRequest { sort_target: 3, ..prefix_range(b's') });
        let write = txn(vec![sorted; 127].into_iter().chain([Operation::Put(put("x", 1))]));
        let error = client.call(&write).await.map(drop).unwrap_err();
        assert!(error.starts_with("8 etcdserver: the write was applied"), "{error}");
        assert!(error.contains("-max-client-memory-bytes"), "{error}");
    });
    assert_restart_keeps_data(&mut cluster);
}

#[test]
#[ignore = "slow"]
fn watches_beyond_the_budget_are_canceled_and_their_stream_continues() {
    let mut cluster = member_with_1_gib(&["-max-client-memory-bytes", "17000000"]);
    block_on(async {
        let client = GrpcClient::connect(&cluster.url(0, ""), "").await.unwrap();
        let mut call = client.open(RpcMethod::Watch).await.unwrap();
        for key in (0..10_000).map(|key| format!("{key:0300}")) {
            call.send(&watch(WatchCreateRequest { key: key.into(), ..Default::default() }));
        }
        let mut canceled = 0;
        for _ in 0..10_000 {
            let response = call.next().await.expect("the stream continues");
            canceled += usize::from(matches!(response, RpcResponse::Watch(it) if it.canceled));
        }
        assert!((1000..5000).contains(&canceled), "{canceled}");
    });
    assert_restart_keeps_data(&mut cluster);
}

#[test]
fn stalled_reader_is_dropped_when_its_version_is_compacted() {
    let mut cluster =
        member_with_1_gib(&["-max-client-memory-bytes", "20000000", "-send-timeout", "0"]);
    block_on(async {
        let client = GrpcClient::connect(&cluster.url(0, ""), "").await.unwrap();
        // Long keys stay on the heap, whereas long values move to segment files.
        let long_key = |key| RpcRequest::Put(put(format!("b/{key}{}", "x".repeat(MB)), 0));
        for key in 0..20 {
            client.call(&long_key(key)).await.unwrap();
        }
        let mut stalled = client.start(&RpcRequest::Range(prefix_range(b'b'))).await.unwrap();
        stalled.head().await.unwrap();
        let RangeRequest { key, range_end, .. } = prefix_range(b'b');
        let delete = DeleteRangeRequest { key, range_end, prev_kv: false };
        client.call(&RpcRequest::DeleteRange(delete)).await.unwrap();
        let Ok(RpcResponse::Put(last)) = client.call(&RpcRequest::Put(put("a", 1))).await else {
            panic!()
        };
        let revision = last.header.unwrap().revision;
        client
            .call(&RpcRequest::Compact(CompactionRequest { revision, physical: false }))
            .await
            .unwrap();
        wait_until("the reader is dropped", || {
            // Readers learn that the compaction has freed their version only at the next write.
            cluster.put(0, "/tick", "");
            metric(&cluster, "quorate_client_memory_refusals_total") > 0
                && metric(&cluster, "quorate_client_memory_bytes") < MB / 2
        });
        stalled.next().await.expect_err("the response is cut off");
    });
    assert_restart_keeps_data(&mut cluster);
}

#[test]
#[ignore = "slow"]
fn leases_count_towards_the_quota() {
    let mut cluster = member_with_1_gib(&["-quota-backend-bytes", "300000"]);
    let errors = block_on(async {
        let client = GrpcClient::connect(&cluster.url(0, ""), "").await.unwrap();
        call_all(&client, (1..=3000).map(|id| grant(id, 600))).await
    });
    assert!((1000..2500).contains(&errors.len()) && errors[0] == NO_SPACE, "{:?}", errors.first());
    assert_restart_keeps_data(&mut cluster);
}

#[test]
fn in_flight_ignore_value_puts_count_towards_the_quota() {
    let mut cluster = member_with_1_gib(&["-quota-backend-bytes", "10000000"]);
    let errors = block_on(async {
        let client = GrpcClient::connect(&cluster.url(0, ""), "").await.unwrap();
        client.call(&RpcRequest::Put(put("a", MB))).await.unwrap();
        let reput = RpcRequest::Put(PutRequest { ignore_value: true, ..put("a", 0) });
        call_all(&client, std::iter::repeat_n(reput, 200)).await
    });
    assert!(errors.len() >= 190 && errors[0] == NO_SPACE, "{} {:?}", errors.len(), errors.first());
    assert_restart_keeps_data(&mut cluster);
}

#[test]
fn v2_listing_over_the_memory_budget_is_refused() {
    let mut cluster = member_with_1_gib(&["-max-client-memory-bytes", "20000000"]);
    for key in 0..6 {
        cluster.put(0, &format!("/dir/{key}"), &"x".repeat(MB)).ok();
    }
    for query in ["", "?quorum=true"] {
        let refused = cluster.client.get(&cluster.url(0, &format!("/v2/keys/dir{query}"))).unwrap();
        assert_eq!(refused.status, 429, "{query}");
    }
    cluster.get_local(0, "/dir/0").ok();
    assert_restart_keeps_data(&mut cluster);
    cluster.get_local(0, "/dir/5").ok();
}

#[test]
#[ignore = "slow"]
fn v2_history_and_stalled_v2_watches_keep_few_large_values() {
    let flags = ["-max-client-memory-bytes", "40000000", "-send-timeout", "0"];
    let mut cluster = member_with_1_gib(&flags);
    let mut stalled = raw::connect(&cluster.url(0, ""));
    stalled.write_all(b"GET /v2/keys/a?wait=true&stream=true HTTP/1.1\r\nHost: a\r\n\r\n").unwrap();
    let watchers = |cluster: &Cluster| {
        cluster.client.get(&cluster.url(0, "/v2/stats/store")).unwrap().at("/watchers")
    };
    wait_until("the watch is open", || watchers(&cluster) == 1);
    let value = "x".repeat(MB);
    let indexes: Vec<_> = (0..40).map(|_| cluster.put(0, "/a", &value).index()).collect();
    wait_until("the watch is cut off", || watchers(&cluster) == 0);

    for _ in 0..2 {
        let since = |index| cluster.get_local(0, &format!("/a?wait=true&waitIndex={index}"));
        assert_eq!(since(indexes[0]).at("/errorCode"), 401);
        assert_eq!(since(indexes[10]).at("/node/modifiedIndex"), indexes[10]);
        assert_restart_keeps_data(&mut cluster);
    }
}

#[test]
#[ignore = "slow"]
fn stalled_polls_of_past_v2_events_share_their_values() {
    let mut cluster = member_with_1_gib(&["-max-client-memory-bytes", "80000000"]);
    // JSON takes six bytes for each of these characters.
    let indexes = ["/a", "/b"].map(|key| cluster.put(0, key, &"<".repeat(2 * MB)).index());
    let before = cluster.process(0).heap_bytes();
    let polls = Vec::from_iter(indexes.iter().cycle().take(30).map(|index| {
        let mut poll = raw::connect(&cluster.url(0, ""));
        let query = format!("wait=true&recursive=true&waitIndex={index}");
        write!(poll, "GET /v2/keys?{query} HTTP/1.0\r\n\r\n").unwrap();
        // This is more than the head, so the member has begun to render the event.
        poll.read_exact(&mut [0; 1000]).unwrap();
        poll
    }));
    let growth = cluster.process(0).heap_bytes().saturating_sub(before);
    assert!(growth < 40 * MB, "the polls take {growth} bytes");
    cluster.put(0, "/c", "1").ok();
    for poll in polls {
        assert_eq!(raw::read_to_end(poll).len().div_ceil(MB), 12);
    }
}

/// Earlier releases built the transaction's response at each WAL replay. They ran out of memory,
/// and so could never start again.
#[test]
#[ignore = "slow"]
fn log_with_a_huge_transaction_is_replayed_in_little_memory() {
    let mut cluster = Cluster::new(1).with_flags(&["-snapshot-count", "1000000"]);
    let command = |cluster: &Cluster| {
        let mut command = cluster.command(0);
        command.args(["-initial-cluster", &cluster.initial_cluster()]);
        command
    };
    let mut unlimited = command(&cluster);
    unlimited.env("ETCD_MAX_CLIENT_MEMORY_BYTES", "8000000000");
    cluster.start_with(0, unlimited);
    cluster.await_ready();
    block_on(async {
        let client = GrpcClient::connect(&cluster.url(0, ""), "").await.unwrap();
        let batch =
            |batch| txn((0..100).map(|key| Operation::Put(put(format!("s/{batch}/{key}"), 1))));
        assert_eq!(call_all(&client, (0..250).map(batch)).await, [""; 0]);
        let reads = vec![Operation::Range(prefix_range(b's')); 127];
        let mut huge = client
            .start(&txn(reads.into_iter().chain([Operation::Put(put("x", 1))])))
            .await
            .unwrap();
        // On a busy machine, the request times out but is still applied.
        drop(huge.head().await);
    });
    cluster.kill(0);
    cluster.start_with(0, with_ulimits(&command(&cluster), &[format!("-d {}", 320 << 10)]));
    cluster.await_ready();
    let read = block_on(async {
        GrpcClient::connect(&cluster.url(0, ""), "")
            .await?
            .call(&RpcRequest::Range(prefix_range(b'x')))
            .await
    });
    assert!(matches!(read, Ok(RpcResponse::Range(read)) if read.count == 1));
}

/// `isolation::reading_four_times_the_memory` shows the effect, but takes minutes.
#[test]
fn allocator_unmaps_free_pages_only_under_a_small_ulimit() {
    for (limit, retains) in [("-d 2097152", false), ("-v 1000000", false), ("-d 2097153", true)] {
        let mut command = with_ulimits(clean_command(binary()).arg("-version"), &[limit.into()]);
        let output = command.env("_RJEM_MALLOC_CONF", "stats_print:true").output();
        let statistics = String::from_utf8(output.expect("the binary runs").stderr).unwrap();
        assert!(
            statistics.contains(&format!("opt.retain: {retains}")),
            "ulimit {limit}: {statistics}"
        );
    }
}
