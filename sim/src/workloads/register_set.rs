//! The part of the register workloads that both APIs share: it draws operations, records the
//! history of each key, and checks that the histories are linearizable.

use crate::oracles::linearizability::{Operation, RegOp, RegRet, Verdict, check};
use crate::report::excuses::Excuse;
use crate::report::stats::Stats;
use crate::report::{Subject, Violation};
use crate::rng::SimRng;

const NAME: &str = "linearizability";

/// How many states the checker may visit for one key before it gives up.
const STATE_BUDGET: usize = 200_000;

/// The cumulative percentages of `Set`, `Create`, `SwapValue`, `SwapIndex` and `Delete`. The rest
/// are reads, and so is a swap by a client that has seen no value.
pub(super) type OpMix = [u64; 5];

/// The registers of one API, and their clients.
#[derive(Debug)]
pub(super) struct RegisterSet {
    key_prefix: &'static str,
    mix: OpMix,
    clients: Vec<Client>,
    histories: Vec<Vec<Operation>>,
    last_value: u64,
}

#[derive(Clone, Debug)]
struct Client {
    /// The register and the pending operation; `None` during an unchecked local read.
    pending: Option<(usize, RegOp)>,
    /// For each register, the last value and index (or revision) that this client saw.
    seen: Vec<(u64, u64)>,
}

impl RegisterSet {
    pub(super) fn new(key_prefix: &'static str, mix: OpMix, clients: u64, keys: u64) -> Self {
        let client = Client { pending: None, seen: vec![(0, 0); keys as usize] };
        let clients = vec![client; clients as usize];
        Self { key_prefix, mix, clients, histories: vec![Vec::new(); keys as usize], last_value: 0 }
    }

    fn key(&self, register: usize) -> String {
        format!("{}{register}", self.key_prefix)
    }

    /// Draws a client's next key and operation. `None` is a local read, which may be stale.
    pub(super) fn next(&mut self, client: usize, rng: &mut SimRng) -> (String, Option<RegOp>) {
        let register = rng.index(self.histories.len());
        let (seen_value, seen_index) = self.clients[client].seen[register];
        let value = self.last_value + 1;
        let op = (rng.below(10) > 0).then(|| {
            let percent = rng.below(100);
            match self.mix.partition_point(|bound| *bound <= percent) {
                0 => RegOp::Set(value),
                1 => RegOp::Create(value),
                2 if seen_value != 0 => RegOp::SwapValue(seen_value, value),
                3 if seen_value != 0 => RegOp::SwapIndex(seen_index, value),
                4 => RegOp::Delete,
                _ => RegOp::Read,
            }
        });
        self.last_value = op.and_then(RegOp::value).unwrap_or(self.last_value);
        self.clients[client].pending = op.map(|op| (register, op));
        (self.key(register), op)
    }

    /// Forgets a client's operation, which certainly had no effect.
    pub(super) fn discard(&mut self, client: usize) {
        self.clients[client].pending = None;
    }

    /// Adds a client's operation to the history. `parse` returns its result, `None` if the outcome
    /// is unknown, or a description of a response that no register can give.
    pub(super) fn complete(
        &mut self,
        client: usize,
        called: u64,
        now: u64,
        parse: impl FnOnce(RegOp) -> Result<Option<RegRet>, String>,
    ) -> Result<(), Violation> {
        let Some((register, op)) = self.clients[client].pending.take() else { return Ok(()) };
        let result = parse(op).map_err(|response| {
            let key = self.key(register);
            Violation::global(NAME, format!("{op:?} got {response}")).about(Subject::key(key))
        })?;
        let seen = &mut self.clients[client].seen[register];
        match (result, op.value()) {
            (None, _) if op == RegOp::Read => return Ok(()),
            (Some(RegRet::Found { value, modified, .. }), _) => *seen = (value, modified),
            (Some(RegRet::Done { at, .. }), Some(value)) => *seen = (value, at),
            _ => {}
        }
        let returned = result.map(|result| (now, result));
        self.histories[register].push(Operation { called, returned, op });
        Ok(())
    }

    pub(super) fn has_pending(&self) -> bool {
        self.clients.iter().any(|client| client.pending.is_some())
    }

    /// Checks the history of each key. `final_read` reads a key at the end of the run, if a member
    /// is left to serve it.
    ///
    /// # Errors
    /// If no order of the operations explains all results.
    pub(super) fn check(
        &mut self,
        stats: &mut Stats,
        final_read: impl Fn(&str) -> Result<Option<RegRet>, String>,
    ) -> Result<(), Violation> {
        for register in 0..self.histories.len() {
            let key = self.key(register);
            let history = &mut self.histories[register];
            let violation = |detail| Violation::global(NAME, detail).about(Subject::key(&key));
            let invalid = |response| violation(format!("{key} ends with {response}"));
            if let Some(result) = final_read(&key).map_err(invalid)? {
                let returned = Some((u64::MAX, result));
                history.push(Operation { called: u64::MAX - 1, returned, op: RegOp::Read });
            }
            match check(history, STATE_BUDGET) {
                Verdict::Linearizable => {}
                Verdict::Undecided => stats.excuse(Excuse::Undecided),
                Verdict::Violated => {
                    let lines: Vec<_> = history.iter().map(|op| format!("\n    {op}")).collect();
                    let detail =
                        format!("no order explains the history of {key}:{}", lines.concat());
                    return Err(violation(detail));
                }
            }
        }
        Ok(())
    }
}
