//! The three phases of a member's life, from which every signal of readiness derives.
//!
//! | phase | calls that need the cluster | `/health`, `/readyz` | service manager |
//! |---|---|---|---|
//! | starting | wait, or are sent to another member | fail | not ready |
//! | serving | are served | test the member | ready |
//! | draining | are finished, while their clients are sent away | fail | stopping |
//!
//! The phase is a part of the verdict in `fitness`, which the view carries.

use serde::{Deserialize, Serialize};

use super::time::{Duration, Instant};

/// How long a start may show no progress before it counts as stalled. Scripts write as soon as the
/// port opens, so their first call must outlast an election.
const STALL_TIMEOUT: Duration = Duration::from_secs(3);

/// Where a member is between its start and its exit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The member has not caught up with a leader, or awaits its promotion after a plain addition.
    Starting {
        /// Whether it has stopped making progress, so that calls would wait in vain.
        is_stalled: bool,
        /// Whether another member may be serving, so that clients should leave this one.
        others_may_serve: bool,
        /// Whether a script must start more members before this one can serve.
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

/// Remembers for a few seconds that no other member could be serving.
///
/// That evidence ends when the peers come up, which is just before this member serves too. The calls
/// that have waited for so long must not be sent away at that moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum OutageEvidence {
    #[default]
    None,
    Current,
    ExpiresAt(Instant),
}

impl OutageEvidence {
    pub(crate) fn advance(&mut self, now: Instant, is_current: bool, peer_slack: Duration) {
        *self = match *self {
            _ if is_current => Self::Current,
            Self::Current => Self::ExpiresAt(now + STALL_TIMEOUT + peer_slack),
            Self::ExpiresAt(at) if now < at => Self::ExpiresAt(at),
            Self::ExpiresAt(_) | Self::None => Self::None,
        };
    }

    pub(crate) const fn holds(self) -> bool {
        !matches!(self, Self::None)
    }

    pub(crate) const fn deadline(self) -> Option<Instant> {
        if let Self::ExpiresAt(at) = self { Some(at) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evidence_of_an_outage_outlasts_the_election_that_ends_it() {
        let mut evidence = OutageEvidence::default();
        for (seconds, is_current, holds) in [
            (0, false, false),
            (1, true, true),
            (20, false, true),
            (22, false, true),
            (23, false, false),
        ] {
            evidence.advance(
                Instant::default() + Duration::from_secs(seconds),
                is_current,
                Duration::ZERO,
            );
            assert_eq!(evidence.holds(), holds, "after {seconds} s");
        }
    }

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
