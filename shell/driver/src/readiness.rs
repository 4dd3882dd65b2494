//! Reports a node's readiness to the application, for example for systemd.

use quorate_core::base::note::{Note, Readiness};
use quorate_core::internal::Notice;

use crate::log;

/// A callback that gets the node's readiness and a status text whenever a note (a log event)
/// reports them. It runs in the driver loop, so it must not block.
pub type ReadinessListener = Box<dyn Fn(Readiness, &str) + Send + Sync>;

/// The status text of a member that is ready.
pub(crate) const SERVING_STATUS: &str = "serving clients";

/// Calls `listener` if `note` reports a readiness.
pub(crate) fn notify(listener: &ReadinessListener, note: &Note) {
    if let Some(readiness) = note.readiness() {
        let description = log::describe_wait(note);
        listener(readiness, description.as_deref().unwrap_or(SERVING_STATUS));
    }
}

/// Calls `listener` if `notice` reports a readiness.
pub(crate) fn notify_of_notice(listener: &ReadinessListener, notice: &Notice) {
    if let Notice::FormingBlocked { missing } = notice {
        listener(Readiness::Waits, &log::describe_forming(missing));
    }
}
