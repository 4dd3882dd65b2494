//! What a careless client sends, and the store that it finds.

use bytes::Bytes;
use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::auth::{UserAddRequest, UserGrantRoleRequest};
use quorate_core::proto::kv::{
    Compare, CompareResult, DeleteRangeRequest, Operation, PutRequest, RangeRequest, RequestOp,
    SortOrder, SortTarget, TxnRequest,
};
use quorate_core::proto::lease::LeaseGrantRequest;
use quorate_core::proto::watch::{FilterType, WatchCreateRequest, WatchRequest, WatchRequestUnion};

use super::super::MS;
use crate::rng::{RngStream, SimRng};

/// The prefix of many small keys.
pub(super) const SMALL: &str = "k/";
const SMALL_KEYS: usize = 4000;

/// The prefix of a few small keys, which as many large ones follow.
const QUEUE: &str = "q/";
const QUEUE_KEYS: usize = 10;

/// The prefix of a large key that the modest client writes in each of its rounds.
pub(super) const CONFIG: &str = "c/";
pub(super) const ROUNDS: usize = 8;
pub(super) const ROUND_INTERVAL: u64 = 1000 * MS;

/// The puts in a transaction of [`Shape::Overwrite`].
pub(super) const BATCH_KEYS: usize = 20;

/// The kind of a careless request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// A write that compares all small keys.
    ComparingWrite,
    /// A read-only transaction that does the same.
    ComparingRead,
    /// A read-only transaction that finds the smallest value.
    SortingRead,
    /// A write that does the same.
    SortingWrite,
    /// A transaction that deletes small keys, and reads the large ones after them.
    DeleteThenRead,
    /// A transaction that reads a large key many times.
    RepeatedGet,
    /// A range of all small keys.
    List,
    /// The same, sorted by revision.
    SortedList,
    /// The same, with a filter that no key passes.
    FilteredList,
    /// A `RangeStream` of the large keys.
    StreamedList,
    /// A put of a large value, which returns the previous one.
    LargePut,
    /// Transactions that overwrite the same keys, while the other client compacts.
    Overwrite,
    /// A watch of the large key that the other client writes.
    Watch,
    /// A watch of the history of the small keys.
    CatchUp,
    /// Watches of that history, whose filter drops all events.
    FilteredCatchUp,
    /// A grant of a lease.
    Grant,
    /// A checksum of the store.
    Hash,
}

/// What a careless client does with its responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    /// It reads them.
    Reads,
    /// It reads nothing for longer than `-send-timeout`. Then it reads its watches.
    Stalls,
    /// It calls the JSON gateway, and never reads its sockets.
    StallsSocket,
    /// It cancels each call, and retries.
    HangsUp,
}

/// Who the two clients are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Users {
    /// Auth is disabled.
    None,
    /// Both are the same user.
    Same,
    /// They are different users.
    Different,
}

/// The behaviour of a careless client.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    /// Its request.
    pub shape: Shape,
    /// How often the request repeats its operation, if it can.
    pub repeats: usize,
    /// The size of each large value.
    pub value_bytes: usize,
    /// Its concurrent calls.
    pub calls: usize,
    /// The connections that carry them.
    pub connections: usize,
    /// How it reads.
    pub reader: Reader,
    /// Who it is.
    pub users: Users,
    /// Whether the member's checkpoints are far slower than its log.
    pub has_slow_disk: bool,
}

impl Shape {
    /// All shapes.
    pub const ALL: &[Self] = &[
        Self::ComparingWrite,
        Self::ComparingRead,
        Self::SortingRead,
        Self::SortingWrite,
        Self::DeleteThenRead,
        Self::RepeatedGet,
        Self::List,
        Self::SortedList,
        Self::FilteredList,
        Self::StreamedList,
        Self::LargePut,
        Self::Overwrite,
        Self::Watch,
        Self::CatchUp,
        Self::FilteredCatchUp,
        Self::Grant,
        Self::Hash,
    ];
}

impl Users {
    /// The names of the careless and the modest client.
    pub(super) const fn names(self) -> [Option<&'static str>; 2] {
        match self {
            Self::None => [None, None],
            Self::Same => [Some("root"), Some("root")],
            Self::Different => [Some("root"), Some("modest")],
        }
    }
}

impl Load {
    /// Draws the load of a seed. Consecutive seeds cover all shapes.
    pub fn draw(seed: u64) -> Self {
        use Reader::{HangsUp, Reads, Stalls, StallsSocket};
        let rng = &mut SimRng::new(seed, RngStream::Options);
        let mut load = Self {
            shape: Shape::ALL[(seed % Shape::ALL.len() as u64) as usize],
            repeats: [1, 4, 100][rng.index(3)],
            value_bytes: [1000, 40_000, 300_000][rng.index(3)],
            calls: [8, 40, 200][rng.index(3)],
            connections: [1, 2, 8][rng.index(3)],
            reader: [Reads, Stalls, StallsSocket, HangsUp][rng.index(4)],
            users: [Users::None, Users::Same, Users::Different][rng.index(3)],
            has_slow_disk: rng.coin(),
        };
        // Small requests that exceed the budget by themselves are refused, which is not the subject.
        load.calls = load.calls.min(2000 / load.repeats);
        // Gigabytes would take the simulator too long.
        if load.reader == Reads {
            load.value_bytes = load.value_bytes.min(10_000_000 / (load.calls * load.repeats));
        }
        // If each call has a connection, the modest client's put may wait until all are saved.
        if load.outruns_checkpoints() {
            load.value_bytes = load.value_bytes.min(8_000_000 / load.calls);
        }
        load
    }

    /// Whether the careless client writes values faster than the member can save them.
    pub(super) const fn outruns_checkpoints(self) -> bool {
        self.has_slow_disk && matches!(self.shape, Shape::LargePut)
    }

    /// The requests that fill the store, and enable auth.
    pub(super) fn setup(self) -> Vec<RpcRequest> {
        let batch = |first| txn((first..first + 100).map(|key| put_op(SMALL, key, 1)));
        let mut requests: Vec<_> = (0..SMALL_KEYS).step_by(100).map(batch).collect();
        for (prefix, len) in [("q/a/", 1), ("q/b/", self.value_bytes)] {
            requests.extend((0..QUEUE_KEYS).map(|key| RpcRequest::Put(put(prefix, key, len))));
        }
        if self.users != Users::None {
            for user in ["root", "modest"].map(String::from) {
                let (name, password) = (user.clone(), user.clone());
                requests.extend([
                    RpcRequest::UserAdd(UserAddRequest { name, password, ..Default::default() }),
                    RpcRequest::UserGrantRole(UserGrantRoleRequest { user, role: "root".into() }),
                ]);
            }
            requests.push(RpcRequest::AuthEnable(Default::default()));
        }
        requests
    }

    pub(super) fn request(self) -> RpcRequest {
        let reads = |range| vec![Operation::Range(range); self.repeats].into_iter();
        let sorted = |target: SortTarget, limit| RangeRequest {
            sort_order: SortOrder::Ascend.into(),
            sort_target: target.into(),
            limit,
            ..range(SMALL)
        };
        let comparing = |operation| {
            let RangeRequest { key, range_end, .. } = range(SMALL);
            let result = CompareResult::Greater.into();
            RpcRequest::Txn(TxnRequest {
                compare: vec![
                    Compare { key, range_end, result, ..Default::default() };
                    self.repeats
                ],
                success: vec![RequestOp { request: Some(operation) }],
                failure: Vec::new(),
            })
        };
        let get = RangeRequest { key: put("q/b/", 0, 0).key, ..RangeRequest::default() };
        match self.shape {
            Shape::ComparingWrite => comparing(put_op("x/", 0, 1)),
            Shape::ComparingRead => comparing(Operation::Range(get)),
            Shape::SortingRead => txn(reads(sorted(SortTarget::Value, 1))),
            Shape::SortingWrite => {
                txn(reads(sorted(SortTarget::Value, 1)).chain([put_op("x/", 0, 1)]))
            }
            Shape::DeleteThenRead => {
                let RangeRequest { key, range_end, .. } = range("q/a/");
                let delete = DeleteRangeRequest { key, range_end, prev_kv: true };
                let next = reads(RangeRequest { limit: QUEUE_KEYS as i64, ..range(QUEUE) });
                txn([Operation::DeleteRange(delete)].into_iter().chain(next))
            }
            Shape::RepeatedGet => txn(reads(get)),
            Shape::List => RpcRequest::Range(range(SMALL)),
            Shape::SortedList => RpcRequest::Range(sorted(SortTarget::Mod, 0)),
            Shape::FilteredList => {
                RpcRequest::Range(RangeRequest { max_mod_revision: 1, ..range(SMALL) })
            }
            Shape::StreamedList => RpcRequest::RangeStream(range(QUEUE)),
            Shape::LargePut => {
                RpcRequest::Put(PutRequest { prev_kv: true, ..put("x/", 0, self.value_bytes) })
            }
            Shape::Overwrite => txn((0..BATCH_KEYS).map(|key| put_op("x/", key, 1))),
            Shape::Watch => watch(CONFIG, 1, None),
            Shape::CatchUp => watch(SMALL, 1, None),
            Shape::FilteredCatchUp => watch(SMALL, 1, Some(FilterType::Noput)),
            Shape::Grant => RpcRequest::LeaseGrant(LeaseGrantRequest { ttl: 1000, id: 0 }),
            Shape::Hash => RpcRequest::HashKv(Default::default()),
        }
    }

    /// The events that each call must get, if it is a watch.
    pub(super) const fn events(self) -> Option<usize> {
        match self.shape {
            Shape::Watch => Some(ROUNDS),
            Shape::CatchUp => Some(SMALL_KEYS),
            _ => None,
        }
    }
}

/// The keys with a prefix that ends with a slash.
pub(super) fn range(prefix: &'static str) -> RangeRequest {
    let range_end = format!("{}0", prefix.trim_end_matches('/')).into();
    RangeRequest { key: prefix.into(), range_end, ..RangeRequest::default() }
}

pub(super) fn put(prefix: &str, key: usize, len: usize) -> PutRequest {
    let value = Bytes::from(vec![b'v'; len]);
    PutRequest { key: format!("{prefix}{key:05}").into(), value, ..PutRequest::default() }
}

pub(super) fn watch(
    prefix: &'static str,
    start_revision: i64,
    filter: Option<FilterType>,
) -> RpcRequest {
    let RangeRequest { key, range_end, .. } = range(prefix);
    let filters = filter.into_iter().map(i32::from).collect();
    let create =
        WatchCreateRequest { key, range_end, start_revision, filters, ..Default::default() };
    RpcRequest::Watch(WatchRequest {
        request_union: Some(WatchRequestUnion::CreateRequest(create)),
    })
}

fn put_op(prefix: &str, key: usize, len: usize) -> Operation {
    Operation::Put(put(prefix, key, len))
}

fn txn(operations: impl Iterator<Item = Operation>) -> RpcRequest {
    let success = operations.map(|operation| RequestOp { request: Some(operation) }).collect();
    RpcRequest::Txn(TxnRequest { success, ..TxnRequest::default() })
}
