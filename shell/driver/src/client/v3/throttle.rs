//! Makes a response wait until the client's budget has room for it.

use std::task::{Context, Poll};
use std::time::Duration;

use quorate_core::api::v3::{GrpcCode, Status};
use quorate_core::base::time::Instant;

use crate::client::port::ClientPort;
use crate::platform::Platform;
use crate::timer::DeadlineTimer;

/// The first and the longest pause between two attempts. A release wakes no task, which keeps releases cheap.
const RETRY_MIN: Duration = Duration::from_millis(1);
const RETRY_MAX: Duration = Duration::from_millis(250);

/// The timers of a response that may have to wait.
pub(super) struct Throttle<P: Platform> {
    platform: P,
    timeout: Option<Duration>,
    waiting_since: Option<Instant>,
    retry: DeadlineTimer<P>,
}

impl<P: Platform> Throttle<P> {
    pub(super) fn new(port: &ClientPort<P>) -> Self {
        let (platform, timeout) = (port.platform.clone(), port.shared.resources.send_timeout);
        Self { platform, timeout, waiting_since: None, retry: DeadlineTimer::new() }
    }

    /// Retries `attempt` with backoff until it returns something.
    ///
    /// # Errors
    /// That took longer than `-send-timeout`.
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
            if self.retry.poll(&self.platform, cx).is_pending() {
                return Poll::Pending;
            }
        }
    }
}

/// The error of a response that cannot wait any longer. With this code, clients resume their watches.
pub(super) fn out_of_memory() -> Status {
    let text =
        "etcdserver: the memory for clients is in use; retry, or raise -max-client-memory-bytes";
    Status::new(GrpcCode::Unavailable, text)
}
