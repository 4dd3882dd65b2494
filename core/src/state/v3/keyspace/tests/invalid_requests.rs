//! Tests that the keyspace tolerates requests that were not validated.

use super::*;
use crate::proto::ResponseHeader;
use crate::proto::kv::{Compare, Operand, RangeRequest};
use crate::proto::lease::LeaseGrantRequest;
use crate::proto::log::{LeaseCheckpoint, LeaseCheckpointRequest};
use crate::proto::watch::WatchCreateRequest;
use crate::state::v3::keyspace::watch::WatchStream;

fn any_number() -> impl Strategy<Value = i64> {
    let special = [i64::MIN, i64::MIN + 1, -1, 0, 1, 2, 3, i64::MAX - 1, i64::MAX];
    prop_oneof![proptest::sample::select(special.to_vec()), any::<i64>()]
}

fn any_edge_key() -> impl Strategy<Value = Bytes> {
    let special = [&b""[..], b"\0", b"\0\0", b"a", b"a\0", b"\xff", b"\xff\xff"];
    proptest::sample::select(special.map(Bytes::from_static).to_vec())
}

fn any_range_request() -> impl Strategy<Value = RangeRequest> {
    let numbers = (any_number(), any_number(), any_number(), any_number());
    let order = (-1..9, -1..9, any::<bool>());
    (any_edge_key(), any_edge_key(), numbers, order).prop_map(
        |(key, range_end, (limit, revision, min_mod, max_create), order)| {
            let (sort_order, sort_target, keys_only) = order;
            RangeRequest {
                key,
                range_end,
                limit,
                revision,
                sort_order,
                sort_target,
                keys_only,
                min_mod_revision: min_mod,
                max_create_revision: max_create,
                ..RangeRequest::default()
            }
        },
    )
}

fn any_operation() -> impl Strategy<Value = RequestOp> {
    let put = (any_edge_key(), any_number(), any::<[bool; 3]>()).prop_map(|(key, lease, flags)| {
        let [prev_kv, ignore_value, ignore_lease] = flags;
        let value = key.clone();
        Operation::Put(PutRequest { key, value, lease, prev_kv, ignore_value, ignore_lease })
    });
    let delete = (any_edge_key(), any_edge_key()).prop_map(|(key, range_end)| {
        Operation::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv: true })
    });
    let operation = prop_oneof![put, delete, any_range_request().prop_map(Operation::Range)];
    proptest::option::weighted(0.9, operation).prop_map(|request| RequestOp { request })
}

fn any_txn() -> impl Strategy<Value = TxnRequest> {
    let operand = prop_oneof![
        any_number().prop_map(Operand::Version),
        any_number().prop_map(Operand::Lease),
        any_edge_key().prop_map(Operand::Value),
    ];
    let compare = (any_edge_key(), any_edge_key(), -1..9, -1..9, proptest::option::of(operand));
    let compare = compare.prop_map(|(key, range_end, result, target, target_union)| Compare {
        result,
        target,
        key,
        range_end,
        target_union,
    });
    let compare = compare.boxed();
    let txn = |operation| {
        (many(compare.clone(), 0..3), many(operation, 0..5)).prop_map(|(compare, success)| {
            TxnRequest { compare, failure: success.clone(), success }
        })
    };
    let nested = txn(any_operation().boxed());
    let nested = nested.prop_map(|txn| RequestOp { request: Some(Operation::Txn(txn)) });
    txn(prop_oneof![any_operation(), nested].boxed())
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

    #[test]
    #[ignore = "slow"]
    fn unvalidated_requests_never_panic(
        txns in many(any_txn(), 1..6),
        ranges in many(any_range_request(), 6),
        numbers in many(any_number(), 8),
        watches in many((any_edge_key(), any_edge_key(), any_number(), any_number()), 4),
    ) {
        let mut keys = Keyspace::new();
        let mut stream = WatchStream::new();
        for (id, ttl) in numbers.iter().zip(numbers.iter().rev()) {
            let _ = keys.grant(&LeaseGrantRequest { id: *id, ttl: *ttl });
            let checkpoint = LeaseCheckpoint { id: *id, remaining_ttl: *id };
            keys.checkpoint(&LeaseCheckpointRequest { checkpoints: alloc::vec![checkpoint] });
        }
        for txn in &txns {
            let _ = keys.txn(txn);
        }
        for (key, range_end, start_revision, watch_id) in watches {
            let request = WatchCreateRequest {
                key,
                range_end,
                start_revision,
                watch_id,
                filters: alloc::vec![-1, 7],
                ..WatchCreateRequest::default()
            };
            stream.create(keys.as_image(), &request);
            let arbitrary_id = start_revision;
            stream.cancel(keys.as_image(), arbitrary_id);
        }
        for range in &ranges {
            let _ = keys.as_image().range(range);
            let _ = keys.as_image().hash_kv(range.revision);
        }
        while stream.next(keys.as_image(), ResponseHeader::default()).is_some() {}
        for revision in numbers {
            let _ = keys.compact(&CompactionRequest { revision, physical: false });
            let _ = keys.revoke(&LeaseRevokeRequest { id: revision });
            keys.sweep(3);
        }
        while stream.next(keys.as_image(), ResponseHeader::default()).is_some() {}
        let encoded = keys.as_image().encode();
        prop_assert_eq!(KeyspaceImage::decode(&encoded).unwrap().encode(), encoded);
    }
}
