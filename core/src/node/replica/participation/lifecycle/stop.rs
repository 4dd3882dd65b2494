//! Shuts a member down, when it is asked to stop or after its removal from the cluster.

use serde::{Deserialize, Serialize};

use crate::base::time::{Duration, Instant};
use crate::internal::{Exit, StopCause};
use crate::node::replica::context::Context;

/// How long a removed member keeps running, so that its peers can learn of the commit.
const REMOVAL_GRACE: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum StopState {
    Running,
    /// Shutdown was requested. A leader first transfers leadership, until the deadline.
    Requested {
        deadline: Instant,
    },
    /// The member was removed from the cluster, and exits at this time.
    Removed {
        at: Instant,
    },
}

impl StopState {
    pub(crate) const fn is_stopping(&self) -> bool {
        !matches!(self, Self::Running)
    }

    pub(crate) const fn deadline(&self) -> Option<Instant> {
        match self {
            Self::Running => None,
            Self::Requested { deadline: at } | Self::Removed { at } => Some(*at),
        }
    }

    /// Records that the log or a peer has reported this member's removal.
    pub(crate) fn mark_removed(&mut self, now: Instant) {
        if !matches!(self, Self::Removed { .. }) {
            *self = Self::Removed { at: now + REMOVAL_GRACE };
        }
    }

    pub(crate) fn request(&mut self, cx: &mut Context) {
        if !self.is_stopping() {
            cx.raft.transfer(cx.now);
            *self = Self::Requested { deadline: cx.now + cx.config.election_timeout };
        }
    }

    /// Sets the exit once shutdown is due. Returns whether to reject the waiting clients now.
    pub(crate) fn advance(&self, cx: &mut Context) -> bool {
        match *self {
            Self::Running => return cx.exit.is_some(),
            Self::Requested { deadline } => {
                let transferring = cx.raft.leads() && cx.raft.transfer(cx.now);
                if transferring && cx.now < deadline {
                    return false;
                }
            }
            Self::Removed { at } if cx.now < at => {
                // A transfer spares the peers an election timeout.
                cx.raft.transfer(cx.now);
                return false;
            }
            Self::Removed { .. } => {}
        }
        cx.exit.get_or_insert_with(|| self.exit());
        true
    }

    pub(crate) const fn exit(&self) -> Exit {
        let is_removed = matches!(self, Self::Removed { .. });
        Exit::Stopped(if is_removed { StopCause::Removed } else { StopCause::Requested })
    }
}
