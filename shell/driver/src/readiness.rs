//! Reports whether a node serves clients, and what it waits for.

use quorate_core::base::note::{Note, Readiness};

use crate::log;

/// Called with the readiness of a node and its description, each time that a note reports them. It
/// runs in the loop, so it must not block.
pub type ReadinessListener = Box<dyn Fn(Readiness, &str) + Send + Sync>;

/// The description of a member that waits for nothing.
pub(crate) const SERVING_STATUS: &str = "serving clients";

/// Passes the readiness in a note to `listener`, if the note reports any.
pub(crate) fn notify(listener: &ReadinessListener, note: &Note) {
    if let Some(readiness) = note.readiness() {
        let description = log::describe_wait(note);
        listener(readiness, description.as_deref().unwrap_or(SERVING_STATUS));
    }
}
