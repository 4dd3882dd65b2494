//! Keeps batches large while a busy member competes for CPUs.
//!
//! The kernel favors a thread that has just been woken, so each request would get its own sync and its
//! own messages. A thread that yields before it sleeps finds more work when it returns. That costs
//! nothing while a CPU is idle, and a member with few requests does not yield.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;

use quorate_core::base::time::{Duration, Instant, Now};
use quorate_core::base::timer::Timer;
use quorate_core::interface::{Input, Output};
use quorate_core::raft::Body;
use quorate_shell::StateMachine;

/// After an iteration with this many requests and entries, a member is busy for [`BUSY_TIME`].
const LARGE_BATCH: usize = 16;
const BUSY_TIME: Duration = Duration::from_millis(200);

static IS_BUSY: AtomicBool = AtomicBool::new(false);

/// Runs before a thread of a runtime sleeps.
pub(crate) fn yield_if_busy() {
    if IS_BUSY.load(Relaxed) {
        thread::yield_now();
    }
}

/// Measures the batches of a node.
pub(crate) struct BatchMeter<M> {
    node: M,
    batch: usize,
    busy_until: Instant,
}

impl<M> BatchMeter<M> {
    pub(crate) fn new(node: M) -> Self {
        Self { node, batch: 0, busy_until: Instant::default() }
    }
}

impl<M: StateMachine> StateMachine for BatchMeter<M> {
    fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        match &input {
            Input::Client { .. } => self.batch += 1,
            Input::Peer { message, .. } => {
                if let Body::Append { entries, .. } | Body::Propose { entries } = &message.body {
                    self.batch += entries.len();
                }
            }
            Input::Wake => {
                if std::mem::take(&mut self.batch) >= LARGE_BATCH {
                    self.busy_until = now.mono + BUSY_TIME;
                }
                IS_BUSY.store(now.mono < self.busy_until, Relaxed);
            }
            _ => {}
        }
        self.node.handle(now, input, out);
    }

    fn deadline(&self) -> Option<(Instant, Timer)> {
        self.node.deadline()
    }
}
