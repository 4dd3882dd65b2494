//! Tracks a node's tasks, and shuts them down gracefully.
//!
//! The connections of the client port have a group of their own, which drains while the node still
//! runs. When a node halts, its connections may finish their current request. Then all remaining tasks
//! are dropped, so that several nodes can start and stop in one process.

use std::convert::Infallible;
use std::time::Duration;

use tokio::sync::mpsc;
use tracing::error;

use crate::concurrency::timer::with_timeout;
use crate::concurrency::watch_channel::{WaitFor, WatchReceiver, WatchSender, watch_channel};
use crate::platform::Platform;

/// How long connections may take to finish once the node has halted.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// See [`TaskGroup::last_request_timeout`].
const LAST_REQUEST_TIMEOUT: Duration = Duration::from_millis(200);

/// Resolves when shutdown begins. It can be polled again after that.
pub(crate) type Draining<'a> = WaitFor<'a, ShutdownPhase, fn(&ShutdownPhase) -> bool>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ShutdownPhase {
    Serving,
    /// The open connections finish their requests. New ones are still accepted.
    Draining,
    /// The listeners close, and all connections finish their requests.
    Closing,
    /// The node has halted, so no request is worth waiting for.
    Halted,
    Aborted,
}

/// Spawns tasks that take part in the shutdown. Every such task holds a clone.
#[derive(Clone, Debug)]
pub(crate) struct TaskGroup {
    phase: WatchReceiver<ShutdownPhase>,
    alive: mpsc::Sender<Infallible>,
}

/// Shuts down the tasks of a [`TaskGroup`].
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

    /// Spawns a task that is dropped if it outlasts the drain timeout.
    pub(crate) fn spawn<P: Platform>(
        &self,
        platform: &P,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        let tasks = self.clone();
        // Without the box, the async block below would reserve space for the future twice.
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

    /// Spawns a task that is dropped as soon as the shutdown begins.
    pub(crate) fn spawn_cancelable(
        &self,
        platform: &impl Platform,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        let tasks = self.clone();
        self.spawn(platform, async move {
            tokio::select! {
                biased;
                () = task => {}
                () = tasks.draining() => {}
            }
        });
    }

    /// Spawns a task that shutdown waits for, but does not drop. The task must end on its own once
    /// a task from [`Self::spawn`] is dropped, as an HTTP/2 stream ends with its connection.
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

    pub(crate) fn phase(&self) -> ShutdownPhase {
        self.phase.get()
    }

    /// Resolves when no more connections are accepted.
    pub(crate) fn closing(&self) -> Draining<'_> {
        self.phase.wait_for(|phase| *phase >= ShutdownPhase::Closing)
    }

    /// Resolves when a connection that opens now must finish. A gRPC client connects again right after
    /// a GOAWAY, and would do so without end if each new connection got one at once.
    pub(crate) fn ending_connection(&self) -> Draining<'_> {
        if self.phase() == ShutdownPhase::Serving { self.draining() } else { self.closing() }
    }

    /// How long a connection that must finish waits for a request. HTTP/1 has no GOAWAY, so a busy
    /// client can only be told in a response. It cannot repeat a write that has crossed the close.
    pub(crate) fn last_request_timeout(&self) -> Duration {
        if self.phase() < ShutdownPhase::Halted { LAST_REQUEST_TIMEOUT } else { Duration::ZERO }
    }

    /// Resolves when shutdown begins, after which no new work may start.
    pub(crate) fn draining(&self) -> Draining<'_> {
        self.phase.wait_for(|phase| *phase >= ShutdownPhase::Draining)
    }
}

impl ShutdownHandle {
    /// Asks the open connections to finish.
    pub(crate) fn drain(&self) {
        self.phase.set(ShutdownPhase::Draining);
    }

    /// Closes the listeners, and waits for all tasks. Dropping this handle aborts them.
    pub(crate) async fn close(&mut self) {
        self.phase.set(ShutdownPhase::Closing);
        self.alive.recv().await;
    }

    /// Lets the tasks finish, and drops those that take too long.
    pub(crate) async fn shutdown<P: Platform>(&mut self, platform: &P) {
        self.phase.set(ShutdownPhase::Halted);
        // Nothing is ever sent on `alive`: `recv` returns once all tasks have dropped their sender.
        if with_timeout(platform, DRAIN_TIMEOUT, self.alive.recv()).await.is_none() {
            self.phase.set(ShutdownPhase::Aborted);
            // Aborted tasks finish at their next poll. This timeout only guards against a bug.
            if with_timeout(platform, DRAIN_TIMEOUT, self.alive.recv()).await.is_none() {
                error!(event = "shutdown_incomplete", "tasks are still running after shutdown");
            }
        }
    }
}
