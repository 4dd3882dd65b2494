//! The leader's statistics on the responses of each follower (`/v2/stats/leader`).

use crate::base::time::{Instant, Now};

/// The leader's statistics of one follower.
#[derive(Clone, Debug, Default)]
pub struct FollowerStats {
    /// The number of appends that got a response.
    pub success: u64,
    /// The number of appends that were lost.
    pub fail: u64,
    /// The latency of the responses.
    pub latency: Latency,
    /// Since when the follower has responded without a loss; `None` after a loss.
    pub well_since: Option<Now>,
    /// When the oldest unacknowledged append was sent.
    sent_at: Option<Instant>,
}

/// Response latencies, in nanoseconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Latency {
    /// The latency of the last response.
    pub current: u64,
    /// The lowest latency; `None` before the first response.
    pub minimum: Option<u64>,
    /// The highest latency.
    pub maximum: u64,
    count: u64,
    sum: u128,
    sum_of_squares: u128,
}

impl FollowerStats {
    /// Records that an append was sent. Of several in flight, only the first is timed.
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
    pub(crate) fn deviation(&self) -> u64 {
        let mean_of_squares = self.sum_of_squares / u128::from(self.count.max(1));
        let variance = mean_of_squares.saturating_sub(u128::from(self.average()).pow(2));
        u64::try_from(variance.isqrt()).unwrap_or(u64::MAX)
    }
}
