//! Writes the initial WAL of a member that forms or joins a cluster.
//!
//! The origin file is written first, so that no crash leaves a log without it.

use alloc::vec::Vec;

use crate::base::disk::{AtomicWrite, DiskOps, OpResult, Ticket};
use crate::base::error::Refusal;
use crate::base::id::{LogId, LogOwner};
use crate::base::member::Member;
use crate::config::Config;
use crate::node::boot::sources::new_cluster::NewCluster;
use crate::node::boot::survey::listing::JoinInfo;
use crate::node::boot::{BootOutcome, member_flags, refusals};
use crate::raft::{Entry, HardState, Log};
use crate::state::cluster::identity::Identity;
use crate::state::cluster::version::Version;
use crate::storage::checkpoint::SegmentFiles;
use crate::storage::origin::{ClusterOrigin, OriginKind, PeerUrlFlag};
use crate::storage::snap::SnapshotDir;
use crate::storage::wal::{self, Wal};

/// The initial log of a member, while it is being made durable.
#[derive(Debug)]
pub(crate) struct InitialWal {
    origin: ClusterOrigin,
    origin_file: AtomicWrite,
    /// The log and its first write, once the origin is durable.
    wal: Option<(Wal, Ticket)>,
    pub(crate) owner: LogOwner,
    pub(crate) members: Vec<Member>,
    identity: Identity,
    hard: HardState,
    entries: Vec<Entry>,
    /// Whether the member campaigns at once, without waiting for the election timeout.
    pub(crate) campaign: bool,
    /// Whether the member joins an existing cluster.
    pub(crate) joined: bool,
    max_snapshots: usize,
}

impl InitialWal {
    /// Starts writing the log of a new cluster. The member with the lowest ID campaigns at once.
    pub(crate) fn begin(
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
        let kind = OriginKind::Formed { founders: members.len() };
        Self { members, hard, entries, campaign, ..Self::write(config, owner, identity, kind, ops) }
    }

    /// Starts writing the log of a joining member. The log is empty: the leader sends the entries.
    pub(crate) fn begin_join(
        config: &Config,
        joined: JoinInfo,
        identity: Identity,
        ops: &mut DiskOps,
    ) -> Self {
        let initial_wal = Self::write(config, joined.owner, identity, OriginKind::Other, ops);
        Self { members: joined.members, joined: true, ..initial_wal }
    }

    fn write(
        config: &Config,
        owner: LogOwner,
        identity: Identity,
        kind: OriginKind,
        ops: &mut DiskOps,
    ) -> Self {
        let peer_url_flag =
            config.flagged_peer_urls().map(|urls| PeerUrlFlag { urls, is_pending: false });
        let origin = ClusterOrigin { kind, first_flags: Some(member_flags(config)), peer_url_flag };
        Self {
            origin_file: origin.write(ops),
            origin,
            wal: None,
            owner,
            members: Vec::new(),
            identity,
            hard: HardState::default(),
            entries: Vec::new(),
            campaign: false,
            joined: false,
            max_snapshots: config.storage.snapshots,
        }
    }

    /// Handles the result of a disk operation. Returns the log once it is durable.
    ///
    /// # Errors
    /// The disk failed, or is full.
    pub(crate) fn handle_disk(
        &mut self,
        config: &Config,
        done: &OpResult,
        ops: &mut DiskOps,
    ) -> Result<Option<Wal>, Refusal> {
        let Some((wal, first_write)) = &mut self.wal else {
            done.result.as_ref().map_err(|error| refusals::disk(&config.data_dir, error))?;
            if self.origin_file.done(done.ticket, ops) {
                self.wal = Some(self.create_wal(config, ops));
            }
            return Ok(None);
        };
        let fault = match wal.handle(done, ops) {
            wal::WalEvent::Durable(ticket) if ticket == *first_write => {
                return Ok(self.wal.take().map(|(wal, _)| wal));
            }
            wal::WalEvent::Fault(error) => Some(error),
            _ => {
                plant!(AwaitSpaceForFirstLog, return Ok(None));
                wal.space_error().cloned()
            }
        };
        fault.map_or(Ok(None), |error| Err(refusals::disk(&config.data_dir, &error)))
    }

    fn create_wal(&self, config: &Config, ops: &mut DiskOps) -> (Wal, Ticket) {
        let mut wal = Wal::create(
            self.owner,
            config.wal_entropy(),
            config.storage.wal_segment_bytes,
            HardState::default(),
            LogId::default(),
            ops,
        );
        let batch =
            wal::WalBatch { hard_state: Some(self.hard), entries: &self.entries, mark: None };
        let ticket = wal.append(&batch, ops);
        (wal, ticket)
    }

    pub(crate) fn into_booted(
        self,
        wal: Wal,
        join_version: Option<Version>,
        ops: &mut DiskOps,
    ) -> BootOutcome {
        BootOutcome {
            owner: self.owner,
            identity: self.identity,
            secret: Default::default(),
            is_marked_migrating: false,
            is_first_start: true,
            stray_flags: None,
            lone_start: None,
            origin: self.origin,
            wal,
            snap_dir: SnapshotDir::with_max_files(self.max_snapshots, &[], &[], ops),
            segments: SegmentFiles::default(),
            hard: self.hard,
            log: Log::new(LogId::default(), self.entries),
            snapshot: None,
            restored: Default::default(),
            campaign: self.campaign,
            join_members: if self.joined { self.members } else { Vec::new() },
            join_version,
            repairs: Default::default(),
        }
    }
}
