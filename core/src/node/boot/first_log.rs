//! Writes the first log of a new member.

use alloc::vec::Vec;

use super::join::JoinInfo;
use super::new_cluster::NewCluster;
use super::{BootOutcome, refusals};
use crate::base::disk::{DiskOps, OpResult, Ticket};
use crate::base::error::Refusal;
use crate::base::id::{LogId, LogOwner};
use crate::base::member::Member;
use crate::config::Config;
use crate::raft::{Entry, HardState, Log};
use crate::state::cluster::identity::Identity;
use crate::storage::checkpoint::SegmentFiles;
use crate::storage::snap::SnapshotDir;
use crate::storage::wal::{self, Wal};

/// The first log of a member, while it is being made durable.
#[derive(Debug)]
pub(super) struct FirstLog {
    wal: Wal,
    ticket: Ticket,
    owner: LogOwner,
    members: Vec<Member>,
    identity: Identity,
    hard: HardState,
    log: Log,
    campaign: bool,
    joined: bool,
    /// How many snapshots will be kept.
    max_snapshots: usize,
}

impl FirstLog {
    /// Begins to write the log of a new cluster. With `may_campaign`, the member with the lowest ID
    /// campaigns at once, before any timer runs out.
    pub(super) fn begin(
        config: &Config,
        cluster: &NewCluster,
        identity: Identity,
        may_campaign: bool,
        ops: &mut DiskOps,
    ) -> Self {
        let owner = cluster.owner();
        let entries = cluster.bootstrap_entries();
        let hard = HardState { term: 1, vote: None, commit: entries.len() as u64 };
        let campaign = may_campaign && cluster.lowest_id() == Some(owner.member);
        let first = Self::write(config, owner, identity, (hard, entries), ops);
        Self { members: cluster.members(), campaign, ..first }
    }

    /// Begins to write the log of a member that joins. It is empty: the leader sends the entries.
    pub(super) fn begin_join(
        config: &Config,
        joined: JoinInfo,
        identity: Identity,
        ops: &mut DiskOps,
    ) -> Self {
        let empty = (HardState::default(), Vec::new());
        let first = Self::write(config, joined.owner, identity, empty, ops);
        Self { members: joined.members, joined: true, ..first }
    }

    fn write(
        config: &Config,
        owner: LogOwner,
        identity: Identity,
        (hard, entries): (HardState, Vec<Entry>),
        ops: &mut DiskOps,
    ) -> Self {
        let mut wal = Wal::create(
            owner,
            config.wal_entropy(),
            config.wal_segment_bytes,
            HardState::default(),
            LogId::default(),
            ops,
        );
        let batch = wal::WalBatch { hard_state: Some(hard), entries: &entries, mark: None };
        let ticket = wal.append(&batch, ops);
        let log = Log::new(LogId::default(), entries);
        let (members, campaign, joined) = (Vec::new(), false, false);
        let max_snapshots = config.storage.snapshots;
        Self { wal, ticket, owner, members, identity, hard, log, campaign, joined, max_snapshots }
    }

    pub(super) const fn owner(&self) -> LogOwner {
        self.owner
    }

    /// The members that it begins with.
    pub(super) fn members(&self) -> &[Member] {
        &self.members
    }

    /// Whether this member joins an existing cluster.
    pub(super) const fn is_joining(&self) -> bool {
        self.joined
    }

    /// A disk operation has ended. Returns true once the log is durable.
    ///
    /// # Errors
    /// The disk failed, or is full.
    pub(super) fn handle_disk(
        &mut self,
        config: &Config,
        done: &OpResult,
        ops: &mut DiskOps,
    ) -> Result<bool, Refusal> {
        let fault = match self.wal.handle(done, ops) {
            wal::WalEvent::Durable(ticket) if ticket == self.ticket => return Ok(true),
            wal::WalEvent::Fault(error) => Some(error),
            _ => self.wal.full().cloned(),
        };
        fault.map_or(Ok(false), |error| Err(refusals::disk(&config.data_dir, &error)))
    }

    /// The member that begins with this log.
    pub(super) fn into_booted(self, ops: &mut DiskOps) -> BootOutcome {
        let Self { wal, owner, members, identity, hard, log, campaign, joined, .. } = self;
        let snap_dir = SnapshotDir::keeping(self.max_snapshots, &[], &[], ops);
        let join_members = if joined { members } else { Vec::new() };
        let segments = SegmentFiles::default();
        let (fresh, snapshot) = (true, None);
        BootOutcome {
            owner,
            identity,
            fresh,
            wal,
            snap_dir,
            segments,
            hard,
            log,
            snapshot,
            campaign,
            join_members,
        }
    }
}
