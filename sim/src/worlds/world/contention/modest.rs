//! The modest client. Each of its requests, events and renewals must succeed after a bounded wait.

use quorate_core::api::v3::{RpcRequest, RpcResponse};
use quorate_core::proto::kv::{CompactionRequest, RangeRequest};
use quorate_core::proto::lease::{LeaseGrantRequest, LeaseKeepAliveRequest};

use super::super::MS;
use super::super::work_clock::NANOS_PER_KEY;
use super::client::{Client, Verdict, require};
use super::load::{
    BATCH_KEYS, CONFIG, Load, ROUND_INTERVAL, ROUNDS, Reader, SMALL, Shape, put, range, watch,
};

/// The visits that one step may wait for: four times the largest write that the member accepts.
const MAX_WAIT_KEYS: u64 = 80_000;

/// How much longer a put or a grant may wait for a slow disk. No other step waits for a checkpoint.
const CHECKPOINT_WAIT: u64 = 3000 * MS;

const LEASE: LeaseGrantRequest = LeaseGrantRequest { id: 1, ttl: 5 };

/// A lower bound on the size of a change in the store.
const CHANGE_BYTES: i64 = 160;

pub(super) async fn run(client: &Client, load: Load) -> Verdict {
    let call = async |name, request: RpcRequest| {
        let grows = matches!(request, RpcRequest::Put(_) | RpcRequest::LeaseGrant(_));
        let extra_wait = if grows && load.has_slow_disk { CHECKPOINT_WAIT } else { 0 };
        bounded(client, name, extra_wait, client.call(&request)).await
    };
    let status = async || match call("status", RpcRequest::Status(Default::default())).await? {
        RpcResponse::Status(it) => Ok((it.header.unwrap_or_default().revision, it.db_size_in_use)),
        other => Err(format!("the status is {other:?}")),
    };
    let (first_revision, first_size) = status().await?;
    call("grant", RpcRequest::LeaseGrant(LEASE)).await?;
    let mut events = client.start(&watch(CONFIG, first_revision, None)).await?;
    let compacts = load.shape == Shape::Overwrite && load.reader == Reader::Reads;
    for _ in 0..ROUNDS {
        let next_round = client.now() + ROUND_INTERVAL;
        let len = if compacts { 1 } else { load.value_bytes };
        call("put", RpcRequest::Put(put(CONFIG, 0, len))).await?;
        bounded(client, "event", 0, events.receive_events(1)).await?;
        let page = RangeRequest { limit: 200, ..range(SMALL) };
        for (name, request, keys) in [("get", range(CONFIG), 1), ("page", page, 200)] {
            let found = call(name, RpcRequest::Range(request)).await?;
            let is_complete = matches!(found, RpcResponse::Range(it) if it.kvs.len() == keys);
            require(is_complete, || format!("the modest client's {name} lacks keys"))?;
        }
        let renewal = RpcRequest::LeaseKeepAlive(LeaseKeepAliveRequest { id: LEASE.id });
        let renewed = call("renewal", renewal).await?;
        let is_alive = matches!(renewed, RpcResponse::LeaseKeepAlive(it) if it.ttl == LEASE.ttl);
        require(is_alive, || "the modest client's lease has expired".to_owned())?;
        if compacts {
            let request = CompactionRequest { revision: status().await?.0, physical: false };
            call("compaction", RpcRequest::Compact(request)).await?;
        }
        client.sleep(next_round.saturating_sub(client.now())).await;
    }
    let (revision, size) = status().await?;
    let written = (revision - first_revision) * BATCH_KEYS as i64 * CHANGE_BYTES;
    let kept = size - first_size;
    require(!compacts || kept < written * 2 / 3, || {
        format!("the sweep leaves {kept} of {written} bytes")
    })
}

async fn bounded<T>(
    client: &Client,
    name: &str,
    extra_wait: u64,
    step: impl Future<Output = Verdict<T>>,
) -> Verdict<T> {
    let max_wait = MAX_WAIT_KEYS * NANOS_PER_KEY + extra_wait;
    let verdict = tokio::select! {
        biased;
        verdict = step => verdict,
        () = client.sleep(max_wait) => Err("it waits too long".to_owned()),
    };
    verdict.map_err(|error| format!("the modest client's {name} fails: {error}"))
}
