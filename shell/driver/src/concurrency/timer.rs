//! Timeouts and resettable deadlines on the platform's clock.

use std::future::poll_fn;
use std::mem;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use quorate_core::base::time::Instant;

use crate::platform::Platform;

/// Awaits `future` for at most `timeout`, if there is one. Returns `None` if it elapses first.
pub async fn with_timeout<T>(
    platform: &impl Platform,
    timeout: impl Into<Option<Duration>>,
    future: impl Future<Output = T>,
) -> Option<T> {
    let Some(timeout) = timeout.into() else { return Some(future.await) };
    tokio::select! {
        biased;
        output = future => Some(output),
        () = platform.sleep(timeout) => None,
    }
}

/// Lets the other tasks run once.
pub(crate) async fn yield_now() {
    let mut has_yielded = false;
    poll_fn(|cx| {
        if mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// A deadline that is cheap to postpone.
///
/// Each heartbeat postpones the election, and each request postpones the idle timeout. So a sleep
/// that ends before the new deadline is kept, and replaced only when it fires.
pub(crate) struct DeadlineTimer<P: Platform> {
    deadline: Option<Instant>,
    sleep: Option<(Instant, Pin<Box<P::Sleep>>)>,
}

impl<P: Platform> DeadlineTimer<P> {
    pub(crate) const fn new() -> Self {
        Self { deadline: None, sleep: None }
    }

    pub(crate) const fn set(&mut self, deadline: Option<Instant>) {
        self.deadline = deadline;
    }

    pub(crate) const fn is_set(&self) -> bool {
        self.deadline.is_some()
    }

    /// Resolves at the deadline. Stays pending if there is none.
    pub(crate) fn poll(&mut self, platform: &P, cx: &mut Context<'_>) -> Poll<()> {
        let Some(deadline) = self.deadline else { return Poll::Pending };
        loop {
            let (until, sleep) = match &mut self.sleep {
                Some((until, sleep)) if *until <= deadline => (*until, sleep),
                _ => {
                    let remaining = deadline.since(platform.mono());
                    if remaining.is_zero() {
                        // Timers have millisecond resolution, so a zero sleep would fire late.
                        return Poll::Ready(());
                    }
                    let sleep = Box::pin(platform.sleep(remaining));
                    let (until, sleep) = self.sleep.insert((deadline, sleep));
                    (*until, sleep)
                }
            };
            ready!(sleep.as_mut().poll(cx));
            self.sleep = None;
            if until >= deadline {
                return Poll::Ready(());
            }
        }
    }
}
