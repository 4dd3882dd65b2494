//! Whether a transaction writes a key twice.
//!
//! No list may put a key twice, nor put a key that it deletes, wherever these operations are in it.
//! Two cases are allowed. The branches of a nested transaction exclude each other. And a nested
//! transaction may delete what an earlier one in the same list has put.
//!
//! A deletion from a key onwards, whose end is a zero byte, counts as an empty range, because it
//! does in etcd.

use alloc::collections::{BTreeMap, BTreeSet};
use core::mem;

use crate::api::v3::error::RpcError;
use crate::proto::kv::{DeleteRangeRequest, Operation, RequestOp, TxnRequest};

/// Checks both branches of a transaction whose other fields are valid. Takes O(n log² n) for `n`
/// operations, nested ones included.
///
/// # Errors
/// It writes a key twice.
pub(super) fn check(request: &TxnRequest) -> Result<(), RpcError> {
    WriteSet::from_ops(&request.success)?;
    WriteSet::from_ops(&request.failure)?;
    Ok(())
}

/// A place between keys: before the key, or (`true`) right after it.
type RangeEnd<'a> = (&'a [u8], bool);

/// What a list of operations writes.
#[derive(Default)]
struct WriteSet<'a> {
    puts: BTreeSet<&'a [u8]>,
    /// The first key and the end of each deleted range. They neither overlap nor touch.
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
            (first, end) = (first.min(other), end.max(other_end));
        }
        self.deletes.insert(first, end);
    }

    /// Whether the key is in a deleted range.
    fn deletes(&self, key: &'a [u8]) -> bool {
        self.deletes.range(..=key).next_back().is_some_and(|(_, end)| (key, false) < *end)
    }

    /// Whether a later transaction in the same list may not put what it puts. Always goes through
    /// the smaller side.
    fn conflicts_with(&self, later: &Self) -> bool {
        let (few, many) = by_size(&self.puts, &later.puts, BTreeSet::len);
        if few.iter().any(|key| many.contains(key)) {
            return true;
        }
        if later.puts.len() < self.deletes.len() {
            return later.puts.iter().any(|key| self.deletes(key));
        }
        let mut ranges = self.deletes.iter();
        ranges.any(|(first, end)| {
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

fn by_size<'s, T>(a: &'s T, b: &'s T, len: impl Fn(&T) -> usize) -> (&'s T, &'s T) {
    if len(a) < len(b) { (a, b) } else { (b, a) }
}
