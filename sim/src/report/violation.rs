//! The violation type that all oracles and worlds report.

use std::fmt;

/// The kind of a violation, which determines the exit code of `sim`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Something happened that must never happen.
    Safety,
    /// Something did not happen that had to.
    Liveness,
    /// A member panicked, or exited without an explanation.
    Crash,
}

/// A violated invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The kind of violation.
    pub kind: Kind,
    /// The oracle that detected it.
    pub oracle: &'static str,
    /// The host at which it was detected.
    pub node: Option<usize>,
    /// The log index, or store index, in question.
    pub index: Option<u64>,
    /// A description of what is wrong.
    pub detail: String,
}

impl Violation {
    /// A safety violation at one member.
    pub fn safety(oracle: &'static str, node: usize, detail: String) -> Self {
        Self { kind: Kind::Safety, oracle, node: Some(node), index: None, detail }
    }

    /// A safety violation of the cluster as a whole.
    pub const fn global(oracle: &'static str, detail: String) -> Self {
        Self { kind: Kind::Safety, oracle, node: None, index: None, detail }
    }

    /// A liveness violation of the cluster as a whole.
    pub const fn liveness(oracle: &'static str, detail: String) -> Self {
        Self { kind: Kind::Liveness, oracle, node: None, index: None, detail }
    }

    /// Adds the index in question.
    #[must_use]
    pub const fn at(mut self, index: u64) -> Self {
        self.index = Some(index);
        self
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.oracle)?;
        if let Some(node) = self.node {
            write!(f, " at node {node}")?;
        }
        if let Some(index) = self.index {
            write!(f, ", index {index}")?;
        }
        write!(f, ": {}", self.detail)
    }
}
