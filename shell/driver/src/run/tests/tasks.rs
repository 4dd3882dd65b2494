//! Tests that the driver reports a failed task, and runs it again when the node says so.

use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_core::Config;
use quorate_core::base::id::CallId;
use quorate_core::base::time::{Instant, Now};
use quorate_core::config::Settings;
use quorate_core::interface::Task;
use quorate_core::internal::{Exit, Input, NodeTask, Output, StopCause, Timer};
use tokio::sync::mpsc;

use crate::run::driver::{Machine, NodeDriver};
use crate::testing::{MemoryPlatform, Network};

const CALL: CallId = CallId(7);
const DELAY: Duration = Duration::from_secs(5);

/// Runs one task until it succeeds, and reports each outcome with its time in seconds.
struct RetryingNode {
    has_started: bool,
    outcomes: mpsc::UnboundedSender<(&'static str, u64)>,
}

impl Machine for RetryingNode {
    fn step(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        let seconds = now.mono.since(Instant::default()).as_secs();
        match input {
            Input::Wake if !self.has_started => {
                self.has_started = true;
                let task = NodeTask::Pure(Task::Decode(Default::default()));
                out.push(Output::Compute { call: CALL, task });
            }
            Input::TaskFailed { call: CALL, .. } => {
                self.outcomes.send(("failed", seconds)).unwrap();
                out.push(Output::RetryTask { call: CALL, delay: DELAY });
            }
            Input::Computed { call: CALL, .. } => {
                self.outcomes.send(("done", seconds)).unwrap();
                out.push(Output::Halt(Exit::Stopped(StopCause::Requested)));
            }
            _ => {}
        }
    }

    fn next_timer(&self) -> Option<(Instant, Timer)> {
        None
    }
}

#[tokio::test(start_paused = true)]
async fn failed_task_runs_again_after_the_delay_that_the_node_chooses() {
    let platform = MemoryPlatform::new(Network::default());
    platform.failing_tasks.store(2, Ordering::Relaxed);
    let (outcomes, mut received) = mpsc::unbounded_channel();
    let node = RetryingNode { has_started: false, outcomes };
    let config = Config::validate(Settings::new(), [0; 32]).unwrap();
    NodeDriver::from_config(platform, node, &config, |options| options).run().await;
    let outcomes = Vec::from_iter(std::iter::from_fn(|| received.try_recv().ok()));
    assert_eq!(outcomes, [("failed", 0), ("failed", 5), ("done", 10)]);
}
