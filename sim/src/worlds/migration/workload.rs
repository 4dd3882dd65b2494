//! The requests of the clients in the `migration` world.
//!
//! They aim at the cases in which Quorate's own apply rules differ from etcd's. Most need no check
//! of their own: a difference shows in the members' states.

mod admin;

use admin::Admin;
use bytes::Bytes;
use quorate_core::api::v3::{RpcRequest, RpcResponse, Status};
use quorate_core::proto::kv::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, Operand, Operation, PutRequest,
    RangeRequest, RequestOp, TxnRequest,
};
use quorate_core::proto::lease::{
    LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest,
};

use crate::environment::etcd::Implementation;
use crate::options::Options;
use crate::oracles::migration::acknowledged::{DURABLE_END, DURABLE_PREFIX};
use crate::rng::SimRng;

/// The users without the role `root`. Each user's password is its name.
const USERS: [&str; 2] = ["alice", "bob"];

/// The keys that transactions contend for.
const KEYS: [&str; 6] = ["a/0", "a/1", "a/2", "b/0", "b/1", "z/0"];

/// What a client knows when it chooses a request.
pub(super) struct Situation {
    /// The implementation of the member that gets the request.
    pub(super) server: Implementation,
    pub(super) revision: i64,
    /// An active alarm: its member and its kind.
    pub(super) alarm: Option<(u64, i32)>,
    /// Whether a Quorate member has ever joined.
    pub(super) has_quorate: bool,
    pub(super) has_faults: bool,
    /// Whether the clients must let the cluster converge.
    pub(super) is_idle: bool,
}

pub(super) enum Workload {
    /// Writes a key that no client deletes, and reads the keys of all such writers.
    Durable {
        key: String,
        count: u64,
    },
    Transactions,
    /// Grants leases with IDs above `last_id`, and renews one at a time.
    Leases {
        last_id: i64,
        held: Option<i64>,
    },
    Admin(Admin),
}

impl Workload {
    /// The workloads of a run, each with its user.
    pub(super) fn all(options: &Options) -> Vec<(&'static str, Self)> {
        let user = |number: u64| ["root", USERS[0], USERS[1]][number as usize % 3];
        let mut all = vec![("root", Self::Admin(Admin::new(options)))];
        for number in 0..options.v3_registers.max(1) {
            let key = format!("{DURABLE_PREFIX}{number}");
            all.push((user(number), Self::Durable { key, count: 0 }));
        }
        all.extend((0..options.v3_counters).map(|number| (user(number + 1), Self::Transactions)));
        for number in 0..options.v3_leases {
            let last_id = (number.cast_signed() + 1) << 32;
            all.push((user(number), Self::Leases { last_id, held: None }));
        }
        all
    }

    pub(super) fn next(&mut self, situation: &Situation, rng: &mut SimRng) -> Option<RpcRequest> {
        match self {
            Self::Admin(admin) => admin.next(situation, rng),
            _ if situation.is_idle => None,
            Self::Durable { .. } if rng.below(3) == 0 => Some(RpcRequest::Range(RangeRequest {
                key: DURABLE_PREFIX.into(),
                range_end: DURABLE_END.into(),
                ..RangeRequest::default()
            })),
            Self::Durable { key, count } => {
                *count += 1;
                Some(RpcRequest::Put(put(key.clone(), count.to_string())))
            }
            Self::Transactions => Some(random_write(situation, rng)),
            Self::Leases { last_id, held } => next_lease_request(last_id, held, rng),
        }
    }

    pub(super) fn on_result(&mut self, request: &RpcRequest, result: &Result<RpcResponse, Status>) {
        match (self, result) {
            (Self::Admin(admin), _) => admin.on_result(request, result),
            (Self::Leases { held, .. }, Ok(RpcResponse::LeaseGrant(lease))) => {
                *held = Some(lease.id);
            }
            (Self::Leases { held, .. }, Ok(RpcResponse::LeaseKeepAlive(lease)))
                if lease.ttl <= 0 =>
            {
                *held = None;
            }
            (Self::Leases { held, .. }, Err(status))
                if status.message.contains("lease not found") =>
            {
                *held = None;
            }
            _ => {}
        }
    }
}

fn next_lease_request(
    last_id: &mut i64,
    held: &mut Option<i64>,
    rng: &mut SimRng,
) -> Option<RpcRequest> {
    let Some(id) = *held else {
        *last_id += 1;
        // etcd raises the shortest TTL when it applies the grant.
        let ttl = [1, 2, 4, 8][rng.index(4)];
        return Some(RpcRequest::LeaseGrant(LeaseGrantRequest { id: *last_id, ttl }));
    };
    Some(match rng.below(16) {
        0 => {
            *held = None;
            RpcRequest::LeaseRevoke(LeaseRevokeRequest { id })
        }
        // The lease is left to expire.
        1 => {
            *held = None;
            return None;
        }
        2..5 => {
            let key = format!("{}/lease{}", ["a", "l"][rng.index(2)], rng.below(3));
            RpcRequest::Put(PutRequest { lease: id, ..put(key, "leased") })
        }
        5..8 => RpcRequest::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: rng.coin() }),
        8..13 => RpcRequest::LeaseKeepAlive(LeaseKeepAliveRequest { id }),
        _ => return None,
    })
}

fn put(key: impl Into<Bytes>, value: impl Into<Bytes>) -> PutRequest {
    PutRequest { key: key.into(), value: value.into(), ..PutRequest::default() }
}

fn random_write(situation: &Situation, rng: &mut SimRng) -> RpcRequest {
    match rng.below(16) {
        0..3 => RpcRequest::Put(random_put(KEYS[rng.index(KEYS.len())], rng)),
        3 => {
            let (key, range_end) = [("a/", "a0"), ("a/1", "b/1"), ("z", "\0")][rng.index(3)];
            let (key, range_end) = (key.into(), range_end.into());
            RpcRequest::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv: rng.coin() })
        }
        // etcd panics at this transaction, whichever member has proposed it.
        4 if situation.server == Implementation::Quorate => {
            let delete =
                DeleteRangeRequest { key: "z".into(), range_end: "\0".into(), prev_kv: false };
            let keep = PutRequest { ignore_value: true, ..put("z/0", "") };
            let operations = [Operation::DeleteRange(delete), Operation::Put(keep)];
            let success = operations.map(|operation| RequestOp { request: Some(operation) }).into();
            RpcRequest::Txn(TxnRequest { success, ..TxnRequest::default() })
        }
        _ => {
            // No key may be written twice.
            let mut keys = KEYS.to_vec();
            rng.shuffle(&mut keys);
            RpcRequest::Txn(random_txn(&mut keys, situation.revision, rng))
        }
    }
}

fn random_put(key: &'static str, rng: &mut SimRng) -> PutRequest {
    let ignore_value = rng.below(8) == 0;
    let value = if ignore_value { String::new() } else { rng.below(1000).to_string() };
    PutRequest { prev_kv: rng.below(4) == 0, ignore_value, ..put(key, value) }
}

/// A transaction that writes only some of `keys`, and removes those from the list.
fn random_txn(keys: &mut Vec<&'static str>, revision: i64, rng: &mut SimRng) -> TxnRequest {
    let compare = rng.coin().then(|| Compare {
        result: CompareResult::Greater.into(),
        target: CompareTarget::Version.into(),
        key: KEYS[rng.index(KEYS.len())].into(),
        target_union: Some(Operand::Version(rng.below(4).cast_signed())),
        range_end: Bytes::new(),
    });
    let mut branch = |max_len: u64| {
        let len = rng.between(max_len / 3, max_len);
        let operations = (0..len).filter_map(|_| random_operation(keys, revision, rng));
        operations.map(|operation| RequestOp { request: Some(operation) }).collect()
    };
    TxnRequest { compare: Vec::from_iter(compare), success: branch(3), failure: branch(1) }
}

fn random_operation(
    keys: &mut Vec<&'static str>,
    revision: i64,
    rng: &mut SimRng,
) -> Option<Operation> {
    let key = keys.pop()?;
    Some(match rng.below(8) {
        0..3 => Operation::Put(random_put(key, rng)),
        3 => {
            let (key, prev_kv) = (key.into(), rng.coin());
            Operation::DeleteRange(DeleteRangeRequest { key, range_end: Bytes::new(), prev_kv })
        }
        4 => Operation::Txn(random_txn(keys, revision, rng)),
        _ => {
            // The revision may be compacted, or in the future, when the entry is applied.
            let revision = [0, 0, 2, revision, revision + 3][rng.index(5)];
            Operation::Range(RangeRequest { key: key.into(), revision, ..RangeRequest::default() })
        }
    })
}
