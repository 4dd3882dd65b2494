//! What a restart knows about its member before it loads the log.

use crate::base::disk::{DirEntry, DiskOps, OpOutput, OpResult, Ticket};
use crate::base::failure::Failure;
use crate::base::id::LogOwner;
use crate::base::peer_secret::PeerSecret;
use crate::config::Config;
use crate::node::boot::{list_dir, optional_file, read_file};
use crate::state::cluster::identity::Identity;
use crate::storage::disk_state::{DIVERGED, OUT_OF_SERVICE, ROOT, find_file};
use crate::storage::peer_secret;
use crate::storage::roster::{self, Roster};

#[derive(Debug)]
pub(crate) struct StoredMember {
    pub(crate) identity: Identity,
    pub(crate) is_marked_migrating: bool,
    /// Whether the identity was restored from the roster. That counts as a reset.
    pub(crate) has_lost_identity: bool,
    /// Whether the start has a new `-force-new-cluster`.
    pub(crate) is_forced: bool,
    pub(crate) roster: Option<Roster>,
    /// The owner of the files in a dry run, which has no roster so that no peer is asked.
    pub(crate) known_owner: Option<LogOwner>,
    pub(crate) divergence: StateDivergence,
}

/// Whether the member's state differs from the majority's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StateDivergence {
    None,
    /// For the first time, so a reset may repair it.
    First,
    /// It stays out of service.
    Lasting,
}

impl StoredMember {
    /// A member without peers or marks.
    pub(crate) const fn new(identity: Identity) -> Self {
        Self {
            identity,
            is_marked_migrating: false,
            has_lost_identity: false,
            is_forced: false,
            roster: None,
            known_owner: None,
            divergence: StateDivergence::None,
        }
    }

    /// Reads the content of the roster file, if there is one.
    ///
    /// # Errors
    /// It is damaged, and the log may lack the other members. This one would then serve alone.
    pub(super) fn read_roster(&mut self, file: Option<&[u8]>) -> Result<(), Failure> {
        self.roster = file.and_then(Roster::decode);
        match &mut self.roster {
            Some(roster) => roster.is_reset |= self.has_lost_identity,
            None if file.is_some() && self.identity.behind && !self.is_forced => {
                return Err(roster::FILE.damage());
            }
            None => {}
        }
        Ok(())
    }

    /// The roster, if it lists members that a repair has cut from the log.
    pub(crate) fn roster_after_reset(&self) -> Option<&Roster> {
        self.roster.as_ref().filter(|roster| roster.is_reset && self.identity.behind)
    }

    /// Whether an ordinary start would begin or continue a repair.
    pub(crate) fn needs_peers(&self) -> bool {
        self.roster_after_reset().is_some() || self.divergence == StateDivergence::First
    }
}

/// Reads the marks in the directory, the peer secret, and then the roster.
#[derive(Debug)]
pub(crate) struct StoredMemberReader {
    pub(crate) member: StoredMember,
    root: Ticket,
    /// The content of the secret's file, once that is read.
    pub(crate) secret: Option<PeerSecret>,
    secret_read: Ticket,
    roster: Ticket,
}

impl StoredMemberReader {
    pub(crate) fn begin(member: StoredMember, ops: &mut DiskOps) -> Self {
        Self {
            member,
            root: list_dir(ROOT, ops).0,
            secret: None,
            secret_read: read_file(peer_secret::PATH.into(), ops),
            roster: read_file(roster::PATH.into(), ops),
        }
    }

    /// Handles the result of a disk operation. Returns true once the member is complete.
    pub(crate) fn handle_disk(&mut self, config: &Config, done: OpResult) -> Result<bool, Failure> {
        if done.ticket == self.roster {
            self.member.read_roster(optional_file(config, done.result)?.as_deref())?;
            return Ok(true);
        }
        if let (true, Ok(OpOutput::Bytes(file))) = (done.ticket == self.secret_read, &done.result) {
            self.secret = peer_secret::decode(file);
        }
        if let (true, Ok(OpOutput::Entries(root))) = (done.ticket == self.root, &done.result) {
            self.member.divergence = divergence(config, root);
        }
        Ok(false)
    }
}

fn divergence(config: &Config, root: &[DirEntry]) -> StateDivergence {
    let is_checked = config.corruption_checks.is_enabled();
    match (find_file(root, OUT_OF_SERVICE).filter(|_| is_checked), find_file(root, DIVERGED)) {
        (None, _) => StateDivergence::None,
        (Some(_), None) => StateDivergence::First,
        (Some(_), Some(_)) => StateDivergence::Lasting,
    }
}
