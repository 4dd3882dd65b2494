//! Polls for conditions that must eventually hold. No test depends on the machine's speed.

use std::thread::sleep;
use std::time::{Duration, Instant};

/// The timeout of every wait. Only a failing test waits so long.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Calls `poll` until it returns a value.
///
/// # Panics
/// If there is none within [`WAIT_TIMEOUT`].
pub(crate) fn wait_for<T>(condition: &str, poll: impl FnMut() -> Option<T>) -> T {
    wait_within(WAIT_TIMEOUT, condition, poll)
}

/// Like [`wait_for`], for work that may take longer than [`WAIT_TIMEOUT`].
pub(crate) fn wait_within<T>(
    timeout: Duration,
    condition: &str,
    mut poll: impl FnMut() -> Option<T>,
) -> T {
    let deadline = Instant::now() + timeout;
    loop {
        if let Some(value) = poll() {
            return value;
        }
        assert!(Instant::now() < deadline, "waited {timeout:?} in vain for: {condition}");
        sleep(POLL_INTERVAL);
    }
}

/// Calls `poll` until it returns true.
///
/// # Panics
/// If it does not within [`WAIT_TIMEOUT`].
pub(crate) fn wait_until(condition: &str, mut poll: impl FnMut() -> bool) {
    wait_for(condition, || poll().then_some(()));
}
