//! A model of the checks that refuse a v3 request in any state.

use std::vec::Vec;

use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::kv::{
    DeleteRangeRequest, Operation, PutRequest, RangeRequest, RequestOp, TxnRequest,
};

/// The default of `-max-txn-ops`.
pub(crate) const MAX_TXN_OPS: usize = 128;

/// The message of the first error in a request. Its code is `InvalidArgument`.
type Verdict<T = ()> = Result<T, &'static str>;

pub(crate) fn validate(request: &RpcRequest) -> Verdict {
    match request {
        RpcRequest::Range(request) => range(request),
        RpcRequest::Put(request) => put(request),
        RpcRequest::DeleteRange(request) => key(&request.key),
        RpcRequest::Txn(request) => {
            txn(request, MAX_TXN_OPS)?;
            writes(&request.success)?;
            writes(&request.failure).map(drop)
        }
        _ => Ok(()),
    }
}

const fn require(holds: bool, message: &'static str) -> Verdict {
    if holds { Ok(()) } else { Err(message) }
}

const fn key(key: &[u8]) -> Verdict {
    require(!key.is_empty(), "etcdserver: key is not provided")
}

fn range(request: &RangeRequest) -> Verdict {
    key(&request.key)?;
    let is_known = (0..3).contains(&request.sort_order) && (0..5).contains(&request.sort_target);
    require(is_known, "etcdserver: invalid sort option")
}

fn put(request: &PutRequest) -> Verdict {
    key(&request.key)?;
    require(!request.ignore_value || request.value.is_empty(), "etcdserver: value is provided")?;
    require(!request.ignore_lease || request.lease == 0, "etcdserver: lease is provided")
}

fn txn(request: &TxnRequest, max_ops: usize) -> Verdict {
    let ops = request.compare.len().max(request.success.len()).max(request.failure.len());
    require(ops <= max_ops, "etcdserver: too many operations in txn request")?;
    request.compare.iter().try_for_each(|compare| key(&compare.key))?;
    request.success.iter().chain(&request.failure).try_for_each(|op| match &op.request {
        Some(Operation::Range(request)) => range(request),
        Some(Operation::Put(request)) => put(request),
        Some(Operation::DeleteRange(request)) => key(&request.key),
        Some(Operation::Txn(request)) => txn(request, max_ops - ops),
        None => Err("etcdserver: key not found"),
    })
}

/// The keys that a list of operations may put, and its deletions.
#[derive(Default)]
struct Writes<'a> {
    puts: Vec<&'a [u8]>,
    deletes: Vec<&'a DeleteRangeRequest>,
}

impl Writes<'_> {
    /// As in etcd, a deletion without an upper bound conflicts with no put.
    fn check_put(&self, key: &[u8]) -> Verdict {
        let is_deleted = self.deletes.iter().any(|delete| match &delete.range_end[..] {
            [] => delete.key == key,
            end => &delete.key[..] <= key && key < end,
        });
        let is_free = !is_deleted && !self.puts.contains(&key);
        require(is_free, "etcdserver: duplicate key given in txn request")
    }
}

/// Collects deletions, nested transactions and puts, in this order. No put may conflict with what
/// was collected before.
fn writes(list: &[RequestOp]) -> Verdict<Writes<'_>> {
    let mut all = Writes::default();
    let operations = || list.iter().filter_map(|op| op.request.as_ref());
    for operation in operations() {
        if let Operation::DeleteRange(delete) = operation {
            all.deletes.push(delete);
        }
    }
    for operation in operations() {
        if let Operation::Txn(nested) = operation {
            let branches = [writes(&nested.success)?, writes(&nested.failure)?];
            branches.iter().flat_map(|it| &it.puts).try_for_each(|key| all.check_put(key))?;
            for branch in branches {
                all.puts.extend(branch.puts);
                all.deletes.extend(branch.deletes);
            }
        }
    }
    for operation in operations() {
        if let Operation::Put(put) = operation {
            all.check_put(&put.key)?;
            all.puts.push(&put.key);
        }
    }
    Ok(all)
}
