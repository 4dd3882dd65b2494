//! Why a node halts.

use crate::base::error::Refusal;
use crate::base::failure::{Failure, FailureKind, Remedy};
use crate::storage::layout::DirLayout;

/// The reason why a node has halted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exit {
    /// Nothing has failed: status 0.
    Stopped(StopCause),
    /// The node refuses to start or to continue: status 1, or 2 for a malformed command line.
    Refused(Refusal, FailureCause),
    /// A write or sync failed, or an invariant is broken: status 70.
    Fault(Refusal),
}

/// Why a node has stopped without a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopCause {
    /// The operator asked for it, or the node has done its job.
    Requested,
    /// The member was removed from its cluster.
    Removed,
    /// The successor of a removed or damaged member has found no place.
    /// It has changed nothing.
    NotReadmitted,
}

/// The cause of a refusal. Decisions depend on it, never on the text for the operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FailureCause {
    /// Which refusal it is.
    pub kind: FailureKind,
    /// Whether the member must be replaced, because a file is damaged, missing or unreadable.
    pub needs_replacement: bool,
}

impl Exit {
    /// The remedy after a panic.
    pub const BUG_HINT: &str = "this is a bug in quorate; no acknowledged write is lost. Start it again, and report the bug with its log";

    /// The exit for a refusal that says nothing about the stored data.
    pub const fn refused(refusal: Refusal) -> Self {
        Self::refused_as(refusal, FailureKind::Other)
    }

    pub(crate) const fn refused_as(refusal: Refusal, kind: FailureKind) -> Self {
        Self::Refused(refusal, FailureCause { kind, needs_replacement: false })
    }

    /// The exit for a failure, with the real paths of the files that it names.
    pub(crate) fn failed(failure: Failure, layout: DirLayout) -> Self {
        let needs_replacement = failure.remedy() == Some(Remedy::ReplaceMember);
        let cause = FailureCause { kind: failure.kind, needs_replacement };
        Self::Refused(failure.render(&|path| layout.path(path)), cause)
    }

    /// The exit status of the process.
    pub const fn code(&self) -> u8 {
        match self {
            Self::Stopped(_) => 0,
            Self::Refused(refusal, _) => refusal.code(),
            Self::Fault(_) => 70,
        }
    }
}

impl StopCause {
    /// The last lines of the log.
    pub const fn log_lines(self) -> &'static [&'static str] {
        match self {
            // These are etcd's words, because tools match them.
            Self::Removed => &[
                "the member has been permanently removed from the cluster",
                "the data-dir used by this member must be removed.",
            ],
            Self::Requested | Self::NotReadmitted => &[],
        }
    }
}
