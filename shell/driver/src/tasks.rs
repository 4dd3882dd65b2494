//! Runs the long computations of the node, its clients and its peers, and retries one that fails.

use quorate_core::base::id::CallId;
use quorate_core::interface::{Input, Necessity, Task, TaskFailure, TaskResult};
use tokio::sync::mpsc;

use crate::platform::Platform;

/// Runs tasks on a platform, and reports each of their failures to the node.
#[derive(Clone)]
pub(crate) struct TaskRunner<P> {
    platform: P,
    control: mpsc::UnboundedSender<Input>,
}

impl<P: Platform> TaskRunner<P> {
    pub(crate) const fn new(platform: P, control: mpsc::UnboundedSender<Input>) -> Self {
        Self { platform, control }
    }

    /// Runs a task whose result the node does not await. Returns `None` if it has failed for good.
    pub(crate) async fn run_for_client(&self, task: Task) -> Option<TaskResult> {
        self.run(None, task).await
    }

    /// Runs a task until it succeeds, or its remedy is to drop it. `call` is the ID that the node
    /// has given to it, if any.
    pub(crate) async fn run(&self, call: Option<CallId>, task: Task) -> Option<TaskResult> {
        let mut task = task.with_prefetch(P::prefetch);
        let mut first_failure = None;
        loop {
            let cause;
            (task, cause) = match self.platform.compute(task).await {
                Ok(result) => return Some(result),
                Err(failed) => failed,
            };
            let failure = match call {
                Some(_) => task.failure(cause),
                None => TaskFailure { cause, necessity: Necessity::Optional },
            };
            let now = self.platform.mono();
            let remedy = failure.remedy(now.since(*first_failure.get_or_insert(now)));
            let delay = remedy.retry_delay();
            let _ = self.control.send(Input::TaskFailed { call, cause: failure.cause, remedy });
            let Some(delay) = delay else {
                // The task may hold the last reference to a large state.
                self.platform.run_blocking(|| drop(task)).await;
                return None;
            };
            self.platform.sleep(delay).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quorate_core::base::damage::DamagedValue;
    use quorate_core::base::time::Duration;
    use quorate_core::interface::{PanicCause, TaskRemedy};

    use super::*;
    use crate::concurrency::sync::lock;
    use crate::testing::{MemoryPlatform, Network};

    const CALL: Option<CallId> = Some(CallId(7));
    const VALUE: DamagedValue = DamagedValue::IN_SNAPSHOT;
    const DELAY: Duration = Duration::from_secs(1);

    /// Runs a task that the node would not continue without, and that first panics `count` times.
    /// Returns whether it has succeeded, after how many seconds, and the reported remedies.
    async fn run(
        call: Option<CallId>,
        cause: PanicCause,
        count: usize,
    ) -> (bool, u64, Vec<TaskRemedy>) {
        let platform = MemoryPlatform::new(Network::default());
        *lock(&platform.task_failures) = vec![cause; count];
        let (control, mut inputs) = mpsc::unbounded_channel();
        let started = platform.mono();
        let task = Task::Decode(Bytes::new());
        let result = TaskRunner::new(platform.clone(), control).run(call, task).await;
        let remedies = std::iter::from_fn(|| inputs.try_recv().ok()).map(|input| match input {
            Input::TaskFailed { call: reported, remedy, .. } if reported == call => remedy,
            other => panic!("{other:?}"),
        });
        (result.is_some(), platform.mono().since(started).as_secs(), remedies.collect())
    }

    #[tokio::test(start_paused = true)]
    async fn task_of_the_node_is_retried_until_the_value_is_repaired() {
        let mut remedies = vec![TaskRemedy::Retry(DELAY); 30];
        remedies.extend(vec![TaskRemedy::AwaitRestart(VALUE, DELAY); 2]);
        assert_eq!(run(CALL, PanicCause::Damage(VALUE), 32).await, (true, 32, remedies));
    }

    #[tokio::test(start_paused = true)]
    async fn task_of_a_client_is_dropped_if_no_repair_comes() {
        let mut remedies = vec![TaskRemedy::Retry(DELAY); 30];
        remedies.push(TaskRemedy::GiveUp);
        assert_eq!(run(None, PanicCause::Damage(VALUE), 32).await, (false, 30, remedies));
    }

    #[tokio::test(start_paused = true)]
    async fn bug_in_any_task_is_reported_at_once() {
        for call in [CALL, None] {
            let expected = (false, 0, vec![TaskRemedy::Exit("overflow".into())]);
            assert_eq!(run(call, PanicCause::Bug("overflow".into()), 1).await, expected);
        }
    }
}
