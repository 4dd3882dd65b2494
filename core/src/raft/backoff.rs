//! When a leader sends something again.

use serde::{Deserialize, Serialize};

use crate::base::time::{Duration, Instant};

/// The first pause, as a part of the heartbeat interval. The answer to the next heartbeat then comes
/// after it.
const FIRST_DELAY_DIVISOR: u32 = 2;

/// The longest pause, in heartbeat intervals.
const MAX_DELAY_HEARTBEATS: u32 = 32;

/// The pause before something is sent again to a follower. It doubles as long as nothing arrives
/// there, so that a slow link does not fill up with copies.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct ResendBackoff {
    pub(super) heartbeat_interval: Duration,
    pub(super) delay: Duration,
    pub(super) deadline: Instant,
}

impl ResendBackoff {
    /// Nothing was sent.
    pub(super) fn new(heartbeat_interval: Duration) -> Self {
        let delay = heartbeat_interval / FIRST_DELAY_DIVISOR;
        Self { heartbeat_interval, delay, deadline: Instant::default() }
    }

    /// Begins a pause, because something was sent.
    pub(super) fn arm(&mut self, now: Instant) {
        self.deadline = now + self.delay;
        self.delay = (self.delay * 2).min(self.heartbeat_interval * MAX_DELAY_HEARTBEATS);
    }

    /// Begins a short pause, because something has arrived.
    pub(super) fn restart(&mut self, now: Instant) {
        *self = self.restarted(now);
    }

    /// Another short pause that begins now.
    pub(super) fn restarted(&self, now: Instant) -> Self {
        let mut restarted = Self::new(self.heartbeat_interval);
        restarted.arm(now);
        restarted
    }

    /// Whether the pause is over.
    pub(super) fn is_due(&self, now: Instant) -> bool {
        now >= self.deadline
    }
}
