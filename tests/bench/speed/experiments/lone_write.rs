//! Counts what a put costs when it shares its batch with no other request.
//!
//! All counts are taken from outside the servers, so they also work for etcd and earlier releases.
//! `perf` and the relays cost CPU time and shift the timing, so each has a pass of its own.

mod counters;

use std::thread::sleep;
use std::time::{Duration, Instant};
use std::{array, io};

use quorate_core::api::v3::{RpcMethod, RpcRequest};
use quorate_core::proto::maintenance::StatusRequest;

use super::kubernetes::BenchResult;
use super::{Experiment, MeasureResult};
use crate::connection::{Endpoint, Multiplexer};
use crate::contender::Contender;
use crate::metric::{Comparison, MetricSpec, MetricUnit};
use crate::relay::PeerRelay;
use crate::request::{RequestKind, V3CallKind, framed};
use crate::servers::BenchCluster;
use crate::wire::{self, field};
use counters::Work;

const MEMBERS: usize = 3;
const WARMUP_WRITES: u32 = 20;
const WRITES: u32 = 150;
/// Lets the followers finish a write, and all threads go to sleep, before the next write.
const PAUSE: Duration = Duration::from_millis(3);
/// etcd commits its backend up to 100 ms after a write, which must not count as idle work.
const SETTLE_TIME: Duration = Duration::from_millis(120);

const KERNEL_COUNTS: [&str; 4] = [
    "thread wakeups (voluntary context switches)",
    "handoffs (futex wakes, and 8-byte writes as to an eventfd)",
    "system calls",
    "syncs (fsync and fdatasync)",
];
const PEER_COUNTS: [&str; 2] = ["TLS records between peers", "Raft messages, counted without TLS"];

pub(super) fn all() -> [Experiment; 2] {
    let replicated = ["the leader", "a follower"]
        .map(|target| rows(&format!("{MEMBERS} members, mutual TLS, at {target}"), &PEER_COUNTS));
    [
        Experiment::new("lone-write-1", rows("1 member", &[]), |it, _| measure_single(it)),
        Experiment::new("lone-write-3", replicated.concat(), |it, _| measure_replicated(it)),
    ]
    .map(Experiment::without_v2)
}

fn rows(setup: &str, peer_counts: &[&'static str]) -> Vec<MetricSpec> {
    let row = |title: &str, unit| MetricSpec::new(title, unit, Comparison::LowerIsBetter);
    let mut rows = vec![row(&format!("v3, lone put, {setup}: CPU time"), MetricUnit::Seconds)];
    rows.extend(KERNEL_COUNTS.iter().chain(peer_counts).map(|&it| row(it, MetricUnit::Number)));
    rows
}

fn measure_single(contender: &Contender) -> MeasureResult {
    let (mut servers, _) = BenchCluster::start(contender, 1, &[])?;
    servers.await_serving(RequestKind::V3(V3CallKind::Put))?;
    kernel_counts(&servers, &servers.endpoints()[0])
}

fn measure_replicated(contender: &Contender) -> MeasureResult {
    let servers = BenchCluster::start_with_tls(contender, MEMBERS, &[])?;
    let [leader, follower] = leader_and_follower(&servers)?;
    let mut figures = [kernel_counts(&servers, &leader)?, kernel_counts(&servers, &follower)?];
    drop(servers);
    // A relay cannot read the messages in a TLS record, so they need a cluster without TLS.
    for has_tls in [true, false] {
        let servers = BenchCluster::start_with_relays(contender, MEMBERS, has_tls)?;
        let count = if has_tls { PeerRelay::tls_records } else { PeerRelay::raft_messages };
        let total = || servers.relays().iter().map(count).sum::<usize>() as f64;
        for (figures, target) in figures.iter_mut().zip(leader_and_follower(&servers)?) {
            let [frames] = per_write(&target, |work| {
                let before = total();
                work()?;
                Ok([total() - before])
            })?;
            wire::ensure(frames >= 1.0, "the relays cannot parse the traffic between the peers")?;
            figures.push(frames);
        }
    }
    Ok(figures.concat())
}

/// The CPU time, followed by the [`KERNEL_COUNTS`].
fn kernel_counts(servers: &BenchCluster, target: &Endpoint) -> MeasureResult {
    let pids = servers.pids();
    let mut figures = per_write(target, |work| counters::scheduling(&pids, work))?.to_vec();
    if counters::has_perf() {
        figures.extend(per_write(target, |work| counters::system_calls(&pids, work))?);
    } else {
        eprint!("(LEFT OUT: `perf` is missing, or may not count system calls) ");
        figures.extend([f64::NAN; 3]);
    }
    Ok(figures)
}

/// The counts for one write. Heartbeats and timers run anyway, so the counts of an equally long
/// idle period are subtracted.
fn per_write<const N: usize>(
    target: &Endpoint,
    count: impl Fn(Work<'_>) -> BenchResult<[f64; N]>,
) -> BenchResult<[f64; N]> {
    let mut client = Multiplexer::<()>::new();
    let channel = client.connect(target, RpcMethod::Put)?;
    let mut request = RequestKind::V3(V3CallKind::Put).request();
    let mut write = |writes: u32| -> io::Result<Duration> {
        let started = Instant::now();
        for key in 0..writes {
            client.call(channel, (), request.for_key(u64::from(key)));
            client.await_messages(1, |(), _| Ok(()))?;
            sleep(PAUSE);
        }
        Ok(started.elapsed())
    };
    write(WARMUP_WRITES)?;
    let mut elapsed = Duration::ZERO;
    let busy = count(&mut || {
        elapsed = write(WRITES)?;
        Ok(())
    })?;
    sleep(SETTLE_TIME);
    let idle = count(&mut || {
        sleep(elapsed);
        Ok(())
    })?;
    Ok(array::from_fn(|index| (busy[index] - idle[index]) / f64::from(WRITES)))
}

/// Asks over gRPC, because [`BenchCluster::leader`] does not speak TLS.
fn leader_and_follower(servers: &BenchCluster) -> BenchResult<[Endpoint; 2]> {
    let endpoints = servers.endpoints();
    let mut client = Multiplexer::<usize>::new();
    for (member, endpoint) in endpoints.iter().enumerate() {
        let channel = client.connect(endpoint, RpcMethod::Status)?;
        client.call(channel, member, &framed(&RpcRequest::Status(StatusRequest {})));
    }
    let mut leader = None;
    client.await_messages(MEMBERS, |member, status| {
        let id = wire::integer(wire::nested(status, field::HEADER), field::HEADER_MEMBER_ID);
        if id == wire::integer(status, field::STATUS_LEADER) {
            leader = Some(member);
        }
        Ok(())
    })?;
    let leader = leader.ok_or("there is no leader")?;
    Ok([leader, (leader + 1) % MEMBERS].map(|member| endpoints[member].clone()))
}
