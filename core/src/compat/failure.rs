//! The released functions that return a [`Refusal`], as adapters around those that return a
//! [`Failure`]. They know no layout, so they name files by the paths of the disk operations.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::base::disk::{DirEntry, DiskError, DiskErrorKind, SmallFile};
use crate::base::error::Refusal;
use crate::base::failure::{Failure, Remedy};
use crate::base::id::{LogId, MemberId};
use crate::discovery::Registration;
use crate::internal::{FailureCause, FailureKind};
use crate::raft::{Entry, Snapshot};
use crate::state::cluster::boots::KnownPeer;
use crate::state::cluster::identity::Identity;
use crate::storage::etcd_dir::EtcdDirReader;
use crate::storage::snap::SnapshotChoice;
use crate::storage::wal::{RecoveredWal, WalReader};
use crate::storage::{peers, snap};

const TWO_LAYOUTS: &str = "it has data of Quorate both in member and beside it";

/// A released refusal has no cause. Its hints show the only part that a decision depends on.
pub(super) fn cause_of(refusal: &Refusal) -> FailureCause {
    let needs_replacement = refusal.hints.iter().any(|hint| hint == Remedy::ReplaceMember.text());
    FailureCause { kind: FailureKind::Other, needs_replacement }
}

/// This error reaches the node through a platform, which can only pass on a released `DiskError`.
/// Its kinds cannot grow, so the message stands for the kind.
impl DiskError {
    /// The error of a listing, if the directory has data in both layouts.
    pub(crate) fn two_layouts() -> Self {
        Self { kind: DiskErrorKind::Other, message: TWO_LAYOUTS.into() }
    }

    pub(crate) fn is_two_layouts(&self) -> bool {
        self.message == TWO_LAYOUTS
    }
}

impl Refusal {
    /// Appends the remedy for a corrupt data directory.
    #[must_use]
    pub fn with_corruption_hint(self) -> Self {
        self.hint(Remedy::ReplaceMember.text())
    }
}

impl SmallFile {
    /// Validates a file and returns its content.
    ///
    /// # Errors
    /// The file has a newer format, or is corrupt.
    pub fn decode<'a>(&self, file: &'a [u8]) -> Result<&'a [u8], Refusal> {
        self.try_decode(file).map_err(Failure::into_refusal)
    }

    /// Returns the error for a corrupt file.
    pub fn damaged(&self) -> Refusal {
        self.damage().into_refusal()
    }
}

impl Identity {
    /// Returns the identity for the next start. `before` is the content of the identity file, or
    /// `None` at the first start. `entropy` comes from the platform.
    ///
    /// # Errors
    /// The file has a newer format, or is damaged.
    pub fn next(before: Option<&[u8]>, entropy: &[u8; 32]) -> Result<Self, Refusal> {
        Self::try_next(before, entropy).map_err(Failure::into_refusal)
    }
}

impl Registration {
    /// Decodes the record in the data directory.
    ///
    /// # Errors
    /// The format is newer, or the file is corrupt.
    pub fn decode(file: &[u8]) -> Result<Self, Refusal> {
        Self::try_decode(file).map_err(Failure::into_refusal)
    }
}

impl WalReader {
    /// Finds the segments in the listing of [`DIR`](crate::storage::wal::DIR), and ignores
    /// unrelated files.
    ///
    /// # Errors
    /// A segment number is missing or duplicated.
    pub fn new(listing: &[DirEntry]) -> Result<Self, Refusal> {
        Self::open(listing, false).map_err(Failure::into_refusal)
    }

    /// Processes the content of the [next file](Self::next_file).
    ///
    /// # Errors
    /// The file has damage that no crash can cause, was written by a later release, or does not
    /// match its name or the previous segments.
    ///
    /// # Panics
    /// If no file was requested.
    pub fn feed(&mut self, bytes: &Bytes) -> Result<(), Refusal> {
        self.try_feed(bytes).map_err(Failure::into_refusal)
    }

    /// Returns the recovered log, or `None` if there is no log.
    ///
    /// # Errors
    /// The last segment has damage that no crash can cause.
    ///
    /// # Panics
    /// If a requested file was not fed.
    pub fn finish(self) -> Result<Option<RecoveredWal>, Refusal> {
        self.try_finish().map_err(Failure::into_refusal)
    }
}

impl RecoveredWal {
    /// Takes the entries that follow `snapshot`. `LogId::default()` takes the whole log.
    ///
    /// # Errors
    /// Entries are missing between the snapshot and the log, or their terms conflict.
    pub fn log_after(&mut self, snapshot: LogId) -> Result<Vec<Entry>, Refusal> {
        self.check_continues(snapshot).map_err(Failure::into_refusal)?;
        let mut entries = core::mem::take(&mut self.entries);
        entries.retain(|entry| entry.index > snapshot.index);
        Ok(entries)
    }
}

impl EtcdDirReader {
    /// Consumes the content of [`next_file`](Self::next_file).
    ///
    /// # Errors
    /// The WAL or the database is corrupt. A corrupt snapshot is skipped in favor of an older one.
    pub fn feed(&mut self, bytes: &Bytes) -> Result<(), Refusal> {
        self.try_feed(bytes).map_err(Failure::into_refusal)
    }
}

/// Decodes the peers file.
///
/// # Errors
/// It is damaged, or a later release wrote it.
pub fn decode(file: &[u8]) -> Result<BTreeMap<MemberId, KnownPeer>, Refusal> {
    peers::try_decode(file).map_err(Failure::into_refusal)
}

/// Chooses the newest snapshot that is marked (recorded as durable) in the log, readable, and not
/// older than the log's base. `base` and `marks` come from [`RecoveredWal`]. `readable` holds this
/// member's decoded snapshots. It may omit those that are older than an intact, marked snapshot.
///
/// # Errors
/// No snapshot qualifies, and the log does not begin at the first entry.
pub fn choose(
    base: LogId,
    marks: &[LogId],
    readable: Vec<Snapshot>,
) -> Result<SnapshotChoice, Refusal> {
    snap::choose_among(base, marks, readable, &[]).map_err(Failure::into_refusal)
}
