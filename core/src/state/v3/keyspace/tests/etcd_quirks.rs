//! Edge cases found by differential testing against etcd 3.4, including deliberate differences.

use alloc::vec;

use super::*;
use crate::proto::kv::{RangeRequest, SortOrder, SortTarget};

/// A keyspace in which `c`, `b` and `a` were written, in this order.
fn sample_keyspace() -> Keyspace {
    let mut keys = Keyspace::new();
    for key in ["c", "b", "a"] {
        keys.put(&PutRequest { key: key.into(), ..PutRequest::default() }).unwrap();
    }
    keys
}

#[test]
fn limit_applies_before_sorting_without_sort_order() {
    let keys = sample_keyspace();
    let first = |sort_order: SortOrder, max_mod_revision| {
        let request = RangeRequest {
            key: "a".into(),
            range_end: "z".into(),
            limit: 1,
            sort_order: sort_order.into(),
            sort_target: SortTarget::Create.into(),
            max_mod_revision,
            ..RangeRequest::default()
        };
        let response = keys.as_image().range(&request).unwrap();
        assert!(response.more);
        response.kvs[0].key.clone()
    };
    assert_eq!(first(SortOrder::None, 0), "b");
    assert_eq!(first(SortOrder::None, 9), "c");
    assert_eq!(first(SortOrder::Ascend, 0), "c");
}

#[test]
fn hash_kv_needs_a_readable_revision() {
    let mut keys = sample_keyspace();
    let none = Keyspace::new().as_image().hash_kv(0).unwrap().hash;
    assert_eq!(keys.as_image().hash_kv(-1).unwrap().hash, none);
    keys.compact(&CompactionRequest { revision: 4, physical: false }).unwrap();
    let hash = |revision| keys.as_image().hash_kv(revision).map(|hash| hash.revision);
    let found = vec![hash(-5), hash(0), hash(3), hash(4), hash(5)];
    let compacted = Err(KeyspaceError::Compacted);
    assert_eq!(found, [Ok(-5), Ok(4), compacted, Ok(4), Err(KeyspaceError::FutureRevision)]);
}

/// etcd misses that the deletion covers the key, and crashes on the put.
#[test]
fn put_keeps_nothing_of_key_deleted_in_same_txn() {
    let mut keys = sample_keyspace();
    let key = "a".into();
    let range_end = "\0".into();
    let delete = DeleteRangeRequest { key, range_end, prev_kv: true };
    let put = PutRequest { key: "b".into(), ignore_value: true, ..PutRequest::default() };
    let operations = [Operation::DeleteRange(delete), Operation::Put(put)];
    let success = operations.map(|operation| RequestOp { request: Some(operation) }).to_vec();
    let txn = keys.txn(&TxnRequest { success, ..TxnRequest::default() }).unwrap();
    assert_eq!(txn.response.responses.len(), 2);
    let event = txn.changes.last().unwrap().event(true);
    assert_eq!(event.kv.map(|kv| (kv.version, kv.value)), Some((1, Bytes::new())));
    assert_eq!(event.prev_kv, None, "etcd would show the key as it was before the revision");
}
