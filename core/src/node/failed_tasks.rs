//! Applies the [rule for failed tasks](TaskFailure::remedy) to the tasks of a node.

use alloc::collections::BTreeMap;
use alloc::format;

use serde::{Deserialize, Serialize};

use crate::base::error::Refusal;
use crate::base::id::CallId;
use crate::base::time::Instant;
use crate::internal::{Effects, Exit, Output, TaskFailure, TaskRemedy};
use crate::state::v3::keyspace::damage::DamagedValue;

/// The tasks that wait for a repair, and when each has failed first.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct FailedTasks {
    since: BTreeMap<CallId, Instant>,
    /// The essential ones that have waited too long, and for which value.
    overdue: BTreeMap<CallId, DamagedValue>,
}

impl FailedTasks {
    /// Tells the driver what to do with a failed task. Returns an exit if the node must halt.
    /// `on_dropped` tells the owner of a task that it will get no result.
    pub(super) fn handle_failure(
        &mut self,
        now: Instant,
        call: CallId,
        failure: &TaskFailure,
        on_dropped: impl FnOnce(),
        fx: &mut Effects<'_>,
    ) -> Option<Exit> {
        let since = self.since.remove(&call).unwrap_or(now);
        match failure.remedy(now.since(since)) {
            TaskRemedy::Retry(delay) => {
                self.since.insert(call, since);
                fx.out.push(Output::RetryTask { call, delay });
            }
            TaskRemedy::GiveUp => {
                fx.out.push(Output::DropTask { call });
                on_dropped();
            }
            TaskRemedy::AwaitRestart(value, delay) => {
                self.since.insert(call, since);
                self.overdue.insert(call, value);
                fx.out.push(Output::RetryTask { call, delay });
            }
            TaskRemedy::Exit(message) => {
                let refusal = Refusal::new(format!("a background task has panicked: {message}"));
                return Some(Exit::Fault(refusal.hint(Exit::BUG_HINT)));
            }
        }
        None
    }

    pub(super) fn handle_success(&mut self, call: CallId) {
        self.since.remove(&call);
        self.overdue.remove(&call);
    }

    /// A value without which the member cannot continue, and which no repair has brought.
    pub(super) fn blocking_value(&self) -> Option<DamagedValue> {
        self.overdue.values().next().copied()
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::base::disk::DiskOps;
    use crate::base::time::Duration;
    use crate::internal::{Necessity, PanicCause};
    use crate::state::v3::keyspace::damage::DamagedValue;

    const DAMAGE: PanicCause = PanicCause::Damage(DamagedValue { segment: None });

    /// Fails the task `call` at this second. Returns the names of the outputs, or the exit status.
    fn fail(
        tasks: &mut FailedTasks,
        second: u64,
        call: u64,
        cause: PanicCause,
        necessity: Necessity,
    ) -> Result<Vec<&'static str>, u8> {
        let (mut ops, mut last_call, mut out) = (DiskOps::default(), 0, Vec::new());
        let mut fx = Effects::new(&mut ops, &mut last_call, &mut out);
        let now = Instant::default() + Duration::from_secs(second);
        let failure = TaskFailure { cause, necessity };
        if let Some(exit) = tasks.handle_failure(now, CallId(call), &failure, || {}, &mut fx) {
            return Err(exit.code());
        }
        let name = |output: &Output| match output {
            Output::RetryTask { call: id, .. } if id.0 == call => "retry",
            Output::DropTask { call: id } if id.0 == call => "drop",

            other => panic!("{other:?}"),
        };
        Ok(out.iter().map(name).collect())
    }

    #[test]
    fn essential_task_keeps_waiting_and_then_names_the_value_that_blocks_it() {
        let tasks = &mut FailedTasks::default();
        // Each task has its own timeout.
        for (second, call, is_blocked) in
            [(100, 1, false), (129, 1, false), (130, 2, false), (130, 1, true), (131, 1, true)]
        {
            assert_eq!(fail(tasks, second, call, DAMAGE, Necessity::Essential).unwrap(), ["retry"]);
            assert_eq!(tasks.blocking_value().is_some(), is_blocked, "at {second} s");
        }
        tasks.handle_success(CallId(1));
        assert_eq!(tasks.blocking_value(), None);
    }

    #[test]
    fn optional_task_is_dropped_if_no_repair_comes() {
        let tasks = &mut FailedTasks::default();
        assert_eq!(fail(tasks, 0, 1, DAMAGE, Necessity::Optional).unwrap(), ["retry"]);
        assert_eq!(fail(tasks, 30, 1, DAMAGE, Necessity::Optional).unwrap(), ["drop"]);
        assert!(tasks.since.is_empty());
    }

    #[test]
    fn bug_in_any_task_ends_the_process_with_status_70() {
        for necessity in [Necessity::Essential, Necessity::Optional] {
            let bug = PanicCause::Bug("overflow".into());
            assert_eq!(fail(&mut FailedTasks::default(), 0, 1, bug, necessity), Err(70));
        }
    }
}
