//! Rejects transactions that write a key twice, by etcd's rules.
//!
//! An operation list must not put a key twice, or both put and delete it, in any order. There are
//! two exceptions: the branches of a nested transaction exclude each other, and a nested
//! transaction may delete a key that an earlier one in the same list has put.
//!
//! As in etcd, an open-ended deletion (`range_end` is a zero byte) counts as an empty range.

use alloc::collections::{BTreeMap, BTreeSet};
use core::mem;

use crate::api::v3::error::RpcError;
use crate::proto::kv::{DeleteRangeRequest, Operation, RequestOp, TxnRequest};

/// Checks both branches of a transaction whose other fields are valid. Takes O(n log² n) for `n`
/// operations, nested ones included.
///
/// # Errors
/// The transaction writes a key twice.
pub(super) fn check(request: &TxnRequest) -> Result<(), RpcError> {
    WriteSet::from_ops(&request.success)?;
    WriteSet::from_ops(&request.failure)?;
    Ok(())
}

/// An exclusive bound: just before the key, or (`true`) just after it.
type RangeEnd<'a> = (&'a [u8], bool);

/// The keys that an operation list puts and deletes.
#[derive(Default)]
struct WriteSet<'a> {
    puts: BTreeSet<&'a [u8]>,
    /// The deleted ranges, by first key. They neither overlap nor touch.
    deletes: BTreeMap<&'a [u8], RangeEnd<'a>>,
}

impl<'a> WriteSet<'a> {
    fn from_ops(list: &'a [RequestOp]) -> Result<Self, RpcError> {
        let mut writes = Self::default();
        let operations = || list.iter().filter_map(|operation| operation.request.as_ref());
        for operation in operations() {
            if let Operation::DeleteRange(DeleteRangeRequest { key, range_end, .. }) = operation {
                let end = if range_end.is_empty() { (&**key, true) } else { (&**range_end, false) };
                writes.delete(key, end);
            }
        }
        for operation in operations() {
            if let Operation::Txn(request) = operation {
                let mut nested = Self::from_ops(&request.success)?;
                nested.merge(Self::from_ops(&request.failure)?);
                if writes.conflicts_with(&nested) {
                    return Err(RpcError::DuplicateKey);
                }
                writes.merge(nested);
            }
        }
        for operation in operations() {
            if let Operation::Put(request) = operation
                && (writes.deletes(&request.key) || !writes.puts.insert(&request.key))
            {
                return Err(RpcError::DuplicateKey);
            }
        }
        Ok(writes)
    }

    fn delete(&mut self, mut first: &'a [u8], mut end: RangeEnd<'a>) {
        if end <= (first, false) {
            return;
        }
        while let Some((&other, &other_end)) = self.deletes.range(..=end.0).next_back() {
            if other_end < (first, false) {
                break;
            }
            self.deletes.remove(other);
            first = first.min(other);
            end = end.max(other_end);
        }
        self.deletes.insert(first, end);
    }

    /// Returns whether `key` is in a deleted range.
    fn deletes(&self, key: &'a [u8]) -> bool {
        self.deletes.range(..=key).next_back().is_some_and(|(_, end)| (key, false) < *end)
    }

    /// Returns whether `later` puts a key that `self` writes, iterating over the smaller side.
    fn conflicts_with(&self, later: &Self) -> bool {
        if !self.puts.is_disjoint(&later.puts) {
            return true;
        }
        if later.puts.len() < self.deletes.len() {
            return later.puts.iter().any(|key| self.deletes(key));
        }
        self.deletes.iter().any(|(first, end)| {
            later.puts.range(*first..).next().is_some_and(|key| (*key, false) < *end)
        })
    }

    /// Adds the writes of `other`, whether they overlap or not.
    fn merge(&mut self, mut other: Self) {
        if self.puts.len() < other.puts.len() {
            mem::swap(&mut self.puts, &mut other.puts);
        }
        self.puts.extend(other.puts);
        if self.deletes.len() < other.deletes.len() {
            mem::swap(&mut self.deletes, &mut other.deletes);
        }
        for (first, end) in other.deletes {
            self.delete(first, end);
        }
    }
}
