//! Transactions.
//!
//! All conditions are judged first, those of nested transactions too, by the keys as they were
//! before. That gives a plan. The plan is checked as a whole, then carried out; so a transaction
//! never stops half-way. Transactions are nested at most as deep as their decoder allows.

use alloc::vec::Vec;
use core::cmp::Ordering;
use core::ops::ControlFlow;

use prost::Message as _;

use super::image::State;
use super::record::{Record, Text};
use super::write::Writer;
use super::{Error, Keyspace, Written};
use crate::base::span::Span;
use crate::messages::ResponseHeader;
use crate::messages::kv::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, Operand, Operation, Outcome,
    PutRequest, RangeRequest, RequestOp, ResponseOp, TxnRequest, TxnResponse,
};

impl Keyspace {
    /// Carries out a transaction.
    ///
    /// # Errors
    /// If one of its operations would fail. Then nothing is changed.
    pub fn txn(&mut self, request: &TxnRequest) -> Result<Written<TxnResponse>, Error> {
        let state = self.image.state();
        let plan = Plan::new(state, request);
        plan.check_puts(state)?;
        plan.check_ranges(state)?;
        let mut writer = Writer::new(self.image.state_mut(), request.encoded_len());
        let response = plan.carry_out(&mut writer);
        Ok(Written { response, changes: writer.changes() })
    }
}

/// The branches that are taken.
struct Plan<'a> {
    succeeded: bool,
    steps: Vec<Step<'a>>,
}

enum Step<'a> {
    Range(&'a RangeRequest),
    Put(&'a PutRequest),
    DeleteRange(&'a DeleteRangeRequest),
    Txn(Plan<'a>),
    /// An operation without a kind.
    Nothing,
}

impl<'a> Plan<'a> {
    fn new(state: &State, request: &'a TxnRequest) -> Self {
        let succeeded = request.compare.iter().all(|compare| holds(state, compare));
        let taken = if succeeded { &request.success } else { &request.failure };
        let step = |(at, operation): (usize, &'a RequestOp)| match &operation.request {
            Some(Operation::Range(range)) => Step::Range(range),
            Some(Operation::Put(put)) => Step::Put(put),
            Some(Operation::DeleteRange(delete)) => Step::DeleteRange(delete),
            Some(Operation::Txn(nested)) if planted!(CompareAfterWrites) => {
                let mut later = state.clone();
                let earlier = TxnRequest { success: taken[..at].to_vec(), ..TxnRequest::default() };
                let _ = Plan::new(state, &earlier).carry_out(&mut Writer::new(&mut later, 0));
                Step::Txn(Self::new(&later, nested))
            }
            Some(Operation::Txn(nested)) => Step::Txn(Self::new(state, nested)),
            None => Step::Nothing,
        };
        Self { succeeded, steps: taken.iter().enumerate().map(step).collect() }
    }

    /// Checks all writes.
    fn check_puts(&self, state: &State) -> Result<(), Error> {
        self.steps.iter().try_for_each(|step| match step {
            Step::Txn(plan) => plan.check_puts(state),
            Step::Put(put) => {
                state.check_existence(put)?;
                state.check_lease(put)
            }
            _ => Ok(()),
        })
    }

    /// Checks all reads.
    fn check_ranges(&self, state: &State) -> Result<(), Error> {
        self.steps.iter().try_for_each(|step| match step {
            Step::Txn(plan) => plan.check_ranges(state),
            Step::Range(range) => check_range(state, range),
            _ => Ok(()),
        })
    }

    /// Carries out a plan that was checked.
    fn carry_out(&self, writer: &mut Writer<'_>) -> TxnResponse {
        let responses = self.steps.iter().map(|step| ResponseOp { response: step.take(writer) });
        TxnResponse { header: None, succeeded: self.succeeded, responses: responses.collect() }
    }
}

impl Step<'_> {
    fn take(&self, writer: &mut Writer<'_>) -> Option<Outcome> {
        let mut outcome = match self {
            Step::Range(range) => Outcome::Range(writer.state.range(range).unwrap_or_default()),
            Step::Put(put) => Outcome::Put(writer.put(put)),
            Step::DeleteRange(delete) => Outcome::DeleteRange(writer.delete_range(delete)),
            Step::Txn(plan) => Outcome::Txn(plan.carry_out(writer)),
            Step::Nothing => return None,
        };
        let revision = writer.state.revision;
        let header = Some(ResponseHeader { revision, ..ResponseHeader::default() });
        match &mut outcome {
            Outcome::Range(response) => response.header = header,
            Outcome::Put(response) => response.header = header,
            Outcome::DeleteRange(response) => response.header = header,
            // etcd leaves this one empty.
            Outcome::Txn(response) => response.header = Some(ResponseHeader::default()),
        }
        Some(outcome)
    }
}

/// Only here, a negative revision counts as compacted.
fn check_range(state: &State, request: &RangeRequest) -> Result<(), Error> {
    match request.revision {
        0 => Ok(()),
        revision if revision > state.revision => Err(Error::FutureRevision),
        revision if revision < state.compacted => Err(Error::Compacted),
        _ => Ok(()),
    }
}

/// Whether a condition holds for all keys that it names. If there are none, it is judged by a key
/// whose numbers are all zero; but then no condition on a value holds.
fn holds(state: &State, compare: &Compare) -> bool {
    let span = Span::new(&compare.key, &compare.range_end);
    let (mut found, mut holds) = (false, true);
    state.visit(span, i64::MAX, false, i64::MIN, |record| {
        found = true;
        holds = holds_for(compare, Some(record));
        if holds { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    if found {
        return holds;
    }
    compare.target() != CompareTarget::Value && holds_for(compare, None)
}

fn holds_for(compare: &Compare, record: Option<&Record>) -> bool {
    let kv = record.map(|record| **record).unwrap_or_default();
    let value = || record.map_or(Text::Short(b""), Record::value);
    let lease = || record.map_or(0, Record::lease);
    let operand = compare.target_union.as_ref();
    let ordering = match (CompareTarget::try_from(compare.target), operand) {
        (Ok(CompareTarget::Version), Some(Operand::Version(version))) => kv.version.cmp(version),
        (Ok(CompareTarget::Version), _) => kv.version.cmp(&0),
        (Ok(CompareTarget::Create), Some(Operand::CreateRevision(revision))) => {
            kv.create_revision.cmp(revision)
        }
        (Ok(CompareTarget::Create), _) => kv.create_revision.cmp(&0),
        (Ok(CompareTarget::Mod), Some(Operand::ModRevision(revision))) => {
            kv.mod_revision.cmp(revision)
        }
        (Ok(CompareTarget::Mod), _) => kv.mod_revision.cmp(&0),
        (Ok(CompareTarget::Value), Some(Operand::Value(wanted))) => value().cmp(wanted),
        (Ok(CompareTarget::Value), _) => value().cmp(b""),
        (Ok(CompareTarget::Lease), Some(Operand::Lease(wanted))) => lease().cmp(wanted),
        (Ok(CompareTarget::Lease), _) => lease().cmp(&0),
        // As in etcd, targets and results that it does not know make no difference.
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
