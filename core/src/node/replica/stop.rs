//! How a running member stops.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::Replica;
use crate::base::time::{Duration, Instant};
use crate::interface::{Effects, Exit};

/// How long a removed member goes on running, so that others can still learn from it.
const REMOVAL_GRACE: Duration = Duration::from_secs(1);

/// The last log lines of a removed member. They are etcd's words, because tools look for them.
const REMOVED_LINES: [&str; 2] = [
    "the member has been permanently removed from the cluster",
    "the data-dir used by this member must be removed.",
];

/// Whether a member is stopping, and when it stops at the latest.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) enum StopState {
    /// It goes on.
    #[default]
    Running,
    /// It was asked to stop. If it leads, it hands over leadership first.
    Requested { deadline: Instant },
    /// It was removed from the cluster.
    Removed { at: Instant },
}

impl StopState {
    pub(super) const fn is_stopping(&self) -> bool {
        !matches!(self, Self::Running)
    }

    pub(super) const fn deadline(&self) -> Option<Instant> {
        match self {
            Self::Running => None,
            Self::Requested { deadline: at } | Self::Removed { at } => Some(*at),
        }
    }

    /// The member was removed from the cluster, or is told so.
    pub(super) fn mark_removed(&mut self, now: Instant) {
        if !matches!(self, Self::Removed { .. }) {
            *self = Self::Removed { at: now + REMOVAL_GRACE };
        }
    }
}

impl Replica {
    /// Handles a request to stop.
    pub(crate) fn request_stop(&mut self, now: Instant) {
        if !self.stop.is_stopping() {
            self.raft.transfer(now);
            self.stop = StopState::Requested { deadline: now + self.config.election_timeout };
        }
    }

    /// Ends the member, if it is time to.
    pub(super) fn advance_stop(&mut self, now: Instant, fx: &mut Effects<'_>) {
        let lines = match self.stop {
            StopState::Running => Vec::new(),
            StopState::Requested { deadline } => {
                let transferring = self.raft.leads() && self.raft.transfer(now);
                if transferring && now < deadline {
                    return;
                }
                Vec::new()
            }
            StopState::Removed { at } if now < at => {
                // Hand over, so that the others need not detect by themselves that their leader is
                // gone.
                self.raft.transfer(now);
                return;
            }
            StopState::Removed { .. } => REMOVED_LINES.to_vec(),
        };
        if self.stop.is_stopping() && self.exit.is_none() {
            self.exit = Some(Exit::Stopped { lines });
        }
        if self.exit.is_some() {
            self.reject_clients(fx);
        }
    }
}
