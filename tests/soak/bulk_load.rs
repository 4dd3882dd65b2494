//! Loads values of 1 MB from 200 writers into three members with 512 MiB each.
//!
//! `QUORATE_BULK_MB` sets the number of values. An unoptimized binary also needs a longer election
//! timeout, which `QUORATE_BULK_ELECTION_MS` sets.

use std::thread;
use std::time::{Duration, Instant};

use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::kv::PutRequest;
use serde_json::json;
use tokio::task::JoinSet;

use crate::network::client_memory::{block_on, put};
use crate::support::cluster::{Cluster, with_ulimits};
use crate::support::faulty_disk::slow_down;
use crate::support::grpc::GrpcClient;
use crate::support::restart::assert_restart_keeps_data;
use crate::support::v3_client::number;
use crate::support::wait::{WAIT_TIMEOUT, wait_until, wait_within};

const MEMORY_KIB: usize = 512 << 10;
const WRITERS: usize = 200;
const SLOW_MB_PER_SECOND: u64 = 40;
const LEADER: usize = 0;

#[test]
#[ignore = "needs several minutes"]
fn members_with_equal_disks_take_a_bulk_load() {
    load(None);
}

#[test]
#[ignore = "needs several minutes"]
fn follower_with_a_slow_disk_takes_a_bulk_load() {
    load(Some(2));
}

#[test]
#[ignore = "needs several minutes"]
fn leader_with_a_slow_disk_takes_a_bulk_load() {
    load(Some(LEADER));
}

fn setting(variable: &str, default: usize) -> usize {
    std::env::var(variable).map_or(default, |it| it.parse().expect("a number"))
}

fn load(slow_member: Option<usize>) {
    let values = setting("QUORATE_BULK_MB", 4000);
    let mut cluster = start(slow_member);
    let term = |cluster: &Cluster| {
        cluster.post_v3(LEADER, "maintenance/status", &json!({})).ok().at("/raftTerm")
    };
    let (first_term, started, urls) = (term(&cluster), Instant::now(), cluster.client_urls());
    let writers = thread::spawn(move || {
        let writers = (0..WRITERS).map(|writer| write(urls.clone(), writer, values));
        block_on(async { writers.collect::<JoinSet<_>>().join_all().await })
    });
    let mut peaks = [0; 3];
    while !writers.is_finished() {
        for (member, peak) in peaks.iter_mut().enumerate() {
            assert!(cluster.process(member).is_running(), "member {member} has aborted");
            *peak = (cluster.process(member).heap_bytes() >> 20).max(*peak);
        }
        thread::sleep(Duration::from_millis(100));
    }
    let retries: usize = writers.join().expect("all values are written").iter().sum();
    println!(
        "{values} MB in {:.0?} with {retries} retries; heaps of {peaks:?} MiB",
        started.elapsed()
    );
    let all = json!({"key": "AA==", "range_end": "AA==", "count_only": true, "serializable": true});
    for member in 0..3 {
        wait_within(20 * WAIT_TIMEOUT, "the member has all keys", || {
            let count = number(&cluster.post_v3(member, "kv/range", &all).at("/count"));
            (count == values as u64).then_some(())
        });
    }
    assert_eq!(term(&cluster), first_term, "the leader has changed");
    assert_restart_keeps_data(&mut cluster);
}

fn start(slow_member: Option<usize>) -> Cluster {
    let timeout = format!("-election-timeout={}", setting("QUORATE_BULK_ELECTION_MS", 1000));
    let mut cluster = Cluster::new(3).with_flags(&["-quota-backend-bytes=-1", &timeout]);
    for member in 0..3 {
        let mut command = with_ulimits(&cluster.command(member), &[format!("-d {MEMORY_KIB}")]);
        command.args(["-initial-cluster", &cluster.initial_cluster()]);
        if slow_member == Some(member) {
            slow_down(&mut command, cluster.dir(), SLOW_MB_PER_SECOND);
        }
        cluster.start_with(member, command);
    }
    cluster.await_ready();
    let id = cluster.post_v3(LEADER, "maintenance/status", &json!({})).at("/header/member_id");
    wait_until("the first member leads", || {
        cluster.post_v3(
            cluster.leader(),
            "maintenance/transfer-leadership",
            &json!({"targetID": id}),
        );
        cluster.leader() == LEADER
    });
    cluster
}

/// Writes one writer's share, and moves to the next member after an error. Returns the retries.
async fn write(urls: Vec<String>, writer: usize, values: usize) -> usize {
    let connect = async |turn: usize| GrpcClient::connect(&urls[turn % urls.len()], "").await;
    let (mut client, mut retries) = (connect(writer).await, 0);
    let template = put("", 1_000_000);
    for key in (writer..values).step_by(WRITERS) {
        let request =
            RpcRequest::Put(PutRequest { key: key.to_string().into(), ..template.clone() });
        // A member that writes less than 200 MB within the request timeout fails some of the puts.
        let mut backoff = Duration::from_millis(1000 + 10 * writer as u64);
        while let Err(error) = async { client.clone()?.call(&request).await }.await {
            retries += 1;
            assert!(retries < 100, "{error}");
            tokio::time::sleep(backoff).await;
            backoff = WAIT_TIMEOUT.min(backoff * 2);
            client = connect(writer + retries).await;
        }
    }
    retries
}
