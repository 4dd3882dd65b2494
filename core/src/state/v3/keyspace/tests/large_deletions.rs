//! Tests that a deletion with lazy tombstones equals one that deletes key by key.

use super::*;
use crate::base::thresholds::Threshold;
use crate::proto::kv::RangeRequest;

const KEYS: usize = 1500;

fn key(number: usize) -> Bytes {
    // Some keys are too long to be inline.
    format!("{number:04}{}", "k".repeat(if number.is_multiple_of(50) { 300 } else { 0 })).into()
}

fn with_batches_of(len: usize) -> Keyspace {
    let mut keys = Keyspace::new();
    let value = |it: Threshold| match it {
        Threshold::DeletionBatchKeys => len,
        _ => it.default_value(),
    };
    keys.set_thresholds(&Thresholds::new(value));
    keys
}

fn any_large_ops() -> impl Strategy<Value = Vec<KeyspaceOp>> {
    let puts = (0..KEYS / 2, 1..4_usize, 0..3_i64).prop_map(|(from, step, lease)| {
        let put = |at| Operation::Put(PutRequest { key: key(at), lease, ..PutRequest::default() });
        let puts = (from..KEYS).step_by(step).map(put).collect();
        Vec::from([KeyspaceOp::Grant(lease), KeyspaceOp::Write(puts)])
    });
    let range = (0..KEYS, 0..KEYS).prop_map(|(from, len)| {
        let (key, range_end) = (key(from), key(from + len));
        Operation::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv: false })
    });
    prop_oneof![
        3 => puts,
        2 => many(many(range, 1..3).prop_map(KeyspaceOp::Write), 1),
        2 => many((1..3_i64).prop_map(KeyspaceOp::Revoke), 1),
        1 => (0..3_i64, 0..3 * KEYS).prop_map(|(ago, steps)| {
            Vec::from([KeyspaceOp::Compact(ago), KeyspaceOp::Sweep(steps)])
        }),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 16, failure_persistence: None, ..Default::default() })]

    #[test]
    #[ignore = "slow"]
    fn readers_cannot_tell_a_lazy_deletion(steps in many(any_large_ops(), 10), len in 20..KEYS) {
        let (mut lazy, mut eager) = (with_batches_of(len), with_batches_of(usize::MAX));
        for step in steps.iter().flatten() {
            prop_assert_eq!(lazy.apply_op(step), eager.apply_op(step));
        }
        let [lazy, eager] = [lazy.image(), eager.image()];
        let sizes = |it: &KeyspaceImage| (it.len(), it.bytes(), it.live_bytes(), it.index_bytes());
        prop_assert_eq!(sizes(&lazy), sizes(&eager));
        for (revision, limit) in (1..=eager.revision()).flat_map(|it| [(it, 1), (it, 0)]) {
            let (key, range_end) = (key(len / 4), key(KEYS - 100));
            let request = RangeRequest { key, range_end, revision, limit, ..Default::default() };
            prop_assert_eq!(lazy.range(&request), eager.range(&request));
        }
        let event = |it: &KeyChange| (it.after().id(), it.event(true));
        prop_assert!(lazy.changes(0).map(event).eq(eager.changes(0).map(event)));
        prop_assert!(lazy.leases().flat_map(Lease::raw_keys).eq(eager.leases().flat_map(Lease::raw_keys)));
        prop_assert_eq!(lazy.hash_kv(0), eager.hash_kv(0));
        prop_assert_eq!(lazy.encode(), eager.encode());
    }
}

#[test]
fn sweep_and_purge_free_the_values_of_a_lazy_deletion() {
    for is_purged in [false, true] {
        let value = Bytes::copy_from_slice(&LARGE_VALUE);
        let mut keys = with_batches_of(1000);
        for at in 0..KEYS {
            keys.put(&PutRequest { key: key(at), value: value.clone(), ..Default::default() })
                .unwrap();
        }
        keys.apply_delete_range(&DeleteRangeRequest {
            key: key(0),
            range_end: key(KEYS),
            prev_kv: false,
        });
        if !is_purged {
            keys.put(&PutRequest { key: key(KEYS), ..Default::default() }).unwrap();
        }
        assert!(keys.apply_op(&KeyspaceOp::Compact(0)) && !value.is_unique());
        assert!(!keys.sweep(2 * KEYS) && !keys.purge_deleted(2 * KEYS, drop));
        assert!(value.is_unique(), "purged: {is_purged}");
    }
}
