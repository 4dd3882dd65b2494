//! The v3 register workload: puts, deletions, compare-and-swap transactions and linearizable reads,
//! checked for linearizability. The revision takes the place of the store index.
//!
//! Some transactions put the key and then run a nested transaction with the same comparison. That
//! comparison must hold too: etcd evaluates all comparisons before it executes any operation.

use bytes::Bytes;
use quorate_core::interface::v3;
use quorate_core::proto::kv::{self, Compare, DeleteRangeRequest, Operand, Operation, TxnResponse};
use quorate_core::proto::log::Proposal;
use quorate_core::state::v3::keyspace::KeyspaceImage;

use super::{
    Outcome, V3Op, Workload, compare_equal, encode_value, put, range, txn, value_and_revision,
};
use crate::options::Options;
use crate::oracles::linearizability::{RegOp, RegRet};
use crate::report::Violation;
use crate::report::stats::Stats;
use crate::rng::SimRng;
use crate::workloads::register_set::{OpMix, RegisterSet};

const MIX: OpMix = [25, 35, 43, 63, 70];

/// Mostly comparisons of values, for which every member must read the stored value.
const COMPARING_MIX: OpMix = [20, 25, 80, 85, 87];

#[derive(Debug)]
pub(super) struct Registers {
    set: RegisterSet,
    value_bytes: u64,
}

impl Registers {
    pub(super) fn new(options: &Options) -> Self {
        let mix = if options.unreadable_values > 0 { COMPARING_MIX } else { MIX };
        let set = RegisterSet::new("register", mix, options.v3_registers, options.keys);
        Self { set, value_bytes: options.value_bytes }
    }

    fn request(&self, key: String, op: RegOp) -> V3Op {
        let value_bytes = self.value_bytes;
        let swap = |compare: Compare, value: u64| {
            let put = Operation::Put(put(&key, value, value_bytes));
            let read = || Operation::Range(range(&key));
            let nested = txn(compare.clone(), vec![read()], Vec::new());
            let nested = value.is_multiple_of(2).then_some(Operation::Txn(nested));
            let success = [put].into_iter().chain(nested).collect();
            V3Op::Write(Proposal::Txn(txn(compare, success, vec![read()])))
        };
        match op {
            RegOp::Read => V3Op::Read(range(&key)),
            RegOp::Set(value) => V3Op::Write(Proposal::Put(put(&key, value, value_bytes))),
            RegOp::Create(value) => swap(compare_equal(&key, Operand::ModRevision(0)), value),
            RegOp::SwapValue(old, value) => swap(
                compare_equal(&key, Operand::Value(encode_value(old, value_bytes).into())),
                value,
            ),
            RegOp::SwapIndex(revision, value) => {
                swap(compare_equal(&key, Operand::ModRevision(revision.cast_signed())), value)
            }
            RegOp::Delete => V3Op::Write(Proposal::DeleteRange(DeleteRangeRequest {
                key: Bytes::from(key),
                prev_kv: true,
                ..DeleteRangeRequest::default()
            })),
        }
    }
}

/// Converts a response to the checker's form, or describes one that no register can give.
fn to_result(op: RegOp, outcome: &Outcome) -> Result<RegRet, String> {
    let describe = || format!("{outcome:?}");
    match outcome {
        Outcome::Read { response, revision } if op == RegOp::Read => {
            let (value, modified) = value_and_revision(response.kvs.first());
            Ok(RegRet::Found { value, modified, at: revision.unsigned_abs() })
        }
        Outcome::Written { outcome, revision } => {
            let at = revision.unsigned_abs();
            let done = |before| RegRet::Done { at, before: Some(value_and_revision(before).0) };
            match (op, outcome) {
                (RegOp::Set(_), v3::WriteOutcome::Put(response)) => {
                    Ok(done(response.prev_kv.as_ref()))
                }
                (RegOp::Delete, v3::WriteOutcome::DeleteRange(response)) => {
                    match response.deleted {
                        0 => Ok(RegRet::ConditionFailed { at }),
                        _ => Ok(done(response.prev_kvs.first())),
                    }
                }
                (
                    RegOp::Create(value) | RegOp::SwapValue(_, value) | RegOp::SwapIndex(_, value),
                    v3::WriteOutcome::Txn(response),
                ) => txn_result(value, response, at).ok_or_else(describe),
                _ => Err(describe()),
            }
        }
        _ => Err(describe()),
    }
}

/// The result of a transaction that writes a value if its comparison holds. `None` if its parts
/// contradict each other.
fn txn_result(value: u64, response: &TxnResponse, at: u64) -> Option<RegRet> {
    let mut parts = response.responses.iter().map(|part| part.response.as_ref());
    if !response.succeeded {
        return matches!(parts.next()??, kv::OpResponse::Range(_))
            .then_some(RegRet::ConditionFailed { at });
    }
    let Some(Some(kv::OpResponse::Put(put))) = parts.next() else { return None };
    if let Some(nested) = parts.next() {
        let Some(kv::OpResponse::Txn(nested)) = nested else { return None };
        let read = nested.responses.first()?.response.as_ref()?;
        let kv::OpResponse::Range(read) = read else { return None };
        // The nested comparison was evaluated before the put, so it must have succeeded. The nested
        // read ran after the put, so it must return the new value.
        if !nested.succeeded || value_and_revision(read.kvs.first()) != (value, at) {
            return None;
        }
    }
    Some(RegRet::Done { at, before: Some(value_and_revision(put.prev_kv.as_ref()).0) })
}

impl Workload for Registers {
    fn next(&mut self, client: usize, rng: &mut SimRng) -> V3Op {
        match self.set.next(client, rng) {
            (key, Some(op)) => self.request(key, op),
            (key, None) => V3Op::Serializable(range(&key)),
        }
    }

    fn on_outcome(
        &mut self,
        client: usize,
        called: u64,
        now: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation> {
        if matches!(outcome, Outcome::Refused(_)) {
            self.set.discard(client);
        }
        self.set.complete(client, called, now, |op| match outcome {
            Outcome::Unknown => Ok(None),
            _ => to_result(op, outcome).map(Some),
        })
    }

    fn finish(&mut self, stats: &mut Stats, keys: Option<&KeyspaceImage>) -> Result<(), Violation> {
        self.set.check(stats, |key| {
            Ok(keys.and_then(|keys| {
                let (value, modified) =
                    value_and_revision(keys.range(&range(key)).ok()?.kvs.first());
                Some(RegRet::Found { value, modified, at: keys.revision().unsigned_abs() })
            }))
        })
    }
}
