//! Generates v3 requests of every shape, valid or not, for keys and leases.
//!
//! Reads cover all keys. Writes touch only keys from `|` on, and leases that the generator has
//! requested itself, so other clients can share the cluster. *Busy* keys begin with `~` or `\xff`.
//! *Stable* keys begin with `|`, are written once, and seldom change afterwards.

use std::format;
use std::vec::Vec;

use bytes::Bytes;
use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::kv::{
    CompactionRequest, Compare, DeleteRangeRequest, KeyValue, Operand, Operation, PutRequest,
    RangeRequest, RequestOp, TxnRequest,
};
use quorate_core::proto::lease::{
    LeaseGrantRequest, LeaseLeasesRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest,
};

use super::keyspace::MAX_TTL;
use super::validation::MAX_TXN_OPS;

/// The lease IDs of other clients are closer to 0.
const FIRST_LEASE: i64 = 7 << 40;

/// How many key-value pairs and leases the generator remembers.
const MEMORY: usize = 8;

/// A source of random numbers.
pub(crate) trait Random {
    /// A number in `0..bound`.
    fn below(&mut self, bound: u64) -> u64;

    fn one_in(&mut self, cases: u64) -> bool {
        self.below(cases) == 0
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize].clone()
    }
}

/// The generator. It aims at the boundaries of what it has learned from responses.
#[derive(Debug, Default)]
pub(crate) struct Requests {
    stable_keys: u64,
    /// One request in this many is a compaction.
    compaction_odds: u64,
    revision: i64,
    compacted: i64,
    seen: Vec<KeyValue>,
    leases: Vec<i64>,
    requested_leases: i64,
}

impl Requests {
    pub(crate) fn new(stable_keys: u64, compaction_odds: u64) -> Self {
        Self { stable_keys, compaction_odds, ..Self::default() }
    }

    pub(crate) fn learn_revision(&mut self, revision: i64) {
        self.revision = self.revision.max(revision);
    }

    pub(crate) fn learn_compaction(&mut self, revision: i64) {
        self.compacted = self.compacted.max(revision);
    }

    pub(crate) fn learn_key(&mut self, kv: &KeyValue) {
        remember(&mut self.seen, kv.clone());
    }

    /// Learns of a lease that one of the generated requests has granted.
    pub(crate) fn learn_lease(&mut self, id: i64) {
        remember(&mut self.leases, id);
    }

    /// The largest transaction that writes the stable keys from the number `first` on, if any.
    pub(crate) fn load(&self, first: u64, rng: &mut impl Random) -> Option<TxnRequest> {
        let put = |number| {
            let put =
                PutRequest { key: stable_key(number), value: value(rng), ..Default::default() };
            RequestOp { request: Some(Operation::Put(put)) }
        };
        let success: Vec<_> = (first..self.stable_keys).take(MAX_TXN_OPS).map(put).collect();
        (!success.is_empty()).then(|| TxnRequest { success, ..TxnRequest::default() })
    }

    pub(crate) fn next(&mut self, rng: &mut impl Random) -> RpcRequest {
        if self.compaction_odds > 0 && rng.one_in(self.compaction_odds) {
            let revision = self.revision(rng);
            return RpcRequest::Compact(CompactionRequest { revision, physical: rng.one_in(2) });
        }
        match rng.below(100) {
            0..25 => RpcRequest::Range(self.range(rng)),
            25..53 => RpcRequest::Put(self.put(rng)),
            53..59 => RpcRequest::DeleteRange(self.delete(rng)),
            59..81 => RpcRequest::Txn(self.txn(2, rng)),
            81..88 => RpcRequest::Txn(self.read_only_txn(rng)),
            88 => RpcRequest::Txn(self.long_txn(rng)),
            89..93 => RpcRequest::LeaseGrant(self.grant(rng)),
            93..95 => RpcRequest::LeaseRevoke(LeaseRevokeRequest { id: self.lease(rng) }),
            95..99 => {
                let (id, keys) = (self.lease(rng), !rng.one_in(4));
                RpcRequest::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys })
            }
            _ => RpcRequest::LeaseLeases(LeaseLeasesRequest {}),
        }
    }

    /// A revision that is usually recent, and sometimes in the future, compacted or invalid.
    pub(crate) fn revision(&self, rng: &mut impl Random) -> i64 {
        let max_age = rng.pick(&[3, 3, 20, 20, 100, 1000]);
        match rng.below(20) {
            0 => rng.pick(&[-2, -1, 1, i64::MAX]),
            1..3 => self.revision + rng.below(8).cast_signed(),
            3..7 => near(self.compacted, rng),
            _ => (self.revision - rng.below(max_age).cast_signed()).max(1),
        }
    }

    /// A `key` and a `range_end` for reading.
    pub(crate) fn span(&self, rng: &mut impl Random) -> (Bytes, Bytes) {
        let stable = |rng: &mut _| stable_key(Random::below(rng, self.stable_keys + 2));
        match rng.below(20) {
            0 => ("\0".into(), "\0".into()),
            1 => ("|".into(), "}".into()),
            2..4 => (stable(rng), stable(rng)),
            4..6 => (stable(rng), Bytes::new()),
            6..10 => ("~".into(), "\x7f".into()),
            _ => busy_span(rng),
        }
    }

    fn range(&self, rng: &mut impl Random) -> RangeRequest {
        let (key, range_end) = self.span(rng);
        let kv = self.known(rng);
        let has_filters = rng.one_in(4);
        let filters = [kv.mod_revision, kv.mod_revision, kv.create_revision, kv.create_revision];
        let filters =
            filters.map(|it| if has_filters && rng.one_in(3) { near(it, rng) } else { 0 });
        RangeRequest {
            key: seldom_empty(key, rng),
            range_end,
            limit: rng.pick(&[0, 0, 0, 0, 1, 1, 2, 3, 5, 8, 40, -1]),
            revision: if rng.one_in(3) { self.revision(rng) } else { 0 },
            sort_order: if rng.one_in(2) { variant(3, rng) } else { 0 },
            sort_target: if rng.one_in(2) { variant(5, rng) } else { 0 },
            serializable: rng.one_in(3),
            keys_only: rng.one_in(6),
            count_only: rng.one_in(10),
            min_mod_revision: filters[0],
            max_mod_revision: filters[1],
            min_create_revision: filters[2],
            max_create_revision: filters[3],
        }
    }

    fn put(&self, rng: &mut impl Random) -> PutRequest {
        let key = match rng.one_in(50) {
            true => stable_key(rng.below(self.stable_keys + 1)),
            false => seldom_empty(busy_key(rng), rng),
        };
        let (ignore_value, ignore_lease) = (rng.one_in(10), rng.one_in(10));
        let has_lease = rng.one_in(if ignore_lease { 20 } else { 5 });
        PutRequest {
            key,
            value: if !ignore_value || rng.one_in(20) { value(rng) } else { Bytes::new() },
            lease: if has_lease { self.lease(rng) } else { 0 },
            prev_kv: rng.one_in(2),
            ignore_value,
            ignore_lease,
        }
    }

    fn delete(&self, rng: &mut impl Random) -> DeleteRangeRequest {
        let (key, range_end) = match rng.below(30) {
            0 => {
                let first = rng.below(self.stable_keys + 1);
                (stable_key(first), stable_key(first + rng.pick(&[1, 3, 40])))
            }
            1..15 => busy_span(rng),
            _ => (busy_key(rng), Bytes::new()),
        };
        DeleteRangeRequest { key: seldom_empty(key, rng), range_end, prev_kv: rng.one_in(2) }
    }

    fn compare(&self, rng: &mut impl Random) -> Compare {
        let kv = self.known(rng);
        let (key, range_end) = if rng.one_in(4) || kv.key.is_empty() {
            self.span(rng)
        } else {
            (kv.key, Bytes::new())
        };
        let target = variant(5, rng);
        // An operand may be missing, or belong to another target.
        let operand = match if rng.one_in(10) { variant(6, rng) } else { target } {
            0 => Some(Operand::Version(near(kv.version, rng))),
            1 => Some(Operand::CreateRevision(near(kv.create_revision, rng))),
            2 => Some(Operand::ModRevision(near(kv.mod_revision, rng))),
            3 => Some(Operand::Value(if rng.one_in(3) { value(rng) } else { kv.value })),
            4 => Some(Operand::Lease(near(kv.lease, rng))),
            _ => None,
        };
        let key = seldom_empty(key, rng);
        Compare { result: variant(4, rng), target, key, target_union: operand, range_end }
    }

    /// A transaction with at most `depth` levels of nested ones.
    fn txn(&self, depth: u32, rng: &mut impl Random) -> TxnRequest {
        let compare = (0..rng.pick(&[0, 1, 1, 1, 2, 3])).map(|_| self.compare(rng)).collect();
        let [success, failure] = [4, 3].map(|max_len| {
            (0..rng.below(max_len + 1)).map(|_| self.operation(depth, rng)).collect()
        });
        TxnRequest { compare, success, failure }
    }

    fn operation(&self, depth: u32, rng: &mut impl Random) -> RequestOp {
        let request = match rng.below(200) {
            0 => None,
            1..25 if depth > 0 => Some(Operation::Txn(self.txn(depth - 1, rng))),
            1..50 => Some(Operation::DeleteRange(self.delete(rng))),
            50..110 => Some(Operation::Range(self.range(rng))),
            _ => Some(Operation::Put(self.put(rng))),
        };
        RequestOp { request }
    }

    fn read_only_txn(&self, rng: &mut impl Random) -> TxnRequest {
        let compare = (0..rng.below(3)).map(|_| self.compare(rng)).collect();
        let serializable = rng.one_in(2);
        let [success, failure] = [rng.below(3), rng.below(3)].map(|len| {
            let mut read = || {
                let serializable = serializable != rng.one_in(4);
                Operation::Range(RangeRequest { serializable, ..self.range(rng) })
            };
            (0..len).map(|_| RequestOp { request: Some(read()) }).collect()
        });
        TxnRequest { compare, success, failure }
    }

    /// A transaction that is just within the limit on operations, or just above it.
    fn long_txn(&self, rng: &mut impl Random) -> TxnRequest {
        let nested = self.txn(0, rng);
        let len = MAX_TXN_OPS + 1 - rng.below(6) as usize;
        let count = RangeRequest { key: busy_key(rng), count_only: true, ..Default::default() };
        let mut list = std::vec![RequestOp { request: Some(Operation::Range(count)) }; len];
        if rng.one_in(2) {
            list[0].request = Some(Operation::Txn(nested));
        }
        match rng.below(3) {
            0 => TxnRequest { success: list, ..TxnRequest::default() },
            1 => TxnRequest { failure: list, ..TxnRequest::default() },
            _ => TxnRequest { compare: std::vec![self.compare(rng); len], ..TxnRequest::default() },
        }
    }

    fn grant(&mut self, rng: &mut impl Random) -> LeaseGrantRequest {
        self.requested_leases += 1;
        let id = match rng.below(8) {
            0 => 0,
            1 => self.lease(rng),
            2 => -FIRST_LEASE - self.requested_leases,
            _ => FIRST_LEASE + self.requested_leases,
        };
        let ttl = rng.pick(&[-1, 0, 3, 5, 8, 15, 20, 30, 1000, 1000, MAX_TTL, MAX_TTL + 1]);
        LeaseGrantRequest { id, ttl }
    }

    /// A lease that was granted, and may have expired since.
    fn lease(&self, rng: &mut impl Random) -> i64 {
        let age = rng.pick(&[0, 0, 0, 1, 1, 2, 3, 5, 7]);
        self.leases.iter().rev().nth(age).copied().unwrap_or(FIRST_LEASE)
    }

    /// A key-value pair from a recent response, or zeros.
    fn known(&self, rng: &mut impl Random) -> KeyValue {
        self.seen.get(rng.below(MEMORY as u64 + 1) as usize).cloned().unwrap_or_default()
    }
}

fn remember<T>(recent: &mut Vec<T>, item: T) {
    if recent.len() == MEMORY {
        recent.remove(0);
    }
    recent.push(item);
}

fn near(number: i64, rng: &mut impl Random) -> i64 {
    number.saturating_add(rng.pick(&[-1, 0, 0, 1]))
}

/// One of the first `count` values of an enumeration, or seldom the one after them.
fn variant(count: u64, rng: &mut impl Random) -> i32 {
    (if rng.one_in(100) { count } else { rng.below(count) }) as i32
}

fn seldom_empty(key: Bytes, rng: &mut impl Random) -> Bytes {
    if rng.one_in(200) { Bytes::new() } else { key }
}

fn stable_key(number: u64) -> Bytes {
    format!("|{number:04}").into()
}

/// One of a few dozen keys. Some are prefixes of others, binary, or too long to be stored inline.
fn busy_key(rng: &mut impl Random) -> Bytes {
    match rng.below(16) {
        0 => Bytes::from_static(rng.pick(&[b"~0/", b"~00", b"~1\xff", b"\xff\xff\xff"])),
        1 => Bytes::from_static(rng.pick(&[&b"~"[..], b"~0/0\0", b"\xff"])),
        2 => format!("~1/{:0len$}", 0, len = rng.pick(&[30, 252, 253])).into(),
        _ => format!("~{}/{}", rng.below(4), rng.below(9)).into(),
    }
}

/// A `key` and a `range_end` that cover only busy keys. The range may be inverted.
fn busy_span(rng: &mut impl Random) -> (Bytes, Bytes) {
    let group = rng.below(4);
    match rng.below(10) {
        0..3 => (format!("~{group}/").into(), format!("~{group}0").into()),
        3 => (busy_key(rng), "\0".into()),
        4..6 => (busy_key(rng), busy_key(rng)),
        _ => (busy_key(rng), Bytes::new()),
    }
}

/// A value. From 128 bytes on, the keyspace stores values apart from their keys.
fn value(rng: &mut impl Random) -> Bytes {
    let len = if rng.one_in(6) { rng.pick(&[127, 128, 129, 300]) } else { rng.below(4) };
    let first = rng.pick(&[0, b'a', b'b', 0xfe]);
    (0..len).map(|at| first ^ (at % 251) as u8).collect()
}
