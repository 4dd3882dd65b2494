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
use crate::watched::{Changer, Until, Watcher, watched};

/// How long connections may take to end once the node has halted.
const DRAIN_TIME: Duration = Duration::from_secs(1);

/// Ends when no further work may begin. It can be polled again after that.
pub(crate) type Draining<'a> = Until<'a, Phase, fn(&Phase) -> bool>;

/// How far the end of a node has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    Serving,
    Draining,
    Ended,
}

/// Held by every task.
#[derive(Clone, Debug)]
pub(crate) struct Life {
    phase: Watcher<Phase>,
    alive: mpsc::Sender<Infallible>,
}

/// Ends the tasks.
#[derive(Debug)]
pub(crate) struct LifeEnder {
    phase: Changer<Phase>,
    alive: mpsc::Receiver<Infallible>,
}

impl Life {
    pub(crate) fn new() -> (Self, LifeEnder) {
        let (phase, phases) = watched(Phase::Serving);
        let (alive, all_gone) = mpsc::channel(1);
        (Self { phase: phases, alive }, LifeEnder { phase, alive: all_gone })
    }

    /// Runs a task that is dropped when the node ends.
    pub(crate) fn spawn<P: Platform>(
        &self,
        platform: &P,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        let life = self.clone();
        // Without the box, the block below would have room for the task twice.
        let task = Box::pin(task);
        platform.spawn(async move {
            let Self { phase, alive } = life;
            tokio::select! {
                biased;
                () = task => {}
                () = phase.until(|phase| *phase == Phase::Ended) => {}
            }
            drop(alive);
        });
    }

    /// Runs a task that ends soon after another one, which was [spawned](Self::spawn). So it is
    /// not dropped when the node ends, only waited for.
    pub(crate) fn attach<P: Platform>(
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
        self.phase.until(|phase| *phase >= Phase::Draining)
    }
}

impl LifeEnder {
    pub(crate) fn drain(&self) {
        self.phase.set(Phase::Draining);
    }

    /// Drops the tasks that still run.
    pub(crate) fn end(&self) {
        self.phase.set(Phase::Ended);
    }

    /// Ends when every task has ended.
    pub(crate) async fn all_gone(&mut self) {
        while self.alive.recv().await.is_some() {}
    }

    /// Lets the tasks finish, and drops those that take too long.
    pub(crate) async fn wind_down<P: Platform>(&mut self, platform: &P) {
        self.drain();
        let late = tokio::select! {
            biased;
            () = self.all_gone() => false,
            () = platform.sleep(DRAIN_TIME) => true,
        };
        if late {
            self.end();
            // Dropped tasks end at their next turn. The timeout only guards against a bug.
            tokio::select! {
                biased;
                () = self.all_gone() => {}
                () = platform.sleep(DRAIN_TIME) => error!("tasks are still running after the stop"),
            }
        }
    }
}
