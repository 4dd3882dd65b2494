//! Takes the reads out of a write, and serves them from the history afterwards.
//!
//! Applying a write delays all later ones, and cannot be sliced. So a write that may return several
//! keys is logged in a form that returns none. Its outcome tells which branches ran, and how many changes
//! preceded each operation. That identifies the state which the operation would have read.

use alloc::vec::Vec;

use bytes::Bytes;

use super::pull::{SlicedRead, lost_response};
use super::{RpcResponse, Status};
use crate::interface::v3::WriteOutcome;
use crate::proto::ResponseHeader;
use crate::proto::kv::{OpResponse, Operation, RangeRequest, RequestOp, TxnRequest};
use crate::proto::log::Proposal;
use crate::state::v3::keyspace::KeyspaceImage;
use crate::state::v3::keyspace::scan::{RangeScan, ReadPoint};

/// The reads that were taken out of a write.
#[derive(Debug)]
pub struct WriteReads {
    /// The write as the client has sent it.
    request: Operation,
    is_nested: bool,
}

impl WriteReads {
    /// Takes the reads out of `proposal`, if it may return more than one key.
    ///
    /// `prev_kv` needs the permission to read, also when the entry is applied. So if the cluster
    /// `has_auth`, the write is nested in a transaction whose unused branch counts those keys.
    pub fn take(proposal: &mut Proposal, has_auth: bool) -> Option<Self> {
        let request = match &*proposal {
            Proposal::DeleteRange(it) if it.prev_kv && !it.range_end.is_empty() => {
                Operation::DeleteRange(it.clone())
            }
            Proposal::Txn(txn) if returned_keys(txn) > 1 => Operation::Txn(txn.clone()),
            _ => return None,
        };
        let (mut logged, mut failure) = (request.clone(), Vec::new());
        omit_keys(&mut logged, &mut failure);
        let is_nested = has_auth && !failure.is_empty();
        *proposal = match logged {
            Operation::DeleteRange(delete) if !is_nested => Proposal::DeleteRange(delete),
            Operation::Txn(txn) if !is_nested => Proposal::Txn(txn),
            logged => {
                let success = [RequestOp { request: Some(logged) }].into();
                Proposal::Txn(TxnRequest { compare: Vec::new(), success, failure })
            }
        };
        Some(Self { request, is_nested })
    }

    /// Begins the response to the write, which has had this `outcome` at the revision of `header`.
    ///
    /// # Errors
    /// A compaction has freed the keys meanwhile.
    pub(super) fn respond(
        self,
        outcome: WriteOutcome,
        header: ResponseHeader,
        image: KeyspaceImage,
    ) -> Result<SlicedRead, Status> {
        let response = match outcome {
            WriteOutcome::Txn(mut outer) if self.is_nested => {
                outer.responses.pop().and_then(|it| it.response)
            }
            WriteOutcome::Txn(txn) => Some(OpResponse::Txn(txn)),
            WriteOutcome::DeleteRange(delete) => Some(OpResponse::DeleteRange(delete)),
            _ => None,
        };
        let response = response.ok_or_else(lost_response)?;
        let (mut reads, mut changes) = (Vec::new(), 0);
        list_reads(self.request, &response, &mut reads, &mut changes);
        let scan = |(range, earlier): (RangeRequest, u32)| {
            let point = match range.revision {
                revision @ 1.. => ReadPoint::after(revision),
                // A write without changes takes no revision.
                _ => ReadPoint {
                    revision: header.revision,
                    changes: (changes > 0).then_some(earlier),
                },
            };
            RangeScan::at(range, point)
        };
        let scans: Vec<_> = reads.into_iter().map(|read| read.map(scan)).collect();
        let oldest = scans.iter().flatten().map(|scan| scan.point().whole_revision()).min();
        if oldest.is_some_and(|oldest| image.revision() < header.revision || !image.retains(oldest))
        {
            return Err(lost_response());
        }
        let mut head: RpcResponse = match response {
            OpResponse::Range(it) => it.into(),
            OpResponse::Put(it) => it.into(),
            OpResponse::DeleteRange(it) => it.into(),
            OpResponse::Txn(it) => it.into(),
        };
        if let Some(slot) = head.header_mut() {
            *slot = header;
        }
        Ok(SlicedRead::of_write(head, scans, image))
    }
}

/// Returns the keys that an operation returns, as `key` and `range_end`.
fn returned_span(operation: &Operation) -> Option<(&Bytes, Bytes)> {
    match operation {
        Operation::Range(it) if !it.count_only => Some((&it.key, it.range_end.clone())),
        Operation::Put(it) if it.prev_kv => Some((&it.key, Bytes::new())),
        Operation::DeleteRange(it) if it.prev_kv => Some((&it.key, it.range_end.clone())),
        _ => None,
    }
}

fn returned_range(operation: &Operation) -> Option<RangeRequest> {
    let (key, range_end) = returned_span(operation)?;
    Some(match operation {
        Operation::Range(range) => range.clone(),
        _ => RangeRequest { key: key.clone(), range_end, ..RangeRequest::default() },
    })
}

/// Counts the keys that a transaction may return. A range counts as two.
fn returned_keys(txn: &TxnRequest) -> usize {
    let of_operation = |operation: &Operation| match operation {
        Operation::Txn(nested) => returned_keys(nested),
        _ => returned_span(operation).map_or(0, |(_, end)| if end.is_empty() { 1 } else { 2 }),
    };
    let of_branch = |branch: &[RequestOp]| -> usize {
        branch.iter().filter_map(|it| it.request.as_ref()).map(of_operation).sum()
    };
    of_branch(&txn.success).max(of_branch(&txn.failure))
}

/// Makes an operation return no keys. Adds a count of the keys of each `prev_kv` to `counts`.
fn omit_keys(operation: &mut Operation, counts: &mut Vec<RequestOp>) {
    let returned = returned_range(operation);
    match operation {
        Operation::Range(range) => return range.count_only = true,
        Operation::Put(put) => put.prev_kv = false,
        Operation::DeleteRange(delete) => delete.prev_kv = false,
        Operation::Txn(txn) => {
            let nested = txn.success.iter_mut().chain(&mut txn.failure);
            nested.filter_map(|it| it.request.as_mut()).for_each(|it| omit_keys(it, counts));
        }
    }
    if let Some(range) = returned {
        let count = Operation::Range(RangeRequest { count_only: true, ..range });
        counts.push(RequestOp { request: Some(count) });
    }
}

/// For each range, put and deletion that has run, lists what it returns and the `changes` before it.
fn list_reads(
    request: Operation,
    response: &OpResponse,
    reads: &mut Vec<Option<(RangeRequest, u32)>>,
    changes: &mut u32,
) {
    match (request, response) {
        (Operation::Txn(txn), OpResponse::Txn(outcome)) => {
            let branch = if outcome.succeeded { txn.success } else { txn.failure };
            let pairs = branch.into_iter().zip(&outcome.responses);
            for (request, response) in pairs.filter_map(|(a, b)| a.request.zip(b.response.as_ref()))
            {
                list_reads(request, response, reads, changes);
            }
        }
        (request, response) => {
            reads.push(returned_range(&request).map(|range| (range, *changes)));
            *changes += match response {
                OpResponse::Put(_) => 1,
                OpResponse::DeleteRange(delete) => delete.deleted as u32,
                OpResponse::Range(_) | OpResponse::Txn(_) => 0,
            };
        }
    }
}
