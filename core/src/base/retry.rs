//! The pause before the next attempt at something that has failed.

use serde::{Deserialize, Serialize};

use crate::base::time::{Duration, Instant};

/// Says when to try again: after a fixed interval, or with a capped exponential backoff.
///
/// The owner calls [`schedule`](Self::schedule) after a failure, and reports
/// [`deadline`](Self::deadline) as its timer. A deadline stays until the owner clears it, and a
/// deadline in the past wakes the node again at once. So an owner that reports the deadline must
/// clear it when it is due, usually with [`take_due`](Self::take_due).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Retry {
    first_pause: Duration,
    max_pause: Duration,
    next_pause: Duration,
    at: Option<Instant>,
}

/// Pauses for a second, which suits a full disk or a peer that is down.
impl Default for Retry {
    fn default() -> Self {
        Self::fixed(Duration::from_secs(1))
    }
}

impl Retry {
    /// Pauses for `interval` after each failure. No attempt is scheduled yet.
    pub(crate) const fn fixed(interval: Duration) -> Self {
        Self::backoff(interval, interval)
    }

    /// Pauses for `first_pause`, and twice as long after each further failure, up to `max_pause`.
    /// No attempt is scheduled yet.
    pub(crate) const fn backoff(first_pause: Duration, max_pause: Duration) -> Self {
        Self { first_pause, max_pause, next_pause: first_pause, at: None }
    }

    /// Schedules the next attempt, one pause after `now`.
    pub(crate) fn schedule(&mut self, now: Instant) {
        let pause = self.next_pause.min(self.max_pause);
        self.at = Some(now + pause);
        self.next_pause = pause.saturating_mul(2);
    }

    /// Schedules the next attempt for `at`, whatever the pause is. The backoff does not grow.
    pub(crate) const fn schedule_at(&mut self, at: Instant) {
        self.at = Some(at);
    }

    /// Drops the scheduled attempt. The backoff is kept, so the next failure pauses for longer.
    pub(crate) const fn cancel(&mut self) {
        self.at = None;
    }

    /// Drops the scheduled attempt and the backoff, as after a success.
    pub(crate) const fn reset(&mut self) {
        *self = Self::backoff(self.first_pause, self.max_pause);
    }

    /// The time of the scheduled attempt.
    pub(crate) const fn deadline(&self) -> Option<Instant> {
        self.at
    }

    /// Whether an attempt is scheduled, be it due or not.
    pub(crate) const fn is_scheduled(&self) -> bool {
        self.at.is_some()
    }

    /// Whether an attempt is scheduled, and its time has come.
    pub(crate) fn is_due(&self, now: Instant) -> bool {
        self.at.is_some_and(|at| at <= now)
    }

    /// Whether an attempt is scheduled, and its time has not come yet.
    pub(crate) fn is_pausing(&self, now: Instant) -> bool {
        self.at.is_some_and(|at| now < at)
    }

    /// Like [`is_due`](Self::is_due), but clears the deadline if it is due.
    pub(crate) fn take_due(&mut self, now: Instant) -> bool {
        self.at.take_if(|at| *at <= now).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Instant {
        Instant::default() + Duration::from_secs(seconds)
    }

    fn next_deadline(retry: &mut Retry) -> Option<Instant> {
        retry.schedule(at(0));
        retry.deadline()
    }

    #[test]
    fn attempt_is_due_once_after_its_pause() {
        let mut retry = Retry::fixed(Duration::from_secs(2));
        assert!(!retry.is_scheduled() && !retry.is_due(at(9)) && !retry.is_pausing(at(0)));
        retry.schedule(at(1));
        assert!(retry.is_pausing(at(2)) && !retry.is_due(at(2)) && !retry.take_due(at(2)));
        assert!(!retry.is_pausing(at(3)) && retry.is_due(at(3)) && retry.take_due(at(3)));
        assert_eq!(retry.deadline(), None);
        assert_eq!(next_deadline(&mut retry), Some(at(2)));
    }

    #[test]
    fn backoff_doubles_up_to_its_cap_until_it_is_reset() {
        let mut retry = Retry::backoff(Duration::from_secs(1), Duration::from_secs(5));
        for pause in [1, 2, 4, 5, 5] {
            assert_eq!(next_deadline(&mut retry), Some(at(pause)));
            retry.cancel();
        }
        retry.reset();
        retry.schedule_at(at(7));
        assert_eq!(retry.deadline(), Some(at(7)));
        assert_eq!(next_deadline(&mut retry), Some(at(1)));
    }
}
