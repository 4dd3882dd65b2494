//! Decides whether a process restarts after a panic in its event loop.

use crate::base::damage::DamagedValue;
use crate::base::note::Note;
use crate::interface::{Output, PanicCause};

/// What a process does when its node has panicked. The node is then in the middle of an input, so
/// it can neither continue nor decide.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PanicRemedy {
    /// Restart, as after a kill. A start verifies every file, and repairs the damaged ones.
    Restart(DamagedValue),
    /// Exit with status 70. The start itself has met the damage, so a restart would only repeat it.
    ExitForDamage(DamagedValue),
    /// Exit with status 70, because the panic is a bug.
    ExitForBug,
}

impl PanicRemedy {
    /// Decides about a panic. `has_loaded` says whether an output has
    /// [confirmed a load](confirms_load) in this process.
    pub const fn of(cause: &PanicCause, has_loaded: bool) -> Self {
        match cause {
            PanicCause::Damage(value) if has_loaded => Self::Restart(*value),
            PanicCause::Damage(value) => Self::ExitForDamage(*value),
            PanicCause::Bug(_) => Self::ExitForBug,
        }
    }
}

/// Whether this output shows that the node has verified its files.
pub const fn confirms_load(output: &Output) -> bool {
    matches!(output, Output::Note(Note::BootDecided { .. }))
}
