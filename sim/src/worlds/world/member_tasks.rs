//! Runs the tasks of a member so that they meet its damaged values, as the daemon's panic hook does.

use std::future::{Future, poll_fn};
use std::task::Poll;

use quorate_core::base::damage::DamagedValue;

use super::{Process, World};
use crate::environment::mapped::{as_member, take_last_met};
use crate::worlds::hosts::Hosts as _;

impl World {
    /// Runs a task of a process. A damaged value ends it without a result, unless it catches the
    /// panic. Either way, the node learns of the value.
    pub(super) async fn run_member_task<T>(
        &self,
        process: Process,
        task: impl Future<Output = T>,
    ) -> Result<T, DamagedValue> {
        let mut task = Box::pin(task);
        poll_fn(|cx| {
            let polled = as_member(|| task.as_mut().poll(cx));
            if let Some(value) = take_last_met() {
                self.lock().report_damage(process.host, value);
            }
            polled.map_or_else(|value| Poll::Ready(Err(value)), |polled| polled.map(Ok))
        })
        .await
    }
}
