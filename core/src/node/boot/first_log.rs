//! Writes the initial WAL of a member that forms or joins a cluster.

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
use crate::state::cluster::version::Version;
use crate::storage::checkpoint::SegmentFiles;
use crate::storage::snap::SnapshotDir;
use crate::storage::wal::{self, Wal};

/// The initial log of a member, while it is being made durable.
#[derive(Debug)]
pub(super) struct InitialWal {
    wal: Wal,
    ticket: Ticket,
    pub(super) owner: LogOwner,
    pub(super) members: Vec<Member>,
    identity: Identity,
    hard: HardState,
    log: Log,
    /// Whether the member campaigns at once, without waiting for the election timeout.
    pub(super) campaign: bool,
    /// Whether the member joins an existing cluster.
    pub(super) joined: bool,
    max_snapshots: usize,
}

impl InitialWal {
    /// Starts writing the log of a new cluster. The member with the lowest ID campaigns at once.
    pub(super) fn begin(
        config: &Config,
        cluster: &NewCluster,
        identity: Identity,
        ops: &mut DiskOps,
    ) -> Self {
        let owner = cluster.local_ids();
        let entries = cluster.list.bootstrap_entries(&cluster.params.token);
        let hard = HardState { term: 1, vote: None, commit: entries.len() as u64 };
        let members = cluster.members();
        let campaign = members.first().is_some_and(|lowest| lowest.id == owner.member);
        Self { members, campaign, ..Self::write(config, owner, identity, hard, entries, ops) }
    }

    /// Starts writing the log of a joining member. The log is empty: the leader sends the entries.
    pub(super) fn begin_join(
        config: &Config,
        joined: JoinInfo,
        identity: Identity,
        ops: &mut DiskOps,
    ) -> Self {
        let initial_wal =
            Self::write(config, joined.owner, identity, HardState::default(), Vec::new(), ops);
        Self { members: joined.members, joined: true, ..initial_wal }
    }

    fn write(
        config: &Config,
        owner: LogOwner,
        identity: Identity,
        hard: HardState,
        entries: Vec<Entry>,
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
        Self {
            ticket: wal.append(&batch, ops),
            wal,
            owner,
            members: Vec::new(),
            identity,
            hard,
            log: Log::new(LogId::default(), entries),
            campaign: false,
            joined: false,
            max_snapshots: config.storage.snapshots,
        }
    }

    /// Handles the result of a disk operation. Returns true once the log is durable.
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
            _ if planted!(AwaitSpaceForFirstLog) => None,
            _ => self.wal.space_error().cloned(),
        };
        fault.map_or(Ok(false), |error| Err(refusals::disk(&config.data_dir, &error)))
    }

    pub(super) fn into_booted(
        self,
        join_version: Option<Version>,
        ops: &mut DiskOps,
    ) -> BootOutcome {
        BootOutcome {
            owner: self.owner,
            identity: self.identity,
            is_marked_migrating: false,
            is_first_start: true,
            wal: self.wal,
            snap_dir: SnapshotDir::with_max_files(self.max_snapshots, &[], &[], ops),
            segments: SegmentFiles::default(),
            hard: self.hard,
            log: self.log,
            snapshot: None,
            campaign: self.campaign,
            join_members: if self.joined { self.members } else { Vec::new() },
            join_version,
        }
    }
}
