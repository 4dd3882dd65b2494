//! How a follower answers its leader.

use crate::base::time::{Instant, Now};

/// The leader's statistics of one follower.
#[derive(Clone, Debug, Default)]
pub struct FollowerStats {
    /// Appends that were answered.
    pub success: u64,
    /// Appends that were lost.
    pub fail: u64,
    /// How long answers took.
    pub latency: Latency,
    /// Since when the follower has answered without a loss; `None` after a loss.
    pub well_since: Option<Now>,
    /// When the oldest append without an answer was sent.
    sent_at: Option<Instant>,
}

/// How long answers took, in nanoseconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Latency {
    /// The last answer.
    pub current: u64,
    /// The fastest answer; `None` before the first one.
    pub minimum: Option<u64>,
    /// The slowest answer.
    pub maximum: u64,
    count: u64,
    sum: u128,
    sum_of_squares: u128,
}

impl FollowerStats {
    /// Notes when an append is sent. If several wait for an answer, the first one is timed.
    pub(super) fn record_send(&mut self, now: Instant) {
        self.sent_at.get_or_insert(now);
    }

    pub(super) fn record_response(&mut self, now: Instant) {
        self.success += 1;
        if let Some(sent_at) = self.sent_at.take() {
            let nanos = u64::try_from(now.since(sent_at).as_nanos()).unwrap_or(u64::MAX);
            self.latency.add(nanos);
        }
    }

    /// Records that a message came from the follower.
    pub(super) fn record_contact(&mut self, now: Now) {
        self.well_since.get_or_insert(now);
    }

    pub(super) fn record_loss(&mut self) {
        self.well_since = None;
        self.fail += 1;
        self.sent_at = None;
    }
}

impl Latency {
    fn add(&mut self, nanos: u64) {
        self.current = nanos;
        self.minimum = Some(self.minimum.map_or(nanos, |minimum| minimum.min(nanos)));
        self.maximum = self.maximum.max(nanos);
        self.count += 1;
        self.sum += u128::from(nanos);
        self.sum_of_squares = self.sum_of_squares.saturating_add(u128::from(nanos).pow(2));
    }

    /// The mean.
    pub fn average(&self) -> u64 {
        let mean = self.sum / u128::from(self.count.max(1));
        u64::try_from(mean).unwrap_or(u64::MAX)
    }

    /// The standard deviation.
    pub fn deviation(&self) -> u64 {
        let mean_of_squares = self.sum_of_squares / u128::from(self.count.max(1));
        let variance = mean_of_squares.saturating_sub(u128::from(self.average()).pow(2));
        u64::try_from(variance.isqrt()).unwrap_or(u64::MAX)
    }
}
