//! Checks that a member leaks nothing during an hour of ordinary life.
//!
//! The load has the shape of Kubernetes', and is paced, so the test can run beside other work.
//! `QUORATE_LIFE_SECONDS` sets the duration. The members need some minutes to reach their level.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use quorate_core::api::v3::{RpcRequest, RpcResponse};
use quorate_core::proto::kv::{
    Compare, CompareTarget, DeleteRangeRequest, Operand, Operation, PutRequest, RangeRequest,
    RequestOp, TxnRequest,
};
use quorate_core::proto::watch::WatchCreateRequest;

use crate::network::client_memory::{block_on, grant, prefix_range, put, watch};
use crate::support::background::Background;
use crate::support::cluster::Cluster;
use crate::support::dataset::{assert_equal_hashes, compact};
use crate::support::grpc::GrpcClient;
use crate::support::restart::assert_restart_keeps_data;
use crate::support::undo::{self, await_stored, follow, run};
use crate::support::wait::WAIT_TIMEOUT;

const ROUNDS: u32 = 120;
/// A backup is taken, and one of the other two members restarts, once in this many rounds.
const RESTART_ROUNDS: u32 = 6;
const OBSERVED: usize = 0;
const OBJECTS: usize = 2000;
const SESSION_UPDATES: usize = 50;

/// What is measured, and by how much it may rise besides a tenth. Checkpoints make all but the
/// series swing, and the first error of a kind adds series.
const MEASURES: [(&str, usize); 4] =
    [("heap bytes", 2 << 20), ("descriptors", 4), ("files", 4), ("metric series", 0)];

#[test]
#[ignore = "needs several minutes"]
fn heap_descriptors_files_and_series_stay_level() {
    let seconds =
        std::env::var("QUORATE_LIFE_SECONDS").map_or(3600, |it| it.parse().expect("a number"));
    let mut cluster = Cluster::started(3);
    let _follower = follow(&cluster, "-keep-for 10m");
    let clients: Vec<_> = cluster.client_urls().into_iter().map(start_clients).collect();
    let (started, mut samples) = (Instant::now(), Vec::new());
    for round in 1..=ROUNDS {
        let revision = undo::put(&cluster, "compact_rev_key", "");
        let end = Duration::from_secs(seconds) * round / ROUNDS;
        std::thread::sleep(end.saturating_sub(started.elapsed()));
        compact(&cluster.url(OBSERVED, ""), revision);
        samples.push(measure(&mut cluster));
        if round % RESTART_ROUNDS == 0 {
            run(&cluster, "backup -to-dir scheduled -keep 2", 0);
            let member = 1 + (round / RESTART_ROUNDS % 2) as usize;
            assert!(cluster.terminate(member).success());
            cluster.start_and_await_all();
        }
    }
    let sessions: Vec<usize> = clients.into_iter().map(Background::stop).collect();
    println!("completed sessions: {sessions:?}");
    assert!(!sessions.contains(&0));
    await_stored(&cluster);
    assert_equal_hashes(&cluster);

    let mut risen = Vec::new();
    for (at, (name, slack)) in MEASURES.into_iter().enumerate() {
        let mean = |part: &[[usize; 4]]| part.iter().map(|it| it[at]).sum::<usize>() / part.len();
        let quarters: Vec<usize> = samples.chunks(samples.len() / 4).map(mean).collect();
        println!("{name} by quarter: {quarters:?}");
        risen.extend((quarters[3] > quarters[2] + quarters[2] / 10 + slack).then_some(name));
    }
    assert!(risen.is_empty(), "{risen:?} rose in the second half");
    assert_restart_keeps_data(&mut cluster);
}

fn measure(cluster: &mut Cluster) -> [usize; 4] {
    let metrics = cluster.get(OBSERVED, "/metrics").ok().body;
    let series = metrics.lines().filter(|line| !line.starts_with('#')).count();
    let files = count_files(&cluster.data_dir(OBSERVED));
    let process = cluster.process(OBSERVED);
    let descriptors = fs::read_dir(format!("/proc/{}/fd", process.id())).expect("it runs").count();
    [process.heap_bytes(), descriptors, files, series]
}

fn count_files(path: &Path) -> usize {
    fs::read_dir(path)
        .map_or(1, |entries| entries.flatten().map(|it| count_files(&it.path())).sum())
}

/// Runs one client after another against a member. The result is how many had no error.
fn start_clients(url: String) -> Background<usize> {
    Background::start(move |stop| {
        let numbers = (0..).take_while(|_| stop.pause(Duration::from_millis(100)));
        let results = numbers.map(|number| {
            block_on(async { tokio::time::timeout(WAIT_TIMEOUT, session(&url, number)).await })
        });
        results.filter(|result| result.as_ref().expect("no call hangs").is_ok()).count()
    })
}

/// Lists, watches, updates objects and writes events. Then hangs up, and leaves its watch and lease.
async fn session(url: &str, number: usize) -> Result<(), String> {
    let client = GrpcClient::connect(url, "").await?;
    client.call(&RpcRequest::Range(RangeRequest { limit: 500, ..prefix_range(b'p') })).await?;
    let RangeRequest { key, range_end, .. } = prefix_range(b'p');
    let create = WatchCreateRequest { key, range_end, prev_kv: true, ..Default::default() };
    let mut events = client.start(&watch(create)).await?;
    tokio::spawn(async move { while events.next().await.is_ok() {} });
    let RpcResponse::LeaseGrant(lease) = client.call(&grant(0, 30)).await? else { unreachable!() };
    for step in number * SESSION_UPDATES..(number + 1) * SESSION_UPDATES {
        update(&client, step).await?;
        if step % 5 == 0 {
            let event = PutRequest { lease: lease.id, ..put(format!("events/{url}/{step}"), 500) };
            client.call(&RpcRequest::Put(event)).await?;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

/// Reads an object, and replaces or deletes it unless it has changed.
async fn update(client: &GrpcClient, step: usize) -> Result<(), String> {
    let object = put(format!("pods/{}", step % OBJECTS), 4000);
    let key = object.key.clone();
    let get = RpcRequest::Range(RangeRequest { key: key.clone(), ..Default::default() });
    let RpcResponse::Range(read) = client.call(&get).await? else { unreachable!() };
    let revision = read.kvs.first().map_or(0, |it| it.mod_revision);
    let compare = vec![Compare {
        key: key.clone(),
        target: CompareTarget::Mod as i32,
        target_union: Some(Operand::ModRevision(revision)),
        ..Default::default()
    }];
    let change = match step % 11 {
        0 => Operation::DeleteRange(DeleteRangeRequest { key, ..Default::default() }),
        _ => Operation::Put(object),
    };
    let success = vec![RequestOp { request: Some(change) }];
    client
        .call(&RpcRequest::Txn(TxnRequest { compare, success, ..Default::default() }))
        .await
        .map(drop)
}
