//! The result of the boot sequence, from which a replica or a proxy is built.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::base::id::{LogId, LogOwner};
use crate::base::member::Member;
use crate::raft::{ConfState, Entry, HardState, Log};
use crate::state::cluster::identity::{Identity, Nonce};
use crate::state::cluster::list::InitialCluster;
use crate::state::cluster::version::Version;
use crate::state::entry::command::ClockUpdate;
use crate::storage::checkpoint::{self, SegmentFiles};
use crate::storage::origin::ClusterOrigin;
use crate::storage::roster::Roster;
use crate::storage::snap::SnapshotDir;
use crate::storage::wal::Wal;

/// The state with which a member starts running.
#[derive(Debug)]
pub(crate) struct BootOutcome {
    pub(crate) owner: LogOwner,
    pub(crate) identity: Identity,
    /// The origin file, as it is on disk.
    pub(crate) origin: ClusterOrigin,
    /// Whether the identity file says that this directory has been part of a migration from etcd.
    pub(crate) is_marked_migrating: bool,
    /// Whether this start created the log, so no data can have been lost.
    pub(crate) is_first_start: bool,
    pub(crate) wal: Wal,
    pub(crate) snap_dir: SnapshotDir,
    pub(crate) segments: SegmentFiles,
    pub(crate) hard: HardState,
    pub(crate) log: Log,
    pub(crate) snapshot: Option<RestoredSnapshot>,
    /// Whether this member campaigns at once: it has the lowest ID in a new cluster, or is the only
    /// member after `-force-new-cluster`.
    pub(crate) campaign: bool,
    /// The members that the cluster reported when this member joined; otherwise empty. Only the log
    /// defines the membership, but the log has to come from one of these members.
    pub(crate) join_members: Vec<Member>,
    /// The cluster version at that time, if the cluster was migrating from etcd.
    pub(crate) join_version: Option<Version>,
    pub(crate) repairs: BootRepairs,
}

/// The repairs that a start has begun.
#[derive(Debug, Default)]
pub(crate) struct BootRepairs {
    /// The files that the running member must replace.
    pub(crate) damaged: Vec<checkpoint::StoredFile>,
    /// How often this start has discarded or rewritten the log.
    pub(crate) resets: u64,
    /// Whether the state is a copy of a peer's.
    pub(crate) is_adopted: bool,
    /// Whether the log was discarded, so that only `join_members` has the current members.
    pub(crate) is_restoring: bool,
    /// See [`Roster::members_index`].
    pub(crate) roster_index: u64,
    /// A roster that says so, if the file does not yet.
    pub(crate) unsaved_roster: Option<Roster>,
    /// All entries in the log files, for the repairs of peers.
    pub(crate) entries: Vec<Entry>,
    /// The cluster to which these entries belong, according to the roster.
    pub(crate) roster_nonce: Option<Nonce>,
}

/// A snapshot that was read from disk.
#[derive(Debug)]
pub(crate) struct RestoredSnapshot {
    pub(crate) last: LogId,
    pub(crate) conf: ConfState,
    pub(crate) content: checkpoint::LoadedSnapshot,
    /// The last update of each kind to the leader's clock, from the log up to `last`. Needed only
    /// for snapshots of the first release, which lack the leader's clock.
    pub(crate) clock: Vec<ClockUpdate>,
}

/// The role in which the node continues after it has booted.
#[derive(Debug)]
pub(crate) enum BootResult {
    Member(Box<BootOutcome>),
    /// A proxy of these members or, if the list is empty, of the cluster in the flags.
    Proxy(InitialCluster),
    /// The member was removed or is damaged, and has found no new place.
    StayOut,
}
