//! The three phases of a member's life, from which every signal of readiness derives.
//!
//! | phase | calls that need the cluster | `/health`, `/readyz` | service manager |
//! |---|---|---|---|
//! | starting | wait, or are refused unapplied | fail | not ready |
//! | serving | are served | test the member | ready |
//! | draining | are finished, while their clients are sent away | fail | stopping |
//!
//! The phase is a part of the [verdict](super::fitness), which the view carries.

use serde::{Deserialize, Serialize};

use super::time::{Duration, Instant};

/// How long a start may show no progress before it counts as stalled. Scripts write as soon as the
/// port opens, so their first call must outlast an election. But a refusal is useful only before the
/// client's timeout, which is 5 s for `etcdctl`.
pub(crate) const STALL_TIMEOUT: Duration = Duration::from_secs(3);

/// Where a member is between its start and its exit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The member has not caught up with a leader, or awaits its promotion after a plain addition.
    Starting {
        /// Whether it has stopped making progress, so that calls would wait in vain.
        is_stalled: bool,
        /// Whether no member can serve until more are started.
        awaits_other_starts: bool,
    },
    /// The member serves clients. An election only delays them.
    Serving,
    /// The member was asked to stop, or was removed, and finishes the calls that it has accepted.
    Draining {
        /// Whether the client port still accepts connections.
        is_listening: bool,
    },
}

impl Phase {
    /// Whether the member is starting.
    pub const fn is_starting(self) -> bool {
        matches!(self, Self::Starting { .. })
    }

    /// Whether the member is starting, and makes no progress.
    pub const fn is_stalled(self) -> bool {
        matches!(self, Self::Starting { is_stalled: true, .. })
    }

    /// Whether the member is draining.
    pub const fn is_draining(self) -> bool {
        matches!(self, Self::Draining { .. })
    }
}

/// Detects that a start has stopped making progress.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct StallTimer {
    timeout: Duration,
    /// `None` while the start is stalled.
    stalls_at: Option<Instant>,
    awaits_other_starts: bool,
}

impl StallTimer {
    /// `peer_slack` is the additional time that distant members need for a step.
    pub(crate) fn new(now: Instant, peer_slack: Duration) -> Self {
        let timeout = STALL_TIMEOUT + peer_slack;
        Self { timeout, stalls_at: Some(now + timeout), awaits_other_starts: false }
    }

    /// The end of a wait for other starts is progress too, because a peer has come up.
    pub(crate) fn advance(
        &mut self,
        now: Instant,
        has_progressed: bool,
        awaits_other_starts: bool,
    ) {
        let has_waited = core::mem::replace(&mut self.awaits_other_starts, awaits_other_starts);
        if has_progressed || has_waited && !awaits_other_starts {
            self.stalls_at = Some(now + self.timeout);
        }
        self.stalls_at.take_if(|at| now >= *at);
    }

    pub(crate) const fn is_stalled(&self) -> bool {
        self.stalls_at.is_none()
    }

    pub(crate) const fn deadline(&self) -> Option<Instant> {
        self.stalls_at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn start_stalls_without_progress_and_resumes_when_a_peer_comes_up() {
        let at = |seconds| Instant::default() + Duration::from_secs(seconds);
        let mut timer = StallTimer::new(at(0), Duration::ZERO);
        for (seconds, has_progressed, awaits_other_starts, is_stalled) in [
            (2, true, false, false),
            (4, false, false, false),
            (5, false, true, true),
            (9, false, false, false),
            (12, false, false, true),
        ] {
            timer.advance(at(seconds), has_progressed, awaits_other_starts);
            assert_eq!(timer.is_stalled(), is_stalled, "after {seconds} s");
        }
    }
}
