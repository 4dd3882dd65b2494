//! Writes the first log of a new member.

use alloc::vec::Vec;

use super::agreed::Agreed;
use super::join::Joined;
use super::{Booted, refusals};
use crate::base::disk::{Done, Script, Ticket};
use crate::base::error::Refusal;
use crate::base::id::{LogId, Owner};
use crate::base::member::Member;
use crate::cluster::identity::Identity;
use crate::config::Config;
use crate::raft::{Entry, HardState, Log};
use crate::storage::checkpoint::SegmentFiles;
use crate::storage::snap::Shelf;
use crate::storage::wal::{self, Wal};

/// The first log of a member, while it is being made durable.
#[derive(Debug)]
pub(super) struct FirstLog {
    wal: Wal,
    ticket: Ticket,
    owner: Owner,
    members: Vec<Member>,
    identity: Identity,
    hard: HardState,
    log: Log,
    campaign: bool,
    joined: bool,
    /// How many snapshots will be kept.
    snapshots: usize,
}

impl FirstLog {
    /// Begins to write the log of a new cluster. With `may_campaign`, the member with the lowest ID
    /// campaigns at once, before any timer runs out.
    pub(super) fn begin(
        config: &Config,
        agreed: &Agreed,
        identity: Identity,
        may_campaign: bool,
        script: &mut Script,
    ) -> Self {
        let owner = agreed.owner();
        let entries = agreed.bootstrap_entries();
        let hard = HardState { term: 1, vote: None, commit: entries.len() as u64 };
        let campaign = may_campaign && agreed.lowest() == Some(owner.member);
        let first = Self::write(config, owner, identity, (hard, entries), script);
        Self { members: agreed.members(), campaign, ..first }
    }

    /// Begins to write the log of a member that joins. It is empty: the leader sends the entries.
    pub(super) fn joining(
        config: &Config,
        joined: Joined,
        identity: Identity,
        script: &mut Script,
    ) -> Self {
        let nothing = (HardState::default(), Vec::new());
        let first = Self::write(config, joined.owner, identity, nothing, script);
        Self { members: joined.members, joined: true, ..first }
    }

    fn write(
        config: &Config,
        owner: Owner,
        identity: Identity,
        (hard, entries): (HardState, Vec<Entry>),
        script: &mut Script,
    ) -> Self {
        let mut wal = Wal::create(
            owner,
            config.wal_entropy(),
            config.wal_segment_bytes,
            HardState::default(),
            LogId::default(),
            script,
        );
        let batch = wal::Batch { hard_state: Some(hard), entries: &entries, mark: None };
        let ticket = wal.append(&batch, script);
        let log = Log::new(LogId::default(), entries);
        let (members, campaign, joined) = (Vec::new(), false, false);
        let snapshots = config.storage.snapshots;
        Self { wal, ticket, owner, members, identity, hard, log, campaign, joined, snapshots }
    }

    pub(super) const fn owner(&self) -> Owner {
        self.owner
    }

    /// The members that it begins with.
    pub(super) fn members(&self) -> &[Member] {
        &self.members
    }

    /// Whether this member joins an existing cluster.
    pub(super) const fn joined(&self) -> bool {
        self.joined
    }

    /// A disk operation has ended. Returns true once the log is durable.
    ///
    /// # Errors
    /// The disk failed, or is full.
    pub(super) fn disk(
        &mut self,
        config: &Config,
        done: &Done,
        script: &mut Script,
    ) -> Result<bool, Refusal> {
        let fault = match self.wal.handle(done, script) {
            wal::Event::Durable(ticket) if ticket == self.ticket => return Ok(true),
            wal::Event::Fault(error) => Some(error),
            _ => self.wal.full().cloned(),
        };
        fault.map_or(Ok(false), |error| Err(refusals::disk(&config.data_dir, &error)))
    }

    /// The member that begins with this log.
    pub(super) fn booted(self, script: &mut Script) -> Booted {
        let Self { wal, owner, members, identity, hard, log, campaign, joined, .. } = self;
        let shelf = Shelf::keeping(self.snapshots, &[], &[], script);
        let told = if joined { members } else { Vec::new() };
        let segments = SegmentFiles::default();
        let (fresh, snapshot) = (true, None);
        Booted { owner, identity, fresh, wal, shelf, segments, hard, log, snapshot, campaign, told }
    }
}
