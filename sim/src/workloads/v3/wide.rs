//! The wide v3 workload: calls of every shape, valid or not, from the generator of the keyspace's
//! own tests. The `keyspace_model` oracle checks the responses.

use bytes::Bytes;
use quorate_core::api::v3::{RpcRequest, RpcResponse};
use quorate_core::proto::kv::{DeleteRangeRequest, Operation, PutRequest, RequestOp, TxnRequest};

use super::{Outcome, V3Op, Workload};
use crate::models::requests::Requests;
use crate::options::Options;
use crate::report::Violation;
use crate::rng::SimRng;

/// Two changes of such values, with their `prev_kv`, just exceed a fragment of a watch response.
const BULK_VALUE_BYTES: usize = 530_000;

/// Requests compare only with values up to this length, so that they stay small.
const MAX_LEARNED_BYTES: usize = 400;

#[derive(Debug)]
pub(super) struct WideClients {
    requests: Requests,
    /// How many stable keys are written.
    loaded: u64,
    /// The outstanding writes of large values, last first.
    bulk: Vec<RpcRequest>,
    /// The purpose of each client's current request.
    purposes: Vec<Purpose>,
}

#[derive(Clone, Copy, Debug)]
enum Purpose {
    /// It writes this many stable keys.
    Load(u64),
    Bulk,
    Compact(i64),
    Other,
}

impl WideClients {
    pub(super) fn new(options: &Options) -> Self {
        Self {
            requests: Requests::new(options.v3_stable_keys, options.v3_compaction_odds),
            loaded: 0,
            bulk: if options.v3_bulk > 0 { bulk_writes() } else { Vec::new() },
            purposes: vec![Purpose::Other; (options.v3_wide + options.burst_size) as usize],
        }
    }

    /// The first client also writes the stable keys and the large values.
    fn choose(&mut self, client: usize, rng: &mut SimRng) -> (Purpose, RpcRequest) {
        if client == 0 {
            if let Some(txn) = self.requests.load(self.loaded, rng) {
                return (Purpose::Load(txn.success.len() as u64), RpcRequest::Txn(txn));
            }
            if let Some(request) = self.bulk.last().filter(|_| rng.below(16) == 0) {
                return (Purpose::Bulk, request.clone());
            }
        }
        match self.requests.next(rng) {
            RpcRequest::Compact(it) => (Purpose::Compact(it.revision), RpcRequest::Compact(it)),
            other => (Purpose::Other, other),
        }
    }
}

impl Workload for WideClients {
    fn next(&mut self, client: usize, rng: &mut SimRng) -> V3Op {
        let (purpose, request) = self.choose(client, rng);
        self.purposes[client] = purpose;
        V3Op::Call(request)
    }

    fn allows_bursts(&self) -> bool {
        true
    }

    fn on_outcome(
        &mut self,
        client: usize,
        _called: u64,
        _now: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation> {
        match (self.purposes[client], outcome) {
            (Purpose::Load(keys), Outcome::Answered(_) | Outcome::Unknown) => self.loaded += keys,
            (Purpose::Bulk, Outcome::Answered(_)) => drop(self.bulk.pop()),
            (Purpose::Compact(revision), Outcome::Answered(_)) => {
                self.requests.learn_compaction(revision);
            }
            _ => {}
        }
        let Outcome::Answered(response) = outcome else { return Ok(()) };
        let (header, kv) = match &**response {
            RpcResponse::Range(range) => (range.header, range.kvs.last()),
            RpcResponse::Put(put) => (put.header, None),
            RpcResponse::Txn(txn) => (txn.header, None),
            RpcResponse::LeaseGrant(granted) => {
                self.requests.learn_lease(granted.id);
                (granted.header, None)
            }
            _ => (None, None),
        };
        self.requests.learn_revision(header.map_or(0, |header| header.revision));
        if let Some(kv) = kv.filter(|kv| kv.value.len() <= MAX_LEARNED_BYTES) {
            self.requests.learn_key(kv);
        }
        Ok(())
    }
}

/// Writes two large values, changes both in one revision, and deletes them; in reverse order.
fn bulk_writes() -> Vec<RpcRequest> {
    let value: Bytes = (0..BULK_VALUE_BYTES).map(|at| (at % 251) as u8).collect();
    let puts =
        ["|bulk/a", "|bulk/b"].map(|key| PutRequest { key: key.into(), ..Default::default() });
    let touch =
        |put| RequestOp { request: Some(Operation::Put(PutRequest { ignore_value: true, ..put })) };
    let touch = TxnRequest { success: puts.clone().map(touch).into(), ..TxnRequest::default() };
    let delete =
        DeleteRangeRequest { key: "|bulk/".into(), range_end: "|bulk0".into(), prev_kv: true };
    let puts = puts.map(|put| RpcRequest::Put(PutRequest { value: value.clone(), ..put }));
    [RpcRequest::DeleteRange(delete), RpcRequest::Txn(touch)].into_iter().chain(puts).collect()
}
