//! Compares the keyspace with a naive model that scans a list of all changes.

use alloc::collections::{BTreeMap, BTreeSet};

use super::*;
use crate::proto::kv::{KeyValue, RangeRequest, RangeResponse, SortOrder, SortTarget};
use crate::state::span::KeySpan;

#[derive(Clone, Default)]
struct Model {
    /// The key-value pair after each change. A tombstone has version 0.
    changes: Vec<KeyValue>,
    revision: i64,
    compacted: i64,
    leases: BTreeSet<i64>,
}

impl Model {
    fn new() -> Self {
        Self { revision: 1, compacted: -1, ..Self::default() }
    }

    /// The keys at a revision.
    fn at(&self, revision: i64) -> BTreeMap<Bytes, KeyValue> {
        let mut keys = BTreeMap::new();
        for kv in self.changes.iter().filter(|kv| kv.mod_revision <= revision) {
            keys.insert(kv.key.clone(), kv.clone());
        }
        keys.retain(|_, kv| kv.version > 0);
        keys
    }

    fn apply_op(&mut self, step: &KeyspaceOp) -> bool {
        let now = self.at(i64::MAX);
        match step {
            KeyspaceOp::Write(writes) => {
                let refused = |write: &Operation| {
                    let Operation::Put(put) = write else { return false };
                    let keeps_old = put.ignore_value || put.ignore_lease;
                    keeps_old && !now.contains_key(&put.key)
                        || put.lease != 0 && !self.leases.contains(&put.lease)
                };
                if writes.iter().any(refused) {
                    return false;
                }
                let revision = self.revision + 1;
                for write in writes {
                    self.write(write, revision);
                }
            }
            KeyspaceOp::Grant(id) => return self.leases.insert(*id),
            KeyspaceOp::Revoke(id) => {
                if !self.leases.remove(id) {
                    return false;
                }
                let revision = self.revision + 1;
                for key in now.into_values().filter(|kv| kv.lease == *id).map(|kv| kv.key) {
                    let delete = DeleteRangeRequest { key, ..DeleteRangeRequest::default() };
                    self.write(&Operation::DeleteRange(delete), revision);
                }
            }
            KeyspaceOp::Compact(ago) => {
                let revision = self.revision - ago;
                if revision <= self.compacted {
                    return false;
                }
                self.compacted = revision;
            }
            KeyspaceOp::Sweep(_) => {}
        }
        true
    }

    fn write(&mut self, write: &Operation, revision: i64) {
        let now = self.at(i64::MAX);
        match write {
            Operation::Put(put) => {
                let before = now.get(&put.key).cloned();
                let mut kv = KeyValue {
                    key: put.key.clone(),
                    create_revision: before.as_ref().map_or(revision, |kv| kv.create_revision),
                    mod_revision: revision,
                    version: before.as_ref().map_or(1, |kv| kv.version + 1),
                    value: put.value.clone(),
                    lease: put.lease,
                };
                if let Some(before) = before {
                    kv.value = if put.ignore_value { before.value } else { kv.value };
                    kv.lease = if put.ignore_lease { before.lease } else { kv.lease };
                }
                self.changes.push(kv);
                self.revision = revision;
            }
            Operation::DeleteRange(delete) => {
                let span = KeySpan::new(&delete.key, &delete.range_end);
                for key in now.into_keys().filter(|key| span.contains(key)) {
                    let mod_revision = revision;
                    self.changes.push(KeyValue { key, mod_revision, ..KeyValue::default() });
                    self.revision = revision;
                }
            }
            _ => unreachable!("only writes"),
        }
    }

    fn range(&self, request: &RangeRequest) -> Result<RangeResponse, KeyspaceError> {
        let revision = if request.revision > 0 { request.revision } else { self.revision };
        if revision > self.revision {
            return Err(KeyspaceError::FutureRevision);
        }
        if revision < self.compacted {
            return Err(KeyspaceError::Compacted);
        }
        let span = KeySpan::new(&request.key, &request.range_end);
        let mut kvs: Vec<KeyValue> =
            self.at(revision).into_values().filter(|kv| span.contains(&kv.key)).collect();
        let count = kvs.len().try_into().unwrap();
        let mut response = RangeResponse { count, ..RangeResponse::default() };
        if request.count_only {
            return Ok(response);
        }
        kvs.retain(|kv| {
            kv.mod_revision >= request.min_mod_revision
                && (request.max_mod_revision == 0 || kv.mod_revision <= request.max_mod_revision)
                && kv.create_revision >= request.min_create_revision
        });
        let descending = request.sort_order() == SortOrder::Descend;
        let filters =
            request.min_mod_revision | request.max_mod_revision | request.min_create_revision;
        if request.sort_order() == SortOrder::None && filters == 0 && request.limit > 0 {
            kvs.truncate(usize::try_from(request.limit).unwrap() + 1);
        }
        kvs.sort_by(|a, b| {
            let (a, b) = if descending { (b, a) } else { (a, b) };
            match request.sort_target() {
                SortTarget::Key => a.key.cmp(&b.key),
                SortTarget::Version => a.version.cmp(&b.version),
                SortTarget::Create => a.create_revision.cmp(&b.create_revision),
                SortTarget::Mod => a.mod_revision.cmp(&b.mod_revision),
                SortTarget::Value => a.value.cmp(&b.value),
            }
        });
        if let Ok(limit @ 1..) = usize::try_from(request.limit) {
            response.more = kvs.len() > limit;
            kvs.truncate(limit);
        }
        response.kvs = kvs;
        Ok(response)
    }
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
    model: &Model,
    requests: &[RangeRequest],
) -> Result<(), TestCaseError> {
    prop_assert_eq!(image.revision(), model.revision);
    prop_assert_eq!(image.compacted(), model.compacted);
    for revision in -1..=model.revision + 1 {
        for request in requests {
            let request = RangeRequest { revision, ..request.clone() };
            prop_assert_eq!(image.range(&request), model.range(&request), "{:?}", request);
        }
    }
    let retained = model.changes.iter().filter(|kv| kv.mod_revision >= model.compacted);
    let changes = image.changes(model.compacted).map(|change| change.event(true));
    for (event, kv) in changes.zip(retained.clone()) {
        let before = model.changes.iter().take_while(|other| !core::ptr::eq(*other, kv));
        let before = before.filter(|other| other.key == kv.key).last();
        prop_assert_eq!(event.kv.as_ref(), Some(kv));
        prop_assert_eq!(event.prev_kv.as_ref(), before.filter(|before| before.version > 0));
    }
    prop_assert_eq!(image.changes(model.compacted).count(), retained.count());
    let leases: Vec<i64> = image.leases().map(Lease::id).collect();
    prop_assert!(leases.iter().eq(&model.leases));
    for lease in image.leases() {
        let keys = model.at(i64::MAX).into_values().filter(|kv| kv.lease == lease.id());
        prop_assert!(lease.keys().eq(keys.map(|kv| kv.key).collect::<Vec<_>>().iter()));
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

    #[test]
    fn keyspace_matches_model(steps in many(any_op(), 0..60), requests in many(any_request(), 8)) {
        let mut keys = Keyspace::new();
        let mut model = Model::new();
        let mut versions = Vec::new();
        for (number, step) in steps.iter().enumerate() {
            prop_assert_eq!(keys.apply_op(step), model.apply_op(step), "{:?}", step);
            if number % 16 == 0 {
                versions.push((keys.image(), model.clone()));
            }
        }
        versions.push((keys.image(), model.clone()));
        // Later writes must not have affected earlier images.
        for (image, model) in &versions {
            compare(image, model, &requests)?;
        }
    }

    #[test]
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
    fn sweep_frees_memory_without_changing_encoding_or_hash(steps in many(any_op(), 0..80)) {
        let mut keys = Keyspace::new();
        for step in &steps {
            keys.apply_op(step);
        }
        let before = keys.image();
        while keys.sweep(3) {}
        prop_assert_eq!(before.encode(), keys.as_image().encode());
        prop_assert_eq!(before.hash_kv(0), keys.as_image().hash_kv(0));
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
