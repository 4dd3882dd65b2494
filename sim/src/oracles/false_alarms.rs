//! The `false_alarms` oracle: while no member has diverged, no corruption check finds a mismatch.
//!
//! The other oracles prove that the states are equal, so any mismatch is a false positive.

use quorate_core::base::corruption::CheckEvent;
use quorate_core::base::note::Note;

use super::Violation;

const NAME: &str = "false_alarms";

pub(super) fn on_note(node: usize, note: &Note) -> Result<(), Violation> {
    match note {
        Note::CorruptionCheck(
            event @ (CheckEvent::Outvoted { .. }
            | CheckEvent::Disputed { .. }
            | CheckEvent::OutOfService { .. }),
        ) => Err(Violation::safety(NAME, node, format!("all states are equal, but: {event:?}"))),
        _ => Ok(()),
    }
}
