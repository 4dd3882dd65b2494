//! Runs the node's background tasks, and keeps a failed one until the node has decided about it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_core::base::id::CallId;
use quorate_core::internal::{Input, NodeTask};

use crate::concurrency::sync::lock;
use crate::metrics::NodeMetrics;
use crate::platform::Platform;

/// Turns tasks into futures of the inputs that report their results.
#[derive(Clone)]
pub(super) struct TaskRunner<P> {
    platform: P,
    metrics: Arc<NodeMetrics>,
    failed: Arc<Mutex<BTreeMap<CallId, NodeTask>>>,
}

impl<P: Platform> TaskRunner<P> {
    pub(super) fn new(platform: P, metrics: Arc<NodeMetrics>) -> Self {
        Self { platform, metrics, failed: Arc::default() }
    }

    pub(super) async fn run(self, call: CallId, task: NodeTask) -> Input {
        let (started, applies_entries) = (self.platform.mono(), task.applies_entries());
        let outcome = self.platform.run_task(task.with_prefetch(P::prefetch)).await;
        if applies_entries {
            self.metrics.requests.record_background_apply(started, self.platform.mono());
        }
        match outcome {
            Ok(result) => Input::Computed { call, result },
            Err((task, cause)) => {
                let failure = task.failure(cause);
                lock(&self.failed).insert(call, task);
                Input::TaskFailed { call, failure }
            }
        }
    }

    pub(super) async fn retry(self, call: CallId, delay: Duration) -> Input {
        let task = self.take_failed(call);
        self.platform.sleep(delay).await;
        self.run(call, task).await
    }

    pub(super) fn take_failed(&self, call: CallId) -> NodeTask {
        lock(&self.failed).remove(&call).expect("the node decides once about each failure")
    }
}
