//! The states that the members report from their threads, and waiting for them to change.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_core::interface::{Exit, StopCause};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum MemberState {
    /// The member runs, and waits for what the text says.
    Waiting(String),
    Serving,
    Exited(Exit),
}

impl MemberState {
    pub(super) const fn exit(&self) -> Option<&Exit> {
        match self {
            Self::Exited(exit) => Some(exit),
            Self::Waiting(_) | Self::Serving => None,
        }
    }
}

#[derive(Debug)]
pub(super) struct MemberStates {
    states: Mutex<Vec<MemberState>>,
    changed: Condvar,
}

impl MemberStates {
    /// Begins with `size` stopped members.
    pub(super) fn new(size: usize) -> Self {
        let stopped = MemberState::Exited(Exit::Stopped(StopCause::Requested));
        Self { states: Mutex::new(vec![stopped; size]), changed: Condvar::new() }
    }

    pub(super) fn get(&self) -> Vec<MemberState> {
        self.lock().clone()
    }

    pub(super) fn set(&self, member: usize, state: MemberState) {
        self.lock()[member] = state;
        self.changed.notify_all();
    }

    /// Returns the states once `condition` holds for them, or after `timeout`.
    pub(super) fn wait_until(
        &self,
        timeout: Duration,
        condition: impl Fn(&[MemberState]) -> bool,
    ) -> Vec<MemberState> {
        let waited = self.changed.wait_timeout_while(self.lock(), timeout, |it| !condition(it));
        waited.unwrap_or_else(PoisonError::into_inner).0.clone()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<MemberState>> {
        self.states.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
