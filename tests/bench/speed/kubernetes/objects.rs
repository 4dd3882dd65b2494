//! The objects in the store, and the transactions that write them.

use bytes::Bytes;
use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::kv::{
    Compare, CompareResult, CompareTarget, Operand, Operation, PutRequest, RangeRequest, RequestOp,
    TxnRequest,
};

/// The number of resources, each of which has a key prefix.
pub(super) const RESOURCES: usize = 200;
/// The resource of the Lease objects, which nodes update as their heartbeat.
const LEASES: usize = 0;
/// The resource whose keys are attached to an etcd lease, as Event objects are.
const EVENTS: usize = 1;
/// The ID of that etcd lease.
pub(super) const EVENT_LEASE_ID: i64 = 1;

const MIN_OBJECT_BYTES: usize = 1 << 10;
const MAX_OBJECT_BYTES: usize = 8 << 10;
const LEASE_OBJECT_BYTES: usize = 512;
/// There is one node, and thus one Lease object, for this many other objects.
const OBJECTS_PER_NODE: usize = 50;
/// One write in this many updates a Lease object.
const LEASE_WRITE_INTERVAL: usize = 4;
/// The most requests in flight. There are more objects of each kind, so one is always idle.
pub(super) const MAX_IN_FLIGHT: usize = 256;
/// Values are slices of this many random bytes, so that they do not compress.
const POOL_BYTES: usize = 1 << 20;

/// Identifies an object.
#[derive(Clone, Copy)]
pub(super) struct ObjectId {
    pub(super) resource: usize,
    pub(super) index: usize,
}

/// The client's view of the store, as in the API server's watch cache.
pub(crate) struct Objects {
    /// The `mod_revision` of each object of each resource: 0 before it is created, and `None` while
    /// a write to it is in flight.
    revisions: Vec<Vec<Option<i64>>>,
    /// The highest revision of an acknowledged write.
    revision: i64,
    pool: Bytes,
    /// The state of the random number generator.
    seed: u64,
}

impl Objects {
    /// Objects with about `bytes` of values, none of which is created yet.
    pub(crate) fn new(bytes: u64) -> Self {
        let count = bytes as usize / usize::midpoint(MIN_OBJECT_BYTES, MAX_OBJECT_BYTES);
        let per_resource = count.max(2 * MAX_IN_FLIGHT).div_ceil(RESOURCES - 1);
        let mut revisions = vec![vec![Some(0); per_resource]; RESOURCES];
        revisions[LEASES] = vec![Some(0); (count / OBJECTS_PER_NODE).max(2 * MAX_IN_FLIGHT)];
        let pool = (0..POOL_BYTES as u64 / 8).flat_map(|word| mix(word).to_le_bytes());
        Self { revisions, revision: 0, pool: pool.collect(), seed: 0 }
    }

    pub(super) const fn revision(&self) -> i64 {
        self.revision
    }

    /// The number of objects of a resource.
    pub(super) fn count(&self, resource: usize) -> usize {
        self.revisions[resource].len()
    }

    /// All objects, with the resources interleaved, as they are created in a real cluster.
    pub(super) fn ids(&self) -> Vec<ObjectId> {
        let longest = self.revisions.iter().map(Vec::len).max().unwrap_or_default();
        let ids = (0..longest)
            .flat_map(|index| (0..RESOURCES).map(move |resource| ObjectId { resource, index }));
        ids.filter(|id| id.index < self.count(id.resource)).collect()
    }

    /// Picks a random object that has no write in flight.
    pub(super) fn pick(&mut self) -> ObjectId {
        let is_lease = self.random(LEASE_WRITE_INTERVAL) == 0;
        loop {
            let resource = if is_lease { LEASES } else { 1 + self.random(RESOURCES - 1) };
            let index = self.random(self.count(resource));
            if self.revisions[resource][index].is_some() {
                return ObjectId { resource, index };
            }
        }
    }

    /// Returns the transaction that creates or updates an idle object, and the revision that it
    /// expects. Like the API server's, an update reads the object if the comparison fails.
    pub(super) fn begin_write(&mut self, id: ObjectId) -> (RpcRequest, i64) {
        let expected = self.revisions[id.resource][id.index].take().unwrap_or_default();
        let key = Bytes::from(id.key());
        let offset = self.random(POOL_BYTES - MAX_OBJECT_BYTES);
        let put = PutRequest {
            key: key.clone(),
            value: self.pool.slice(offset..offset + id.value_bytes()),
            lease: if id.resource == EVENTS { EVENT_LEASE_ID } else { 0 },
            ..PutRequest::default()
        };
        let get = RangeRequest { key: key.clone(), ..RangeRequest::default() };
        let compare = Compare {
            result: CompareResult::Equal.into(),
            target: CompareTarget::Mod.into(),
            key,
            target_union: Some(Operand::ModRevision(expected)),
            ..Compare::default()
        };
        let only = |operation| vec![RequestOp { request: Some(operation) }];
        let txn = TxnRequest {
            compare: vec![compare],
            success: only(Operation::Put(put)),
            failure: if expected == 0 { Vec::new() } else { only(Operation::Range(get)) },
        };
        (RpcRequest::Txn(txn), expected)
    }

    /// Records the revision of an acknowledged write.
    pub(super) fn finish_write(&mut self, id: ObjectId, revision: i64) {
        self.revisions[id.resource][id.index] = Some(revision);
        self.revision = self.revision.max(revision);
    }

    fn random(&mut self, bound: usize) -> usize {
        self.seed += 1;
        mix(self.seed) as usize % bound
    }
}

impl ObjectId {
    pub(super) fn key(self) -> String {
        format!("/registry/resource-{:03}/default/object-{:08}", self.resource, self.index)
    }

    /// An object keeps its size, so the store keeps its size too.
    fn value_bytes(self) -> usize {
        if self.resource == LEASES {
            return LEASE_OBJECT_BYTES;
        }
        let hash = mix((self.index * RESOURCES + self.resource) as u64) as usize;
        MIN_OBJECT_BYTES + hash % (MAX_OBJECT_BYTES - MIN_OBJECT_BYTES + 1)
    }
}

/// The key and the range end that cover a resource.
pub(crate) fn prefix_range(resource: usize) -> [Bytes; 2] {
    ['/', '0'].map(|last| format!("/registry/resource-{resource:03}{last}").into())
}

/// SplitMix64: consecutive inputs give outputs that look random.
const fn mix(input: u64) -> u64 {
    let mut bits = input.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}
