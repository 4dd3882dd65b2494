//! Applies the [rule for failed tasks](TaskFailure::remedy) to the tasks of a node.

use alloc::collections::BTreeMap;
use alloc::format;

use serde::{Deserialize, Serialize};

use crate::base::error::Refusal;
use crate::base::id::CallId;
use crate::base::time::Instant;
use crate::internal::{Effects, Exit, Output, RestartCause, TaskFailure, TaskRemedy};

/// The tasks that wait for a repair, and when each has failed first.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct FailedTasks(BTreeMap<CallId, Instant>);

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
        let since = self.0.remove(&call).unwrap_or(now);
        match failure.remedy(now.since(since)) {
            TaskRemedy::Retry(delay) => {
                self.0.insert(call, since);
                fx.out.push(Output::RetryTask { call, delay });
            }
            TaskRemedy::GiveUp => {
                fx.out.push(Output::DropTask { call });
                on_dropped();
            }
            TaskRemedy::Restart(value) => {
                fx.out.push(Output::Restart(RestartCause::DamagedValue(value)));
                // If the driver cannot restart, the task must not be lost, so it waits anew.
                return self.handle_failure(now, call, failure, on_dropped, fx);
            }
            TaskRemedy::Exit(message) => {
                let refusal = Refusal::new(format!("a background task has panicked: {message}"));
                return Some(Exit::Fault(refusal.hint(Exit::BUG_HINT)));
            }
        }
        None
    }

    pub(super) fn handle_success(&mut self, call: CallId) {
        self.0.remove(&call);
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::base::disk::DiskOps;
    use crate::base::time::Duration;
    use crate::internal::{DamagedValue, Necessity, PanicCause};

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
            Output::Restart(RestartCause::DamagedValue(_)) => "restart",
            other => panic!("{other:?}"),
        };
        Ok(out.iter().map(name).collect())
    }

    #[test]
    fn essential_task_waits_for_a_repair_and_then_restarts_the_member() {
        let tasks = &mut FailedTasks::default();
        let mut fail = |second, call| fail(tasks, second, call, DAMAGE, Necessity::Essential);
        assert_eq!(fail(100, 1).unwrap(), ["retry"]);
        assert_eq!(fail(129, 1).unwrap(), ["retry"]);
        assert_eq!(fail(130, 2).unwrap(), ["retry"], "each task has its own timeout");
        assert_eq!(fail(130, 1).unwrap(), ["restart", "retry"]);
        assert_eq!(fail(131, 1).unwrap(), ["retry"]);
    }

    #[test]
    fn optional_task_is_dropped_if_no_repair_comes() {
        let tasks = &mut FailedTasks::default();
        assert_eq!(fail(tasks, 0, 1, DAMAGE, Necessity::Optional).unwrap(), ["retry"]);
        assert_eq!(fail(tasks, 30, 1, DAMAGE, Necessity::Optional).unwrap(), ["drop"]);
        assert!(tasks.0.is_empty());
    }

    #[test]
    fn bug_in_any_task_ends_the_process_with_status_70() {
        for necessity in [Necessity::Essential, Necessity::Optional] {
            let bug = PanicCause::Bug("overflow".into());
            assert_eq!(fail(&mut FailedTasks::default(), 0, 1, bug, necessity), Err(70));
        }
    }
}
