//! The result of a run, in any world.

pub mod branches;
pub mod excuses;
pub mod floors;
pub mod paths;
pub mod record;
mod significance;
pub mod stats;
mod store_limits;
mod subject;
pub mod time;
pub mod trigger;
pub mod triggers;
mod violation;

use std::any::Any;

use quorate_core::interface::PanicCause;

pub use subject::Subject;
pub use violation::{Kind, Violation};

use crate::report::record::TraceEntry;
use crate::report::stats::Stats;
use crate::scenario::Scenario;

/// The result of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The input of the run.
    pub scenario: Scenario,
    /// The counters of the run.
    pub stats: Stats,
    /// The digest of all events.
    pub digest: u64,
    /// The first violation, with its simulated time in nanoseconds.
    pub violation: Option<(u64, Violation)>,
    /// The violation that ended the run without a verdict, and why it does not count.
    pub excused: Option<String>,
    /// The events in order, if the run was recorded.
    pub recording: Vec<TraceEntry>,
}

/// The violation for a member that panicked.
pub(crate) fn panic_violation(panic: &(dyn Any + Send)) -> Violation {
    let detail = match PanicCause::of(panic) {
        PanicCause::Damage(value) => value.to_string(),
        PanicCause::Bug(message) => message,
    };
    Violation { kind: Kind::Crash, ..Violation::global("no_panic", detail) }
}
