//! Runs the background tasks and the reads of nodes, and reports their panics as the daemon does.

use std::time::Duration;

use quorate_core::base::id::CallId;
use quorate_core::interface::{Input, PanicCause, Task, TaskResult};

use super::{Event, MS, Process, World};
use crate::environment::mapped::as_member;
use crate::scenario::plan::Fault;
use crate::worlds::hosts::{FaultEvent, Hosts as _, repairs};

/// One in this many slow tasks of a follower meets an overload, which lasts this long.
const OVERLOAD_ODDS: u64 = 8;
const OVERLOAD_MS: u64 = 2000;

impl World {
    /// Runs a task once. `first_failure` is the time at which it has failed first, if it is retried.
    pub(super) fn run_task(
        &mut self,
        process: Process,
        call: CallId,
        task: Task,
        first_failure: Option<u64>,
    ) {
        // All later writes wait for an apply, so few of those are slow.
        let is_quick = task.applies_entries() && self.rngs.hosts.below(20) > 0;
        let may_be_slow = task.applies_entries() && self.healthy.is_none();
        let extra =
            if may_be_slow { self.options.draw_apply_delay(&mut self.rngs.hosts) } else { 0 };
        let outcome = self.attempt_task(process, task.clone());
        let max_delay = self.options.max_compute_time(self.healthy.is_some() || is_quick);
        let mut delay = self.rngs.hosts.below(max_delay) + extra;
        // An overloaded machine also drops packets, so its member may need a snapshot meanwhile.
        if extra > 0 && !self.is_leader(process.host) && self.rngs.hosts.below(OVERLOAD_ODDS) == 0 {
            delay += OVERLOAD_MS * MS;
            let isolation = Fault::Isolate { host: process.host, length_us: OVERLOAD_MS * 600 };
            self.schedule_fault(0, FaultEvent::Fire(Box::new(isolation)));
        }
        let end = self.time + delay;
        let input = match outcome {
            Ok(result) => Input::Computed { call, result },
            Err(cause) => {
                let first_failure = first_failure.unwrap_or(end);
                let failure = task.failure(cause);
                let remedy = failure.remedy(Duration::from_nanos(end - first_failure));
                if let Some(pause) = remedy.retry_delay()
                    && let Some(running) = self.hosts[process.host].process(process)
                {
                    running.failed_tasks.insert(call, (task, first_failure));
                    self.stats.task_retries += 1;
                    self.queue.push(end + pause.as_nanos() as u64, Event::RetryTask(process, call));
                }
                Input::TaskFailed { call: Some(call), cause: failure.cause, remedy }
            }
        };
        self.queue.push(end, Event::Input(process, Box::new(input)));
    }

    fn attempt_task(&mut self, process: Process, task: Task) -> Result<TaskResult, PanicCause> {
        if repairs::take_task_bug(self, process.host) {
            return Err(PanicCause::Bug("a simulated bug".to_owned()));
        }
        let files = self.hosts[process.host].disk.files();
        as_member(|| task.run_with_files(|path, _| files.read_uncached(path)))
            .map_err(PanicCause::Damage)
    }

    /// Runs a read of a client or a peer. If it meets a damaged value, the member learns of that.
    pub(super) fn read_values<T>(
        &mut self,
        host: usize,
        read: impl FnOnce(&mut Self) -> T,
    ) -> Option<T> {
        as_member(|| read(self)).inspect_err(|value| self.report_damage(host, *value)).ok()
    }

    pub(super) fn retry_task(&mut self, process: Process, call: CallId) {
        let Some(running) = self.hosts[process.host].process(process) else { return };
        let (task, first_failure) =
            running.failed_tasks.remove(&call).expect("one retry for each failure");
        self.run_task(process, call, task, Some(first_failure));
    }
}
