//! Estimates the memory of a v3 response, in bytes, before the response is built.
//!
//! Counting stops once the sum exceeds `limit`, so rejecting a large request is cheap.

use core::ops::ControlFlow;

use super::KeyspaceImage;
use super::range::{limit_of, returned_len};
use super::record::KeyRecord;
use crate::proto::kv::{
    DeleteRangeRequest, Operation, PutRequest, RangeRequest, RequestOp, SortTarget, TxnRequest,
};
use crate::proto::log::Proposal;

/// The overhead of a key-value pair in a response: the message, its allocations and its encoding.
const KEY_OVERHEAD: usize = 256;

/// A key and its value are in memory twice: in the message, and encoded.
const fn key_cost(payload_bytes: usize) -> usize {
    KEY_OVERHEAD + 2 * payload_bytes
}

fn record_cost(record: &KeyRecord) -> usize {
    key_cost(record.key().len() + record.value_len())
}

impl KeyspaceImage {
    /// Estimates the response to a write.
    pub(crate) fn write_cost(&self, proposal: &Proposal, limit: usize) -> usize {
        match proposal {
            Proposal::Put(put) => self.put_cost(put),
            Proposal::DeleteRange(delete) => self.delete_cost(delete, limit),
            Proposal::Txn(txn) => self.txn_cost(txn, limit),
            _ => 0,
        }
    }

    /// Estimates the response to a read.
    pub(crate) fn range_cost(&self, request: &RangeRequest, limit: usize) -> usize {
        let state = self.state();
        let Ok(revision) = state.resolve_revision(request.revision) else { return 0 };
        if request.count_only {
            return 0;
        }
        let cost_of = |record| key_cost(returned_len(request, record));
        let mut remaining = limit_of(request);
        // A higher limit either returns all keys, or exceeds `limit` with any of them.
        if request.sort_target() != SortTarget::Key && remaining <= limit / KEY_OVERHEAD {
            return state.select(request, revision).0.into_iter().map(cost_of).sum();
        }
        let mut cost = 0;
        state.visit_matching(request, revision, request.sort_order(), |record| {
            remaining -= 1;
            cost += cost_of(record);
            if remaining > 0 && cost <= limit {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        });
        cost
    }

    /// Estimates the response to a transaction, assuming the more expensive branches.
    pub(crate) fn txn_cost(&self, txn: &TxnRequest, limit: usize) -> usize {
        self.branches_cost(txn, None, limit)
    }

    /// `puts` are those of the outermost branch, if `txn` is nested.
    fn branches_cost(&self, txn: &TxnRequest, puts: Option<PutCosts>, limit: usize) -> usize {
        let branches = [&txn.success, &txn.failure].map(|branch| {
            let puts = puts.unwrap_or_else(|| PutCosts::of(branch));
            let mut cost = 0_usize;
            for operation in branch.iter().filter_map(|operation| operation.request.as_ref()) {
                let Some(remaining) = limit.checked_sub(cost) else { break };
                cost = cost.saturating_add(match operation {
                    Operation::Range(range) => {
                        self.range_cost(range, remaining) + puts.cost_for(range)
                    }
                    Operation::Put(put) => self.put_cost(put),
                    Operation::DeleteRange(delete) => self.delete_cost(delete, remaining),
                    Operation::Txn(txn) => self.branches_cost(txn, Some(puts), remaining),
                });
            }
            cost
        });
        branches[0].max(branches[1])
    }

    fn put_cost(&self, put: &PutRequest) -> usize {
        if put.prev_kv { self.state().keys.get(&put.key).map_or(0, record_cost) } else { 0 }
    }

    fn delete_cost(&self, delete: &DeleteRangeRequest, limit: usize) -> usize {
        if !delete.prev_kv {
            return 0;
        }
        let key = delete.key.clone();
        let range_end = delete.range_end.clone();
        self.range_cost(&RangeRequest { key, range_end, ..RangeRequest::default() }, limit)
    }

    /// Returns how much a write grows the store beyond its own length, due to `ignore_value`.
    pub(crate) fn retained_value_bytes(&self, proposal: &Proposal) -> u64 {
        let mut bytes = 0;
        let mut count = |put: &PutRequest| {
            if put.ignore_value {
                bytes += self.state().keys.get(&put.key).map_or(0, KeyRecord::bytes);
            }
        };
        match proposal {
            Proposal::Put(put) => count(put),
            Proposal::Txn(txn) => for_each_put([&txn.success, &txn.failure], &mut count),
            _ => {}
        }
        bytes
    }
}

/// The cost of the keys that a transaction writes, which its own reads may return.
#[derive(Clone, Copy, Default)]
struct PutCosts {
    total: usize,
    largest: usize,
}

impl PutCosts {
    fn of(branch: &[RequestOp]) -> Self {
        let mut puts = Self::default();
        for_each_put([branch, &[]], &mut |put| {
            let cost = key_cost(put.key.len() + put.value.len());
            puts = Self { total: puts.total + cost, largest: puts.largest.max(cost) };
        });
        puts
    }

    fn cost_for(&self, range: &RangeRequest) -> usize {
        match range {
            RangeRequest { count_only: true, .. } => 0,
            _ if range.range_end.is_empty() => self.largest,
            _ => self.total,
        }
    }
}

/// Recurses into nested transactions, whose depth the protobuf decoder limits.
fn for_each_put(branches: [&[RequestOp]; 2], visit: &mut impl FnMut(&PutRequest)) {
    for operation in branches.into_iter().flatten() {
        match &operation.request {
            Some(Operation::Put(put)) => visit(put),
            Some(Operation::Txn(txn)) => for_each_put([&txn.success, &txn.failure], visit),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;
    use alloc::{format, vec};

    use prost::Message as _;

    use super::*;
    use crate::state::v3::keyspace::Keyspace;

    fn put(number: usize, len: usize) -> PutRequest {
        let value = vec![7; len].into();
        PutRequest { key: format!("k{number:04}").into(), value, ..PutRequest::default() }
    }

    fn all() -> RangeRequest {
        RangeRequest { key: "k".into(), range_end: "l".into(), ..RangeRequest::default() }
    }

    fn txn(operations: impl IntoIterator<Item = Operation>) -> TxnRequest {
        let success = operations.into_iter().map(|op| RequestOp { request: Some(op) }).collect();
        TxnRequest { success, ..TxnRequest::default() }
    }

    fn keyspace() -> Keyspace {
        let mut keys = Keyspace::new();
        for number in 0..100 {
            keys.put(&put(number, 10 * number)).unwrap();
        }
        keys
    }

    #[test]
    fn cost_is_at_least_twice_the_encoded_response() {
        let read = || Operation::Range(all());
        let delete = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: true };
        let txn_writes = (200..260).map(|number| Operation::Put(put(number, 5000)));
        for operations in [
            vec![read(); 10],
            vec![Operation::Txn(txn(vec![read(); 3])); 3],
            vec![Operation::DeleteRange(delete)],
            vec![Operation::Put(PutRequest { prev_kv: true, ..put(99, 0) })],
            txn_writes.chain(vec![read(); 60]).collect::<Vec<_>>(),
        ] {
            let mut keys = keyspace();
            let txn = txn(operations);
            let cost = keys.as_image().txn_cost(&txn, usize::MAX);
            let encoded = keys.txn(&txn).unwrap().response.encoded_len();
            assert!((2 * encoded..4 * encoded).contains(&cost), "{cost} for {encoded}");
        }
    }

    #[test]
    fn counting_stops_at_the_limit() {
        let cost = keyspace().as_image().txn_cost(&txn(vec![Operation::Range(all()); 100]), 5000);
        assert!((5001..6000).contains(&cost), "{cost}");
    }

    #[test]
    fn sorted_range_costs_the_keys_that_it_returns() {
        for sort_target in [SortTarget::Key, SortTarget::Mod, SortTarget::Value].map(i32::from) {
            let last = RangeRequest { limit: 1, sort_order: 2, sort_target, ..all() };
            assert_eq!(keyspace().as_image().range_cost(&last, usize::MAX), key_cost(995));
        }
    }

    #[test]
    fn omitted_keys_cost_nothing() {
        let cost = |request| keyspace().as_image().range_cost(&request, usize::MAX);
        assert_eq!(cost(RangeRequest { count_only: true, ..all() }), 0);
        assert_eq!(cost(RangeRequest { limit: 1, ..all() }), key_cost(5));
        assert_eq!(cost(RangeRequest { min_create_revision: 101, ..all() }), key_cost(995));
        assert_eq!(cost(RangeRequest { keys_only: true, ..all() }), 100 * key_cost(5));
    }
}
