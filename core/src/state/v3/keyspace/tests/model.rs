//! Compares the keyspace with its model.

use super::*;
use crate::api::v3::RpcRequest;
use crate::api::v3::check::{self, RequestLimits};
use crate::base::rng::scramble;
use crate::interface::v3::WriteOutcome;
use crate::models::keyspace::{KeyspaceModel, Moment};
use crate::models::requests::{Random, Requests};
use crate::models::validation::validate;
use crate::proto::kv::RangeRequest;
use crate::proto::log::Proposal;

/// Random numbers from a counter.
struct Counter(u64);

impl Random for Counter {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(1);
        scramble(self.0) % bound
    }
}

/// Applies an operation to the model, and returns whether it succeeded.
fn apply_op(model: &mut KeyspaceModel, step: &KeyspaceOp) -> bool {
    let proposal = match step {
        KeyspaceOp::Write(writes) => {
            let success = writes.iter().map(|it| RequestOp { request: Some(it.clone()) }).collect();
            Proposal::Txn(TxnRequest { success, ..TxnRequest::default() })
        }
        KeyspaceOp::Grant(id) => Proposal::LeaseGrant(LeaseGrantRequest { id: *id, ttl: 9 }),
        KeyspaceOp::Revoke(id) => Proposal::LeaseRevoke(LeaseRevokeRequest { id: *id }),
        KeyspaceOp::Compact(ago) => {
            let revision = model.now().revision - ago;
            Proposal::Compaction(CompactionRequest { revision, physical: false })
        }
        KeyspaceOp::Sweep(_) => return true,
    };
    model.apply(&proposal).unwrap().is_ok()
}

/// Executes a request that changes the keyspace. Returns it as a proposal, with its result.
fn execute(
    keys: &mut Keyspace,
    request: RpcRequest,
) -> Option<(Result<WriteOutcome, KeyspaceError>, Proposal)> {
    use WriteOutcome::{DeleteRange, Done, LeaseGrant, Put, Txn};
    Some(match request {
        RpcRequest::Put(it) => (keys.put(&it).map(|it| Put(it.response)), Proposal::Put(it)),
        RpcRequest::DeleteRange(it) => {
            (Ok(DeleteRange(keys.delete_range(&it).response)), Proposal::DeleteRange(it))
        }
        RpcRequest::Txn(it) => (keys.txn(&it).map(|it| Txn(it.response)), Proposal::Txn(it)),
        RpcRequest::Compact(it) => (keys.compact(&it).map(|_| Done), Proposal::Compaction(it)),
        RpcRequest::LeaseGrant(it) => (keys.grant(&it).map(LeaseGrant), Proposal::LeaseGrant(it)),
        RpcRequest::LeaseRevoke(it) => (keys.revoke(&it).map(|_| Done), Proposal::LeaseRevoke(it)),
        _ => return None,
    })
}

fn any_request() -> impl Strategy<Value = RangeRequest> {
    let filter = || prop_oneof![4 => Just(0), 1 => 1..60_i64];
    let filters = (filter(), filter(), filter());
    let order = (prop_oneof![3 => Just(0), 2 => 0..5], 0..3, prop_oneof![Just(0), 1..9_i64]);
    (any_range(), order, filters, proptest::bool::weighted(0.1)).prop_map(
        |((key, range_end), (sort_target, sort_order, limit), filters, count_only)| RangeRequest {
            key,
            range_end,
            limit,
            sort_order,
            sort_target,
            count_only,
            min_mod_revision: filters.0,
            max_mod_revision: filters.1,
            min_create_revision: filters.2,
            ..RangeRequest::default()
        },
    )
}

/// Compares an image with the model at all revisions.
fn compare(
    image: &KeyspaceImage,
    model: &KeyspaceModel,
    moment: &Moment,
    requests: &[RangeRequest],
) -> Result<(), TestCaseError> {
    prop_assert_eq!(model.difference(moment, image), None);
    for revision in -1..=moment.revision + 1 {
        for request in requests {
            let request = RangeRequest { revision, ..request.clone() };
            prop_assert_eq!(image.range(&request), model.range(moment, &request), "{:?}", request);
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

    #[test]
    #[ignore = "slow"]
    fn keyspace_matches_model(steps in many(any_op(), 0..60), requests in many(any_request(), 8)) {
        let mut keys = Keyspace::new();
        let mut model = KeyspaceModel::new();
        let mut versions = Vec::new();
        for (number, step) in steps.iter().enumerate() {
            prop_assert_eq!(keys.apply_op(step), apply_op(&mut model, step), "{:?}", step);
            if number % 16 == 0 {
                versions.push((keys.image(), model.now().clone()));
            }
        }
        versions.push((keys.image(), model.now().clone()));
        // Later writes must not have affected earlier images.
        for (image, moment) in &versions {
            compare(image, &model, moment, &requests)?;
        }
    }

    #[test]
    fn requests_of_every_shape_match_model(seed: u64, stable_keys in 0..40_u64) {
        let rng = &mut Counter(seed);
        let mut requests = Requests::new(stable_keys, 20);
        let mut keys = Keyspace::new();
        let mut model = KeyspaceModel::new();
        let mut load = requests.load(0, rng).map(RpcRequest::Txn);
        for _ in 0..100 {
            let request = load.take().unwrap_or_else(|| requests.next(rng));
            let verdict = check::fields(&request, &RequestLimits::default());
            let expected = validate(&request);
            prop_assert_eq!(verdict.map_err(|it| it.message), expected.map_err(Into::into));
            if expected.is_err() {
                continue;
            }
            if let RpcRequest::Range(range) = &request {
                let response = keys.as_image().range(range);
                prop_assert_eq!(&response, &model.range(model.now(), range), "{:?}", range);
                response.iter().flat_map(|it| &it.kvs).for_each(|kv| requests.learn_key(kv));
            }
            if let Some((result, proposal)) = execute(&mut keys, request) {
                prop_assert_eq!(&result, &model.apply(&proposal).unwrap(), "{:?}", proposal);
                if let Ok(WriteOutcome::LeaseGrant(granted)) = result {
                    requests.learn_lease(granted.id);
                }
            }
            requests.learn_revision(model.now().revision);
            requests.learn_compaction(model.now().compacted);
            keys.sweep(2);
        }
        prop_assert_eq!(model.difference(model.now(), keys.as_image()), None);
    }

    #[test]
    #[ignore = "slow"]
    fn restored_snapshot_behaves_like_the_original(steps in many(any_op(), 0..80), more in many(any_op(), 0..20)) {
        let mut keys = Keyspace::new();
        for step in &steps {
            keys.apply_op(step);
        }
        let encoded = keys.as_image().encode();
        let mut restored = Keyspace::from_image(KeyspaceImage::decode(&encoded).unwrap());
        for step in &more {
            prop_assert_eq!(keys.apply_op(step), restored.apply_op(step));
        }
        let image = keys.as_image();
        let other = restored.as_image();
        prop_assert_eq!(image.encode(), other.encode());
        for revision in [0, image.compacted(), image.revision()] {
            prop_assert_eq!(image.hash_kv(revision), other.hash_kv(revision));
        }
    }

    #[test]
    #[ignore = "slow"]
    fn live_and_history_sizes_match_the_records(steps in many(any_op(), 0..80)) {
        let mut keys = Keyspace::new();
        for step in &steps {
            keys.apply_op(step);
        }
        let decoded = KeyspaceImage::decode(&keys.as_image().encode()).unwrap();
        for image in [keys.image(), decoded] {
            let sum = |is_history| -> u64 {
                let records = image.sample(10_000).filter(|it| it.is_history == is_history);
                records.map(|record| record.bytes).sum()
            };
            prop_assert_eq!(image.live_bytes(), sum(false));
            prop_assert_eq!(image.bytes(), sum(false) + sum(true));
        }
    }

    #[test]
    #[ignore = "slow"]
    fn sweep_frees_memory_without_changing_encoding_or_hash(steps in many(any_op(), 0..80)) {
        let mut keys = Keyspace::new();
        for step in &steps {
            keys.apply_op(step);
        }
        let before = keys.image();
        while keys.sweep(3) {}
        prop_assert_eq!(before.encode(), keys.as_image().encode());
        prop_assert_eq!(before.hash_kv(0), keys.as_image().hash_kv(0));
        let loaded = KeyspaceImage::decode(&before.encode()).unwrap();
        prop_assert_eq!(loaded.bytes(), keys.as_image().bytes());
        // Deleting and compacting everything must free all memory.
        let all = Operation::DeleteRange(DeleteRangeRequest {
            key: "\0".into(),
            range_end: "\0".into(),
            prev_kv: false,
        });
        let last = PutRequest { key: "last".into(), ..PutRequest::default() };
        for step in [KeyspaceOp::Write(alloc::vec![all]), KeyspaceOp::Write(alloc::vec![Operation::Put(last)])] {
            keys.apply_op(&step);
        }
        keys.apply_op(&KeyspaceOp::Compact(0));
        while keys.sweep(3) {}
        let mut fresh = Keyspace::new();
        let last = PutRequest { key: "last".into(), ..PutRequest::default() };
        fresh.put(&last).unwrap();
        prop_assert_eq!(keys.as_image().bytes(), fresh.as_image().bytes());
        prop_assert_eq!(keys.as_image().len(), 1);
    }
}
