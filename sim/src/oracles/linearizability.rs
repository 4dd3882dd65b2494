//! The linearizability checker for registers: all operations on a key must fit one order that
//! respects real time and explains every response.
//!
//! An operation with an unknown outcome may have happened at any time after its call, or never.
//!
//! In general this takes a search over all orders. Here every response carries the store index at
//! which it was true, and the order must follow these indexes. So the order of completed operations
//! is fixed, except among those that saw the same state. The search only has to place the
//! operations with unknown outcomes. An unknown write whose value was read has a known index too,
//! since values are unique.
//!
//! stateright's tester cannot use these indexes, and takes seconds for histories of this length.
//! The tests compare this checker with it on short histories.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::report::time::Seconds;

#[cfg(test)]
mod reference;
#[cfg(test)]
mod tests;

/// An operation on a register. Values are unique numbers; 0 means absent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegOp {
    /// Read with `quorum=true`.
    Read,
    /// Write unconditionally.
    Set(u64),
    /// Write if absent (`prevExist=false`).
    Create(u64),
    /// Write the second value if the first is there (`prevValue`).
    SwapValue(u64, u64),
    /// Write the value if the last change has the index given first (`prevIndex`).
    SwapIndex(u64, u64),
    /// Delete if present.
    Delete,
}

impl RegOp {
    /// The value that the operation writes, unless it is a read or a deletion.
    pub const fn value(self) -> Option<u64> {
        match self {
            Self::Set(value)
            | Self::Create(value)
            | Self::SwapValue(_, value)
            | Self::SwapIndex(_, value) => Some(value),
            Self::Read | Self::Delete => None,
        }
    }
}

/// The result of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegRet {
    /// A read: the value and the index of its last change, both 0 if the key is absent.
    Found {
        /// The value.
        value: u64,
        /// The index of its last change.
        modified: u64,
        /// The store index of the read.
        at: u64,
    },
    /// The change was made.
    Done {
        /// The index of the change.
        at: u64,
        /// The previous value, if the response has it; 0 for absent.
        before: Option<u64>,
    },
    /// Nothing changed: the comparison failed, or the key's existence was not as required.
    ConditionFailed {
        /// The store index at which the condition failed.
        at: u64,
    },
}

/// One operation of a history.
#[derive(Clone, Copy, Debug)]
pub struct Operation {
    /// When the client sent the request.
    pub called: u64,
    /// When the client received the result, and the result; `None` if the outcome is unknown.
    pub returned: Option<(u64, RegRet)>,
    /// The request.
    pub op: RegOp,
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { called, returned, op } = *self;
        match returned {
            Some((u64::MAX, result)) => write!(f, "{op:?} at the end got {result:?}"),
            Some((at, result)) => {
                write!(f, "{op:?} at {} got {result:?} at {}", Seconds(called), Seconds(at))
            }
            None => write!(f, "{op:?} at {} got no response", Seconds(called)),
        }
    }
}

/// The result of the search for a valid order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// A valid order exists.
    Linearizable,
    /// No valid order exists.
    Violated,
    /// The search exceeded its budget.
    Undecided,
}

/// The register at one point of the order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Register {
    value: u64,
    modified: ModIndex,
    /// A lower bound of the store index.
    min_index: u64,
}

/// The index of the last change.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ModIndex {
    Exact(u64),
    /// The change has an unknown outcome. Until a read shows its index, only bounds are known.
    Within {
        /// The exclusive lower bound.
        floor: u64,
        /// The inclusive upper bound.
        ceiling: u64,
        /// Indexes that are ruled out, because a comparison with them has failed.
        excluded: BTreeSet<u64>,
    },
}

impl ModIndex {
    fn may_be(&self, index: u64) -> bool {
        match self {
            Self::Exact(exact) => *exact == index,
            Self::Within { floor, ceiling, excluded } => {
                index > *floor && index <= *ceiling && !excluded.contains(&index)
            }
        }
    }

    /// Narrows the range after the condition of `op` failed at `at`. `None` if no index is left.
    fn after_failed_condition(mut self, op: RegOp, at: u64) -> Option<Self> {
        if let Self::Within { floor, ceiling, excluded } = &mut self {
            *ceiling = at.min(*ceiling);
            if let RegOp::SwapIndex(index, _) = op {
                excluded.insert(index);
            }
            (*floor + 1..=*ceiling).find(|index| !excluded.contains(index))?;
        }
        Some(self)
    }
}

impl Register {
    pub(crate) const fn absent() -> Self {
        Self { value: 0, modified: ModIndex::Exact(0), min_index: 0 }
    }

    fn after_write(value: u64, modified: ModIndex, min_index: u64) -> Self {
        Self { value, modified: if value == 0 { ModIndex::Exact(0) } else { modified }, min_index }
    }

    /// The register after an operation, or `None` if it does not explain the result. Also `None`
    /// for a no-op with an unknown outcome, which needs no position in the order.
    pub(crate) fn step(&self, operation: &Operation) -> Option<Self> {
        // A swap that succeeds has a higher index than the one that it compared with.
        let min_index = match operation.op {
            RegOp::SwapIndex(index, _) => self.min_index.max(index),
            _ => self.min_index,
        };
        let Some((_, result)) = operation.returned else {
            let excluded = BTreeSet::new();
            let modified = ModIndex::Within { floor: min_index, ceiling: u64::MAX, excluded };
            // The index of the change is unknown, but it consumed one.
            let value = self.value_after(operation.op)?;
            return Some(Self::after_write(value, modified, min_index + 1));
        };
        match result {
            RegRet::Found { value, modified, at } => {
                let explained = self.value == value
                    && self.modified.may_be(modified)
                    && at >= self.min_index
                    && at >= modified;
                (operation.op == RegOp::Read && explained).then_some(Self {
                    value,
                    modified: ModIndex::Exact(modified),
                    min_index: at,
                })
            }
            RegRet::Done { at, before } => {
                let value = self.value_after(operation.op)?;
                let explained = at > min_index && before.is_none_or(|b| b == self.value);
                explained.then_some(Self::after_write(value, ModIndex::Exact(at), at))
            }
            RegRet::ConditionFailed { at } => {
                // A comparison with an unknown index may well fail.
                let unknown = matches!(operation.op, RegOp::SwapIndex(..))
                    && matches!(self.modified, ModIndex::Within { .. });
                if at < self.min_index || self.value_after(operation.op).is_some() && !unknown {
                    return None;
                }
                let modified = self.modified.clone().after_failed_condition(operation.op, at)?;
                Some(Self { min_index: at, modified, ..*self })
            }
        }
    }

    /// The value after a write, if its condition holds.
    fn value_after(&self, op: RegOp) -> Option<u64> {
        match op {
            RegOp::Read => None,
            RegOp::Set(value) => Some(value),
            RegOp::Create(value) => (self.value == 0).then_some(value),
            RegOp::SwapValue(old, value) => (self.value == old && old != 0).then_some(value),
            RegOp::SwapIndex(index, value) => {
                (self.value != 0 && self.modified.may_be(index)).then_some(value)
            }
            RegOp::Delete => (self.value != 0).then_some(0),
        }
    }
}

impl Operation {
    /// The sort key of an operation: its store index, and changes before the reads that saw them.
    const fn sort_key(&self) -> (u64, bool, u64) {
        match self.returned {
            None => (u64::MAX, true, self.called),
            Some((_, RegRet::Done { at, .. })) => (at, false, self.called),
            Some((_, RegRet::Found { at, .. } | RegRet::ConditionFailed { at })) => {
                (at, true, self.called)
            }
        }
    }
}

/// Checks the history of one key, visiting at most `budget` states. Values must be unique.
pub fn check(history: &[Operation], budget: usize) -> Verdict {
    let read_at: BTreeMap<u64, u64> = history
        .iter()
        .filter_map(|o| match o.returned {
            Some((_, RegRet::Found { value, modified, .. })) => Some((value, modified)),
            _ => None,
        })
        .collect();
    let mut completed = Vec::new();
    let mut unknown = Vec::new();
    for operation in history {
        let index = operation.op.value().and_then(|value| read_at.get(&value));
        match (operation.returned, index) {
            (Some(_), _) => completed.push(*operation),
            (None, Some(at)) => {
                let result = RegRet::Done { at: *at, before: None };
                completed.push(Operation { returned: Some((u64::MAX, result)), ..*operation });
            }
            (None, None) if operation.op == RegOp::Read => {}
            (None, None) => unknown.push(*operation),
        }
    }
    completed.sort_by_key(Operation::sort_key);
    let returned = |o: &Operation| o.returned.map_or(u64::MAX, |r| r.0);
    let mut called = 0;
    for operation in &completed {
        called = called.max(operation.called);
        if returned(operation) < called {
            return Verdict::Violated;
        }
    }
    let mut horizons: Vec<u64> = completed.iter().map(returned).collect();
    for at in (1..horizons.len()).rev() {
        horizons[at - 1] = horizons[at - 1].min(horizons[at]);
    }
    let used = vec![false; unknown.len()];
    let mut search =
        Search { completed, unknown, horizons, used, visited: BTreeSet::new(), budget };
    search.run(Register::absent())
}

struct Search {
    /// The completed operations, in their fixed order.
    completed: Vec<Operation>,
    /// For each completed operation, the earliest time at which it or a later one returned. Any
    /// operation placed before it must have been called by then.
    horizons: Vec<u64>,
    unknown: Vec<Operation>,
    used: Vec<bool>,
    visited: BTreeSet<(usize, Vec<bool>, Register)>,
    budget: usize,
}

/// A search state: the register before the completed operation `next`, and the unknown operation
/// `via` that led here. `tried` counts the explored branches: first without an unknown operation,
/// then with each of them.
struct SearchNode {
    register: Register,
    next: usize,
    via: Option<usize>,
    tried: usize,
}

impl Search {
    fn run(&mut self, register: Register) -> Verdict {
        let mut path = vec![SearchNode { register, next: 0, via: None, tried: 0 }];
        while let Some(node) = path.last_mut() {
            if node.next == self.completed.len() {
                return Verdict::Linearizable;
            }
            if self.visited.len() > self.budget {
                return Verdict::Undecided;
            }
            let tried = node.tried;
            node.tried += 1;
            if tried > self.unknown.len() {
                if let Some(SearchNode { via: Some(via), .. }) = path.pop() {
                    self.used[via] = false;
                }
                continue;
            }
            if let Some(new) = self.expand(node, tried.checked_sub(1)) {
                path.push(new);
            }
        }
        Verdict::Violated
    }

    /// The state after the next completed operation, or after an unknown one before it. `None` if
    /// the register does not explain the operation, or if that state was visited before.
    fn expand(&mut self, node: &SearchNode, unknown: Option<usize>) -> Option<SearchNode> {
        let (operation, next) = match unknown {
            None => (&self.completed[node.next], node.next + 1),
            Some(at) => {
                let operation = &self.unknown[at];
                // This would mask the preceding unknown write; the order without it is tried too.
                let overwrites = matches!(operation.op, RegOp::Set(_) | RegOp::Delete);
                let late = operation.called > self.horizons[node.next];
                if self.used[at] || late || overwrites && node.via.is_some() {
                    return None;
                }
                (operation, node.next)
            }
        };
        let register = node.register.step(operation)?;
        if let Some(at) = unknown {
            self.used[at] = true;
        }
        if self.visited.insert((next, self.used.clone(), register.clone())) {
            return Some(SearchNode { register, next, via: unknown, tried: 0 });
        }
        if let Some(at) = unknown {
            self.used[at] = false;
        }
        None
    }
}
