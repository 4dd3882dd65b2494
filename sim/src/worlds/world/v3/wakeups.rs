//! The `v3_wakeups` oracle: a member sends a watched change as soon as it has published it.
//!
//! Tasks take no simulated time. So while a process runs, and its connections and blocking threads
//! are idle, a reading client lacks no event, unless the member has failed to wake the stream.

use super::super::{MS, Process, WorldState};
use crate::report::Violation;
use crate::report::time::Seconds;

const NAME: &str = "v3_wakeups";

/// Far longer than all ready tasks take, in nanoseconds.
const SETTLE_TIME: u64 = MS;

/// Since when a watcher has lacked an event without a reason. It must be reset at each response.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Silence(Option<u64>);

impl Silence {
    pub(super) const fn is_suspect(self) -> bool {
        self.0.is_some()
    }

    /// Records that the watcher lacks the `missing` event, although its member is idle. The first
    /// time proves nothing, because tasks may be ready to run.
    ///
    /// # Errors
    /// The watcher has lacked an event before, and has received nothing since.
    pub(super) fn on_missing(
        &mut self,
        host: usize,
        now: u64,
        missing: &str,
    ) -> Result<(), Violation> {
        let since = *self.0.get_or_insert(now);
        if now < since + SETTLE_TIME {
            return Ok(());
        }
        let since = Seconds(since);
        Err(Violation::safety(NAME, host, format!("the stream is idle since {since}: {missing}")))
    }
}

impl WorldState {
    /// Whether a process serves its clients, and nothing is on its way to or from them.
    pub(super) fn is_idle_for_clients(&self, process: Process) -> bool {
        let running = self.hosts[process.host].running.as_ref();
        let since = self.now().saturating_sub(SETTLE_TIME);
        running.is_some_and(|it| !it.paused && !it.halted && it.downtime_after_stop_us.is_none())
            && running.is_some_and(|it| it.busy_until <= since)
            && self.tcp.is_idle(self.member_hosts, process, since)
    }
}
