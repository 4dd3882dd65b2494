//! Registers are linearizable: all operations on a key can be put into one order that respects
//! real time and explains every answer.
//!
//! An operation whose outcome is unknown may have happened at any time after its call, or never.
//!
//! In general this takes a search over all orders. Here every answer carries the store index at
//! which it was true, and the order must follow these indexes. So the order of the answered
//! operations is fixed, except among those that saw the same state. The search only has to place
//! the operations of unknown outcome. An unknown write whose value was read has a known index too,
//! since values are unique.
//!
//! stateright's tester cannot use these indexes, and takes seconds for histories of this length.
//! That is why there is a checker here. The tests compare the two on short histories.

use std::collections::{BTreeMap, BTreeSet};

#[cfg(test)]
mod reference;
#[cfg(test)]
mod tests;

/// What a client asked of a register. Values are unique numbers; 0 means absent.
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

/// What was answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegRet {
    /// The value and the index of its last change; 0 and 0 if absent. `at` is the store index of
    /// the read.
    Found {
        /// The value.
        value: u64,
        /// The index of its last change.
        modified: u64,
        /// The store index at which this was so.
        at: u64,
    },
    /// The change was made.
    Done {
        /// The index of the change.
        at: u64,
        /// The value before, if the answer has it; 0 for absent.
        before: Option<u64>,
    },
    /// Refused: the comparison failed, or the key is absent or present against the condition.
    Refused {
        /// The store index at which this was so.
        at: u64,
    },
}

/// One operation of a history.
#[derive(Clone, Copy, Debug)]
pub struct Operation {
    /// When the client asked.
    pub called: u64,
    /// When the client knew the answer, and what it was; `None` if it never learned it.
    pub returned: Option<(u64, RegRet)>,
    /// What it asked.
    pub ask: RegOp,
}

/// What the search found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// There is such an order.
    Linearizable,
    /// There is none.
    Violated,
    /// The search was given up.
    Undecided,
}

/// The register at one point of the order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Register {
    value: u64,
    modified: ModIndex,
    /// The store index has come at least this far.
    min_index: u64,
}

/// The index of the last change.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ModIndex {
    Exact(u64),
    /// The change was never answered. Until a read shows its index, only these bounds are known.
    Within {
        /// The index is above this one,
        floor: u64,
        /// at most this one,
        ceiling: u64,
        /// and none of these: a comparison with them has failed.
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

    /// What is known once `op` was refused at the store index `at`. `None` if no index is left.
    fn after_refusal(mut self, op: RegOp, at: u64) -> Option<Self> {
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

    /// The register after an operation, or `None` if the register does not explain the answer. Also
    /// `None` for an operation of unknown outcome that would change nothing: it needs no place in
    /// the order.
    pub(crate) fn step(&self, operation: &Operation) -> Option<Self> {
        // A change comes after the one that it was compared with.
        let min_index = match operation.ask {
            RegOp::SwapIndex(index, _) => self.min_index.max(index),
            _ => self.min_index,
        };
        let Some((_, result)) = operation.returned else {
            let excluded = BTreeSet::new();
            let modified = ModIndex::Within { floor: min_index, ceiling: u64::MAX, excluded };
            // Its index is unknown, but it took one.
            let value = self.value_after(operation.ask)?;
            return Some(Self::after_write(value, modified, min_index + 1));
        };
        match result {
            RegRet::Found { value, modified, at } => {
                let explained = self.value == value
                    && self.modified.may_be(modified)
                    && at >= self.min_index
                    && at >= modified;
                (operation.ask == RegOp::Read && explained).then_some(Self {
                    value,
                    modified: ModIndex::Exact(modified),
                    min_index: at,
                })
            }
            RegRet::Done { at, before } => {
                let value = self.value_after(operation.ask)?;
                let explained = at > min_index && before.is_none_or(|b| b == self.value);
                explained.then_some(Self::after_write(value, ModIndex::Exact(at), at))
            }
            RegRet::Refused { at } => {
                // A comparison with an unknown index may well fail.
                let unknown = matches!(operation.ask, RegOp::SwapIndex(..))
                    && matches!(self.modified, ModIndex::Within { .. });
                if at < self.min_index || self.value_after(operation.ask).is_some() && !unknown {
                    return None;
                }
                let modified = self.modified.clone().after_refusal(operation.ask, at)?;
                Some(Self { min_index: at, modified, ..*self })
            }
        }
    }

    /// The value after a write, if its condition holds.
    fn value_after(&self, ask: RegOp) -> Option<u64> {
        match ask {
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
            Some((_, RegRet::Found { at, .. } | RegRet::Refused { at })) => (at, true, self.called),
        }
    }

    const fn value(&self) -> Option<u64> {
        match self.ask {
            RegOp::Set(value)
            | RegOp::Create(value)
            | RegOp::SwapValue(_, value)
            | RegOp::SwapIndex(_, value) => Some(value),
            RegOp::Read | RegOp::Delete => None,
        }
    }
}

/// Judges the history of one key, visiting at most `budget` states. Values must be unique.
pub fn check(history: &[Operation], budget: usize) -> Verdict {
    let read_at: BTreeMap<u64, u64> = history
        .iter()
        .filter_map(|o| match o.returned {
            Some((_, RegRet::Found { value, modified, .. })) => Some((value, modified)),
            _ => None,
        })
        .collect();
    let (mut completed, mut unknown) = (Vec::new(), Vec::new());
    for operation in history {
        let index = operation.value().and_then(|value| read_at.get(&value));
        match (operation.returned, index) {
            (Some(_), _) => completed.push(*operation),
            (None, Some(at)) => {
                let result = RegRet::Done { at: *at, before: None };
                completed.push(Operation { returned: Some((u64::MAX, result)), ..*operation });
            }
            (None, None) if operation.ask == RegOp::Read => {}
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
    /// In their fixed order.
    completed: Vec<Operation>,
    /// For each answered operation, the earliest time at which it or a later one returned. What is
    /// placed before it must have been called by then.
    horizons: Vec<u64>,
    unknown: Vec<Operation>,
    used: Vec<bool>,
    visited: BTreeSet<(usize, Vec<bool>, Register)>,
    budget: usize,
}

/// A point of the search: the register before the answered operation `next`, and the unknown
/// operation that led here. `tried` counts the ways on that were tried: first without an unknown
/// operation, then with each of them.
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

    /// The point after the next answered operation, or after an unknown one before it. `None` if
    /// the register does not explain the operation, or if the search was there before.
    fn expand(&mut self, node: &SearchNode, unknown: Option<usize>) -> Option<SearchNode> {
        let (operation, next) = match unknown {
            None => (&self.completed[node.next], node.next + 1),
            Some(at) => {
                let operation = &self.unknown[at];
                // This would hide the unknown write before it. The order without that one is tried
                // too.
                let overwrites = matches!(operation.ask, RegOp::Set(_) | RegOp::Delete);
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
