//! Runs the background tasks and the reads of nodes, and reports their panics as the daemon does.

use std::time::Duration;

use quorate_core::base::id::CallId;
use quorate_core::internal::{Input, NodeTask, NodeTaskResult, PanicCause};

use super::{Event, MS, Process, World};
use crate::environment::mapped::as_member;
use crate::scenario::plan::Fault;
use crate::worlds::hosts::{FaultEvent, Hosts as _, repairs};

/// One in this many slow tasks of a follower meets an overload, which lasts this long.
const OVERLOAD_ODDS: u64 = 8;
const OVERLOAD_MS: u64 = 2000;

impl World {
    pub(super) fn run_task(&mut self, process: Process, call: CallId, task: NodeTask) {
        // All later writes wait for an apply, so few of those are slow.
        let is_quick = task.applies_entries() && self.rngs.hosts.below(20) > 0;
        let may_be_slow = task.applies_entries() && self.healthy.is_none();
        let extra =
            if may_be_slow { self.options.draw_apply_delay(&mut self.rngs.hosts) } else { 0 };
        let input = match self.attempt_task(process, task.clone()) {
            Ok(result) => Input::Computed { call, result },
            Err(cause) => {
                let failure = task.failure(cause);
                if let Some(running) = self.hosts[process.host].process(process) {
                    running.failed_tasks.insert(call, task);
                }
                Input::TaskFailed { call, failure }
            }
        };
        let max_delay = self.options.max_compute_time(self.healthy.is_some() || is_quick);
        let mut delay = self.rngs.hosts.below(max_delay) + extra;
        // An overloaded machine also drops packets, so its member may need a snapshot meanwhile.
        if extra > 0 && !self.is_leader(process.host) && self.rngs.hosts.below(OVERLOAD_ODDS) == 0 {
            delay += OVERLOAD_MS * MS;
            let isolation = Fault::Isolate { host: process.host, length_us: OVERLOAD_MS * 600 };
            self.schedule_fault(0, FaultEvent::Fire(Box::new(isolation)));
        }
        self.queue.push(self.time + delay, Event::Input(process, Box::new(input)));
    }

    fn attempt_task(
        &mut self,
        process: Process,
        task: NodeTask,
    ) -> Result<NodeTaskResult, PanicCause> {
        if repairs::take_task_bug(self, process.host) {
            return Err(PanicCause::Bug("a simulated bug".to_owned()));
        }
        let files = self.hosts[process.host].disk.files();
        as_member(|| task.run(|path, _| files.read_uncached(path))).map_err(PanicCause::Damage)
    }

    /// Runs a read of a client or a peer. If it meets a damaged value, the member learns of that.
    pub(super) fn read_values<T>(
        &mut self,
        host: usize,
        read: impl FnOnce(&mut Self) -> T,
    ) -> Option<T> {
        as_member(|| read(self)).inspect_err(|value| self.report_damage(host, *value)).ok()
    }

    pub(super) fn schedule_retry(&mut self, process: Process, call: CallId, delay: Duration) {
        self.stats.task_retries += 1;
        self.queue.push(self.time + delay.as_nanos() as u64, Event::RetryTask(process, call));
    }

    pub(super) fn retry_task(&mut self, process: Process, call: CallId) {
        if let Some(task) = self.take_failed_task(process, call) {
            self.run_task(process, call, task);
        }
    }

    /// Removes a failed task. `None` if its process has ended.
    pub(super) fn take_failed_task(&mut self, process: Process, call: CallId) -> Option<NodeTask> {
        let task = self.hosts[process.host].process(process)?.failed_tasks.remove(&call);
        Some(task.expect("the node decides once about each failure"))
    }
}
