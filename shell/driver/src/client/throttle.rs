//! Delays a request or response until the client's memory budget has room for it.

use std::future::poll_fn;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use quorate_core::api::budget::{Account, Reservation};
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
        Self { timeout: port.shared.resources.send_timeout, ..Self::unlimited(&port.platform) }
    }

    /// Creates a throttle for a caller that has its own timeout.
    pub(super) fn unlimited(platform: &P) -> Self {
        Self {
            platform: platform.clone(),
            timeout: None,
            waiting_since: None,
            retry: DeadlineTimer::new(),
        }
    }

    /// Like [`poll`](Self::poll), until `fits` returns true.
    pub(super) async fn wait(mut self, fits: impl Fn() -> bool) -> Result<(), Status> {
        poll_fn(|cx| self.poll(cx, || fits().then_some(()))).await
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

/// Waits for the memory of a large request, or for as much of it as one request can get. Meanwhile,
/// flow control holds the request back.
pub(super) async fn reserve_body(
    platform: &impl Platform,
    account: &Account,
    bytes: usize,
) -> Reservation {
    let account = account.bodies();
    let bytes = bytes.min(account.share());
    drop(Throttle::unlimited(platform).wait(|| account.fits(bytes)).await);
    account.charge(bytes)
}

/// The error for a response that cannot wait any longer. Clients resume watches after this code.
pub(super) fn out_of_memory() -> Status {
    let text = "etcdserver: the client memory budget is exhausted; retry, or raise \
        -max-client-memory-bytes";
    Status::new(GrpcCode::Unavailable, text)
}
