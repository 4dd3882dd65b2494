//! Restores a damaged identity file from the roster, which has a copy of the incarnation.
//!
//! The file also says whether the member has lost data, and lists the starts by which peers detect an
//! older copy. Neither can be restored, so the member must assume that it has lost data.

use bytes::Bytes;

use crate::base::disk::{DiskOps, OpResult, Ticket};
use crate::base::failure::Failure;
use crate::base::repair::RepairEvent;
use crate::config::Config;
use crate::interface::Effects;
use crate::node::boot::{optional_file, read_file};
use crate::state::cluster::identity::Identity;
use crate::storage::disk_state::IDENTITY;
use crate::storage::roster::{self, Roster};

#[derive(Debug)]
pub(crate) struct IdentityRepair {
    cause: Failure,
    roster: (Ticket, Option<Bytes>),
    /// A second read of the file, because the first may have been wrong.
    identity: Ticket,
    /// Whether that read has found it damaged too.
    pub(crate) is_lost: bool,
}

impl IdentityRepair {
    pub(crate) fn begin(cause: Failure, ops: &mut DiskOps) -> Self {
        let roster = (read_file(roster::PATH.into(), ops), None);
        Self { cause, roster, is_lost: false, identity: read_file(IDENTITY.into(), ops) }
    }

    /// Returns the identity once both files are read, and whether it has the mark of a migration.
    ///
    /// # Errors
    /// The roster cannot replace the file.
    pub(crate) fn handle_disk(
        &mut self,
        config: &Config,
        done: OpResult,
        fx: &mut Effects<'_>,
    ) -> Result<Option<(Identity, bool)>, Failure> {
        let file = optional_file(config, done.result)?.unwrap_or_default();
        if done.ticket == self.roster.0 {
            self.roster.1 = Some(file.clone());
        }
        if done.ticket != self.identity {
            return Ok(None);
        }
        if let Ok(identity) = Identity::next(Some(&file), &config.entropy) {
            return Ok(Some((identity, Identity::is_marked_migrating(&file))));
        }
        let roster = self.roster.1.as_deref().and_then(Roster::decode);
        let Some(Roster { incarnation: Some(incarnation), is_marked_migrating, .. }) = roster
        else {
            return Err(self.cause.clone());
        };
        self.is_lost = true;
        fx.log_repair(RepairEvent::Reset { cause: config.layout().render(&self.cause.message) });
        let identity = Identity { incarnation, behind: true, ..Identity::first(&config.entropy) };
        Ok(Some((identity, is_marked_migrating)))
    }
}
