//! The error of an embedded cluster.

use std::fmt;
use std::time::Duration;

use quorate_core::base::error::Refusal;
use quorate_core::interface::{Exit, StopCause};

/// Why a cluster or a member has not started, or has failed. It prints the cause, and a line for each
/// hint at the remedy, as the binary does.
#[derive(Clone)]
pub struct Error(pub(crate) Refusal);

impl Error {
    pub(super) fn of_exit(member: usize, exit: &Exit) -> Self {
        let mut refusal = match exit {
            Exit::Refused(refusal, _) | Exit::Fault(refusal) => refusal.clone(),
            Exit::Stopped(StopCause::Requested) => Refusal::new("it has stopped"),
            Exit::Stopped(StopCause::Removed | StopCause::NotReadmitted) => {
                Refusal::new("it was removed from the cluster, and cannot start again")
            }
        };
        refusal.message = format!("member {member}: {}", refusal.message);
        Self(refusal)
    }

    pub(super) fn of_timeout(member: usize, status: &str, timeout: Duration) -> Self {
        let message = format!("member {member} does not serve after {timeout:?}: {status}");
        Self(Refusal::new(message).hint("on a slow machine, raise ClusterBuilder::start_timeout"))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.message)?;
        self.0.hints.iter().try_for_each(|hint| write!(f, "\n  hint: {hint}"))
    }
}

/// A failing test prints this form, so it is the readable one too.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Error {}
