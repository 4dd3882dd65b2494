//! Registers of the v3 API: writes, deletions, and transactions that compare first. Linearizable
//! reads. All are judged by linearizability; the revision stands for the store index.
//!
//! Some transactions have another one within, with the same comparison. Its verdict must be the
//! same, although the key has changed by then.

use bytes::Bytes;
use quorate_core::interface::v3;
use quorate_core::proto::kv::{self, Compare, DeleteRangeRequest, Operand, Operation, TxnResponse};
use quorate_core::proto::log::Proposal;
use quorate_core::state::v3::keyspace::KeyspaceImage;

use super::{Outcome, V3Op, Workload, encode_value, equal, put, range, txn, value_rev, violation};
use crate::options::Options;
use crate::oracle::Violation;
use crate::oracle::linearizability::{Operation as Judged, RegOp, RegRet};
use crate::rng::SimRng;
use crate::stats::Stats;
use crate::workload::register::check_history;

const NAME: &str = "linearizability";

/// The registers of a run.
#[derive(Debug)]
pub(super) struct Registers {
    clients: Vec<Client>,
    histories: Vec<Vec<Judged>>,
    last_value: u64,
    value_bytes: u64,
}

#[derive(Clone, Debug, Default)]
struct Client {
    /// The key and the current request; `None` for a serializable read.
    pending: Option<(usize, RegOp)>,
    /// For each key, the last value and revision that this client saw.
    seen: Vec<(u64, u64)>,
}

fn key_name(key: usize) -> String {
    format!("register{key}")
}

impl Registers {
    pub(super) fn new(options: &Options) -> Self {
        let Options { v3_registers, keys, value_bytes, .. } = *options;
        let client = Client { pending: None, seen: vec![(0, 0); keys as usize] };
        Self {
            clients: vec![client; v3_registers as usize],
            histories: vec![Vec::new(); keys as usize],
            last_value: 0,
            value_bytes,
        }
    }

    fn next_value(&mut self) -> u64 {
        self.last_value += 1;
        self.last_value
    }

    fn next_op(&mut self, client: usize, key: usize, rng: &mut SimRng) -> RegOp {
        let (value, revision) = self.clients[client].seen[key];
        match rng.below(100) {
            0..25 => RegOp::Set(self.next_value()),
            25..35 => RegOp::Create(self.next_value()),
            35..43 if value != 0 => RegOp::SwapValue(value, self.next_value()),
            43..63 if value != 0 => RegOp::SwapIndex(revision, self.next_value()),
            63..70 => RegOp::Delete,
            _ => RegOp::Read,
        }
    }

    fn request(&self, key: usize, ask: RegOp) -> V3Op {
        let (key, value_bytes) = (key_name(key), self.value_bytes);
        let swap = |compare: Compare, value: u64| {
            let put = Operation::Put(put(&key, value, value_bytes));
            let read = || Operation::Range(range(&key));
            let nested = txn(compare.clone(), vec![read()], Vec::new());
            let nested = value.is_multiple_of(2).then_some(Operation::Txn(nested));
            let success = [put].into_iter().chain(nested).collect();
            V3Op::Write(Proposal::Txn(txn(compare, success, vec![read()])))
        };
        match ask {
            RegOp::Read => V3Op::Read(range(&key)),
            RegOp::Set(value) => V3Op::Write(Proposal::Put(put(&key, value, value_bytes))),
            RegOp::Create(value) => swap(equal(&key, Operand::ModRevision(0)), value),
            RegOp::SwapValue(old, value) => {
                swap(equal(&key, Operand::Value(encode_value(old, value_bytes).into())), value)
            }
            RegOp::SwapIndex(revision, value) => {
                swap(equal(&key, Operand::ModRevision(revision.cast_signed())), value)
            }
            RegOp::Delete => V3Op::Write(Proposal::DeleteRange(DeleteRangeRequest {
                key: Bytes::from(key),
                prev_kv: true,
                ..DeleteRangeRequest::default()
            })),
        }
    }
}

/// The answer in the checker's form, or a description of an answer that no register can give.
fn to_result(ask: RegOp, outcome: &Outcome) -> Result<RegRet, String> {
    let describe = || format!("{outcome:?}");
    match outcome {
        Outcome::Read { response, revision } if ask == RegOp::Read => {
            let (value, modified) = value_rev(response.kvs.first());
            Ok(RegRet::Found { value, modified, at: revision.unsigned_abs() })
        }
        Outcome::Written { outcome, revision } => {
            let at = revision.unsigned_abs();
            let done = |before| RegRet::Done { at, before: Some(value_rev(before).0) };
            match (ask, outcome) {
                (RegOp::Set(_), v3::WriteOutcome::Put(response)) => {
                    Ok(done(response.prev_kv.as_ref()))
                }
                (RegOp::Delete, v3::WriteOutcome::DeleteRange(response)) => {
                    match response.deleted {
                        0 => Ok(RegRet::Refused { at }),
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

/// The answer of a transaction that writes a value if its comparison holds. `None` if its parts
/// contradict each other.
fn txn_result(value: u64, response: &TxnResponse, at: u64) -> Option<RegRet> {
    let mut parts = response.responses.iter().map(|part| part.response.as_ref());
    if !response.succeeded {
        return matches!(parts.next()??, kv::OpResponse::Range(_))
            .then_some(RegRet::Refused { at });
    }
    let Some(Some(kv::OpResponse::Put(put))) = parts.next() else { return None };
    if let Some(nested) = parts.next() {
        let Some(kv::OpResponse::Txn(nested)) = nested else { return None };
        let read = nested.responses.first()?.response.as_ref()?;
        let kv::OpResponse::Range(read) = read else { return None };
        // The comparison is older than the write, and the read is newer.
        if !nested.succeeded || value_rev(read.kvs.first()) != (value, at) {
            return None;
        }
    }
    Some(RegRet::Done { at, before: Some(value_rev(put.prev_kv.as_ref()).0) })
}

impl Workload for Registers {
    fn next(&mut self, client: usize, rng: &mut SimRng) -> V3Op {
        let key = rng.index(self.histories.len());
        if rng.below(10) == 0 {
            self.clients[client].pending = None;
            return V3Op::Serializable(range(&key_name(key)));
        }
        let ask = self.next_op(client, key, rng);
        self.clients[client].pending = Some((key, ask));
        self.request(key, ask)
    }

    fn on_outcome(
        &mut self,
        client: usize,
        called: u64,
        now: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation> {
        let Some((key, ask)) = self.clients[client].pending.take() else { return Ok(()) };
        let returned = match outcome {
            Outcome::Refused(_) => return Ok(()),
            Outcome::Unknown if ask == RegOp::Read => return Ok(()),
            Outcome::Unknown => None,
            _ => {
                let ret = to_result(ask, outcome).map_err(|message| {
                    let detail = format!("{ask:?} on {} got the answer {message}", key_name(key));
                    violation(NAME, None, detail)
                })?;
                let seen = &mut self.clients[client].seen[key];
                match (ret, ask) {
                    (RegRet::Found { value, modified, .. }, _) => *seen = (value, modified),
                    (
                        RegRet::Done { at, .. },
                        RegOp::Set(value)
                        | RegOp::Create(value)
                        | RegOp::SwapValue(_, value)
                        | RegOp::SwapIndex(_, value),
                    ) => *seen = (value, at),
                    _ => {}
                }
                Some((now, ret))
            }
        };
        self.histories[key].push(Judged { called, returned, ask });
        Ok(())
    }

    fn finish(&mut self, stats: &mut Stats, keys: Option<&KeyspaceImage>) -> Result<(), Violation> {
        for (key, history) in self.histories.iter_mut().enumerate() {
            if let Some(keys) = keys
                && let Ok(response) = keys.range(&range(&key_name(key)))
            {
                let (value, modified) = value_rev(response.kvs.first());
                let at = keys.revision().unsigned_abs();
                let returned = Some((u64::MAX, RegRet::Found { value, modified, at }));
                history.push(Judged { called: u64::MAX - 1, returned, ask: RegOp::Read });
            }
            check_history(&key_name(key), history, stats)?;
        }
        Ok(())
    }
}
