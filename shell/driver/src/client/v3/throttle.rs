//! Delays a v3 response until the client's memory budget has room for it.

use std::task::{Context, Poll, ready};
use std::time::Duration;

use quorate_core::api::v3::{GrpcCode, Status};
use quorate_core::base::time::Instant;

use crate::client::ClientPort;
use crate::platform::Platform;
use crate::timer::DeadlineTimer;

/// Range of the retry delay. Waiters poll, so that releasing memory need not wake any task.
const RETRY_MIN: Duration = Duration::from_millis(1);
const RETRY_MAX: Duration = Duration::from_millis(250);

pub(super) struct Throttle<P: Platform> {
    platform: P,
    timeout: Option<Duration>,
    waiting_since: Option<Instant>,
    retry: DeadlineTimer<P>,
}

impl<P: Platform> Throttle<P> {
    pub(super) fn new(port: &ClientPort<P>) -> Self {
        let platform = port.platform.clone();
        let timeout = port.shared.resources.send_timeout;
        Self { platform, timeout, waiting_since: None, retry: DeadlineTimer::new() }
    }

    /// Retries `attempt` with backoff until it returns `Some`.
    ///
    /// # Errors
    /// The wait exceeded `-send-timeout`.
    pub(super) fn poll<T>(
        &mut self,
        cx: &mut Context<'_>,
        mut attempt: impl FnMut() -> Option<T>,
    ) -> Poll<Result<T, Status>> {
        loop {
            if let Some(value) = attempt() {
                self.waiting_since = None;
                return Poll::Ready(Ok(value));
            }
            let now = self.platform.mono();
            let waited = now.since(*self.waiting_since.get_or_insert(now));
            if self.timeout.is_some_and(|timeout| waited >= timeout) {
                return Poll::Ready(Err(out_of_memory()));
            }
            self.retry.set(Some(now + (waited / 4).clamp(RETRY_MIN, RETRY_MAX)));
            ready!(self.retry.poll(&self.platform, cx));
        }
    }
}

/// The error for a response that cannot wait any longer. Clients resume watches after this code.
pub(super) fn out_of_memory() -> Status {
    let text = "etcdserver: the client memory budget is exhausted; retry, or raise \
        -max-client-memory-bytes";
    Status::new(GrpcCode::Unavailable, text)
}
