//! The violation type that all oracles and worlds report.

use std::fmt;

use super::Subject;
use super::time::with_readable_times;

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
    /// The key, lease or file in question.
    pub subject: Option<Subject>,
    /// A description of what is wrong.
    pub detail: String,
}

impl Violation {
    /// A safety violation at one member.
    pub fn safety(oracle: &'static str, node: usize, detail: String) -> Self {
        Self { kind: Kind::Safety, oracle, node: Some(node), index: None, subject: None, detail }
    }

    /// A safety violation of the cluster as a whole.
    pub const fn global(oracle: &'static str, detail: String) -> Self {
        Self { kind: Kind::Safety, oracle, node: None, index: None, subject: None, detail }
    }

    /// A liveness violation of the cluster as a whole.
    pub const fn liveness(oracle: &'static str, detail: String) -> Self {
        Self { kind: Kind::Liveness, oracle, node: None, index: None, subject: None, detail }
    }

    /// Adds the index in question.
    #[must_use]
    pub const fn at(mut self, index: u64) -> Self {
        self.index = Some(index);
        self
    }

    /// Adds the key, lease or file in question.
    #[must_use]
    pub fn about(self, subject: impl Into<Option<Subject>>) -> Self {
        Self { subject: subject.into(), ..self }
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
        if let Some(subject) = &self.subject {
            write!(f, ", {subject}")?;
        }
        write!(f, ": {}", with_readable_times(&self.detail))
    }
}
