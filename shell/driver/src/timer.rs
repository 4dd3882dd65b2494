//! A deadline that moves.
//!
//! Deadlines move later all the time: each heartbeat postpones the election, and each request the end
//! of an idle connection. So a sleep that is set for an earlier moment is kept, and extended when it
//! ends.

use std::future::Future as _;
use std::pin::Pin;
use std::task::{Context, Poll};

use quorate_core::base::time::Instant;

use crate::platform::Platform;

/// A deadline, and the sleep that watches over it.
pub(crate) struct DeadlineTimer<P: Platform> {
    deadline: Option<Instant>,
    sleep: Option<(Instant, Pin<Box<P::Sleep>>)>,
}

impl<P: Platform> DeadlineTimer<P> {
    /// An alarm without a deadline.
    pub(crate) const fn new() -> Self {
        Self { deadline: None, sleep: None }
    }

    /// Moves the deadline.
    pub(crate) const fn set(&mut self, deadline: Option<Instant>) {
        self.deadline = deadline;
    }

    /// Ends at the deadline.
    pub(crate) fn poll(&mut self, platform: &P, cx: &mut Context<'_>) -> Poll<()> {
        let Some(deadline) = self.deadline else { return Poll::Pending };
        loop {
            let (until, sleep) = match &mut self.sleep {
                Some((until, sleep)) if *until <= deadline => (*until, sleep),
                _ => {
                    let remaining = deadline.since(platform.mono());
                    if remaining.is_zero() {
                        // Timers count milliseconds, and would end later.
                        return Poll::Ready(());
                    }
                    let sleep = Box::pin(platform.sleep(remaining));
                    let (until, sleep) = self.sleep.insert((deadline, sleep));
                    (*until, sleep)
                }
            };
            if sleep.as_mut().poll(cx).is_pending() {
                return Poll::Pending;
            }
            self.sleep = None;
            if until >= deadline {
                return Poll::Ready(());
            }
        }
    }
}
