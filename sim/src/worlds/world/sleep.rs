//! A sleep future that is driven by the event queue of `world`.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use super::scheduler::EventKey;
use super::{Event, World};

/// Completes at a point in true time. Dropping it cancels its event, so an unused timeout costs
/// nothing.
pub(super) struct Sleep {
    world: World,
    deadline: u64,
    scheduled: Option<EventKey>,
}

impl Sleep {
    /// Sleeps for some nanoseconds.
    pub(super) fn new(world: World, nanos: u64) -> Self {
        let deadline = world.lock().now().saturating_add(nanos);
        Self { world, deadline, scheduled: None }
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let Self { world, deadline, scheduled } = &mut *self;
        let mut state = world.lock();
        if let Some(key) = scheduled.take() {
            state.scheduler.cancel(key);
        }
        if state.now() >= *deadline {
            return Poll::Ready(());
        }
        *scheduled = Some(state.scheduler.push(*deadline, Event::Wake(cx.waker().clone())));
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        if let Some(key) = self.scheduled.take() {
            self.world.lock().scheduler.cancel(key);
        }
    }
}
