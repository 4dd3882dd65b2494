//! The v2 register workload: all kinds of writes and quorum reads, checked for linearizability.
//! Non-quorum reads are mixed in.

use bytes::Bytes;
use quorate_core::state::v2::store::{Command, StoreError, StoreErrorCode, StoreEvent, Verb};

use super::register_set::{OpMix, RegisterSet};
use super::{Outcome, ReadFn, V2Op, Workload, decode_value, encode_value, request};
use crate::options::Options;
use crate::oracles::linearizability::{RegOp, RegRet};
use crate::report::Violation;
use crate::report::stats::Stats;
use crate::rng::SimRng;

const MIX: OpMix = [35, 45, 58, 70, 75];

#[derive(Debug)]
pub(super) struct Registers {
    set: RegisterSet,
    value_bytes: u64,
}

impl Registers {
    pub(super) fn new(options: &Options) -> Self {
        let set = RegisterSet::new("/1/register", MIX, options.registers, options.keys);
        Self { set, value_bytes: options.value_bytes }
    }
}

/// Converts a response to the checker's form, or describes one that no register can give.
fn to_result(op: RegOp, result: &Result<StoreEvent, StoreError>) -> Result<RegRet, String> {
    use StoreErrorCode::{CompareFailed, KeyExists, KeyNotFound};
    match result {
        Ok(event) if op == RegOp::Read => Ok(RegRet::Found {
            value: decode_value(event.node.value.as_ref()),
            modified: event.node.modified_index,
            at: event.index,
        }),
        Ok(event) => {
            let before = event.prev.as_ref().map_or(0, |prev| decode_value(prev.value.as_ref()));
            Ok(RegRet::Done { at: event.node.modified_index, before: Some(before) })
        }
        Err(e) => match (op, e.code) {
            (RegOp::Read, KeyNotFound) => Ok(RegRet::Found { value: 0, modified: 0, at: e.index }),
            (RegOp::Create(_), KeyExists)
            | (RegOp::SwapValue(..) | RegOp::SwapIndex(..), CompareFailed | KeyNotFound)
            | (RegOp::Delete, KeyNotFound) => Ok(RegRet::ConditionFailed { at: e.index }),
            _ => Err(format!("{e:?}")),
        },
    }
}

impl Workload for Registers {
    fn next(&mut self, client: usize, rng: &mut SimRng) -> V2Op {
        let (path, op) = self.set.next(client, rng);
        let Some(op) = op else { return V2Op::Read(request(Verb::Get, &path, "")) };
        let encode = |value| encode_value(value, self.value_bytes);
        let put = request(Verb::Put, &path, &encode(op.value().unwrap_or(0)));
        V2Op::Keys(match op {
            RegOp::Read => Command { verb: Verb::Get, ..put },
            RegOp::Set(_) => put,
            RegOp::Create(_) => Command { prev_exist: Some(false), ..put },
            RegOp::SwapValue(old, _) => Command { prev_value: Bytes::from(encode(old)), ..put },
            RegOp::SwapIndex(prev_index, _) => Command { prev_index, ..put },
            RegOp::Delete => Command { verb: Verb::Delete, ..put },
        })
    }

    fn on_outcome(
        &mut self,
        client: usize,
        called: u64,
        now: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation> {
        if matches!(outcome, Outcome::Refused) {
            self.set.discard(client);
        }
        self.set.complete(client, called, now, |op| match outcome {
            Outcome::Answered { result, .. } => to_result(op, result).map(Some),
            _ => Ok(None),
        })
    }

    fn finish(&mut self, stats: &mut Stats, read: ReadFn<'_>) -> Result<(), Violation> {
        assert!(!self.set.has_pending(), "a client's request has no outcome");
        self.set.check(stats, |path| {
            let response = read(&request(Verb::Get, path, ""));
            response.map(|response| to_result(RegOp::Read, &response.result)).transpose()
        })
    }
}
