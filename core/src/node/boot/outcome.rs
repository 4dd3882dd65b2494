//! The result of the boot sequence, from which a replica or a proxy is built.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use super::secret::BootSecret;
use crate::base::id::{LogId, LogOwner};
use crate::base::member::Member;
use crate::base::status::LoneStart;
use crate::raft::{Conf, ConfState, HardState, Log};
use crate::state::cluster::identity::{Identity, Nonce};
use crate::state::cluster::list::InitialCluster;
use crate::state::cluster::version::Version;
use crate::state::machine::State;
use crate::state::v3::keyspace::DroppedRecords;
use crate::storage::checkpoint::{self, Catalog, SegmentFiles};
use crate::storage::dump::StateSnapshot;
use crate::storage::origin::ClusterOrigin;
use crate::storage::roster::Roster;
use crate::storage::snap::SnapshotDir;
use crate::storage::wal::{LogIndex, Wal};

/// The state with which a member starts running.
#[derive(Debug)]
pub(crate) struct BootOutcome {
    pub(crate) owner: LogOwner,
    pub(crate) identity: Identity,
    pub(crate) secret: BootSecret,
    /// The origin file, as it is on disk.
    pub(crate) origin: ClusterOrigin,
    /// If the member has formed its cluster alone: how its flags now describe a larger one.
    pub(crate) stray_flags: Option<String>,
    /// Set if the member has asked the others on its list, because it has never had a peer.
    pub(crate) lone_start: Option<LoneStart>,
    /// Whether the identity file says that this directory has been part of a migration from etcd.
    pub(crate) is_marked_migrating: bool,
    /// Whether this start created the log, so no data can have been lost.
    pub(crate) is_first_start: bool,
    pub(crate) wal: Wal,
    pub(crate) snap_dir: SnapshotDir,
    pub(crate) segments: SegmentFiles,
    pub(crate) hard: HardState,
    pub(crate) snapshot: Option<RestoredSnapshot>,
    /// The state at the base of the `log`, which may be after the snapshot.
    pub(crate) restored: RestoredState,
    pub(crate) log: Log,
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
    /// Locates the entries in the log files, for the repairs of peers.
    pub(crate) entries: LogIndex,
    /// The cluster to which these entries belong, according to the roster.
    pub(crate) roster_nonce: Option<Nonce>,
}

/// A snapshot that was read from disk, without its state.
#[derive(Debug)]
pub(crate) struct RestoredSnapshot {
    pub(crate) last: LogId,
    pub(crate) conf: ConfState,
    /// `None` if the file itself contains the v3 records.
    pub(crate) catalog: Option<Catalog>,
    /// The size of the file's data in bytes, without the segments.
    pub(crate) len: u64,
    /// The [`State::file_bytes`] of its state.
    pub(crate) state_bytes: u64,
}

/// The state of a snapshot, after the entries that the start has applied to it.
#[derive(Debug)]
pub(crate) struct RestoredState {
    pub(crate) state: State,
    pub(crate) conf: Conf,
    /// The compacted records that were freed. The snapshot does not list them as dropped yet.
    pub(crate) dropped: DroppedRecords,
    /// The weight of those entries.
    pub(crate) replayed_bytes: u64,
    /// Whether the cluster was migrating from etcd after any of them.
    pub(crate) has_migrated: bool,
}

impl RestoredState {
    pub(crate) const fn new(state: State, conf: Conf, dropped: DroppedRecords) -> Self {
        Self { state, conf, dropped, replayed_bytes: 0, has_migrated: false }
    }
}

impl Default for RestoredState {
    /// The state before the first entry.
    fn default() -> Self {
        Self::new(
            StateSnapshot::default().into_state(0),
            Conf::default(),
            DroppedRecords::default(),
        )
    }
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
