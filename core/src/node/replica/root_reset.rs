//! Gives root the password that was left in the data directory. If the v3 API has a user of that name,
//! it gets the same.

use alloc::format;
use alloc::string::String;

use serde::{Deserialize, Serialize};

use super::{Replica, request_timeout};
use crate::base::disk::{DiskErrorKind, DiskOps, Op, OpOutput, OpResult, Ticket};
use crate::base::note::Note;
use crate::base::time::Instant;
use crate::interface::Effects;
use crate::state::v2::auth::{self, ROOT_NAME, new_root};
use crate::state::v2::store::{Command, Verb};
use crate::state::v3::auth::password;
use crate::storage::disk_state::ROOT;

/// What the data directory says about root's password.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum RootReset {
    /// The file is being read.
    Reading(Ticket),
    /// Root must get the password with this hash.
    Pending {
        /// The hash.
        hash: String,
        /// When to propose it, or to propose it again.
        due: Instant,
    },
    /// Nothing.
    Absent,
}

impl RootReset {
    /// Reads the file.
    pub(super) fn load(ops: &mut DiskOps) -> Self {
        let ticket = ops.ticket();
        ops.push(Op::Read { path: new_root::PATH.into(), ticket });
        Self::Reading(ticket)
    }
}

impl Replica {
    /// Handles the result of the read. Returns false for any other disk operation.
    pub(super) fn handle_root_reset_io(
        &mut self,
        now: Instant,
        done: &OpResult,
        fx: &mut Effects<'_>,
    ) -> bool {
        if !matches!(self.root_reset, RootReset::Reading(ticket) if ticket == done.ticket) {
            return false;
        }
        let hash = match &done.result {
            Ok(OpOutput::Bytes(file)) => new_root::decode(file).map_err(|refusal| refusal.message),
            Err(error) if error.kind != DiskErrorKind::NotFound => Err(error.message.clone()),
            _ => {
                self.root_reset = RootReset::Absent;
                return true;
            }
        };
        self.root_reset = match hash {
            Ok(hash) => RootReset::Pending { hash, due: now },
            Err(cause) => {
                fx.note(Note::RootUnchanged { cause });
                RootReset::Absent
            }
        };
        true
    }

    /// When [`Replica::reset_root`] is due.
    pub(super) fn root_reset_deadline(&self) -> Option<Instant> {
        match self.root_reset {
            RootReset::Pending { due, .. } if self.ready => Some(due),
            _ => None,
        }
    }

    /// Proposes the password until both users have it, then removes the file.
    pub(super) fn reset_root(&mut self, now: Instant, fx: &mut Effects<'_>) {
        let RootReset::Pending { hash, due } = &self.root_reset else { return };
        if !self.ready {
            return;
        }
        let root = new_root::record(&self.state.auth, hash);
        let v3_root = password::reset_proposal(self.state.users.as_image(), ROOT_NAME, hash);
        if root.is_none() && v3_root.is_none() {
            let ticket = fx.ops.ticket();
            fx.ops.push(Op::Remove { path: new_root::PATH.into() });
            fx.ops.push(Op::SyncDir { path: ROOT.into(), ticket });
            let enabled = self.state.auth.enabled || self.state.users.as_image().enabled();
            fx.note(Note::RootChanged { enabled });
            self.root_reset = RootReset::Absent;
            return;
        }
        if now < *due {
            return;
        }
        let command = root.map(|root| {
            let path = format!("{}/{ROOT_NAME}", auth::USERS_DIR);
            Command { value: root.encode(), ..Command::new(Verb::Put, path) }
        });
        let proposed = command.is_none_or(|command| self.propose_internal(command).is_some())
            && v3_root.is_none_or(|proposal| self.propose_v3(proposal).is_some());
        let timeout = request_timeout(&self.config);
        let delay = if proposed { timeout } else { self.config.heartbeat_interval };
        if let RootReset::Pending { due, .. } = &mut self.root_reset {
            *due = now + delay;
        }
    }
}
