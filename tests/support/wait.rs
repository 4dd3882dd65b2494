//! Waits for what must happen eventually. No test requires a speed.

use std::thread::sleep;
use std::time::{Duration, Instant};

/// The timeout of every wait. Only a failing test waits so long.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

const PAUSE: Duration = Duration::from_millis(20);

/// Calls `ask` until it returns a value.
///
/// # Panics
/// If there is none within [`PATIENCE`].
pub(crate) fn wait_for<T>(what: &str, ask: impl FnMut() -> Option<T>) -> T {
    wait_within(PATIENCE, what, ask)
}

/// Like [`wait_for`], for work that may take longer than [`PATIENCE`].
pub(crate) fn wait_within<T>(
    timeout: Duration,
    what: &str,
    mut ask: impl FnMut() -> Option<T>,
) -> T {
    let until = Instant::now() + timeout;
    loop {
        if let Some(answer) = ask() {
            return answer;
        }
        assert!(Instant::now() < until, "waited {timeout:?} in vain for: {what}");
        sleep(PAUSE);
    }
}

/// Calls `ask` until it returns true.
///
/// # Panics
/// If it does not within [`PATIENCE`].
pub(crate) fn wait_until(what: &str, mut ask: impl FnMut() -> bool) {
    wait_for(what, || ask().then_some(()));
}
