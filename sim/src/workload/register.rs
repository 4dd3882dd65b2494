//! Registers: all ways to write a key, and quorum reads, judged by linearizability. Plain reads
//! come in between.

use bytes::Bytes;
use quorate_core::state::v2::store::{self, Command, StoreErrorCode, Verb};

use super::{Outcome, V2Op, Workload, decode_value, encode_value, request, violation};
use crate::machine::ReadResponse;
use crate::options::Options;
use crate::oracle::Violation;
use crate::oracle::linearizability::{Operation, RegOp, RegRet, Verdict, check};
use crate::rng::SimRng;
use crate::stats::Stats;

const NAME: &str = "linearizability";

/// How many states the checker may visit for one key before it gives up.
const STATE_BUDGET: usize = 200_000;

/// The registers of a run.
#[derive(Debug)]
pub(super) struct Registers {
    clients: Vec<Client>,
    histories: Vec<Vec<Operation>>,
    last_value: u64,
    value_bytes: u64,
}

#[derive(Clone, Debug, Default)]
struct Client {
    /// The key and the current request; `None` for a plain read.
    pending: Option<(usize, RegOp)>,
    /// For each key, the last value and index that this client saw.
    seen: Vec<(u64, u64)>,
}

fn path(key: usize) -> String {
    format!("/1/register{key}")
}

impl Registers {
    pub(super) fn new(options: &Options) -> Self {
        let Options { registers, keys, value_bytes, .. } = *options;
        let client = Client { pending: None, seen: vec![(0, 0); keys as usize] };
        Self {
            clients: vec![client; registers as usize],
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
        let (value, index) = self.clients[client].seen[key];
        match rng.below(100) {
            0..35 => RegOp::Set(self.next_value()),
            35..45 => RegOp::Create(self.next_value()),
            45..58 if value != 0 => RegOp::SwapValue(value, self.next_value()),
            58..70 if value != 0 => RegOp::SwapIndex(index, self.next_value()),
            70..75 => RegOp::Delete,
            _ => RegOp::Read,
        }
    }
}

fn keys_request(key: usize, ask: RegOp, value_bytes: u64) -> Command {
    let with = |verb, value: u64| request(verb, &path(key), &encode_value(value, value_bytes));
    match ask {
        RegOp::Read => with(Verb::Get, 0),
        RegOp::Set(value) => with(Verb::Put, value),
        RegOp::Create(value) => Command { prev_exist: Some(false), ..with(Verb::Put, value) },
        RegOp::SwapValue(old, value) => Command {
            prev_value: Bytes::from(encode_value(old, value_bytes)),
            ..with(Verb::Put, value)
        },
        RegOp::SwapIndex(index, value) => Command { prev_index: index, ..with(Verb::Put, value) },
        RegOp::Delete => with(Verb::Delete, 0),
    }
}

/// The answer in the checker's form, or a description of an answer that no register can give.
fn to_result(
    ask: RegOp,
    result: &Result<store::StoreEvent, store::StoreError>,
) -> Result<RegRet, String> {
    match result {
        Ok(event) if ask == RegOp::Read => Ok(RegRet::Found {
            value: decode_value(event.node.value.as_ref()),
            modified: event.node.modified_index,
            at: event.index,
        }),
        Ok(event) => {
            let before = event.prev.as_ref().map_or(0, |prev| decode_value(prev.value.as_ref()));
            Ok(RegRet::Done { at: event.node.modified_index, before: Some(before) })
        }
        Err(e) if ask == RegOp::Read && e.code == StoreErrorCode::KeyNotFound => {
            Ok(RegRet::Found { value: 0, modified: 0, at: e.index })
        }
        Err(e) => {
            let is_valid = match ask {
                RegOp::Create(_) => e.code == StoreErrorCode::KeyExists,
                RegOp::SwapValue(..) | RegOp::SwapIndex(..) => {
                    matches!(e.code, StoreErrorCode::CompareFailed | StoreErrorCode::KeyNotFound)
                }
                RegOp::Delete => e.code == StoreErrorCode::KeyNotFound,
                RegOp::Read | RegOp::Set(_) => false,
            };
            if is_valid { Ok(RegRet::Refused { at: e.index }) } else { Err(format!("{e:?}")) }
        }
    }
}

impl Workload for Registers {
    fn next(&mut self, client: usize, rng: &mut SimRng) -> V2Op {
        let key = rng.index(self.histories.len());
        if rng.below(10) == 0 {
            self.clients[client].pending = None;
            return V2Op::Read(request(Verb::Get, &path(key), ""));
        }
        let ask = self.next_op(client, key, rng);
        self.clients[client].pending = Some((key, ask));
        V2Op::Keys(keys_request(key, ask, self.value_bytes))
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
            Outcome::Refused => return Ok(()),
            Outcome::Unknown if ask == RegOp::Read => return Ok(()),
            Outcome::Unknown => None,
            Outcome::Answered { result, .. } => {
                let ret = to_result(ask, result).map_err(|message| {
                    violation(NAME, None, format!("{ask:?} on key {key} got the answer {message}"))
                })?;
                let seen = &mut self.clients[client].seen[key];
                match (ret, ask) {
                    (RegRet::Found { value, modified, .. }, _) => *seen = (value, modified),
                    (RegRet::Done { at, .. }, RegOp::Set(v) | RegOp::Create(v)) => *seen = (v, at),
                    (RegRet::Done { at, .. }, RegOp::SwapValue(_, v) | RegOp::SwapIndex(_, v)) => {
                        *seen = (v, at);
                    }
                    _ => {}
                }
                Some((now, ret))
            }
        };
        self.histories[key].push(Operation { called, returned, ask });
        Ok(())
    }

    fn finish(
        &mut self,
        stats: &mut Stats,
        read: &dyn Fn(&Command) -> Option<ReadResponse>,
    ) -> Result<(), Violation> {
        for (client, state) in self.clients.iter_mut().enumerate() {
            debug_assert!(state.pending.is_none(), "client {client} knows no outcome");
        }
        for (key, history) in self.histories.iter_mut().enumerate() {
            if let Some(response) = read(&request(Verb::Get, &path(key), "")) {
                let last = to_result(RegOp::Read, &response.result).map_err(|message| {
                    violation(NAME, None, format!("key {key} ends with {message}"))
                })?;
                let returned = Some((u64::MAX, last));
                history.push(Operation { called: u64::MAX - 1, returned, ask: RegOp::Read });
            }
            check_history(&path(key), history, stats)?;
        }
        Ok(())
    }
}

/// Judges the whole history of a key.
///
/// # Errors
/// If no order of the operations explains all answers.
pub(super) fn check_history(
    key: &str,
    history: &[Operation],
    stats: &mut Stats,
) -> Result<(), Violation> {
    match check(history, STATE_BUDGET) {
        Verdict::Linearizable => {}
        Verdict::Undecided => stats.undecided += 1,
        Verdict::Violated => {
            let mut lines = format!("no order explains the history of {key}:");
            for o in history {
                lines.push_str(&format!("\n    {o:?}"));
            }
            return Err(violation(NAME, None, lines));
        }
    }
    Ok(())
}
