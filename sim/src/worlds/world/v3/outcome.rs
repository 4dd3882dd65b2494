//! Converts the request of a workload to the messages of a call, and their responses to an outcome.

use quorate_core::api::v3::{RpcRequest, RpcResponse};
use quorate_core::interface::v3::{LeaseTtl, WriteOutcome};
use quorate_core::proto::kv::{OpResponse, RangeRequest, RangeResponse};
use quorate_core::proto::lease::{LeaseKeepAliveRequest, LeaseTimeToLiveRequest};
use quorate_core::proto::log::Proposal;

use super::rpc::Protocol;
use crate::rng::SimRng;
use crate::workloads::v3::{Outcome, V3Op};

/// No lease has an ID from this one on.
const UNUSED_LEASES: i64 = i64::MAX - 8;

/// The messages of the call for `op`.
pub(super) fn requests(op: &V3Op, protocol: Protocol, rng: &mut SimRng) -> Vec<RpcRequest> {
    let mut range = |request: &RangeRequest, serializable| {
        let request = RangeRequest { serializable, ..request.clone() };
        // `RangeStream` has no other order than that of the keys, and no filters.
        let is_sorted = request.sort_order != 0 || request.sort_target != 0;
        let modified = request.min_mod_revision | request.max_mod_revision;
        let is_filtered = modified | request.min_create_revision | request.max_create_revision != 0;
        match protocol == Protocol::Grpc && !is_sorted && !is_filtered && rng.below(8) == 0 {
            true => RpcRequest::RangeStream(request),
            false => RpcRequest::Range(request),
        }
    };
    vec![match op {
        V3Op::Write(proposal) => write_request(proposal.clone()),
        V3Op::Read(request) => range(request, false),
        V3Op::Serializable(request) => range(request, true),
        V3Op::KeepAlive(id) => return renewals(*id, rng),
        V3Op::TimeToLive(id) => {
            RpcRequest::LeaseTimeToLive(LeaseTimeToLiveRequest { id: *id, keys: false })
        }
        V3Op::Call(RpcRequest::Range(request)) => range(request, request.serializable),
        V3Op::Call(request) | V3Op::CallAs(_, request) => request.clone(),
    }]
}

fn write_request(proposal: Proposal) -> RpcRequest {
    match proposal {
        Proposal::Put(request) => RpcRequest::Put(request),
        Proposal::DeleteRange(request) => RpcRequest::DeleteRange(request),
        Proposal::Txn(request) => RpcRequest::Txn(request),
        Proposal::Compaction(request) => RpcRequest::Compact(request),
        Proposal::LeaseGrant(request) => RpcRequest::LeaseGrant(request),
        Proposal::LeaseRevoke(request) => RpcRequest::LeaseRevoke(request),
        Proposal::Alarm(request) => RpcRequest::Alarm(request),
        other => unreachable!("workloads make a call instead of proposing {other:?}"),
    }
}

/// The renewal of a lease, sometimes among those of leases that do not exist. The member serves
/// them concurrently, and must respond in order.
fn renewals(id: i64, rng: &mut SimRng) -> Vec<RpcRequest> {
    let others = [0, 0, 1, 3][rng.index(4)];
    let mut ids: Vec<i64> = (UNUSED_LEASES..UNUSED_LEASES + others).chain([id]).collect();
    rng.shuffle(&mut ids);
    ids.into_iter().map(|id| RpcRequest::LeaseKeepAlive(LeaseKeepAliveRequest { id })).collect()
}

/// Merges the batches of a `RangeStream` into the response to `Range`. Only the last batch has more
/// than keys. Other responses stay as they are.
pub(super) fn merge_batches(responses: Vec<RpcResponse>) -> Vec<RpcResponse> {
    if !matches!(responses.first(), Some(RpcResponse::RangeStream(_))) {
        return responses;
    }
    let mut merged = RangeResponse::default();
    for response in responses {
        let RpcResponse::RangeStream(batch) = response else { continue };
        let mut batch = batch.range_response.unwrap_or_default();
        merged.kvs.append(&mut batch.kvs);
        merged = RangeResponse { kvs: merged.kvs, ..batch };
    }
    vec![merged.into()]
}

/// The outcome of a successful call, in the form in which `lockstep` gets it from the node.
///
/// # Errors
/// The responses do not match the requests.
pub(super) fn outcome(
    op: &V3Op,
    requests: &[RpcRequest],
    mut responses: Vec<RpcResponse>,
) -> Result<Outcome, String> {
    if responses.len() != requests.len() {
        return Err(format!("{requests:?} got {responses:?}"));
    }
    if let V3Op::KeepAlive(_) = op {
        return renewal_outcome(requests, &responses);
    }
    let mut response = responses.swap_remove(0);
    if let V3Op::Call(_) | V3Op::CallAs(..) = op {
        return Ok(Outcome::Answered(Box::new(response)));
    }
    let revision = response.header_mut().map_or(0, |header| header.revision);
    let written = |outcome| Outcome::Written { outcome, revision };
    Ok(match response {
        RpcResponse::Range(mut response) => {
            response.header = None;
            Outcome::Read { response, revision }
        }
        RpcResponse::Put(response) => written(WriteOutcome::Put(response)),
        RpcResponse::DeleteRange(response) => written(WriteOutcome::DeleteRange(response)),
        RpcResponse::Txn(response) => written(WriteOutcome::Txn(response)),
        RpcResponse::LeaseGrant(response) => written(WriteOutcome::LeaseGrant(response)),
        RpcResponse::Alarm(response) => written(WriteOutcome::Alarm(response.alarms)),
        RpcResponse::Compaction(_) | RpcResponse::LeaseRevoke(_) => written(WriteOutcome::Done),
        RpcResponse::LeaseTimeToLive(lease)
            if matches!(op, V3Op::TimeToLive(id) if *id == lease.id) && lease.keys.is_empty() =>
        {
            let ttl = LeaseTtl { granted: lease.granted_ttl, left: lease.ttl };
            Outcome::Lease((ttl != LeaseTtl { granted: 0, left: -1 }).then_some(ttl))
        }
        other => return Err(format!("{op:?} got {other:?}")),
    })
}

fn renewal_outcome(requests: &[RpcRequest], responses: &[RpcResponse]) -> Result<Outcome, String> {
    let mut ttl = 0;
    for pair in requests.iter().zip(responses) {
        match pair {
            (RpcRequest::LeaseKeepAlive(request), RpcResponse::LeaseKeepAlive(response))
                if request.id == response.id
                    && (request.id < UNUSED_LEASES || response.ttl == 0) =>
            {
                ttl += response.ttl;
            }
            _ => return Err(format!("{requests:?} got {responses:?}")),
        }
    }
    Ok(Outcome::Lease((ttl != 0).then_some(LeaseTtl { granted: ttl, left: ttl })))
}

/// Whether a write changed keys, judging by its response. The response to a lease revocation does
/// not show that.
pub(super) fn changed_keys(outcome: &WriteOutcome) -> bool {
    match outcome {
        WriteOutcome::Put(_) => true,
        WriteOutcome::DeleteRange(response) => response.deleted > 0,
        WriteOutcome::Txn(response) => {
            let mut parts = response.responses.iter().filter_map(|part| part.response.as_ref());
            parts.any(|part| matches!(part, OpResponse::Put(_)))
        }
        _ => false,
    }
}
