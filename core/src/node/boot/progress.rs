//! The progress and the result of a start.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::base::error::Refusal;
use crate::base::id::{LogId, LogOwner};
use crate::base::member::Member;
use crate::raft::{ConfState, HardState, Log};
use crate::state::cluster::identity::Identity;
use crate::state::cluster::list::InitialCluster;
use crate::state::entry::command::ClockUpdate;
use crate::storage::checkpoint::{self, SegmentFiles};
use crate::storage::snap::SnapshotDir;
use crate::storage::wal::Wal;

/// A completed start.
#[derive(Debug)]
pub(crate) struct BootOutcome {
    pub(crate) owner: LogOwner,
    pub(crate) identity: Identity,
    /// Whether this start created the log, so nothing can have been lost.
    pub(crate) fresh: bool,
    pub(crate) wal: Wal,
    pub(crate) snap_dir: SnapshotDir,
    pub(crate) segments: SegmentFiles,
    pub(crate) hard: HardState,
    pub(crate) log: Log,
    /// The state in the snapshot, if there is one.
    pub(crate) snapshot: Option<RestoredSnapshot>,
    /// Whether this member campaigns at once. The member with the lowest ID of a new cluster does,
    /// and the only member after `-force-new-cluster`.
    pub(crate) campaign: bool,
    /// The members of the cluster that this one joins, as that cluster named them; empty otherwise.
    /// Only the log decides who the members are, but the log must come from one of these.
    pub(crate) join_members: Vec<Member>,
}

/// A snapshot that was read from disk.
#[derive(Debug)]
pub(crate) struct RestoredSnapshot {
    pub(crate) last: LogId,
    pub(crate) conf: ConfState,
    pub(crate) content: checkpoint::LoadedSnapshot,
    /// The last entry of each kind about the leader's clock, from the log up to `last`. Only
    /// snapshots of the first release need them: they do not hold the leader's clock.
    pub(crate) clock: Vec<ClockUpdate>,
}

/// How far a part of the start has come.
#[derive(Debug)]
pub(crate) enum StageResult<P, T> {
    /// It waits for an input.
    Waiting(P),
    /// It has ended, with this result.
    Done(T),
}

/// The progress of a start.
#[derive(Debug)]
pub(crate) enum BootProgress {
    Pending,
    Done(Box<BootOutcome>),
    /// The node becomes a proxy of the cluster of these members, or, if the list is empty, of the
    /// one in the flags.
    Proxy(InitialCluster),
    Refused(Refusal),
}

impl From<()> for BootProgress {
    fn from((): ()) -> Self {
        Self::Pending
    }
}

impl From<Refusal> for BootProgress {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}
