//! Executes the transactions of the v3 API.
//!
//! All compares, including nested ones, are evaluated against the state before the transaction.
//! The resulting plan is validated as a whole and then executed, so a transaction never fails
//! halfway. The protobuf decoder limits the nesting depth.

use alloc::vec::Vec;
use core::cmp::Ordering;
use core::ops::ControlFlow;

use prost::Message as _;

use super::prefetch::Prefetcher;
use super::record::{KeyRecord, Payload};
use super::write::WriteTxn;
use super::{Keyspace, KeyspaceError, KeyspaceState, WriteResult, WriteSummary};
use crate::proto::ResponseHeader;
use crate::proto::kv::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, OpResponse, Operand, Operation,
    PutRequest, RangeRequest, RequestOp, ResponseOp, TxnRequest, TxnResponse,
};
use crate::state::span::KeySpan;

impl Keyspace {
    /// Executes a transaction.
    ///
    /// # Errors
    /// One of the operations would fail. The keyspace is unchanged.
    pub fn txn(&mut self, request: &TxnRequest) -> Result<WriteResult<TxnResponse>, KeyspaceError> {
        self.apply_txn(request).map(|summary| self.list_changes(summary))
    }

    pub(crate) fn apply_txn(
        &mut self,
        request: &TxnRequest,
    ) -> Result<WriteSummary<TxnResponse>, KeyspaceError> {
        let state = self.image.state();
        let plan = TxnPlan::new(state, request);
        plan.check_puts(state)?;
        plan.check_ranges(state)?;
        let mut writer = WriteTxn::new(self.image.state_mut(), request.encoded_len());
        let response = plan.execute(&mut writer);
        Ok(writer.finish(response))
    }
}

/// The operations of the branches that the compares have selected.
struct TxnPlan<'a> {
    succeeded: bool,
    steps: Vec<TxnOp<'a>>,
}

enum TxnOp<'a> {
    Range(&'a RangeRequest),
    Put(&'a PutRequest),
    DeleteRange(&'a DeleteRangeRequest),
    Txn(TxnPlan<'a>),
    /// An operation whose `request` field is unset.
    Empty,
}

impl<'a> TxnPlan<'a> {
    fn new(state: &KeyspaceState, request: &'a TxnRequest) -> Self {
        let succeeded = request.compare.iter().all(|compare| eval_compare(state, compare));
        let branch = if succeeded { &request.success } else { &request.failure };
        let step = |operation: &'a RequestOp| match &operation.request {
            Some(Operation::Range(range)) => TxnOp::Range(range),
            Some(Operation::Put(put)) => TxnOp::Put(put),
            Some(Operation::DeleteRange(delete)) => TxnOp::DeleteRange(delete),
            Some(Operation::Txn(nested)) => {
                plant!(CompareAfterWrites, {
                    let mut later = state.clone();
                    let before = branch.iter().take_while(|it| !core::ptr::eq(*it, operation));
                    let earlier =
                        TxnRequest { success: before.cloned().collect(), ..TxnRequest::default() };
                    let _ =
                        TxnPlan::new(state, &earlier).execute(&mut WriteTxn::new(&mut later, 0));
                    return TxnOp::Txn(Self::new(&later, nested));
                });
                TxnOp::Txn(Self::new(state, nested))
            }
            None => TxnOp::Empty,
        };
        Self { succeeded, steps: branch.iter().map(step).collect() }
    }

    fn check_puts(&self, state: &KeyspaceState) -> Result<(), KeyspaceError> {
        self.steps.iter().try_for_each(|step| match step {
            TxnOp::Txn(plan) => plan.check_puts(state),
            TxnOp::Put(put) => {
                state.check_existence(put)?;
                state.check_lease(put)
            }
            _ => Ok(()),
        })
    }

    fn check_ranges(&self, state: &KeyspaceState) -> Result<(), KeyspaceError> {
        self.steps.iter().try_for_each(|step| match step {
            TxnOp::Txn(plan) => plan.check_ranges(state),
            TxnOp::Range(range) => check_range(state, range),
            _ => Ok(()),
        })
    }

    /// Executes a validated plan.
    fn execute(&self, writer: &mut WriteTxn<'_>) -> TxnResponse {
        let responses = self.steps.iter().map(|step| ResponseOp { response: step.execute(writer) });
        TxnResponse { header: None, succeeded: self.succeeded, responses: responses.collect() }
    }
}

impl TxnOp<'_> {
    fn execute(&self, writer: &mut WriteTxn<'_>) -> Option<OpResponse> {
        let mut outcome = match self {
            TxnOp::Range(range) => OpResponse::Range(writer.state.range(range).unwrap_or_default()),
            TxnOp::Put(put) => OpResponse::Put(writer.put(put)),
            TxnOp::DeleteRange(delete) => OpResponse::DeleteRange(writer.delete_range(delete)),
            TxnOp::Txn(plan) => OpResponse::Txn(plan.execute(writer)),
            TxnOp::Empty => return None,
        };
        let revision = writer.state.revision;
        let header = Some(ResponseHeader { revision, ..ResponseHeader::default() });
        match &mut outcome {
            OpResponse::Range(response) => response.header = header,
            OpResponse::Put(response) => response.header = header,
            OpResponse::DeleteRange(response) => response.header = header,
            // etcd leaves the header of a nested transaction empty.
            OpResponse::Txn(response) => response.header = Some(ResponseHeader::default()),
        }
        Some(outcome)
    }
}

/// Unlike outside a transaction, a negative revision can count as compacted here.
pub(super) fn check_range(
    state: &KeyspaceState,
    request: &RangeRequest,
) -> Result<(), KeyspaceError> {
    match request.revision {
        0 => Ok(()),
        revision if revision > state.revision => Err(KeyspaceError::FutureRevision),
        revision if revision < state.compacted => Err(KeyspaceError::Compacted),
        _ => Ok(()),
    }
}

/// Whether a compare holds for all keys in its range. An empty range is treated as one key whose
/// fields are zero, except that a compare of the value always fails.
pub(super) fn eval_compare(state: &KeyspaceState, compare: &Compare) -> bool {
    let span = KeySpan::new(&compare.key, &compare.range_end);
    let mut holds = None;
    let mut prefetcher =
        state.prefetch.filter(|_| compare.target() == CompareTarget::Value).map(Prefetcher::new);
    state.visit(span, i64::MAX, |record| {
        if let Some(prefetcher) = &mut prefetcher {
            prefetcher.request(record);
        }
        holds = Some(compare_record(compare, Some(record)));
        if holds == Some(true) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    holds.unwrap_or_else(|| holds_without_keys(compare))
}

pub(super) fn holds_without_keys(compare: &Compare) -> bool {
    compare.target() != CompareTarget::Value && compare_record(compare, None)
}

pub(super) fn compare_record(compare: &Compare, record: Option<&KeyRecord>) -> bool {
    let kv = record.map(|record| **record).unwrap_or_default();
    let value = || record.map_or(Payload::Inline(b""), KeyRecord::value);
    let lease = || record.map_or(0, KeyRecord::lease);
    let operand = compare.target_union.as_ref();
    let ordering = match (CompareTarget::try_from(compare.target), operand) {
        (Ok(CompareTarget::Version), Some(Operand::Version(version))) => kv.version.cmp(version),
        (Ok(CompareTarget::Version), _) => kv.version.cmp(&0),
        (Ok(CompareTarget::Create), Some(Operand::CreateRevision(n))) => kv.create_revision.cmp(n),
        (Ok(CompareTarget::Create), _) => kv.create_revision.cmp(&0),
        (Ok(CompareTarget::Mod), Some(Operand::ModRevision(n))) => kv.mod_revision.cmp(n),
        (Ok(CompareTarget::Mod), _) => kv.mod_revision.cmp(&0),
        (Ok(CompareTarget::Value), Some(Operand::Value(expected))) => value().cmp(expected),
        (Ok(CompareTarget::Value), _) => value().cmp(b""),
        (Ok(CompareTarget::Lease), Some(Operand::Lease(expected))) => lease().cmp(expected),
        (Ok(CompareTarget::Lease), _) => lease().cmp(&0),
        // As in etcd, an unknown target compares as equal, and an unknown result always holds.
        (Err(_), _) => Ordering::Equal,
    };
    match CompareResult::try_from(compare.result) {
        Ok(CompareResult::Equal) => ordering.is_eq(),
        Ok(CompareResult::Greater) => ordering.is_gt(),
        Ok(CompareResult::Less) => ordering.is_lt(),
        Ok(CompareResult::NotEqual) => ordering.is_ne(),
        Err(_) => true,
    }
}
