//! A failure of the whole repository, which must not pass for the damage of one file.
//!
//! The core takes a file that it cannot read for damaged, and goes on without it. So after a fault all
//! operations fail, and the command reports the fault instead of the core's conclusion.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_core::base::error::Refusal;

#[derive(Clone, Debug)]
pub(crate) struct Fault {
    pub(crate) refusal: Refusal,
    pub(crate) kind: FaultKind,
}

/// What a continuous backup does about a fault. Any other command exits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultKind {
    /// Only an operator can end it.
    Permanent,
    /// It is a wrong setting at the start, and probably transient later.
    Unexpected,
    Transient,
    /// This job has taken over from another, so its listing may be outdated.
    TookOver,
    /// Another job has taken over from this one.
    Displaced,
}

/// The first fault, shared by the threads of a command.
#[derive(Clone, Default)]
pub(super) struct FirstFault(Arc<Mutex<Option<Fault>>>);

impl FirstFault {
    fn lock(&self) -> MutexGuard<'_, Option<Fault>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a fault, and returns the error of the operation that has met it.
    pub(super) fn raise(&self, fault: Fault) -> io::Error {
        io::Error::other(self.lock().get_or_insert(fault).refusal.message.clone())
    }

    /// Fails after a fault.
    pub(super) fn check(&self) -> io::Result<()> {
        self.lock().as_ref().map_or(Ok(()), |it| Err(io::Error::other(it.refusal.message.clone())))
    }

    /// Returns the fault, and lets operations begin again.
    pub(super) fn take(&self) -> Option<Fault> {
        self.lock().take()
    }
}
