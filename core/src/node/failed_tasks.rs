//! What a node does about a task that has failed. The driver retries or drops the task itself.
//!
//! The node keeps no copy of a task. That could be the last reference to a large state, and
//! dropping it would block the event loop.

use alloc::collections::BTreeMap;
use alloc::format;

use serde::{Deserialize, Serialize};

use crate::base::damage::DamagedValue;
use crate::base::error::Refusal;
use crate::base::id::CallId;
use crate::interface::{Exit, TaskRemedy};

/// The essential tasks that have waited too long for a repair, and for which value.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct FailedTasks {
    overdue: BTreeMap<CallId, DamagedValue>,
}

impl FailedTasks {
    /// Records the driver's remedy for a failed task. Returns an exit if the node must halt.
    pub(super) fn handle_failure(
        &mut self,
        call: Option<CallId>,
        remedy: &TaskRemedy,
    ) -> Option<Exit> {
        match remedy {
            TaskRemedy::Retry(_) | TaskRemedy::GiveUp => {}
            TaskRemedy::AwaitRestart(value, _) => {
                self.overdue.extend(call.map(|call| (call, *value)));
            }
            TaskRemedy::Exit(message) => {
                let refusal = Refusal::new(format!("a background task has panicked: {message}"));
                return Some(Exit::Fault(refusal.hint(Exit::BUG_HINT)));
            }
        }
        None
    }

    pub(super) fn handle_success(&mut self, call: CallId) {
        self.overdue.remove(&call);
    }

    /// A value without which the member cannot continue, and which no repair has brought.
    pub(super) fn blocking_value(&self) -> Option<DamagedValue> {
        self.overdue.values().next().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::time::Duration;

    #[test]
    fn overdue_task_names_the_value_that_blocks_it_until_it_succeeds() {
        let (value, delay) = (DamagedValue::IN_SNAPSHOT, Duration::from_secs(1));
        let tasks = &mut FailedTasks::default();
        for (call, remedy, blocking) in [
            (1, TaskRemedy::Retry(delay), None),
            (2, TaskRemedy::GiveUp, None),
            (1, TaskRemedy::AwaitRestart(value, delay), Some(value)),
            (3, TaskRemedy::Retry(delay), Some(value)),
        ] {
            assert_eq!(tasks.handle_failure(Some(CallId(call)), &remedy), None);
            assert_eq!(tasks.blocking_value(), blocking, "after {remedy:?}");
        }
        tasks.handle_success(CallId(1));
        assert_eq!(tasks.blocking_value(), None);
    }

    #[test]
    fn bug_in_any_task_ends_the_process_with_status_70() {
        for call in [Some(CallId(1)), None] {
            let bug = TaskRemedy::Exit("overflow".into());
            let exit = FailedTasks::default().handle_failure(call, &bug);
            assert_eq!(exit.map(|exit| exit.code()), Some(70));
        }
    }
}
