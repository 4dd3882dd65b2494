//! A reference checker built on stateright's tester. It cannot order operations by store index, so
//! the indexes are part of the register's results.

use std::collections::BTreeSet;

use stateright::semantics::{ConsistencyTester as _, LinearizabilityTester, SequentialSpec};

use super::{Operation, RegOp, RegRet};

/// The states that a register may have after a sequence of operations.
#[derive(Clone)]
struct Reference {
    value: u64,
    /// The indexes that the last change may have. None is above `MAX_INDEX`: no test history has
    /// that many changes, or a result with so high an index.
    modified: BTreeSet<u64>,
    /// The lowest index that the store may have reached.
    index: u64,
}

const MAX_INDEX: u64 = 64;

impl Reference {
    fn absent() -> Self {
        Self { value: 0, modified: BTreeSet::from([0]), index: 0 }
    }

    /// Whether the operation may change the value. Narrows the indexes of the last change to fit.
    fn may_write(&mut self, op: RegOp) -> bool {
        match op {
            RegOp::Read => false,
            RegOp::Set(_) => true,
            RegOp::Create(_) => self.value == 0,
            RegOp::SwapValue(old, _) => self.value != 0 && self.value == old,
            RegOp::Delete => self.value != 0,
            RegOp::SwapIndex(index, _) => self.value != 0 && self.retain_indexes(|i| i == index),
        }
    }

    /// Whether the operation may leave the value. Narrows the indexes of the last change to fit.
    fn may_fail(&mut self, op: RegOp) -> bool {
        match op {
            RegOp::SwapIndex(index, _) => self.value == 0 || self.retain_indexes(|i| i != index),
            _ => !self.may_write(op),
        }
    }

    /// Keeps only these indexes of the last change. Returns whether any are left.
    fn retain_indexes(&mut self, keep: impl Fn(u64) -> bool) -> bool {
        self.modified.retain(|i| keep(*i));
        self.index = self.index.max(self.modified.first().copied().unwrap_or(0));
        !self.modified.is_empty()
    }
}

impl SequentialSpec for Reference {
    type Op = RegOp;
    type Ret = RegRet;

    /// An operation with an unknown outcome takes effect if it can. Its result is never checked.
    fn invoke(&mut self, op: &RegOp) -> RegRet {
        if self.clone().may_write(*op) {
            self.may_write(*op);
            self.value = op.value().unwrap_or(0);
            self.index += 1;
            let indexes = self.index..=MAX_INDEX;
            self.modified = if self.value == 0 { BTreeSet::from([0]) } else { indexes.collect() };
        }
        RegRet::ConditionFailed { at: self.index }
    }

    fn is_valid_step(&mut self, op: &RegOp, ret: &RegRet) -> bool {
        match *ret {
            RegRet::Found { value, modified, at } => {
                let fits = self.value == value && self.retain_indexes(|i| i == modified && i <= at);
                let valid = *op == RegOp::Read && fits && at >= self.index;
                self.index = at;
                valid
            }
            RegRet::Done { at, before } => {
                let fits = before.is_none_or(|before| before == self.value);
                let valid = self.may_write(*op) && fits && at > self.index;
                self.value = op.value().unwrap_or(0);
                self.modified = BTreeSet::from([if self.value == 0 { 0 } else { at }]);
                self.index = at;
                valid
            }
            RegRet::ConditionFailed { at } => {
                let valid =
                    self.may_fail(*op) && self.retain_indexes(|i| i <= at) && at >= self.index;
                self.index = at;
                valid
            }
        }
    }
}

/// Whether a history is linearizable, according to stateright.
pub(super) fn is_linearizable(history: &[Operation]) -> bool {
    // At equal times calls come first, so that they overlap with the operations that return then.
    let calls = (0..history.len()).map(|at| (history[at].called, false, at));
    let returns =
        (0..history.len()).filter_map(|at| history[at].returned.map(|(when, _)| (when, true, at)));
    let mut events: Vec<(u64, bool, usize)> = calls.chain(returns).collect();
    events.sort_unstable();
    let mut tester = LinearizabilityTester::new(Reference::absent());
    for (_, returned, at) in events {
        // Each operation is a thread of its own, so one that never returns blocks no other.
        let result = match history[at].returned {
            Some((_, ret)) if returned => tester.on_return(at, ret),
            _ => tester.on_invoke(at, history[at].op),
        };
        assert!(result.is_ok(), "each operation is called once, and then returns at most once");
    }
    tester.is_consistent()
}
