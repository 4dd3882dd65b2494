//! Measures the latency of the Kubernetes workload at a low rate: alone, and beside a heavy client.

use std::collections::BTreeMap;
use std::io;
use std::thread;
use std::time::{Duration, Instant};

use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::kv::{Operation, PutRequest, RangeRequest, RequestOp, TxnRequest};
use quorate_core::proto::lease::{LeaseGrantRequest, LeaseRevokeRequest};
use quorate_core::proto::maintenance::SnapshotRequest;

use super::kubernetes::{BenchResult, Store, check_sustained, completed_rate_row};
use super::throughput::{WARMUP, with_usage};
use super::{Experiment, MeasureResult};
use crate::connection::{Endpoint, Http2Client, RESPONSE_TIMEOUT, StreamEvent};
use crate::contender::Contender;
use crate::kubernetes::{self, Pace, prefix_range};
use crate::metric::{Comparison, MetricSpec, MetricUnit, format_number};
use crate::request::framed;
use crate::settings::BenchSettings;
use crate::wire::ensure;

/// The updates per second of the well-behaved client.
const RATE: f64 = 500.0;
const LISTERS: usize = 16;
const RESOURCES_PER_LIST: usize = 4;
const FLOOD_CALLS: usize = 2000;
const FLOOD_VALUE_BYTES: usize = 8 << 10;
const LEASE_ID: i64 = 2;
const KEYS_PER_TXN: usize = 100;

pub(super) fn experiment(settings: &BenchSettings) -> Experiment {
    let size = MetricUnit::Bytes.format(store_bytes(settings) as f64);
    let keys = format_number((lease_txns(settings) * KEYS_PER_TXN) as f64);
    let time = |title: &str| MetricSpec::new(title, MetricUnit::Seconds, Comparison::LowerIsBetter);
    let rows = vec![
        time(&format!("Kubernetes workload, {size}, {RATE} updates/s: p50 latency")),
        completed_rate_row(),
        time("CPU of the members per update"),
        time("p99 latency with no other client"),
        time("p99 latency during a snapshot"),
        time(&format!("p99 latency while {LISTERS} clients list")),
        time(&format!("p99 latency while a lease with {keys} keys is revoked")),
        time("p99 latency while one client floods with puts"),
        MetricSpec::new("puts/s of that client", MetricUnit::Number, Comparison::HigherIsBetter),
    ];
    Experiment::new("isolation", rows, measure).without_v2()
}

const fn store_bytes(settings: &BenchSettings) -> u64 {
    settings.bytes / 8
}

const fn lease_txns(settings: &BenchSettings) -> usize {
    settings.keys as usize / 10 * 3 / KEYS_PER_TXN
}

fn measure(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let store = &mut Store::fill(contender, store_bytes(settings))?;
    let endpoints = store.servers.endpoints();
    let target = &endpoints[0];
    let duration = 2 * settings.duration;
    let once = |request| call_all(target, 1, [request].into_iter());
    let repeat = |concurrency, request: fn(usize) -> RpcRequest| {
        let started = Instant::now();
        let requests = (0..concurrency).cycle().take_while(|_| started.elapsed() < duration);
        let succeeded = call_all(target, concurrency, requests.map(request))?;
        ensure(succeeded > 0, "all calls of the heavy client failed")?;
        Ok(succeeded as f64 / started.elapsed().as_secs_f64())
    };

    let Store { servers, objects } = store;
    let run = || {
        kubernetes::run_while(&endpoints, objects, Pace::Rate(RATE), false, |due| due < duration)
    };
    let (alone, usage) = with_usage(servers, run, |result| result.succeeded)?;
    // Only this scene is checked: in the others, the backlog is the delay under test.
    if !check_sustained(&alone, RATE) {
        return Ok(vec![f64::NAN, alone.rate()]);
    }
    let (snapshot, saved) =
        beside(store, duration, || once(RpcRequest::Snapshot(SnapshotRequest {})))?;
    ensure(saved == 1, "the snapshot failed")?;
    let (lists, _) = beside(store, duration, || repeat(LISTERS, list))?;
    let (flood, puts) = beside(store, duration, || repeat(FLOOD_CALLS, flood_put))?;

    once(RpcRequest::LeaseGrant(LeaseGrantRequest { ttl: 3600, id: LEASE_ID }))?;
    let attached = call_all(target, 8, (0..lease_txns(settings)).map(attach_keys))?;
    ensure(attached == lease_txns(settings), "a put with a lease failed")?;
    // The call may time out while the members delete the keys.
    let revoke = || once(RpcRequest::LeaseRevoke(LeaseRevokeRequest { id: LEASE_ID }));
    let lease = match beside(store, duration, revoke) {
        // etcd can block for so long that updates time out. No scene can follow that.
        Err(error) if contender.is_etcd() => {
            eprint!("({error}) ");
            f64::INFINITY
        }
        result => result?.0,
    };
    Ok(vec![
        alone.quantile(0.5),
        alone.rate(),
        usage.cpu,
        alone.quantile(0.99),
        snapshot,
        lists,
        lease,
        flood,
        puts,
    ])
}

/// Returns the p99 latency while `heavy` runs on its own thread, and for `duration` at least.
fn beside<T: Send>(
    store: &mut Store,
    duration: Duration,
    heavy: impl Fn() -> io::Result<T> + Sync,
) -> BenchResult<(f64, T)> {
    let (endpoints, pace) = (store.servers.endpoints(), Pace::Rate(RATE));
    // The measured watches then start after all earlier writes of the heavy client.
    kubernetes::run_while(&endpoints, &mut store.objects, pace, false, |due| due < WARMUP)?;
    store.await_idle()?;
    thread::scope(|scope| {
        let (mut worker, mut end) = (None, None);
        let result = kubernetes::run_while(&endpoints, &mut store.objects, pace, false, |due| {
            let (started, thread) =
                worker.get_or_insert_with(|| (Instant::now(), scope.spawn(&heavy)));
            !thread.is_finished()
                || due < *end.get_or_insert_with(|| started.elapsed().max(duration))
        })?;
        let output = worker.and_then(|(_, thread)| thread.join().ok());
        Ok((result.quantile(0.99), output.ok_or("the heavy client panicked")??))
    })
}

/// Makes calls of one method on one connection. Returns how many got a response, which is discarded.
fn call_all(
    target: &Endpoint,
    concurrency: usize,
    requests: impl Iterator<Item = RpcRequest>,
) -> io::Result<usize> {
    let mut requests = requests.zip((1..).step_by(2)).peekable();
    let Some((first, _)) = requests.peek() else { return Ok(0) };
    let mut http = Http2Client::connect(target.clone(), first.method().path())?;
    let (mut has_response, mut succeeded) = (BTreeMap::new(), 0);
    let (mut buffer, mut last_event) = (vec![0; 256 << 10], Instant::now());
    loop {
        for (request, id) in requests.by_ref().take(concurrency - has_response.len()) {
            http.open_stream(id);
            http.send_data(id, &framed(&request), true);
            has_response.insert(id, false);
        }
        if has_response.is_empty() {
            return Ok(succeeded);
        }
        http.flush()?;
        http.receive(&mut buffer, &mut |event| {
            last_event = Instant::now();
            match event {
                StreamEvent::Data(id, _) => _ = has_response.insert(id, true),
                StreamEvent::End(id) => {
                    succeeded += usize::from(has_response.remove(&id) == Some(true));
                }
            }
        })?;
        ensure(last_event.elapsed() < RESPONSE_TIMEOUT, "the heavy client gets no response")?;
    }
}

fn list(client: usize) -> RpcRequest {
    let [key, _] = prefix_range(client * RESOURCES_PER_LIST + 1);
    let [_, range_end] = prefix_range((client + 1) * RESOURCES_PER_LIST);
    RpcRequest::Range(RangeRequest { key, range_end, ..RangeRequest::default() })
}

fn attach_keys(txn: usize) -> RpcRequest {
    let puts = (0..KEYS_PER_TXN).map(|index| {
        let key = format!("/events/{index}/{txn}").into();
        let put = PutRequest { key, value: "v".into(), lease: LEASE_ID, ..PutRequest::default() };
        RequestOp { request: Some(Operation::Put(put)) }
    });
    RpcRequest::Txn(TxnRequest { success: puts.collect(), ..TxnRequest::default() })
}

fn flood_put(call: usize) -> RpcRequest {
    let (key, value) = (format!("/flood/{call}").into(), vec![b'v'; FLOOD_VALUE_BYTES].into());
    RpcRequest::Put(PutRequest { key, value, ..PutRequest::default() })
}
