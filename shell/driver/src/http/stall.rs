//! Limits how long a client may leave a response unread.

use std::task::{Context, Poll, ready};
use std::time::Duration;

use quorate_core::base::time::Instant;

use super::{Broken, Parts};
use crate::alarm::Alarm;
use crate::platform::Platform;

/// The time between two reviews of a response that is blocked.
const REVIEW_INTERVAL: Duration = Duration::from_secs(1);

/// The timers of one response.
pub(super) struct Stall<P: Platform> {
    timeout: Option<Duration>,
    /// Since when the client has taken nothing.
    since: Option<Instant>,
    /// Progress does not postpone this, so a client cannot evade reviews by reading a little.
    review: Option<Instant>,
    alarm: Alarm<P>,
}

impl<P: Platform> Stall<P> {
    pub(super) const fn new(timeout: Option<Duration>) -> Self {
        Self { timeout, since: None, review: None, alarm: Alarm::new() }
    }

    /// Records that the client has taken some bytes.
    pub(super) const fn progress(&mut self) {
        self.since = None;
    }

    /// To be polled while the response is blocked. Ends if the response must be dropped.
    pub(super) fn poll(
        &mut self,
        platform: &P,
        cx: &mut Context<'_>,
        mut parts: Option<&mut (dyn Parts + 'static)>,
    ) -> Poll<Broken> {
        let now = platform.mono();
        let since = *self.since.get_or_insert(now);
        let deadline = self.timeout.map(|timeout| since + timeout);
        loop {
            let review = parts.is_some().then(|| *self.review.get_or_insert(now + REVIEW_INTERVAL));
            self.alarm.set(deadline.into_iter().chain(review).min());
            ready!(self.alarm.poll(platform, cx));
            let Some(parts) = parts.as_mut().filter(|_| deadline.is_none() || review < deadline)
            else {
                return Poll::Ready(Broken::too_slow());
            };
            if let Err(cause) = parts.review() {
                return Poll::Ready(cause);
            }
            self.review = Some(platform.mono() + REVIEW_INTERVAL);
        }
    }
}
