//! Remembers when the event loop and the disk were slow, to explain slow requests afterwards.
//!
//! Requests carry no timestamps through the loop. Instead, the loop notes its own stalls, and a
//! slow request is compared with them. That costs fast requests nothing, and it also explains a
//! request that never got a response.

use alloc::collections::VecDeque;

use crate::base::time::{Duration, Instant};

/// The most stalls of each kind. They cover the last eight seconds at least, which is longer than
/// the default request timeout.
const MAX_STALLS: usize = 4096;

/// Shorter stalls are not recorded, and neither is one that ends so soon after the last.
const RESOLUTION: Duration = Duration::from_millis(2);

/// A period of time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Interval {
    pub(super) start: Instant,
    pub(super) end: Instant,
}

impl Interval {
    /// The period from `start` to `end`. It is empty if `end` is not later.
    pub const fn new(start: Instant, end: Instant) -> Self {
        Self { start, end }
    }

    /// The length.
    pub const fn duration(self) -> Duration {
        self.end.since(self.start)
    }

    /// Whether the period is long enough for the [`StallLog`].
    pub fn is_stall(self) -> bool {
        self.duration() >= RESOLUTION
    }

    fn intersect(self, other: Self) -> Self {
        Self::new(self.start.max(other.start), self.end.min(other.end))
    }
}

/// What took long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StallKind {
    /// The first request of a batch waited for the event loop.
    Queue,
    /// An iteration of the event loop.
    Iteration,
    /// A sync of the log.
    Sync,
}

/// The work that is in progress, and so not yet in the [`StallLog`].
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct LoopState {
    /// When the last iteration of the event loop began.
    pub iteration_started: Instant,
    /// Whether that iteration is still running.
    pub is_busy: bool,
    /// When the oldest unfinished sync of the log began.
    pub sync_started: Option<Instant>,
    /// Whether this member has peers to wait for.
    pub has_peers: bool,
}

/// The parts of a wait for the node.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct WaitParts {
    pub(super) queue: Duration,
    pub(super) disk: Duration,
    pub(super) peers: Duration,
    pub(super) apply: Duration,
}

/// The recent stalls of a member, in the order in which they ended.
#[derive(Clone, Debug, Default)]
pub struct StallLog {
    queue: VecDeque<Interval>,
    iterations: VecDeque<Interval>,
    syncs: VecDeque<Interval>,
}

impl StallLog {
    /// Records a stall that has just ended.
    pub fn record(&mut self, kind: StallKind, stall: Interval) {
        let stalls = match kind {
            StallKind::Queue => &mut self.queue,
            StallKind::Iteration => &mut self.iterations,
            StallKind::Sync => &mut self.syncs,
        };
        if stalls.back().is_some_and(|last| stall.end.since(last.end) < RESOLUTION) {
            return;
        }
        if stalls.len() == MAX_STALLS {
            stalls.pop_front();
        }
        stalls.push_back(stall);
    }

    /// Divides a wait for the node that has just ended. The parts add up to its duration.
    pub(super) fn explain(&self, wait: Interval, state: LoopState) -> WaitParts {
        // The queue is first in, first out. So the request was in the last batch that began with
        // an older request, or it is still waiting.
        let batch = self.queue.iter().rfind(|batch| batch.start <= wait.start);
        let taken = match batch {
            _ if state.iteration_started < wait.start && !state.is_busy => wait.end,
            Some(batch) => batch.end.max(wait.start).min(wait.end),
            None => wait.start,
        };
        let in_node = Interval::new(taken, wait.end);
        let until_now = |start| Interval::new(start, wait.end);
        let running = state.is_busy.then(|| until_now(state.iteration_started));
        let busy_during = |period: Interval| -> Duration {
            let iterations = self.iterations.iter().copied().chain(running);
            let busy = iterations.map(|iteration| iteration.intersect(period).duration());
            busy.sum::<Duration>().min(period.duration())
        };
        // A write waits for one sync. Under load some sync is always running, so their sum would
        // blame the disk for slow peers. A busy loop notices the end of a sync late.
        let syncs = self.syncs.iter().copied().chain(state.sync_started.map(until_now));
        let longest = syncs.map(|sync| sync.intersect(in_node)).max_by_key(|sync| sync.duration());
        let disk = longest.map_or(Duration::ZERO, |sync| sync.duration() - busy_during(sync));
        let apply = busy_during(in_node);
        let queue = taken.since(wait.start);
        let rest = in_node.duration().saturating_sub(apply + disk);
        if state.has_peers {
            WaitParts { queue, disk, peers: rest, apply }
        } else {
            // Without peers, the request can only have waited for a CPU.
            WaitParts { queue: queue + rest, disk, peers: Duration::ZERO, apply }
        }
    }
}
