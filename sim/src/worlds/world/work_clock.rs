//! Turns the keys that a process visits into simulated time.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use quorate_core::base::thresholds::Thresholds;

use super::World;
use super::sleep::Sleep;

/// The time of one visit. It is far longer than a real one, so a small store acts as a large one.
pub(super) const NANOS_PER_KEY: u64 = 10_000;

/// The clock of one process. Clones share it.
#[derive(Clone)]
pub(super) struct WorkClock {
    thresholds: Thresholds,
    /// The part of the work that ran on threads of its own.
    offloaded: Arc<AtomicU64>,
    longest_poll: Arc<AtomicU64>,
}

impl WorkClock {
    pub(super) fn new(thresholds: Thresholds) -> Self {
        Self { thresholds, offloaded: Arc::default(), longest_poll: Arc::default() }
    }

    /// The visits so far.
    pub(super) fn work(&self) -> u64 {
        self.thresholds.work()
    }

    /// The most keys that a task has visited without yielding its thread, which clients share.
    pub(super) fn longest_poll(&self) -> u64 {
        self.longest_poll.load(Relaxed)
    }

    /// Runs `work` as another thread would, and returns its result after the time that it takes.
    pub(super) async fn run<T>(self, world: World, work: impl FnOnce() -> T) -> T {
        let before = self.work();
        let result = work();
        let keys = self.work() - before;
        self.offloaded.fetch_add(keys, Relaxed);
        Sleep::new(world, (keys + 1) * NANOS_PER_KEY).await;
        result
    }

    /// Runs a task, and measures each of its polls.
    pub(super) async fn observe(self, task: impl Future<Output = ()>) {
        let mut task = Box::pin(task);
        let inline_work = || self.work() - self.offloaded.load(Relaxed);
        poll_fn(|cx| {
            let before = inline_work();
            let polled = task.as_mut().poll(cx);
            self.longest_poll.fetch_max(inline_work() - before, Relaxed);
            polled
        })
        .await;
    }
}
