//! The count and rate of Raft append messages (`/v2/stats/self`).

use alloc::collections::VecDeque;

use crate::base::time::{Duration, Instant};

/// The number of messages from which rates are computed, as in etcd.
const WINDOW_MESSAGES: usize = 200;
/// Rates are 0 after this long without a message.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// Statistics of one kind of message.
#[derive(Clone, Debug, Default)]
pub struct Traffic {
    /// The number of messages.
    pub count: u64,
    window: VecDeque<(Instant, u64)>,
}

impl Traffic {
    /// Counts a message of `bytes` bytes.
    pub(super) fn count(&mut self, now: Instant, bytes: u64) {
        self.count += 1;
        if self.window.len() == WINDOW_MESSAGES {
            self.window.pop_front();
        }
        self.window.push_back((now, bytes));
    }

    /// Recent messages and bytes per second.
    pub fn rates(&self, now: Instant) -> (f64, f64) {
        let (Some((first, _)), Some((last, _))) = (self.window.front(), self.window.back()) else {
            return (0.0, 0.0);
        };
        let seconds = last.since(*first).as_secs_f64();
        if now.since(*last) > IDLE_TIMEOUT || seconds == 0.0 {
            return (0.0, 0.0);
        }
        let bytes: u64 = self.window.iter().map(|(_, bytes)| bytes).sum();
        (self.window.len() as f64 / seconds, bytes as f64 / seconds)
    }
}
