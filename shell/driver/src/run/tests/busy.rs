//! Tests that a busy node does not starve the other tasks on its thread.

use quorate_core::base::error::Refusal;
use quorate_core::base::time::{Instant, Now};
use quorate_core::base::timer::Timer;
use quorate_core::config::{Config, Settings};
use quorate_core::interface::{Exit, Input, Output, StopCause};

use crate::run::{Driver, StateMachine};
use crate::testing::{MemoryPlatform, Network};

/// The node reports starvation after this many loop iterations.
const MAX_ITERATIONS: u32 = 10_000;

/// A node whose deadline is always due.
struct BusyNode {
    iterations: u32,
}

impl StateMachine for BusyNode {
    fn handle(&mut self, _: Now, input: Input, out: &mut Vec<Output>) {
        self.iterations += 1;
        if matches!(input, Input::Stop) {
            out.push(Output::Halt(Exit::Stopped(StopCause::Requested)));
        } else if self.iterations == MAX_ITERATIONS {
            out.push(Output::Halt(Exit::Fault(Refusal::new("other tasks were starved"))));
        }
    }

    fn deadline(&self) -> Option<(Instant, Timer)> {
        Some((Instant::default(), Timer::Flush))
    }
}

#[tokio::test(start_paused = true)]
async fn busy_node_lets_other_tasks_run_between_iterations() {
    let platform = MemoryPlatform::new(Network::default());
    let config = Config::validate(Settings::new(), [0; 32]).unwrap();
    let driver = Driver::from_config(platform, BusyNode { iterations: 0 }, &config, |it| it);
    let stopper = driver.stopper();
    let running = tokio::spawn(driver.run());
    tokio::spawn(async move { stopper.stop() });
    assert_eq!(running.await.unwrap(), Exit::Stopped(StopCause::Requested));
}
