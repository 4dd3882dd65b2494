//! A minimal driver for a single-member cluster on an in-memory disk.

use std::sync::Arc;

use quorate_core::Node;
use quorate_core::base::disk::{Op, OpResult};
use quorate_core::base::time::{Instant, Now, WallTime};
use quorate_core::config::{Config, Settings};
use quorate_core::interface::{Input, Output, View};

use super::disk::Disk;

/// A process and its disk.
pub(crate) struct Member {
    pub(crate) node: Node,
    pub(crate) disk: Disk,
    /// The inputs for the next wake.
    pub(crate) inputs: Vec<Input>,
    /// The last published view.
    pub(crate) view: Option<Arc<View>>,
}

impl Member {
    /// Starts a process on `disk`. `configure` may change its options.
    pub(crate) fn start(disk: Disk, now: Now, configure: impl FnOnce(&mut Config)) -> Self {
        let settings = Settings::default().flag("name", "infra0");
        let mut config = Config::validate(settings, [7; 32]).expect("the defaults are valid");
        configure(&mut config);
        Self { node: Node::new(config, [1; 32], now), disk, inputs: Vec::new(), view: None }
    }

    /// Passes the pending inputs and a wake to the node, and executes its outputs. `execute`
    /// handles the disk operations. Returns the replies and the halt, for the test to check.
    pub(crate) fn wake(
        &mut self,
        now: Now,
        mut execute: impl FnMut(&mut Disk, Op) -> Option<OpResult>,
    ) -> Vec<Output> {
        let mut outputs = Vec::new();
        for input in self.inputs.drain(..).chain([Input::Wake]) {
            self.node.handle(now, input, &mut outputs);
        }
        let mut rest = Vec::new();
        for output in outputs {
            match output {
                Output::Disk(op) => {
                    self.inputs.extend(execute(&mut self.disk, op).map(Input::Disk));
                }
                Output::Compute { call, task } => {
                    self.inputs.push(Input::Computed { call, result: task.run() });
                }
                Output::Listen { .. } => self.inputs.push(Input::Listening { result: Ok(()) }),
                Output::Publish(view) => self.view = Some(view),
                Output::Reply { .. } | Output::Halt(_) => rest.push(output),
                _ => {}
            }
        }
        rest
    }

    /// The node's next deadline, unless inputs are pending.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.node.deadline().filter(|_| self.inputs.is_empty()).map(|(deadline, _)| deadline)
    }
}

/// Builds both clocks from the time since boot and the Unix time, in nanoseconds.
pub(crate) const fn clocks(mono: u64, wall: i64) -> Now {
    Now { mono: Instant::from_nanos(mono), wall: WallTime::from_unix_nanos(wall) }
}
