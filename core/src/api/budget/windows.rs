//! Sizes the HTTP/2 flow-control windows of a connection by the memory that is left.

use core::sync::atomic::Ordering::Relaxed;

use super::{Account, Budget, UsageKind};

/// The flow-control windows of all waiting requests take this fraction of the budget.
const WINDOWS_DIVISOR: usize = 8;
const MIN_WINDOW_BYTES: usize = 1 << 10;

/// Windows may exceed their usual size while all large requests hold at most this fraction of the budget.
const LARGE_WINDOWS_DIVISOR: usize = 16;

/// One connection may keep a large window for each so many bytes of the budget.
const BUDGET_BYTES_PER_KEPT_WINDOW: usize = 8 << 20;

/// A connection's permission to keep a large window between its large requests.
///
/// Growing the window again would cost each large request a round trip. But a client can fill its
/// window at any time without a reservation, so only a few connections get this.
#[derive(Debug)]
pub struct WindowPermit(Budget);

impl WindowPermit {
    /// Returns the connection's `current` permit or a new one, unless memory is scarce or none is left.
    pub fn renew(current: Option<Self>, account: &Account) -> Option<Self> {
        if account.is_memory_scarce() {
            return None;
        }
        current.or_else(|| {
            let budget = &account.connection.budget;
            let limit = budget.limit() / BUDGET_BYTES_PER_KEPT_WINDOW;
            let take = |kept: usize| (kept < limit).then_some(kept + 1);
            budget.0.kept_windows.try_update(Relaxed, Relaxed, take).ok()?;
            Some(Self(budget.clone()))
        })
    }
}

impl Drop for WindowPermit {
    fn drop(&mut self) {
        self.0.0.kept_windows.fetch_sub(1, Relaxed);
    }
}

impl Account {
    /// Returns the flow-control window for the streams of this connection, which now have `current`.
    ///
    /// A request that waits for memory holds one window. So the windows shrink below the `usual` size
    /// while many wait. They shrink far at once, because each change takes a round trip.
    pub fn stream_window(&self, current: usize, usual: usize) -> usize {
        if self.connection.waiting.load(Relaxed) == 0 {
            return usual;
        }
        let pools = self.pools();
        let affordable = pools.all.limit / WINDOWS_DIVISOR / pools.waiters.len.load(Relaxed).max(1);
        let window =
            if affordable < current { affordable / 8 } else { current.max(affordable / 2) };
        usual.min(1 << window.max(MIN_WINDOW_BYTES).ilog2())
    }

    /// Returns a window that fits the large requests of this connection which have their memory.
    /// Returns `None` if it has no such request, or if memory may become scarce.
    ///
    /// The connection's other streams get the same window, and taking it back needs a round trip.
    /// So it is granted only long before requests have to wait, and only a [`WindowPermit`] keeps it.
    pub fn large_request_window(&self) -> Option<usize> {
        let pools = self.pools();
        let reserved = self.connection.held[UsageKind::Bodies as usize].load(Relaxed);
        let is_granted = reserved > 0
            && !self.is_memory_scarce()
            && pools.bodies.used.load(Relaxed) <= pools.all.limit / LARGE_WINDOWS_DIVISOR;
        is_granted.then(|| reserved.next_power_of_two())
    }

    fn is_memory_scarce(&self) -> bool {
        let pools = self.pools();
        pools.waiters.len.load(Relaxed) > 0
            || pools.bodies.used.load(Relaxed) > pools.bodies.limit / 4
            || self.connection.budget.used() > pools.all.limit / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_connections_keep_a_window_and_only_until_memory_is_scarce() {
        let budget = Budget::new(2 * BUDGET_BYTES_PER_KEPT_WINDOW);
        let account = budget.connect(0).unwrap().account().requests();
        let [first, second, third] = [(); 3].map(|()| WindowPermit::renew(None, &account));
        assert!(second.is_some() && third.is_none());
        let first = WindowPermit::renew(first, &account);
        assert!(first.is_some());

        let held = account.responses().charge(budget.limit());
        assert!(WindowPermit::renew(first, &account).is_none());
        drop(held);
        assert!(WindowPermit::renew(None, &account).is_some());
    }
}
