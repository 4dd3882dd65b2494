//! The life of a node's tasks: serving, draining, ended.
//!
//! When a node halts, its connections may finish their current request. Then all remaining tasks
//! are dropped, so that several nodes can live and die in one process.

use std::convert::Infallible;
use std::future::Future;
use std::time::Duration;

use tokio::sync::mpsc;
use tracing::error;

use crate::platform::Platform;
use crate::watch_channel::{WaitFor, WatchReceiver, WatchSender, watch_channel};

/// How long connections may take to end once the node has halted.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Ends when no further work may begin. It can be polled again after that.
pub(crate) type Draining<'a> = WaitFor<'a, ShutdownPhase, fn(&ShutdownPhase) -> bool>;

/// How far the end of a node has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ShutdownPhase {
    Serving,
    Draining,
    Aborted,
}

/// Held by every task.
#[derive(Clone, Debug)]
pub(crate) struct TaskGroup {
    phase: WatchReceiver<ShutdownPhase>,
    alive: mpsc::Sender<Infallible>,
}

/// Ends the tasks.
#[derive(Debug)]
pub(crate) struct ShutdownHandle {
    phase: WatchSender<ShutdownPhase>,
    alive: mpsc::Receiver<Infallible>,
}

impl TaskGroup {
    pub(crate) fn new() -> (Self, ShutdownHandle) {
        let (phase, phase_rx) = watch_channel(ShutdownPhase::Serving);
        let (alive, alive_rx) = mpsc::channel(1);
        (Self { phase: phase_rx, alive }, ShutdownHandle { phase, alive: alive_rx })
    }

    /// Runs a task that is dropped when the node ends.
    pub(crate) fn spawn<P: Platform>(
        &self,
        platform: &P,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        let tasks = self.clone();
        // Without the box, the block below would have room for the task twice.
        let task = Box::pin(task);
        platform.spawn(async move {
            let Self { phase, alive } = tasks;
            tokio::select! {
                biased;
                () = task => {}
                () = phase.wait_for(|phase| *phase == ShutdownPhase::Aborted) => {}
            }
            drop(alive);
        });
    }

    /// Runs a task that ends soon after another one, which was [spawned](Self::spawn). So it is
    /// not dropped when the node ends, only waited for.
    pub(crate) fn spawn_tracked<P: Platform>(
        &self,
        platform: &P,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        let alive = self.alive.clone();
        platform.spawn(async move {
            task.await;
            drop(alive);
        });
    }

    /// Ends when no further work may begin.
    pub(crate) fn draining(&self) -> Draining<'_> {
        self.phase.wait_for(|phase| *phase >= ShutdownPhase::Draining)
    }
}

impl ShutdownHandle {
    pub(crate) fn drain(&self) {
        self.phase.set(ShutdownPhase::Draining);
    }

    /// Drops the tasks that still run.
    pub(crate) fn abort(&self) {
        self.phase.set(ShutdownPhase::Aborted);
    }

    /// Ends when every task has ended.
    pub(crate) async fn join(&mut self) {
        while self.alive.recv().await.is_some() {}
    }

    /// Lets the tasks finish, and drops those that take too long.
    pub(crate) async fn shutdown<P: Platform>(&mut self, platform: &P) {
        self.drain();
        let timed_out = tokio::select! {
            biased;
            () = self.join() => false,
            () = platform.sleep(DRAIN_TIMEOUT) => true,
        };
        if timed_out {
            self.abort();
            // Dropped tasks end at their next turn. The timeout only guards against a bug.
            tokio::select! {
                biased;
                () = self.join() => {}
                () = platform.sleep(DRAIN_TIMEOUT) => error!("tasks are still running after the stop"),
            }
        }
    }
}
