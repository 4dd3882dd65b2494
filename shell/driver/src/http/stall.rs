//! Limits how long a client may leave a response unread.

use std::task::{Context, Poll, ready};
use std::time::Duration;

use quorate_core::base::time::Instant;

use super::{BodyError, BodyStream};
use crate::concurrency::timer::DeadlineTimer;
use crate::platform::Platform;

/// Interval between the budget checks of a blocked response.
const BUDGET_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Tracks the send timeout and the budget checks of one response.
pub(super) struct StallTimer<P: Platform> {
    timeout: Option<Duration>,
    /// When the client stopped reading.
    since: Option<Instant>,
    /// The next budget check. Progress does not postpone it, so slow reading cannot evade it.
    next_check: Option<Instant>,
    timer: DeadlineTimer<P>,
}

impl<P: Platform> StallTimer<P> {
    pub(super) const fn new(timeout: Option<Duration>) -> Self {
        Self { timeout, since: None, next_check: None, timer: DeadlineTimer::new() }
    }

    pub(super) const fn record_progress(&mut self) {
        self.since = None;
    }

    /// Polled while the response is blocked. Resolves when the response must be aborted.
    pub(super) fn poll(
        &mut self,
        platform: &P,
        cx: &mut Context<'_>,
        mut chunks: Option<&mut (dyn BodyStream + 'static)>,
    ) -> Poll<BodyError> {
        if let Some(chunks) = &mut chunks {
            chunks.poll_stalled(cx);
        }
        let now = platform.mono();
        let since = *self.since.get_or_insert(now);
        loop {
            let may_stall = chunks.as_ref().is_some_and(|chunks| chunks.may_stall());
            let deadline = self.timeout.filter(|_| !may_stall).map(|timeout| since + timeout);
            let next_check = chunks
                .is_some()
                .then(|| *self.next_check.get_or_insert(now + BUDGET_CHECK_INTERVAL));
            self.timer.set(deadline.into_iter().chain(next_check).min());
            ready!(self.timer.poll(platform, cx));
            let Some(chunks) =
                chunks.as_mut().filter(|_| deadline.is_none() || next_check < deadline)
            else {
                return Poll::Ready(BodyError::too_slow());
            };
            if let Err(cause) = chunks.check_budget() {
                return Poll::Ready(cause);
            }
            self.next_check = Some(platform.mono() + BUDGET_CHECK_INTERVAL);
        }
    }
}
